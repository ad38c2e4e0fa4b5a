// R23: what followers serve, what leaders grant, and how long fences wait.
#include <deque>

#include "native/copyset/testing/layered_spine.h"
#include "native/raft/freshness.h"
#include "native/sim/network.h"

namespace curve::copyset {
namespace {

struct Near : LayeredSpine {
  void SetUp() override {
    options.raft.lease_ns = 2 * kSecond;  // a follower that is cut off outlasts every grant
    options.raft.prefer_after_ns = 0;
    LayeredSpine::SetUp();
    start();
    near_store = (leader_of(copyset()) + 1) % 3;
    use(kVolume);
    write(0, kBlockBytes);
    wait(kSecond);
    ASSERT_TRUE(reads_near());
  }
  Code read() {
    Image got(kSectorBytes);
    const Code code = io(client::IoType::kRead, 0, got);
    EXPECT_TRUE(code != Code::kOk || std::equal(got.begin(), got.end(), images[kVolume].begin()));
    return code;
  }
  bool reads_near() {
    const uint64_t before = client->stats().near_reads;
    for (int i = 0; i < 10; ++i) EXPECT_EQ(read(), Code::kOk);
    return client->stats().near_reads > before;
  }
  // Returns whether the read was sent to the follower, whose answer is late.
  bool read_waits() {
    world->network().stall_connections(near_store, kServersMax, world->now_ns() + 8 * kMillisecond);
    Io& request = requests.emplace_back();
    submit(request, client::IoType::kRead, 0, Image(kSectorBytes));
    wait(4 * kMillisecond);
    const bool waits = !request.ended;
    wait(16 * kMillisecond);
    return waits;
  }
  void cut_off(int store) {
    for (int other = 0; other < 3; ++other) {
      world->network().cut(other, store);
      world->network().cut(store, other);
    }
  }
  void begin_fence(Epoch floor, Epoch ceiling) {
    leader().fence(kVolume, floor, ceiling, {}, {copyset()},
                   [this](const FenceResult& result) { confirmed = !result.applied.empty(); });
  }
  void await_confirmation() {
    run_until([] {}, [&] { return confirmed; });
  }

  bool confirmed = false;
  Io pending;
  std::deque<Io> requests;
};

TEST_F(Near, AFollowerThatLacksAWriteLeavesTheReadToTheLeader) {
  cut_off(near_store);
  write(kBlockBytes, kSectorBytes);
  EXPECT_TRUE(reads_near());
  write(0, kSectorBytes);
  EXPECT_FALSE(reads_near());
}

TEST_F(Near, AFollowerThatDoesNotAnswerIsPassedOverUntilItDoes) {
  world->network().cut(near_store, kServersMax);
  submit(pending, client::IoType::kRead, 0, Image(kSectorBytes));
  wait(10 * kMillisecond);
  EXPECT_TRUE(pending.ended);
  world->network().heal_all();
  wait(kSecond);
  EXPECT_TRUE(reads_near());
}

TEST_F(Near, AFollowerThatIsSeldomLateKeepsServing) {
  for (int round = 0; round < 20; ++round) {
    ASSERT_TRUE(read_waits()) << round;
    ASSERT_TRUE(reads_near() && reads_near()) << round;
  }
}

TEST_F(Near, AFollowerThatIsAlwaysLateIsAskedMoreAndMoreRarely) {
  int waits = 0;
  for (int round = 0; round < 100; ++round) waits += read_waits() ? 1 : 0;
  EXPECT_LT(waits, 12);
}

TEST_F(Near, AFollowerWithoutALeaderServesNothing) {
  cut_off(near_store);
  wait(3 * kSecond);
  EXPECT_FALSE(reads_near());
}

TEST_F(Near, ARestartedFollowerOfAnIdleCopysetServesAgain) {
  kill_server(near_store);
  EXPECT_FALSE(reads_near());
  open_server(near_store);
  introduce(near_store);
  wait(3 * kSecond);
  EXPECT_TRUE(reads_near());
}

TEST_F(Near, AFencedClientReadsNothingFromAFollowerThatLacksTheFence) {
  cut_off(near_store);
  begin_fence(2, 2);
  await_confirmation();
  EXPECT_EQ(read(), Code::kFenced);
}

TEST_F(Near, ANewLeaderWaitsForTheGrantsOfTheOldOne) {
  const int heir = (near_store + 1) % 3;
  cut_off(near_store);
  ASSERT_EQ(leader().transfer(copyset(), servers[heir]->store_id()), Code::kOk);
  run_until([] {}, [&] { return leader_of(copyset()) == heir; });
  begin_fence(2, 2);
  await_confirmation();
  EXPECT_EQ(read(), Code::kFenced);
}

TEST_F(Near, ALeaderWithoutALeaseGrantsNothing) {
  const int leading = leader_of(copyset());
  for (int other = 0; other < 3; ++other) world->network().cut(other, leading);
  for (int i = 0; i < 15; ++i, wait(200 * kMillisecond))
    submit(requests.emplace_back(), client::IoType::kRead, 0, Image(kSectorBytes));
  EXPECT_FALSE(requests.back().ended);
}

TEST_F(Near, ASecondAttachmentEndsTheGrants) {
  cut_off(near_store);
  begin_fence(1, 2);
  for (int i = 0; i < 1000 && !confirmed; ++i) read();
  EXPECT_TRUE(confirmed);
  EXPECT_FALSE(reads_near());
}

TEST_F(Near, AFollowerThatHasTheFenceRefusesWhateverTheGrant) {
  begin_fence(2, 2);
  wait(wire::kGrantNs / 2);
  EXPECT_EQ(read(), Code::kFenced);
}

TEST_F(Near, AFenceThatArrivesDuringTheDiskReadRefusesIt) {
  checkpoint_all();
  wait(kSecond);
  ASSERT_TRUE(reads_near());
  const ServerCounters before = counters(near_store);
  slow_disk(near_store, 10 * kMillisecond, 5000, "data");
  EXPECT_EQ(read(), Code::kOk);
  begin_fence(2, 2);
  wait(5 * kSecond);
  EXPECT_EQ(counters(near_store).reads, before.reads + 1);
  EXPECT_EQ(counters(near_store).near_reads, before.near_reads);
}

TEST_F(Near, TheFenceOfAnIdleVolumeDoesNotWait) {
  wait(kSecond);
  begin_fence(2, 2);
  wait(wire::kGrantNs / 10);
  EXPECT_TRUE(confirmed);
}

TEST_F(Near, ASharedAttachmentReadsFromTheLeader) {
  exclusive = false;
  use(kVolume);
  EXPECT_FALSE(reads_near());
}

TEST(Freshness, AReplicaFirstAppliesACommitIndexThatItHasHeard) {
  raft::Freshness freshness;
  EXPECT_FALSE(freshness.holds(5, 0, 100));
  freshness.heard(9, 5, 0);
  EXPECT_FALSE(freshness.holds(8, 0, 100));
  EXPECT_TRUE(freshness.holds(9, 0, 100));
}

TEST(Freshness, ItMayLagOnlyForAWhile) {
  raft::Freshness freshness;
  freshness.heard(5, 5, 0);
  freshness.heard(6, 5, 1000);
  freshness.heard(7, 5, 1050);
  EXPECT_TRUE(freshness.holds(5, 1099, 100));
  EXPECT_FALSE(freshness.holds(5, 1100, 100));
}

}  // namespace
}  // namespace curve::copyset
