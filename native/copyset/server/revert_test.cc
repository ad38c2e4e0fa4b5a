// R19: stores that return from a disk snapshot, or run twice. On simulated machines.
#include "native/copyset/testing/simulated_spine.h"
#include "native/sim/network.h"

namespace curve::copyset {
namespace {

TEST(History, KnowsItsOwnMarksFromThoseOfALostBranch) {
  replica::History original;
  original.begin_run(1, 0);
  replica::History reverted;
  reverted.decode(original.encode());  // the snapshot, at sequence 10
  const replica::Mark early = original.mark(10), late = original.mark(15);
  original.begin_run(2, 20);
  const replica::Mark restarted = original.mark(21);
  reverted.begin_run(3, 10);
  for (const replica::Mark& mark : {early, late, restarted}) {
    EXPECT_FALSE(original.lacks(mark, 21));
    EXPECT_EQ(reverted.lacks(mark, 1000), mark != early);
  }
  reverted.begin_era(late.era, 0);
  EXPECT_FALSE(reverted.lacks(restarted, 1000));
  EXPECT_TRUE(original.lacks(reverted.mark(11), 21));
  for (uint64_t run = 0; run < 2 * replica::History::kRunsMax; ++run)
    original.begin_run(100 + run, 30 + run);
  EXPECT_FALSE(original.lacks(late, 1000));
}

struct Revert : SimulatedSpine {
  void SetUp() override {
    SimulatedSpine::SetUp();
    form();
    fence(5, 1);
    open_client(5, 1);
    write(old_data);
    image = disk_of(0).take_image();
  }
  void write(std::vector<std::byte>& data) {
    ASSERT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
    wait(kSecond);
  }
  std::vector<std::byte> read() {
    std::vector<std::byte> got(kSectorBytes);
    EXPECT_EQ(io(client::IoType::kRead, 0, got), Code::kOk);
    return got;
  }
  void start(int i) {
    open_server(i);
    introduce(i);
  }
  // Afterwards all stores are down, and only store 2 has the new data.
  void lose_a_write() {
    stop_server(1);
    write(new_data);
    seen = witness(0).mark();
    stop_servers();
    disk_of(0).revert(image);
  }
  void overwrite_the_log() {
    auto data = pattern(kIoBytesMax - kSectorBytes, 9);
    for (uint64_t i = 0; i < wal_bytes / kIoBytesMax; ++i)
      ASSERT_EQ(io(client::IoType::kWrite, kSectorBytes, data), Code::kOk);
    checkpoint_all();
  }
  replica::Witness& witness(int i) { return servers[i]->replica().witness(); }
  int64_t count_of(int i, bool CopysetStatus::*flag) {
    return std::ranges::count(servers[i]->status(true).copysets, true, flag);
  }
  void order(int i, WriteOffStep step, Term term = 0) {
    for (uint32_t c = 0; c < kCopysets; ++c)
      servers[i]->write_off({base::copyset_id(kPool, c), step, {}, term});
    wait(kSecond);
  }
  bool remove(int i, Term leader_term) {
    std::optional<bool> removed;
    run_until(
        [&] {
          servers[i]->remove_replica(base::copyset_id(kPool, 0), {1000, leader_term},
                                     [&](bool done) { removed = done; });
        },
        [&] { return removed.has_value(); });
    return removed.value_or(false);
  }
  // Store 0 is reverted, and goes on with store 1. Store 2 has the new data, and is down.
  void fork() {
    lose_a_write();
    start(0);
    start(1);
    wait(5 * kSecond);
  }
  void expect_rebuilt() {
    admit(0);
    run_until([] {}, [&] { return count_of(0, &CopysetStatus::damaged) == 0 && in_step(); });
    EXPECT_EQ(read(), new_data);
    EXPECT_EQ(contents(0), contents(2));
    EXPECT_NE(servers[0]->status(false).reverted_at_ns, 0u);
    EXPECT_EQ(servers[2]->status(false).reverted_at_ns, 0u);
  }

  std::vector<std::byte> old_data = pattern(kSectorBytes, 1), new_data = pattern(kSectorBytes, 2);
  sim::Disk::Image image;
  replica::Mark seen;
  Io pending;
};

TEST_F(Revert, ThePeerThatKnowsIsHeardBeforeTheElection) {
  lose_a_write();
  start(0);
  start(1);
  wait(kSecond);
  start(2);
  expect_rebuilt();
  EXPECT_FALSE(witness(0).went_on());
}

TEST_F(Revert, TheMetaserversMarkCountsAcrossRestartsAndOnlyOnce) {
  lose_a_write();
  start(0);
  witness(0).check(seen, "test");
  wait(kSecond);
  stop_server(0);
  start(0);
  start(1);
  wait(5 * kSecond);
  EXPECT_EQ(leaders(), 0u);
  start(2);
  expect_rebuilt();
  EXPECT_FALSE(witness(0).found_revert());
}

TEST_F(Revert, PeersRememberAfterTheirLogsHaveTurnedOver) {
  write(new_data);
  stop_server(0);
  overwrite_the_log();
  stop_servers();
  disk_of(0).revert(image);
  start_servers();
  expect_rebuilt();
}

TEST_F(Revert, ALogThatIsOlderThanItsDataIsRefused) {
  overwrite_the_log();
  stop_server(0);
  const StorePaths paths = StorePaths::in(directory / "0");
  image.erase(paths.data);
  disk_of(0).revert(image);
  const auto opened = StoreServer::open(loop_of(0), pool, paths, secret, options);
  ASSERT_FALSE(opened.ok());
  EXPECT_TRUE(opened.error().message.ends_with("the log is older than the data"));
}

// A snapshot with memory brings back a running leader, which may append before it meets a peer.
TEST_F(Revert, ARunningLeaderDropsWhatItAloneHasAppended) {
  int leader = 0;
  while (counters(leader).writes == 0) ++leader;
  for (uint32_t i = 0; i < 3; ++i) world->network().cut(leader, i);
  submit(pending, client::IoType::kWrite, 0, new_data);
  wait(50 * kMillisecond);
  replica::Mark ahead = witness(leader).mark();
  ahead.sequence += 100;
  witness(leader).check(ahead, "test");
  for (const CopysetStatus& each : servers[leader]->status(true).copysets) {
    EXPECT_NE(each.role, raft::Role::kLeader);
    EXPECT_EQ(each.last, each.commit);
  }
  world->network().heal_all();
  admit(leader);
  run_until(
      [] {},
      [&] { return pending.ended && count_of(leader, &CopysetStatus::damaged) == 0 && in_step(); });
  EXPECT_EQ(read(), new_data);
  EXPECT_EQ(contents(leader), contents((leader + 1) % 3));
}

TEST_F(Revert, AReplicaThatComesTooLateKeepsItsDataAndCanBeChosen) {
  fork();
  for (Epoch epoch = 1; epoch < 4; ++epoch) fence(6, epoch);
  start(2);
  wait(5 * kSecond);
  const std::vector<StoreId> lost = {servers[0]->store_id(), servers[1]->store_id()};
  const int64_t stopped = count_of(2, &CopysetStatus::contradicted);
  EXPECT_GT(stopped, 0);
  stop_servers();
  start(2);
  EXPECT_EQ(count_of(2, &CopysetStatus::contradicted), stopped);
  for (const WriteOffStep step : {WriteOffStep::kLead, WriteOffStep::kAdmit}) {
    for (uint32_t c = 0; c < kCopysets; ++c)
      servers[2]->write_off({base::copyset_id(kPool, c), step, lost});
    wait(kSecond);
  }
  kill_server(2);
  start(2);
  EXPECT_EQ(read(), new_data);
}

TEST_F(Revert, TheCurrentDiskIsWholeIfItReturnsBeforeTheAdmission) {
  write(new_data);
  stop_server(0);
  const sim::Disk::Image current = disk_of(0).take_image();
  disk_of(0).revert(image);
  for (int run = 0; run < 2; ++run) {
    start(0);
    write(new_data);
    wait(5 * kSecond);
    EXPECT_EQ(count_of(0, &CopysetStatus::damaged), kCopysets);
    stop_server(0);
  }
  disk_of(0).revert(current);
  start(0);
  run_until([] {}, [&] { return in_step(); });
  EXPECT_FALSE(witness(0).found_revert());
}

TEST_F(Revert, AMajorityGoesOnOnlyByOrder) {
  const sim::Disk::Image images[] = {std::move(image), disk_of(1).take_image(),
                                     disk_of(2).take_image()};
  write(new_data);
  const replica::Mark marks[] = {witness(0).mark(), witness(1).mark(), witness(2).mark()};
  stop_servers();
  for (int i : {0, 1, 2}) disk_of(i).revert(images[i]);
  start_servers();
  wait(5 * kSecond);  // the metaservers come late
  for (int i : {0, 1, 2}) witness(i).check(marks[i], "test");
  for (int i : {0, 1, 2}) EXPECT_TRUE(witness(i).went_on());
  for (int i : {0, 1, 2}) admit(i);
  wait(10 * kSecond);
  EXPECT_EQ(leaders(), 0u);
  order(0, WriteOffStep::kLead);
  order(0, WriteOffStep::kAdmit);
  EXPECT_EQ(read(), old_data);
}

TEST_F(Revert, OneOfTwoHistoriesIsChosenAndOnlyThenMayTheOtherGo) {
  constexpr Term kTerm = 5000;
  fork();
  start(2);
  admit(0);
  EXPECT_EQ(count_of(0, &CopysetStatus::contradicted), kCopysets);
  EXPECT_FALSE(remove(0, kTerm));
  for (int i : {0, 1}) order(i, WriteOffStep::kAbandon, kTerm);
  order(2, WriteOffStep::kLeadAlone, kTerm);
  const Term led = servers[2]->status(true).copysets[0].term;
  for (const WriteOffStep late : {WriteOffStep::kLeadAlone, WriteOffStep::kAbandon})
    order(2, late, kTerm);
  EXPECT_EQ(servers[2]->status(true).copysets[0].term, led);
  kill_server(2);
  start(2);
  EXPECT_EQ(read(), new_data);
  EXPECT_TRUE(remove(0, led));
  EXPECT_TRUE(remove(1, led));
}

TEST_F(Revert, AReplicaWithATrimmedLogNoticesAnotherHistory) {
  stop_server(1);
  overwrite_the_log();
  stop_servers();
  disk_of(0).revert(image);
  for (int run = 0; run < 4; ++run) {  // their terms pass those of store 2
    for (int i : {0, 1}) start(i);
    wait(5 * kSecond);
    stop_servers();
  }
  for (int i : {1, 2}) start(i);
  wait(5 * kSecond);
  int trimmed = 0;
  for (const CopysetStatus& each : servers[2]->status(true).copysets) {
    trimmed += each.first > 20;
    EXPECT_TRUE(each.first <= 20 || each.contradicted);
  }
  EXPECT_GT(trimmed, 0);
}

TEST_F(Revert, OnlyTheDifferenceIsFetched) {
  auto data = pattern(kIoBytesMax, 3);
  for (uint64_t i = 1; i < 16; ++i)
    ASSERT_EQ(io(client::IoType::kWrite, i * kIoBytesMax, data), Code::kOk);
  wait(kSecond);
  checkpoint_all();
  image = disk_of(0).take_image();
  overwrite_the_log();
  write(new_data);
  stop_server(0);
  disk_of(0).revert(image);
  start(0);
  expect_rebuilt();
  EXPECT_GT(counters(0).sync_bytes, 0u);
  EXPECT_LE(counters(0).sync_bytes, 2 * kIoBytesMax);
}

TEST_F(Revert, AStoreThatMayHaveGoneOnInAnEarlierRunTrustsNoPage) {
  fork();
  stop_servers();
  start(0);
  witness(0).check(seen, "test");
  EXPECT_TRUE(witness(0).found_revert());
  EXPECT_FALSE(witness(0).is_merely_behind(base::copyset_id(kPool, 0)));
}

TEST_F(Revert, ANewCopysetOnARevertedStoreNeedsNoConsent) {
  lose_a_write();
  start_servers();
  expect_rebuilt();
  replica::Genesis genesis;
  genesis.group = base::copyset_id(kPool + 1, 0);
  genesis.config.members[genesis.config.count++].store = servers[0]->store_id();
  servers[0]->form(genesis, [](Code) {});
  wait(5 * kSecond);
  EXPECT_TRUE(servers[0]->replica().find(genesis.group)->is_leader());
}

TEST_F(Revert, ACopyIsRefusedWhileTheOriginalIsConnected) {
  sim::Disk::Image copy;
  for (const char* file : {"wal", "data"})
    copy[directory / "3" / file] = std::move(image[directory / "0" / file]);
  disk_of(3).revert(copy);
  const uint64_t run = servers[1]->replica().peer_connection(servers[0]->store_id())->peer_run();
  open_server(3);
  for (int i : {1, 2}) servers[3]->set_peer(servers[i]->store_id(), addresses[i]);
  servers[3]->start();
  for (int look = 0; look < 300; ++look) {
    wait(10 * kMillisecond);
    const auto* link = servers[1]->replica().peer_connection(servers[0]->store_id());
    ASSERT_TRUE(link && link->peer_run() == run);
  }
  write(new_data);
  EXPECT_FALSE(witness(0).found_revert());
}

}  // namespace
}  // namespace curve::copyset
