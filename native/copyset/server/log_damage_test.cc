// R3: a store whose log was damaged where others rely on it; R4: or only torn at its end. On
// simulated machines.
#include <cstring>
#include <optional>

#include "native/base/placement.h"
#include "native/copyset/testing/simulated_spine.h"
#include "native/raft/config.h"
#include "native/wal/format.h"

namespace curve::copyset {
namespace {

struct LogDamage : SimulatedSpine {
  void SetUp() override {
    SimulatedSpine::SetUp();
    form();
    fence(5, 1);
    open_client(5, 1);
    write_all();
  }
  void write_all() {
    for (uint64_t chunk = 0; chunk < 24; ++chunk)
      ASSERT_EQ(io(client::IoType::kWrite, chunk * kChunkBytes, data), Code::kOk);
  }
  sim::VirtualFile& log_of(int i) {
    return *disk_of(i).find(directory / std::to_string(i) / "wal");
  }
  void flip_bit(int i, uint64_t log_page) { log_of(i).make_page(log_page)[100] ^= std::byte{4}; }
  // A bit in the middle one of the appends of a store that is stopped: in which page it is.
  uint64_t damage_log(int i) {
    sim::VirtualFile& log = log_of(i);
    std::vector<uint64_t> appends;
    for (uint64_t page = 0; page < log.page_count(); ++page) {
      const std::byte* content = log.page(page);
      if (content && std::memcmp(content, &wal::kAppendMagic, sizeof wal::kAppendMagic) == 0)
        appends.push_back(page);
    }
    EXPECT_GT(appends.size(), 10u);
    const uint64_t damaged = appends[appends.size() / 2];
    flip_bit(i, damaged);
    return damaged;
  }
  void start_again(int i) {
    open_server(i);
    introduce(i);
  }
  int damaged(int i) {
    int count = 0;
    for (const CopysetStatus& status : servers[i]->status(true).copysets) count += status.damaged;
    return count;
  }
  // Asks the first store, which leads the copyset, until it is done; the configuration it made.
  CommittedConfig change(CopysetId id, MemberChange kind, int i) {
    MemberOutcome last;
    const uint64_t until = loop->now_ns() + kGiveUpNs;
    while (!last.applied && loop->now_ns() < until)
      last = order(0, {id, kind, servers[i]->store_id(), 1});
    EXPECT_TRUE(last.applied) << last.busy;
    return {last.config_index, servers[0]->replica().find(id)->raft().term()};
  }
  void make_voter(CopysetId id, int i) {
    join(i, {id});
    change(id, MemberChange::kAddLearner, i);
    change(id, MemberChange::kPromote, i);
  }

  std::vector<std::byte> data = pattern(4096, 1);
};

// A large write that it may have acknowledged: the device does not give back what stands in its
// block. It stays in the log, and is read from a peer.
struct FreshLog : LogDamage {
  FreshLog() { options.checkpoint_idle_ns = options.wal.idle_publish_ns = 600 * kSecond; }
  // The pages at which the log of a store that is stopped has appends with such a record.
  std::set<uint64_t> appends_with(wal::RecordType type, int i, const StoreId& id) {
    std::set<uint64_t> appends;
    const std::string path = directory / std::to_string(i) / "wal";
    const auto log = wal::Wal::inspect(loop_of(i), pool, path, id, [&](const auto& record) {
      if (record.type != type) return;
      const uint64_t position = wal::Wal::place_position(record.place);
      appends.insert((wal::kDataOffset + position) / sim::kPageBytes);
    });
    EXPECT_TRUE(log) << log.error().message;
    return appends;
  }
};

TEST_F(FreshLog, ALargeWriteThatCannotBeReadStays) {
  const CopysetId id = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
  const int store = (leader_of(id) + 1) % 3;
  std::vector<std::byte> large = pattern(1 << 20, 3);
  ASSERT_EQ(io(client::IoType::kWrite, 0, large), Code::kOk);
  run_until([] {}, [&] { return in_step(); });
  const auto last = [&] {
    for (const CopysetStatus& status : servers[store]->status(true).copysets)
      if (status.copyset == id) return status.last;
    return Index{0};
  };
  const Index before = last();
  close_client();
  stop_servers();
  const std::string file = directory / std::to_string(store) / "data";
  disk_of(store).refuse_last_until(~0ull, file, large.size());
  open_server(store);
  EXPECT_EQ(damaged(store), 0);
  EXPECT_EQ(last(), before);
  disk_of(store).refuse_last_until(0, file, 0);
  for (int i = 0; i < 3; ++i)
    if (i != store) open_server(i);
  for (int i = 0; i < 3; ++i) introduce(i);
  run_until([] {}, [&] { return in_step(); });
  EXPECT_TRUE(contents(store) == contents((store + 1) % 3));
}

// What it goes on with stands in its log, before anything that relies on it (group_log_test.cc).
TEST_F(FreshLog, SaysWhatWasKeptOfIt) {
  stop_server(0);
  damage_log(0);
  open_server(0);
  std::map<CopysetId, Index> last, kept;
  for (const CopysetStatus& status : servers[0]->status(true).copysets)
    if (status.last != 0) last[status.copyset] = status.last;
  ASSERT_FALSE(last.empty());
  servers[0]->start();
  wait(kSecond);
  const StoreId id = servers[0]->store_id();
  stop_server(0);
  const std::string path = directory / "0" / "wal";
  const auto log = wal::Wal::inspect(loop_of(0), pool, path, id, [&](const auto& record) {
    if (record.type == wal::RecordType::kKept) kept[record.group] = record.index;
  });
  ASSERT_TRUE(log) << log.error().message;
  EXPECT_EQ(kept, last);
}

// The record that says that there is a replica stands in two places: it goes with neither of them.
TEST_F(FreshLog, ThatIsDamagedAnywhereHasAllReplicas) {
  const StoreId id = servers[0]->store_id();
  stop_server(0);
  const std::set<uint64_t> appends = appends_with(wal::RecordType::kGroup, 0, id);
  ASSERT_GE(appends.size(), 2u);
  for (const uint64_t append : appends) {
    flip_bit(0, append);
    open_server(0);
    EXPECT_TRUE(servers[0]->status(false).wal_damaged);
    EXPECT_EQ(servers[0]->status(true).copysets.size(), size_t{kCopysets});
    stop_server(0);
    flip_bit(0, append);
  }
}

// R7: a follower that lags asks for an entry that cannot be read. It was applied, but no checkpoint
// has it: were it to leave the log, a restart would miss it, and those before it.
TEST_F(FreshLog, KeepsWhatNoCheckpointHas) {
  const CopysetId id = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
  const int away = (leader_of(id) + 1) % 3;
  stop_server(away);
  std::vector<std::byte> bad = pattern(4096, 5);
  ASSERT_EQ(io(client::IoType::kWrite, 0, bad), Code::kOk);
  write_all();
  for (int i = 0; i < 3; ++i) {  // contents leave the memory
    if (i == away) continue;
    stop_server(i);
    start_again(i);
  }
  run_until([] {}, [&] { return leader_of(id) >= 0; });
  for (const int i : {(away + 1) % 3, (away + 2) % 3})
    ASSERT_EQ(damage_all(i, "wal", std::span(bad).first(kSectorBytes)), 1);
  start_again(away);
  wait(3 * kSecond);
  for (int i = 0; i < 3; ++i) {
    const replica::ReplicaGroup* group = servers[i]->replica().find(id);
    EXPECT_LE(group->raft().first_index(), group->checkpointed() + 1) << i;
  }
  write_all();  // the follower can be filled as soon as there is one: nobody waits for the next
  run_until([] {}, [&] { return in_step(); });
  EXPECT_TRUE(contents(0) == contents(1) && contents(1) == contents(2));
}

// A write to a part of a sector that no replica can give waits; the others to its chunk do not.
struct OneReplica : FreshLog {
  OneReplica() { count = replicas = 1; }
};

TEST_F(OneReplica, HoldsUpOnlyWhoNeedsWhatItCannotRead) {
  std::vector<std::byte> bad = pattern(4096, 5);
  ASSERT_EQ(io(client::IoType::kWrite, 0, bad), Code::kOk);
  stop_server(0);
  start_again(0);  // contents leave the memory
  run_until([] {}, [&] { return leaders() == kCopysets; });
  ASSERT_EQ(damage_all(0, "wal", std::span(bad).first(kSectorBytes)), 1);
  Io part;
  submit(part, client::IoType::kWrite, 512, pattern(512, 6));
  wait(100 * kMillisecond);
  const uint64_t begun_ns = world->now_ns();
  for (uint64_t block = 1; block <= 20; ++block)
    ASSERT_EQ(io(client::IoType::kWrite, block * kBlockBytes, data), Code::kOk);
  EXPECT_LT(world->now_ns() - begun_ns, kSecond);  // simulated
  EXPECT_FALSE(part.ended);
  ASSERT_EQ(io(client::IoType::kWrite, 0, bad), Code::kOk);
  run_until([] {}, [&] { return part.ended; });
  EXPECT_EQ(part.code, Code::kOk);
}

// Both records are damaged: the metaserver finds that it has none of the replicas, and orders them
// again.
TEST_F(FreshLog, ThatHasLostItsReplicasGetsThemAgain) {
  const StoreId id = servers[0]->store_id();
  stop_server(0);
  for (const uint64_t append : appends_with(wal::RecordType::kGroup, 0, id)) flip_bit(0, append);
  open_server(0);
  ASSERT_EQ(servers[0]->status(true).copysets.size(), 0u);
  introduce(0);
  form(/*again=*/true);
  run_until([] {}, [&] { return damaged(0) == 0 && in_step(); });
  stop_server(1);
  write_all();
  EXPECT_TRUE(contents(0) == contents(2));
}

// Its peers have filled it: one of them may fail, and it may be started again, before the log has
// come so far that it gives the damaged piece up.
TEST_F(LogDamage, IsForgottenOnceItsPeersHaveFilledIt) {
  stop_server(0);
  damage_log(0);
  start_again(0);
  ASSERT_TRUE(servers[0]->status(false).wal_damaged);
  ASSERT_GT(damaged(0), 0);
  run_until([] {}, [&] { return damaged(0) == 0; });
  write_all();
  stop_server(1);
  stop_server(0);
  start_again(0);
  EXPECT_TRUE(servers[0]->status(false).wal_damaged);
  EXPECT_EQ(damaged(0), 0);
  write_all();
}

// What was in the log then may have been replaced by what was lost with it. When everything can be
// read again, it has what its peers have.
TEST_F(LogDamage, ThatTheDeviceTakesBackBringsNothingBack) {
  stop_server(0);
  const uint64_t damaged_page = damage_log(0);
  start_again(0);
  run_until([] {}, [&] { return damaged(0) == 0; });
  write_all();
  const uint64_t checkpoints = servers[0]->status(false).counters.checkpoints;
  run_until([] {},
            [&] { return servers[0]->status(false).counters.checkpoints >= checkpoints + 2; });
  stop_server(0);
  flip_bit(0, damaged_page);
  open_server(0);
  int compared = 0;
  for (const CopysetStatus& status : servers[0]->status(true).copysets) {
    const raft::Group& here = servers[0]->replica().find(status.copyset)->raft();
    const raft::Group& there = servers[1]->replica().find(status.copyset)->raft();
    for (Index i = std::max(here.first_index(), there.first_index()); i <= here.last_index(); ++i) {
      EXPECT_EQ(here.term_at(i), there.term_at(i)) << status.copyset << " " << i;
      ++compared;
    }
  }
  EXPECT_GT(compared, 0);
}

// What is lost later counts, also where the log had been damaged and filled before.
TEST_F(LogDamage, ThatComesLaterIsNotForgotten) {
  stop_server(0);
  damage_log(0);
  start_again(0);
  run_until([] {}, [&] { return damaged(0) == 0; });
  for (int i = 0; i < 8; ++i) write_all();
  stop_server(0);
  damage_log(0);
  start_again(0);
  EXPECT_EQ(damaged(0), static_cast<int>(kCopysets));
  run_until([] {}, [&] { return damaged(0) == 0; });
}

// All that a store has on its disk, as a snapshot of its machine has it.
struct EarlierState : LogDamage {
  using Pages = std::map<std::pair<std::string, uint64_t>, std::vector<std::byte>>;
  template <typename Each>
  void for_each_page(int i, Each each) {
    for (const std::string& path : disk_of(i).paths()) {
      sim::VirtualFile* file = disk_of(i).find(path);
      for (uint64_t page = 0; page < file->page_count(); ++page) each(*file, page);
    }
  }
  Pages snapshot(int i) {
    Pages pages;
    for_each_page(i, [&](sim::VirtualFile& file, uint64_t page) {
      if (const std::byte* content = file.page(page))
        pages[{file.path, page}].assign(content, content + sim::kPageBytes);
    });
    return pages;
  }
  void put_back(int i, const Pages& pages) {
    for_each_page(i, [&](sim::VirtualFile& file, uint64_t page) {
      const auto then = pages.find({file.path, page});
      if (then == pages.end()) return file.drop_page(page);
      std::memcpy(file.make_page(page), then->second.data(), sim::kPageBytes);
    });
  }
};

// Nothing in it is damaged. Their leaders know what they had acknowledged; once both have been
// filled, the third is needed no more.
TEST_F(EarlierState, IsFoundByWhoeverLeads) {
  const Pages before[] = {snapshot(0), snapshot(1)};
  data = pattern(4096, 2);
  write_all();
  run_until([] {}, [&] { return in_step(); });
  for (int i = 0; i < 2; ++i) {
    stop_server(i);
    put_back(i, before[i]);
    start_again(i);
    EXPECT_FALSE(servers[i]->status(false).wal_damaged);
    if (i == 1) admit(i);  // the first store was reverted before its peers had a newer mark
    run_until([] {}, [&] { return in_step() && damaged(i) == 0; });
  }
  stop_server(2);
  for (uint64_t chunk = 0; chunk < 24; ++chunk) {
    std::vector<std::byte> found(data.size());
    ASSERT_EQ(io(client::IoType::kRead, chunk * kChunkBytes, found), Code::kOk);
    EXPECT_EQ(found, data) << chunk;
  }
}

// Only one store has an entry, and cannot read it: the others would wait for it for ever. They go
// on without it, and the client asks again.
TEST_F(LogDamage, OfWhatWasNeverCommittedStopsNobody) {
  const CopysetId id = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
  const int leader = leader_of(id);
  ASSERT_GE(leader, 0);
  for (int i = 0; i < 3; ++i)
    if (i != leader) stop_server(i);
  const std::vector<std::byte> lost = pattern(4096, 2);
  Io write;
  submit(write, client::IoType::kWrite, 0, lost);
  wait(100 * kMillisecond);
  ASSERT_FALSE(write.ended);
  stop_server(leader);
  ASSERT_EQ(damage_all(leader, "wal", std::span(lost).first(kSectorBytes)), 1);
  for (int i = 0; i < 3; ++i) start_again(i);
  run_until([] {}, [&] { return write.ended; });
  EXPECT_EQ(write.code, Code::kOk);
  write_all();
}

// There is nobody else to ask, but the device gives it back a moment later (R4).
struct LogOfOne : LogDamage {
  LogOfOne() {
    count = replicas = 1;
    options.checkpoint_idle_ns = 600 * kSecond;
  }
  void SetUp() override {
    LogDamage::SetUp();
    ASSERT_EQ(io(client::IoType::kWrite, 0, last), Code::kOk);
    disk_of(0).refuse_last_until(world->now_ns() + 5 * kSecond, directory / "0" / "wal", 64u << 10);
  }
  void expect_last() {
    submit(read, client::IoType::kRead, 0, std::vector<std::byte>(last.size()));
    run_until([] {}, [&] { return read.ended; });
    EXPECT_TRUE(read.content == last);
  }
  std::vector<std::byte> last = pattern(4096, 2);
  Io read;
};

TEST_F(LogOfOne, IsReadAgainByAPass) {
  checkpoint(0);
  EXPECT_GT(counters(0).corrupt_reads, 0u);
  expect_last();
}

// To which its copyset goes, and which has nothing yet.
TEST_F(LogOfOne, IsReadAgainBesideALearner) {
  const CopysetId copyset = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
  StoreId learner;
  learner.bytes.fill(7);
  std::optional<MemberOutcome> outcome;
  run_until(
      [&] {
        servers[0]->change_members({copyset, MemberChange::kAddLearner, learner, 3},
                                   [&](const MemberOutcome& result) { outcome = result; });
      },
      [&] { return outcome.has_value(); });
  ASSERT_TRUE(outcome->applied) << outcome->busy;
  checkpoint(0);
  expect_last();
}

TEST_F(LogOfOne, IsKeptByAPassThatIsStopped) {
  run_until([&] { servers[0]->checkpoint_now([](Code) {}); },
            [&] { return counters(0).corrupt_reads > 0; });
  stop_server(0);
  wait(5 * kSecond);
  start_again(0);
  expect_last();
}

// R1: the third store has said that its replica is removed, and is killed before a checkpoint has
// that. Its next start cannot read the record, so the replica is there again.
struct LostRemoval : FreshLog {
  void SetUp() override {
    FreshLog::SetUp();
    while (base::copyset_id(kPool, base::copyset_index(5, offset / kChunkBytes, kCopysets)) != id)
      offset += kChunkBytes;
    write();
    checkpoint(2);
    without = change(id, MemberChange::kRemove, 2);
    store = servers[2]->store_id();
    remove_and_kill();
    removal_page = *appends_with(wal::RecordType::kRemoved, 2, store).begin();
    flip_bit(2, removal_page);
    start_again(2);
    ASSERT_NE(replica(), nullptr);
  }
  void write() {
    data = pattern(4096, ++writes + 1);
    ASSERT_EQ(io(client::IoType::kWrite, offset, data), Code::kOk);
  }
  void remove_and_kill() {
    slow_disk(2, kSecond, 1000, "data");  // the checkpoint comes too late
    ASSERT_TRUE(remove(2, id, without));
    write_all();  // the log goes on behind the record
    kill_server(2);
  }
  // It acknowledges a write that only one other store has. At its next start the record is there.
  void vote_and_find_removal() {
    make_voter(id, 2);
    run_until([] {}, [&] { return damaged(2) == 0; });
    stop_server(1);
    write();
    const Index acknowledged = replica()->raft().last_index();
    kill_server(2);
    flip_bit(2, removal_page);
    start_again(2);
    ASSERT_NE(replica(), nullptr);
    EXPECT_FALSE(replica()->raft().damaged());
    EXPECT_EQ(replica()->raft().last_index(), acknowledged);
    run_until([] {}, [&] { return in_step(); });
    EXPECT_TRUE(contents(2) == contents(0));
  }
  replica::ReplicaGroup* replica() { return servers[2]->replica().find(id); }

  const CopysetId id = base::copyset_id(kPool, 0);
  uint64_t offset = 0;  // of the volume, in that copyset
  uint64_t removal_page = 0;
  uint32_t writes = 0;
  StoreId store;
  CommittedConfig without;
};

TEST_F(LostRemoval, LeavesADamagedReplicaThatCanBeRemovedAgain) {
  write();
  wait(3 * kSecond);
  EXPECT_TRUE(replica()->raft().damaged());
  remove_and_kill();
  start_again(2);
  EXPECT_EQ(replica(), nullptr);
}

TEST_F(LostRemoval, ThatIsFoundLaterRemovesNoVoter) { vote_and_find_removal(); }

// The checkpoint has the replica, but not the entry that it had logged last and not applied.
TEST_F(LostRemoval, ThatIsFoundBehindACheckpointTakesNoEntries) {
  const raft::Group& raft = replica()->raft();
  ASSERT_GT(raft.last_index(), raft.applied());
  checkpoint(2);
  vote_and_find_removal();
}

// What says that the start went on with the replica is lost instead.
TEST_F(LostRemoval, ThatIsFoundBesideOtherDamageRemovesNoVoter) {
  make_voter(id, 2);
  write();
  kill_server(2);
  for (const uint64_t page : appends_with(wal::RecordType::kKept, 2, store)) flip_bit(2, page);
  flip_bit(2, removal_page);
  start_again(2);
  ASSERT_NE(replica(), nullptr);
  EXPECT_TRUE(replica()->raft().damaged());
  wait(kSecond);
  servers[2]->replica().witness().admit();  // the lost appends may have held a mark (R19)
  run_until([] {}, [&] { return damaged(2) == 0 && in_step(); });
  EXPECT_TRUE(contents(2) == contents(0));
}

TEST_F(LostRemoval, ThatIsFoundLaterLeavesTheNextRemovalStanding) {
  remove_and_kill();
  flip_bit(2, removal_page);
  start_again(2);
  EXPECT_EQ(replica(), nullptr);
}

// The first store is the only voter, as after a write-off.
struct Alone : FreshLog {
  int members_of(uint32_t) const override { return 1; }
};

// The configurations with the others are behind the damage.
TEST_F(Alone, IsNotSoAgainAfterDamage) {
  const CopysetId id = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
  for (int i = 0; i < 200; ++i) ASSERT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
  for (const int i : {1, 2}) make_voter(id, i);
  close_client();
  for (const int i : {0, 1, 2}) kill_server(i);
  damage_log(0);
  start_again(0);
  wait(3 * kSecond);
  EXPECT_EQ(leader_of(id), -1);
  // A corrupt sole voter would not lead either, but it could not be repaired without consent (R21).
  EXPECT_GE(raft::voters_in(servers[0]->replica().find(id)->raft().config()), 2u);
}

// Any later append promises that a payload is durable, and a store soon logs its peers' marks
// (R19). Only a simulated clock lets a test be sure to stop it before that.
struct TornPayload : SimulatedSpine {
  TornPayload() { options.wal.idle_publish_ns = 600 * kSecond; }
};

// R4: a payload that was in flight cuts the log of its copyset only, and is no damage.
TEST_F(TornPayload, CutsItsCopysetOnly) {
  form();
  fence(5, 1);
  open_client(5, 1);
  wait(5 * kSecond);  // no marks are due any more
  auto data = pattern(1u << 20, 1);
  ASSERT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
  run_until([] {}, [&] { return in_step(); });
  const CopysetId id = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
  const int store = (leader_of(id) + 1) % 3;
  std::map<CopysetId, Index> last;
  for (const CopysetStatus& status : servers[store]->status(true).copysets)
    last[status.copyset] = status.last;
  close_client();
  stop_servers();
  ASSERT_EQ(damage_all(store, "data", std::span(data).subspan(size_t{37} * kSectorBytes)), 1);

  for (int start = 0; start < 2; ++start) {  // the second one finds the same
    open_server(store);
    EXPECT_FALSE(servers[store]->status(false).wal_damaged);
    for (const CopysetStatus& status : servers[store]->status(true).copysets) {
      EXPECT_FALSE(status.damaged);
      EXPECT_EQ(status.last, last[status.copyset] - (status.copyset == id ? 1 : 0));
    }
    EXPECT_TRUE(servers[store]->check().ok());
    stop_server(store);
  }

  start_servers();
  open_client(5, 1);
  const auto expect_whole = [&] {
    std::vector<std::byte> read(data.size());
    ASSERT_EQ(io(client::IoType::kRead, 0, read), Code::kOk);
    EXPECT_TRUE(read == data);
    run_until([] {}, [&] { return in_step(); });
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(contents(i) == contents(store));
  };
  expect_whole();
  checkpoint_all();
  checkpoint_all();
  expect_whole();
  for (int i = 0; i < 3; ++i) {
    const ServerStatus status = servers[i]->status(false);
    EXPECT_EQ(status.blocks_total - status.blocks_free - status.blocks_pending_free,
              data.size() / kBlockBytes);
    EXPECT_EQ(status.blocks_reserved, 0u);
    EXPECT_TRUE(servers[i]->check().ok());
  }
}

}  // namespace
}  // namespace curve::copyset
