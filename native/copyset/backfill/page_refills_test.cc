// R25: pages of the map that are lost come back from peers, or end as lost sectors.
#include "native/copyset/testing/layered_spine.h"
#include "native/sim/network.h"

namespace curve::copyset {
namespace {

struct BadPages : LayeredSpine {
  static constexpr uint64_t kPageSpan = chunkstore::kBlocksPerPage * uint64_t{kBlockBytes};

  // The model covers three pages. Each gets a whole block and a single sector.
  void write_pages() {
    for (uint64_t page = 0; page < 3; ++page) {
      write(page * kPageSpan + seed % 4 * kBlockBytes, kBlockBytes);
      write(page * kPageSpan + (8 + seed % 4) * kBlockBytes, kSectorBytes);
    }
  }
  void save() {
    run_until([] {}, [&] { return in_step(); });
    checkpoint_all();
    checkpoint_all();
  }
  // That page of every layer becomes zeros on the disk.
  void erase(int i, int page) {
    sim::VirtualFile* file = disk_of(i).find(directory / std::to_string(i) / "data");
    for (uint64_t at = 0; at < file->page_count(); ++at) {
      auto* slot = reinterpret_cast<chunkstore::PageSlot*>(file->page(at));
      if (slot && slot->magic == chunkstore::kPageMagic && slot->page == page) *slot = {};
    }
  }
  void shut_down() {
    save();
    close_client();
    stop_servers();
  }
  void start_again(std::initializer_list<int> some) {
    for (const int i : some) open_server(i);
    for (const int i : some) introduce(i);
  }
  void expect_healed() {
    run_until([] {}, [&] { return in_step(); });
    EXPECT_EQ(sum(&ServerCounters::syncs_started), 0u);
    for (int i = 1; i < count; ++i) EXPECT_TRUE(contents(0) == contents(i));
    expect_all_content();
  }
  Code read_page(uint64_t page) {
    Image got(kBlockBytes);
    const Code code = io(client::IoType::kRead, page * kPageSpan, got);
    if (code == Code::kOk) {
      EXPECT_EQ(std::memcmp(got.data(), &images[used][page * kPageSpan], got.size()), 0);
    }
    return code;
  }
  void expect_only_page_0_lost() {
    use(kVolume);
    EXPECT_EQ(read_page(1), Code::kOk);
    wait(20 * kSecond);
    EXPECT_EQ(read_page(0), Code::kCorrupt);
    write(0, kPageSpan);
    expect_content();
  }
};

TEST_F(BadPages, AnotherOneOnEachStoreComesBackWithItsCellsAndHoles) {
  for (int i = 0; i < count; ++i) servers[i]->enable_features(kFeatureGuards, [](Code) {});
  start();
  write_pages();
  snapshot(kVolume, 6);
  write(0, kSectorBytes);
  write_pages();
  for (uint64_t page = 0; page < 3; ++page) discard(page * kPageSpan + 4096, 3 * kBlockBytes);
  save();
  const uint64_t before = blocks(0);
  shut_down();
  for (int i = 0; i < count; ++i) erase(i, i);
  start_servers();
  for (int i = 0; i < count; ++i) EXPECT_EQ(servers[i]->status(false).pages_lost, 2u);
  expect_healed();
  expect_blocks(before);
  shut_down();
  start_servers();
  for (int i = 0; i < count; ++i) EXPECT_EQ(servers[i]->status(false).pages_lost, 0u);
}

TEST_F(BadPages, ThatScrubFindsComeBackWhileTheStoresServe) {
  start();
  write_pages();
  save();
  for (int i = 0; i < count; ++i) erase(i, i);
  for (int i = 0; i < count; ++i) servers[i]->scrub(1u << 30);
  wait(kSecond);
  for (int i = 0; i < count; ++i) EXPECT_EQ(servers[i]->status(false).scrub.damaged_pages, 1u);
  expect_healed();
}

TEST_F(BadPages, WaitByNameForTheOnlyStoreThatHasThemAndHoldUpAMerge) {
  start();
  write_pages();
  snapshot(kVolume, 6);
  write_pages();
  const StoreId absent = servers[2]->store_id();
  shut_down();
  for (const int i : {0, 1}) erase(i, 0);
  start_again({0, 1});
  for (const int i : {0, 1}) servers[i]->set_peer(absent, addresses[2]);
  drop(6);
  wait(40 * kSecond);
  const UnreadableStatus unreadable = leader().status(false).unreadable;
  ASSERT_FALSE(unreadable.ranges.empty());
  EXPECT_FALSE(unreadable.ranges[0].lost);
  EXPECT_EQ(unreadable.ranges[0].awaited, std::vector{absent});
  EXPECT_EQ(leader().status(false).counters.layer_bytes_moved, 0u);
  start_again({2});
  settle();
  expect_all_content();
  EXPECT_EQ(leader().status(false).unreadable.sectors, 0u);
}

struct BadPageOfASurvivor : BadPages {
  BadPageOfASurvivor() { count = replicas = 2; }
};

TEST_F(BadPageOfASurvivor, DoesNotKeepTheOtherReplicaFromReturning) {
  start();
  write_pages();
  save();
  const StoreId other = servers[1]->store_id();
  kill_server(1);
  servers[0]->set_tie_pools({kPool});
  wait(kSecond);
  const Tie tie{copyset(), servers[0]->replica().find(copyset())->raft().term(), other};
  run_until([] {}, [&] { return !servers[0]->break_ties({&tie, 1}).empty(); });
  write_pages();
  for (int i = 0; i < 2; ++i) checkpoint(0);
  stop_server(0);
  erase(0, 0);
  start_again({0, 1});
  const MemberOrder back{copyset(), MemberChange::kPromote, other};
  bool has_returned = false;
  for (int tries = 0; tries < 300 && !has_returned; ++tries, wait(100 * kMillisecond))
    has_returned = leader_of(copyset()) >= 0 && order(leader_of(copyset()), back).applied;
  ASSERT_TRUE(has_returned);
  EXPECT_NE(sum(&ServerCounters::syncs_started), 0u);
  expect_only_page_0_lost();
}

struct BadPageOfAFollower : BadPages {
  void stop_follower() {
    start();
    write_pages();
    save();
    follower = (leader_of(copyset()) + 1) % 3;
    stop_server(follower);
    erase(follower, 0);
  }
  int follower = 0;
};

TEST_F(BadPageOfAFollower, IsFetchedAgainIfAFlushOvertakesItsRefill) {
  stop_follower();
  open_server(follower);
  slow_disk(follower, 2 * kSecond, 5000, "data");
  introduce(follower);
  wait(200 * kMillisecond);
  write(0, kSectorBytes);
  wait(120 * kMillisecond);
  ASSERT_TRUE(servers[follower]->has_lost_pages(copyset()));
  checkpoint(follower);
  expect_healed();
}

TEST_F(BadPageOfAFollower, NeverComesBackAheadOfTheLog) {
  stop_follower();
  write(0, kSectorBytes);
  wait(kSecond);
  world->network().cut(static_cast<uint32_t>(leader_of(copyset())),
                       static_cast<uint32_t>(follower));
  start_again({follower});
  wait(3 * kSecond);
  EXPECT_TRUE(servers[follower]->has_lost_pages(copyset()));
  world->network().heal_all();
  expect_healed();
}

TEST_F(BadPages, ThatNoStoreHasFailTheirReadsUntilTheyAreWritten) {
  start();
  write_pages();
  shut_down();
  for (int i = 0; i < count; ++i) erase(i, 0);
  start_servers();
  expect_only_page_0_lost();
  wait(10 * kSecond);
  expect_healed();
}

struct BadPagesOfOneReplica : BadPages {
  BadPagesOfOneReplica() { count = replicas = 1; }
};

TEST_F(BadPagesOfOneReplica, FailTheirReadsAndNoOthers) {
  start();
  write_pages();
  shut_down();
  erase(0, 0);
  start_servers();
  expect_only_page_0_lost();
}

struct BadPagesOfFullStores : BadPages {
  BadPagesOfFullStores() { std::ranges::fill(data_bytes, 32 * kMiB); }
};

TEST_F(BadPagesOfFullStores, ComeBackIntoTheSpaceThatTheyHad) {
  start();
  for (uint64_t at = 0; at < kBytes; at += kMiB) write(at, kMiB);
  ASSERT_GT(write_at_once(600, kSectorBytes, kBytes, kBlockBytes), 0u);
  save();
  for (int i = 0; i < count; ++i) erase(i, i);
  for (int i = 0; i < count; ++i) servers[i]->scrub(1u << 30);
  wait(kSecond);
  expect_healed();
}

}  // namespace
}  // namespace curve::copyset
