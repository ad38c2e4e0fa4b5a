// R9: which answers a leader gives on its lease alone, and which need a round of beats.
#include "native/copyset/testing/simulated_spine.h"
#include "native/sim/network.h"

namespace curve::copyset {
namespace {

struct Rounds : SimulatedSpine {
  // The leaders' leases hold for a while after this.
  void attach_and_part_the_stores(Epoch ceiling = 1, std::vector<Epoch> revoked = {}) {
    form();
    ask_everywhere([&](StoreServer& server, auto& copysets, auto done) {
      server.fence(5, 1, ceiling, revoked, copysets, std::move(done));
    });
    open_client(5, 1);
    ASSERT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
    wait(kSecond);
    for (uint32_t i = 0; i < 3; ++i)
      for (uint32_t k = 0; k < 3; ++k) world->network().cut(i, k);
  }
  bool reads_alone() {
    submit(pending, client::IoType::kRead, 0, pattern(kSectorBytes, 2));
    wait(kSecond);
    const bool answered = pending.ended;
    world->network().heal_all();
    run_until([] {}, [&] { return pending.ended; });
    EXPECT_EQ(pending.content, data);
    return answered;
  }
  std::vector<std::byte> data = pattern(kSectorBytes, 1);
  Io pending;
};

TEST_F(Rounds, TheSoleWriterNeedsNoFollower) {
  attach_and_part_the_stores();
  EXPECT_TRUE(reads_alone());
}

TEST_F(Rounds, BesideASecondWriterItWaitsForAMajority) {
  attach_and_part_the_stores(2);
  EXPECT_FALSE(reads_alone());
}

TEST_F(Rounds, OnceTheSecondWriterIsShutOutItNeedsNoFollower) {
  attach_and_part_the_stores(2, {2});
  EXPECT_TRUE(reads_alone());
}

TEST_F(Rounds, AnyOtherReaderWaitsForAMajority) {
  exclusive = false;
  attach_and_part_the_stores();
  EXPECT_FALSE(reads_alone());
}

TEST_F(Rounds, ADiscardOfNothingWaitsForAMajority) {
  attach_and_part_the_stores();
  prepare(pending, client::IoType::kDiscard, kBlockBytes, data);
  pending.iov = {};
  run_until([&] { client->submit(&pending); }, [] { return true; });
  wait(kSecond);
  EXPECT_FALSE(pending.ended);
}

TEST_F(Rounds, AnOrderThatHoldsAlreadyIsConfirmedByAMajority) {
  attach_and_part_the_stores();
  const CopysetId id = base::copyset_id(kPool, 0);
  EXPECT_FALSE(order(leader_of(id), {id, MemberChange::kPromote, servers[1]->store_id()}).applied);
}

}  // namespace
}  // namespace curve::copyset
