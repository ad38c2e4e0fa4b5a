// The client's part in a move between pools (R27).
#include "native/client/testing/volume_client_test.h"

namespace curve::client {
namespace {

constexpr VolumeId kMovedOnce = 5 | (kPlainIdMask + 1);

struct Moving : VolumeClientTest {
  VolumeMap flagged(uint64_t version) {
    VolumeMap m = map(version);
    m.moving = true;
    return m;
  }
  VolumeMap moved(uint64_t version) {
    VolumeMap m = flagged(version);
    m.volume = kMovedOnce;
    m.epoch = 7;
    m.pool = 2;
    m.copysets.resize(2);
    return m;
  }
  // The stores give this answer to each request of the first epoch but a probe.
  void treat_first_epoch(FakeStore::Decision decision) {
    for (auto& store : stores) {
      store->decide = [this, decision](const FakeStore::Request& request) -> FakeStore::Decision {
        if (request.type == wire::FrameType::kProbe || request.body.epoch != 3) return {};
        old_requests.push_back(request);
        return decision;
      };
    }
  }
  std::vector<FakeStore::Request> old_requests;
};

TEST_F(Moving, ARefusedRequestWaitsForTheNextMapAndGoesToTheNewPool) {
  lead_everything(1, 900);  // the new pool's terms are lower, and its leader is another
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  client->update_map(flagged(2));
  treat_first_epoch({.code = Code::kFenced});
  Io& write = start(IoType::kWrite, 4096, 4096, 2);
  Io& read = start(IoType::kRead, 0, 4096);
  ASSERT_TRUE(loop.run_until([&] { return old_requests.size() >= 6; }));
  EXPECT_FALSE(write.finished || read.finished || client->fenced());

  client->update_map(moved(3));
  EXPECT_EQ(wait(write), Code::kOk);
  EXPECT_EQ(wait(read), Code::kOk);
  EXPECT_TRUE(holds(4096, 4096, 2));
  const wire::RequestBody& last = stores[0]->seen.back().body;
  EXPECT_EQ(last.volume, kMovedOnce);
  EXPECT_EQ(last.epoch, 7u);
  EXPECT_EQ(last.copyset >> 32, 2u);
}

TEST_F(Moving, UnansweredRequestsAreSentAgainUnderANewEpoch) {
  open();
  treat_first_epoch({.answer = Answer::kSilent});
  Io& write = start(IoType::kWrite, kChunkBytes - 4096, 8192, 4);
  Io& discard = start(IoType::kDiscard, 2 * kChunkBytes, 2 * kChunkBytes);
  ASSERT_TRUE(loop.run_until([&] { return old_requests.size() >= 3; }));
  EXPECT_EQ(client->stall().volume, 5u);
  VolumeMap thawed = map(2);
  thawed.epoch = 5;
  client->update_map(thawed);
  EXPECT_EQ(wait(write), Code::kOk);
  EXPECT_EQ(wait(discard), Code::kOk);
  EXPECT_TRUE(holds(kChunkBytes - 4096, 8192, 4));
}

TEST_F(Moving, ARefusalThatArrivesAfterTheMovesLastMapDoesNotFence) {
  lead_everything(0, 1);
  open();
  client->update_map(flagged(2));
  treat_first_epoch({.answer = Answer::kSilent});
  Io& write = start(IoType::kWrite, 0, 4096, 1);
  ASSERT_TRUE(loop.run_until([&] { return !old_requests.empty(); }));
  client->update_map(map(3));
  stores[0]->decide = nullptr;
  stores[0]->answer(old_requests[0], Code::kFenced);
  EXPECT_EQ(wait(write), Code::kOk);
}

TEST_F(Moving, AfterTheMoveARefusalFencesAgain) {
  open();
  client->update_map(flagged(2));
  client->update_map(map(3));
  treat_first_epoch({.code = Code::kFenced});
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kFenced);
  EXPECT_TRUE(client->fenced());
}

TEST_F(Moving, TheMetaserversCanEndTheWait) {
  open();
  client->update_map(flagged(2));
  treat_first_epoch({.code = Code::kFenced});
  Io& write = start(IoType::kWrite, 0, 4096, 1);
  ASSERT_TRUE(loop.run_until([&] { return old_requests.size() >= 2; }));
  client->lose();
  EXPECT_EQ(wait(write), Code::kFenced);
  client->update_map(moved(3));
  EXPECT_EQ(run(IoType::kRead, 0, 4096), Code::kFenced);
}

}  // namespace
}  // namespace curve::client
