// Two voters whose ties the metaservers break (R28). The tests take the metaservers' part.
#include <algorithm>
#include <map>

#include "native/copyset/testing/layered_spine.h"
#include "native/raft/config.h"
#include "native/wal/format.h"

namespace curve::copyset {
namespace {

struct TwoVoters : LayeredSpine {
  TwoVoters() {
    count = replicas = 2;
    options.checkpoint_interval_ns = options.checkpoint_idle_ns = 600 * kSecond;
    options.raft.awaits_tie_pools = true;
  }
  void SetUp() override {
    LayeredSpine::SetUp();
    start();
    for (int i = 0; i < count; ++i) {
      ids[i] = servers[i]->store_id();
      supervise(i);
    }
    write(0, kSectorBytes);
  }
  void supervise(int i) {
    servers[i]->set_tie_pools({kPool});
    servers[i]->on_ties([this, i](const std::vector<Tie>& ties) {
      for (const Tie& tie : ties) asked[i][tie.copyset] = tie;
    });
  }
  void restart_server(int i) {
    open_server(i);
    introduce(i);
    supervise(i);
  }
  raft::Group& raft_of(int i) { return servers[i]->replica().find(copyset())->raft(); }
  bool has_passed(int i, const Tie& order) { return !servers[i]->break_ties({&order, 1}).empty(); }
  // Returns the order, once it has taken effect in all copysets.
  Tie let_go_on(int i) {
    run_until([] {}, [&] { return asked[i].size() == kCopysets; });
    std::vector<Tie> orders;
    for (const auto& [id, tie] : asked[i]) orders.push_back(tie);
    run_until([] {}, [&] { return servers[i]->break_ties(orders).size() == kCopysets; });
    return std::exchange(asked[i], {}).at(copyset());
  }
  void promote(int i) {
    const MemberOrder wanted{copyset(), MemberChange::kPromote, ids[i]};
    for (int tries = 0; tries < 200; ++tries, wait(100 * kMillisecond))
      if (leader_of(copyset()) >= 0 && order(leader_of(copyset()), wanted).applied) return;
    FAIL() << "the replica does not return";
  }
  sim::VirtualFile& log_of(int i) {
    return *disk_of(i).find(directory / std::to_string(i) / "wal");
  }
  // The pages of the WAL at which appends begin.
  std::vector<uint64_t> appends_of(int i) {
    std::vector<uint64_t> pages;
    for (uint64_t page = 0; page < log_of(i).page_count(); ++page) {
      const std::byte* content = log_of(i).page(page);
      if (content && std::memcmp(content, &wal::kAppendMagic, sizeof wal::kAppendMagic) == 0)
        pages.push_back(page);
    }
    return pages;
  }
  void restart_with_damage(int i, uint64_t log_page) {
    kill_server(i);
    log_of(i).make_page(log_page)[100] ^= std::byte{4};
    restart_server(i);
    ASSERT_TRUE(raft_of(i).damaged());
  }

  StoreId ids[2];
  std::map<CopysetId, Tie> asked[2];
};

TEST_F(TwoVoters, AskForNothingWhileBothWork) {
  for (int i = 0; i < 50; ++i, wait(100 * kMillisecond)) write(0, kSectorBytes);
  wait(5 * kSecond);
  EXPECT_TRUE(asked[0].empty() && asked[1].empty());
}

TEST_F(TwoVoters, GoOnInTurnsAndLoseNoWrite) {
  for (const int survivor : {0, 1, 0}) {
    const Term before = raft_of(survivor).term();
    const uint64_t killed_ns = world->now_ns();
    kill_server(1 - survivor);
    let_go_on(survivor);
    write(survivor * kMiB, kMiB);
    EXPECT_LT(world->now_ns() - killed_ns, kSecond);  // of virtual time
    EXPECT_FALSE(raft::history_may_be_lost(before, raft_of(survivor).term()));
    restart_server(1 - survivor);
    for (uint32_t index = 0; index < kCopysets; ++index) {
      const CopysetId id = base::copyset_id(kPool, index);
      const MemberOrder back{id, MemberChange::kPromote, ids[1 - survivor]};
      while (leader_of(id) < 0 || !order(leader_of(id), back).applied) wait(100 * kMillisecond);
    }
    expect_content();
    asked[0].clear();
    asked[1].clear();
  }
}

TEST_F(TwoVoters, WaitWithoutAnOrder) {
  kill_server(1);
  wait(10 * kSecond);
  EXPECT_EQ(leader_of(copyset()), -1);
  EXPECT_EQ(asked[0].at(copyset()).other, ids[1]);
}

TEST_F(TwoVoters, IgnoreALateOrder) {
  kill_server(1);
  const Tie old = let_go_on(0);
  restart_server(1);
  promote(1);
  kill_server(1);
  EXPECT_TRUE(has_passed(0, old));
  wait(5 * kSecond);
  EXPECT_EQ(leader_of(copyset()), -1);
}

TEST_F(TwoVoters, AskWhenTheOtherDiskHangs) {
  for (const bool of_leader : {false, true}) {
    const int slow = of_leader ? leader_of(copyset()) : 1 - leader_of(copyset());
    slow_disk(slow, 6 * kSecond, 1'000'000);
    Io late;
    submit(late, client::IoType::kWrite, 0, filler(kSectorBytes));
    wait(4 * kSecond);
    EXPECT_TRUE(asked[1 - slow].contains(copyset()));
    EXPECT_TRUE(asked[slow].empty());
    while (!late.ended) wait(kSecond);
    wait(60 * kSecond);
    asked[0].clear();
    asked[1].clear();
  }
}

TEST_F(TwoVoters, BecomeFewerOnlyByAnOrderForTheirConfiguration) {
  kill_server(1);
  let_go_on(0);
  const Index demoted_at = raft_of(0).config_index();
  restart_server(1);
  promote(1);
  const int at = leader_of(copyset());
  MemberOrder removal{copyset(), MemberChange::kRemove, ids[1 - at], 1};
  EXPECT_FALSE(order(at, removal).applied);
  removal.config_index = demoted_at;
  EXPECT_FALSE(order(at, removal).applied);
  removal.config_index = raft_of(at).config_index();
  EXPECT_TRUE(order(at, removal).applied);
}

TEST_F(TwoVoters, DoNotAskWhileTheyAreDamaged) {
  for (int i = 0; i < 20; ++i) write(i * kSectorBytes, kSectorBytes);
  kill_server(1);
  restart_with_damage(0, appends_of(0).end()[-10]);
  asked[0].clear();
  wait(5 * kSecond);
  EXPECT_TRUE(asked[0].empty());
}

TEST_F(TwoVoters, LetTheWholeOneGoOnWhenTheOtherIsDamaged) {
  for (int i = 0; i < 20; ++i) write(i * kSectorBytes, kSectorBytes);
  kill_server(1);
  restart_with_damage(0, appends_of(0).end()[-10]);
  restart_server(1);
  let_go_on(1);
  promote(0);
  EXPECT_FALSE(raft_of(0).damaged());
  expect_content();
}

TEST_F(TwoVoters, ElectNoStaleReplicaWhenTheSurvivorLosesItsDemotion) {
  kill_server(1);
  wait(kSecond);
  const size_t before = appends_of(0).size();
  let_go_on(0);
  for (int i = 0; i < 20; ++i) write(i * kSectorBytes, kSectorBytes);
  restart_with_damage(0, appends_of(0).at(before));
  ASSERT_EQ(raft::voters_in(raft_of(0).config()), 2u);
  restart_server(1);
  wait(10 * kSecond);
  EXPECT_EQ(leader_of(copyset()), -1);
}

// The other voter may lead in a later term, and commit entries that this one then lacks.
TEST_F(TwoVoters, LoseThePermissionWhenTheTermRisesOtherwise) {
  const int first = leader_of(copyset()), second = 1 - first;
  raft::Group& raft = raft_of(second);
  const Tie late{copyset(), raft.term(), ids[first]};
  has_passed(second, late);
  raft::Message refusal;
  refusal.type = raft::MessageType::kVoteReply;
  refusal.peer = ids[first];
  refusal.term = raft.term() + 5;
  refusal.reject = true;
  raft.step(refusal, loops[second]->now_ns());
  kill_server(first);
  wait(5 * kSecond);
  EXPECT_EQ(leader_of(copyset()), -1);
}

struct TwoVotersOfUnequalSize : TwoVoters {
  TwoVotersOfUnequalSize() {
    data_bytes[1] = 16 * kMiB;
    reserve_percent = 0;
    client_options.space_wait_ns = 5 * kSecond;
  }
};

TEST_F(TwoVotersOfUnequalSize, AskForNothingWhenOneIsFull) {
  ASSERT_TRUE(order(leader_of(copyset()), {copyset(), MemberChange::kPrefer, ids[0]}).applied);
  (void)servers[1]->transfer(copyset(), ids[0]);
  run_until([] {}, [&] { return leader_of(copyset()) == 0; });
  // The leader has a write in its log that the other store cannot take after its return.
  kill_server(1);
  Io blocked;
  submit(blocked, client::IoType::kWrite, 4 * kMiB, filler(kSectorBytes));
  wait(2 * kSecond);
  options.headroom_percent = 100;
  restart_server(1);
  wait(kSecond);
  asked[0].clear();
  run_until([] {}, [&] { return blocked.ended; });
  EXPECT_EQ(blocked.code, Code::kNoSpace);
  EXPECT_TRUE(asked[0].empty() && asked[1].empty());
  // Nor is a late acknowledgement of the full store a reason.
  run_until([] {}, [&] { return leader_of(copyset()) == 0; });
  slow_disk(1, 4 * kSecond, 1'000'000);
  Io late;
  submit(late, client::IoType::kWrite, 0, filler(kSectorBytes));
  wait(4 * kSecond);
  EXPECT_FALSE(late.ended);
  EXPECT_FALSE(asked[0].contains(copyset()));
  while (!late.ended) wait(kSecond);
}

}  // namespace
}  // namespace curve::copyset
