// Stores that say nothing: slow, stopped, or behind a connection that is dead. On the virtual clock
// only.
#include "native/client/testing/volume_client_test.h"

namespace curve::client {
namespace {

struct SilentStore : VolumeClientTest {};

// R13: the old leader falls silent with a write in hand, another leads, the write is repeated there
// and acknowledged, a newer write is acknowledged; then the old leader wakes.
TEST_F(SilentStore, ASilentLeaderIsLeftAndItsLateAnswerDoesNotCount) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  std::vector<FakeStore::Request> held;
  bool stopped = true;
  stores[0]->decide = [&](const FakeStore::Request& r) {
    if (stopped) held.push_back(r);
    return FakeStore::Decision{stopped ? Answer::kSilent : Answer::kNormal};
  };
  Io& io = start(IoType::kWrite, 0, 4096, 2);
  Io& read = start(IoType::kRead, 0, 4096);
  loop.run_for(200 * kMillisecond);
  EXPECT_FALSE(io.finished);
  lead_everything(2, 2);
  EXPECT_EQ(wait(io), Code::kOk);
  EXPECT_EQ(wait(read), Code::kOk);
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 3), Code::kOk);
  const uint64_t changes = truth.changes;
  ASSERT_FALSE(held.empty());
  stopped = false;
  for (const auto& r : held)
    stores[0]->answer(r, Code::kOk);  // even a wrong answer to an old copy changes nothing
  loop.run_for(20 * kMillisecond);
  EXPECT_EQ(truth.changes, changes);
  EXPECT_TRUE(holds(0, 4096, 3));
}

// R13: while the silent leader still leads, the write is not sent a second time.
TEST_F(SilentStore, ASlowLeaderIsWaitedFor) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  std::vector<FakeStore::Request> held;
  stores[0]->decide = [&](const FakeStore::Request& r) {
    if (r.type != wire::FrameType::kWrite) return FakeStore::Decision{};
    held.push_back(r);
    return FakeStore::Decision{Answer::kSilent};
  };
  Io& io = start(IoType::kWrite, 0, 4096, 2);
  loop.run_for(1500 * kMillisecond);
  EXPECT_FALSE(io.finished);
  ASSERT_EQ(held.size(), 1u);
  stores[0]->answer(held[0], Code::kOk);
  EXPECT_EQ(wait(io), Code::kOk);
}

TEST_F(SilentStore, AConnectionThatIsDeadWithoutAResetIsReplaced) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  const uint64_t before = stores[0]->highest_counter;
  stores[0]->decide = [&](const FakeStore::Request& r) {
    return FakeStore::Decision{r.connection->peer_counter() == before ? Answer::kSilent
                                                                      : Answer::kNormal};
  };
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 2), Code::kOk);
  EXPECT_GT(stores[0]->highest_counter, before);
}

// Its last word was the answer to a read, so it owes none; and the map loses it before anybody
// wonders about the write.
TEST_F(SilentStore, ThatHasLeftTheCopysetKeepsNoWrite) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  stores[0]->decide = [](const FakeStore::Request& r) {
    return FakeStore::Decision{r.type == wire::FrameType::kRead ? Answer::kNormal
                                                                : Answer::kSilent};
  };
  Io& io = start(IoType::kWrite, 0, 4096, 2);
  ASSERT_EQ(run(IoType::kRead, 8192, 4096), Code::kOk);
  lead_everything(2, 2);
  VolumeMap without = map(2);
  for (CopysetRoute& route : without.copysets) route = {{1, 2}, 1};
  client->update_map(std::move(without));
  loop.run_for(5000 * kMillisecond);
  ASSERT_TRUE(io.finished);
  EXPECT_TRUE(holds(0, 4096, 2));
}

// One write at a time goes to a store that was busy. It answers that one when it has left.
TEST_F(SilentStore, ThatHasLeftTheCopysetKeepsNoWriteWaiting) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  int writes = 0;
  stores[0]->decide = [&](const FakeStore::Request& r) -> FakeStore::Decision {
    if (r.type != wire::FrameType::kZero) return {};
    if (++writes == 1) return {Answer::kNormal, Code::kBusy};
    return {Answer::kSilent};
  };
  Io& first = start(IoType::kDiscard, 0, 4096);
  ASSERT_TRUE(loop.run_until([&] { return writes == 2; }));
  const FakeStore::Request held = stores[0]->seen.back();
  Io& second = start(IoType::kWrite, 0, 4096, 2);
  loop.run_for(kMillisecond);
  VolumeMap without = map(2);
  for (CopysetRoute& route : without.copysets) route = {{1, 2}, 1};
  client->update_map(std::move(without));
  stores[0]->serve(held, {}, {});
  lead_everything(2, 2);
  loop.run_for(5000 * kMillisecond);
  EXPECT_TRUE(first.finished);
  ASSERT_TRUE(second.finished);
}

// The network was cut and is whole again, but the old connections wait for TCP's next
// retransmission; and the leader has not come back.
TEST_F(SilentStore, ConnectionsThatAreDeadAreFoundByProbesToo) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  ASSERT_TRUE(loop.run_until(
      [&] { return stores[1]->highest_counter > 0 && stores[2]->highest_counter > 0; }));
  for (int i : {1, 2}) {
    stores[i]->decide = [before = stores[i]->highest_counter](const FakeStore::Request& r) {
      return FakeStore::Decision{r.connection->peer_counter() == before ? Answer::kSilent
                                                                        : Answer::kNormal};
    };
  }
  stores[0]->stop();
  lead_everything(2, 2);
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 2), Code::kOk);
}

// A store that has much to take may have stopped reading for a while, probes included.
TEST_F(SilentStore, AStoreWithMuchToTakeIsWaitedForLonger) {
  uint64_t other = kChunkBytes;  // of another copyset than offset 0
  const auto copyset_of = [](uint64_t offset) {
    return base::copyset_id(1,
                            base::copyset_index(5, static_cast<uint32_t>(offset / kChunkBytes), 4));
  };
  while (copyset_of(other) == copyset_of(0)) other += kChunkBytes;
  truth.leads[copyset_of(other)] = {1, 1};
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  ASSERT_EQ(run(IoType::kWrite, other, 4096, 1), Code::kOk);
  std::vector<FakeStore::Request> held;
  const uint64_t before[] = {stores[0]->highest_counter, stores[1]->highest_counter};
  for (int i : {0, 1}) {
    stores[i]->decide = [&, i](const FakeStore::Request& r) {
      if (r.connection->peer_counter() != before[i]) return FakeStore::Decision{};
      if (i == 0 && r.type == wire::FrameType::kWrite) held.push_back(r);
      return FakeStore::Decision{Answer::kSilent};
    };
  }
  Io& much = start(IoType::kWrite, 0, 4 << 20, 2);
  Io& little = start(IoType::kWrite, other, 4096, 2);
  EXPECT_EQ(wait(little), Code::kOk);
  EXPECT_GT(stores[1]->highest_counter, before[1]);
  EXPECT_EQ(stores[0]->highest_counter, before[0]);
  for (const auto& r : held) stores[0]->answer(r, Code::kOk);
  EXPECT_EQ(wait(much), Code::kOk);
}

}  // namespace
}  // namespace curve::client
