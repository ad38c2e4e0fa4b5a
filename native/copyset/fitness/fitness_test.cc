// Leaders with a bad link or a slow disk, and clusters that are merely slow. On simulated machines,
// whose clocks are exact, so the pauses are those of the protocol.
#include "native/base/placement.h"
#include "native/copyset/testing/simulated_spine.h"
#include "native/sim/network.h"

namespace curve::copyset {
namespace {

using client::IoType;
using Cause = Unfitness::Cause;
using Suspect = client::Stall::Suspect;

struct Limping : SimulatedSpine {
  static constexpr uint32_t kClient = kServersMax;  // its node
  static constexpr uint64_t kSectors = 64;

  // The volume lies in one copyset, which its preferred store leads. Reads come from the data file.
  void SetUp() override {
    SimulatedSpine::SetUp();
    form();
    fence(5, 1);
    open_client(5, 1);
    volume_copyset = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
    for (uint64_t sector = 0; sector < kSectors; ++sector)
      ASSERT_EQ(io(IoType::kWrite, sector * kBlockBytes, data), Code::kOk);
    checkpoint_all();
    wait(10 * kSecond);
    first = leader();
    node = static_cast<uint32_t>(first);
  }
  void TearDown() override {
    for (int i = 0; i < 3; ++i) disk_of(i).limit_reads(0), disk_of(i).hurry(kMillisecond);
    SimulatedSpine::TearDown();
  }

  int leader() { return leader_of(volume_copyset); }
  Cause cause(int i) { return servers[i]->status(false).unfitness.cause; }
  Term term() { return servers[0]->replica().find(volume_copyset)->raft().term(); }
  void impair(uint32_t which, sim::LinkFault fault, uint64_t for_ns) {
    fault.until_ns = world->now_ns() + for_ns;
    world->network().impair(which, fault);
  }
  void cut_client(uint32_t store, bool is_cut = true) {
    sim::Network& network = world->network();
    is_cut ? network.cut(kClient, store) : network.heal(kClient, store);
    is_cut ? network.cut(store, kClient) : network.heal(store, kClient);
  }

  // Keeps `depth` requests in flight. Returns when the last one ended that took over 100 ms,
  // counted from the start.
  uint64_t load(IoType type, uint64_t for_ns, size_t depth = 1) {
    const uint64_t begun = world->now_ns(), end = begun + for_ns;
    uint64_t slow_until = begun;
    for (size_t i = 0; i < depth; ++i) requests[i].ended = true, since[i] = begun;
    size_t busy = depth;
    while (busy != 0 && world->now_ns() < end + 20 * kSecond) {
      busy = 0;
      for (size_t i = 0; i < depth; ++i) {
        if (since[i] != 0 && world->now_ns() > since[i] + 100 * kMillisecond)
          slow_until = world->now_ns();
        if (requests[i].ended) since[i] = world->now_ns() < end ? world->now_ns() : 0;
        if (requests[i].ended && since[i] != 0)
          submit(requests[i], type, next_sector++ % kSectors * kBlockBytes, data);
        busy += since[i] != 0;
      }
      wait(10 * kMillisecond);
    }
    EXPECT_EQ(busy, 0u);
    return slow_until - begun;
  }

  // The fault lasts 30 s from now. Leadership leaves once, and returns once after `repair`.
  void expect_one_move_and_return(
      IoType type, Cause expected, uint64_t pause_ns_max,
      const std::function<void()>& repair = [] {}) {
    EXPECT_LT(load(type, 6 * kSecond), pause_ns_max);
    const Term moved = term();
    EXPECT_NE(leader(), first);
    EXPECT_EQ(load(type, 23 * kSecond), 0u);
    EXPECT_EQ(term(), moved);
    if (expected != Cause::kNone) {
      EXPECT_EQ(cause(first), expected);
    }
    wait(kSecond);
    repair();
    load(type, 25 * kSecond);
    EXPECT_EQ(leader(), first);
    EXPECT_EQ(cause(first), Cause::kNone);
  }
  void expect_no_move(IoType type, uint64_t for_ns, size_t depth) {
    const Term before = term();
    EXPECT_GT(load(type, for_ns, depth), for_ns / 2) << "the load is not slow";
    EXPECT_EQ(term(), before);
    EXPECT_EQ(sum(&ServerCounters::handed_over), 0u);
  }

  CopysetId volume_copyset = 0;
  int first = 0;
  uint32_t node = 0;
  uint64_t next_sector = 0;
  std::vector<std::byte> data = filler(4096);
  std::array<Io, 64> requests;
  std::array<uint64_t, 64> since{};
};

TEST_F(Limping, ALeaderWhoseLargeFramesAreDroppedLeaves) {
  impair(node, {.drops_large_frames = true}, 30 * kSecond);
  expect_one_move_and_return(IoType::kWrite, Cause::kNone, 2 * kSecond);
}

TEST_F(Limping, ItDoesSoForReadersWhenOnlyItsRepliesAreDropped) {
  impair(node, {.drops_large_frames = true, .only_sent = true}, 30 * kSecond);
  expect_one_move_and_return(IoType::kRead, Cause::kLink, 1500 * kMillisecond);
}

TEST_F(Limping, ALeaderThatLosesPacketsLeaves) {
  impair(node, {.loss_chance = 0.2}, 30 * kSecond);
  expect_one_move_and_return(IoType::kWrite, Cause::kNone, 5 * kSecond);
}

TEST_F(Limping, ALeaderBehindASlowLinkLeaves) {
  impair(node, {.delay_ns = 200 * kMillisecond, .only_sent = true}, 30 * kSecond);
  expect_one_move_and_return(IoType::kWrite, Cause::kLink, 2500 * kMillisecond);
}

TEST_F(Limping, ALeaderThatOnlyItsPeersReachLeaves) {
  cut_client(node);
  expect_one_move_and_return(IoType::kWrite, Cause::kLink, 1500 * kMillisecond,
                             [&] { cut_client(node, false); });
}

TEST_F(Limping, ANewClientThatNeverReachedTheLeaderIsServedToo) {
  close_client();
  cut_client(node);
  open_client(5, 1);
  EXPECT_LT(load(IoType::kWrite, 3 * kSecond), 1500 * kMillisecond);
}

TEST_F(Limping, ALeaderWithASlowDiskLeaves) {
  disk_of(first).limit_reads(100 * kMillisecond);
  expect_one_move_and_return(IoType::kRead, Cause::kDisk, 2 * kSecond,
                             [&] { disk_of(first).limit_reads(0); });
}

TEST_F(Limping, ItDoesSoUnderADeepQueue) {
  disk_of(first).limit_reads(100 * kMillisecond);
  EXPECT_LT(load(IoType::kRead, 5 * kSecond, 32), 2 * kSecond);
}

// Its heir never gets the last entry, so no orderly transfer is possible.
TEST_F(Limping, AnAbdicationEndsEvenIfTheLogCannotBeSent) {
  for (int i = 0; i < 3; ++i)
    if (i != first) slow_disk(i, 3 * kSecond, 10'000, "wal");
  submit(requests[0], IoType::kWrite, 0, data);
  wait(20 * kMillisecond);
  raft::Group& group = servers[first]->replica().find(volume_copyset)->raft();
  ASSERT_TRUE(group.abdicate(loop_of(first).now_ns()));
  wait(700 * kMillisecond);
  EXPECT_NE(group.role(), raft::Role::kLeader);
  run_until([] {}, [&] { return requests[0].ended; });
}

TEST_F(Limping, AStoreThatIsDeposedAgainAndAgainStopsGettingLeadershipBack) {
  const auto depose = [&] {
    for (uint32_t other = 0; other < 3; ++other) world->network().cut(node, other);
    wait(900 * kMillisecond);
    world->network().heal_all();
    wait(9 * kSecond);
  };
  for (int time = 0; time < 2; ++time) {
    depose();
    ASSERT_EQ(leader(), first);
  }
  depose();
  EXPECT_EQ(cause(first), Cause::kDeposed);
  EXPECT_NE(leader(), first);
}

TEST_F(Limping, ASaturatedDiskMovesNothing) {
  disk_of(first).limit_reads(8 * kMillisecond);
  expect_no_move(IoType::kRead, 20 * kSecond, 64);
}

TEST_F(Limping, DisksThatAreAllSlowMoveNothing) {
  for (int i = 0; i < 3; ++i) disk_of(i).limit_reads(100 * kMillisecond);
  expect_no_move(IoType::kRead, 20 * kSecond, 2);
}

TEST_F(Limping, AClientWithASlowLinkMovesNothing) {
  impair(kClient, {.delay_ns = 100 * kMillisecond}, 60 * kSecond);
  expect_no_move(IoType::kWrite, 20 * kSecond, 4);
}

TEST_F(Limping, AClientThatLosesPacketsMovesNothing) {
  impair(kClient, {.loss_chance = 0.2}, 120 * kSecond);
  expect_no_move(IoType::kWrite, 60 * kSecond, 1);
}

// Each time that the leadership has returned, the client's link to that store fails for a moment.
TEST_F(Limping, AFlappingLinkUnseatsALeaderEverMoreRarely) {
  int unseated = 0;
  for (const uint64_t end = world->now_ns() + 150 * kSecond; world->now_ns() < end; wait(kSecond)) {
    if (leader() != first) continue;
    cut_client(node);
    load(IoType::kWrite, kSecond);
    cut_client(node, false);
    unseated += leader() != first;
  }
  EXPECT_GE(unseated, 2);
  EXPECT_LE(unseated, 4);
}

TEST_F(Limping, ALeaderWithoutAFitHeirServesOn) {
  for (int i = 0; i < 3; ++i)
    if (i != first)
      servers[first]->replica().host().avoid(servers[i]->store_id(), 60 * kSecond,
                                             loop_of(first).now_ns());
  disk_of(first).limit_reads(100 * kMillisecond);
  expect_no_move(IoType::kRead, 5 * kSecond, 2);
  EXPECT_EQ(cause(first), Cause::kDisk);
}

TEST_F(Limping, TheClientNamesWhatItSuspects) {
  const auto suspect_after = [&](const std::function<void()>& fault) {
    fault();
    wait(4 * kSecond);
    const client::Stall stall = client->stall();
    EXPECT_GE(stall.waited_ns, 3 * kSecond);
    EXPECT_EQ(stall.copyset, volume_copyset);
    return stall.suspect;
  };
  EXPECT_EQ(client->stall().waited_ns, 0u);
  for (int i = 0; i < 3; ++i) disk_of(i).limit_reads(100 * kSecond);
  submit(requests[0], IoType::kRead, 0, data);
  EXPECT_EQ(suspect_after([] {}), Suspect::kStore);
  EXPECT_EQ(suspect_after([&] {
              for (uint32_t store = 0; store < 3; ++store) cut_client(store);
            }),
            Suspect::kOwnLink);
  close_client();
}

}  // namespace
}  // namespace curve::copyset
