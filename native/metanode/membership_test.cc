// Metaservers that come and go: every plan from every start, then real nodes that lose their disks.
#include "native/metanode/membership.h"

#include <poll.h>

#include <bit>
#include <filesystem>

#include "native/base/log.h"
#include "native/metanode/testing/test_metaservers.h"
#include "native/raft/config.h"
#include "native/raft/quorum.h"

namespace curve::metanode {
namespace {

// ---- the plan

// Metaservers 0..6 as sets of bits. Whoever is up and learns is filled with the next step.
struct Plan {
  raft::Config config;
  size_t leader = 0;
  uint32_t listed = 0, down = 0;

  size_t number(const StoreId& store) const { return store.bytes[0] - 1u; }
  bool is_up(size_t i) const { return !(down >> i & 1); }
  bool majority_is_up() const {
    size_t up = 0;
    for (size_t i = 0; i < config.count; ++i) {
      up += config.members[i].role == raft::MemberRole::kVoter &&
            is_up(number(config.members[i].store));
    }
    return up >= raft::quorum_of(raft::voters_in(config));
  }
  std::vector<StoreId> list() const {
    std::vector<StoreId> out;
    for (size_t i = 0; i < kReplicasMax; ++i) {
      if (listed >> i & 1) out.push_back(store_of(i));
    }
    return out;
  }
  // False: there is nothing (more) to do.
  bool step(bool filled) {
    std::vector<raft::Progress> others;
    for (size_t i = 0; i < config.count; ++i) {
      const raft::Member& member = config.members[i];
      if (member.store == store_of(leader)) continue;
      const bool has = member.role == raft::MemberRole::kVoter || filled;
      others.push_back({member.store, member.role, has ? 9u : 0u, has ? 10u : 1u,
                        is_up(number(member.store)), !has});
    }
    MembershipView view{store_of(leader), config, 9, 9, others, list(), {}};
    for (const StoreId& store : view.listed) {
      if (!raft::find_member(config, store) && is_up(number(store))) view.ready.push_back(store);
    }
    const auto next = next_membership_step(view);
    if (!next) return false;
    if (next->hands_over) {
      EXPECT_TRUE(raft::is_voter(config, next->store) && is_up(number(next->store)));
      leader = number(next->store);
      return true;
    }
    EXPECT_TRUE(raft::single_step(config, next->config)) << next->change;
    if (!filled) {
      EXPECT_LE(raft::voters_in(next->config), raft::voters_in(config)) << "a vote too early";
    }
    config = next->config;
    EXPECT_TRUE(raft::is_voter(config, store_of(leader))) << "a leader took itself out";
    EXPECT_TRUE(majority_is_up()) << next->change;
    return true;
  }
};

TEST(MembershipStep, EveryListIsReachedWithoutLosingTheMajority) {
  size_t plans = 0;
  for (const size_t count : {1, 3, 5}) {
    for (uint32_t listed = 1; listed < 1u << kReplicasMax; ++listed) {
      const int wanted = std::popcount(listed);
      if (wanted % 2 == 0 || wanted > 5) continue;
      for (uint32_t down = 0; down < 1u << count; ++down) {
        Plan plan;
        plan.listed = listed;
        plan.down = down;
        plan.leader = static_cast<size_t>(std::countr_one(down));
        for (size_t i = 0; i < count; ++i) plan.config.members[i].store = store_of(i);
        plan.config.count = static_cast<uint8_t>(count);
        if (!plan.majority_is_up()) continue;
        size_t steps = 0;
        while (plan.step(false) && steps < 40) ++steps;  // as long as nobody is filled
        while (plan.step(true) && steps < 40) ++steps;
        ASSERT_LT(steps, 40u) << "it goes round: " << count << " " << listed << " " << down;
        if ((listed & down) == 0) {
          ASSERT_TRUE(as_listed(plan.config, plan.list())) << count << " " << listed << " " << down;
        }
        ++plans;
      }
    }
  }
  EXPECT_GT(plans, 1000u);
}

// ---- real nodes

TEST_F(Metaservers, OneWithoutItsDiskIsReplacedAndThenAnotherOne) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  ASSERT_TRUE(goes_on());
  lose(2);
  // Without a vote: with one of the others down, too, the new one makes no majority.
  running_.erase(1);
  start(0, list({0, 1, 3}));
  TestMember& joining = start(3, list({0, 1, 3}), false, true);
  std::this_thread::sleep_for(std::chrono::seconds(1));
  EXPECT_EQ(joining.status().role, "joining");
  EXPECT_TRUE(joining.status().leader.is_none());
  start(1, list({0, 1, 3}));
  ASSERT_TRUE(voters_are({0, 1, 3}));
  ASSERT_TRUE(goes_on());
  lose(0);
  ASSERT_TRUE(goes_on()) << "the new one counts";
  start(1, list({1, 3, 4}));
  running_.erase(3);
  start(3, list({1, 3, 4}));
  start(4, list({1, 3, 4}), false, true);
  ASSERT_TRUE(voters_are({1, 3, 4}));
  ASSERT_TRUE(goes_on());
}

TEST_F(Metaservers, AnEmptiedDiskIsANewStoreAndARemovedOneIsToldSo) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  ASSERT_TRUE(goes_on());
  running_.erase(2);
  std::filesystem::rename(directory_of(2), directory_of(2) + ".kept");
  TestMember& same_id = start(2, list({0, 1, 2}), false, true);
  ASSERT_TRUE(eventually([&] { return !same_id.gave_up().empty(); }));
  EXPECT_NE(same_id.gave_up().find("an emptied disk is a new store"), std::string::npos);
  EXPECT_FALSE(std::filesystem::exists(directory_of(2) + "/wal"));
  lose(2);
  for (const size_t i : {0, 1}) start(i, list({0, 1, 3}));
  start(3, list({0, 1, 3}), false, true);
  ASSERT_TRUE(voters_are({0, 1, 3}));
  std::filesystem::rename(directory_of(2) + ".kept", directory_of(2));
  TestMember& old = start(2, list({0, 1, 2}));
  ASSERT_TRUE(eventually([&] { return !old.gave_up().empty(); }));
  EXPECT_NE(old.gave_up().find("was removed"), std::string::npos);
  running_.erase(2);
  ASSERT_TRUE(voters_are({0, 1, 3}));
  ASSERT_TRUE(goes_on());
}

// Under its old id, and as if the cluster were new: with one that lags it would be a majority that
// does not know what was committed.
TEST_F(Metaservers, AWrongBootstrapLosesNothing) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  ASSERT_TRUE(goes_on());
  running_.erase(1);
  ASSERT_TRUE(goes_on());
  const auto before = running_[0]->committed();
  running_.erase(0);
  lose(2);
  start(1, list({0, 1, 2}));
  start(2, list({0, 1, 2}), true);
  std::this_thread::sleep_for(std::chrono::seconds(3));
  for (const size_t i : {1, 2}) EXPECT_NE(running_[i]->status().role, "leader");
  start(0, list({0, 1, 2}));
  ASSERT_TRUE(goes_on());
  const auto after = running_[2]->committed();
  ASSERT_GE(after.size(), before.size());
  EXPECT_TRUE(std::equal(before.begin(), before.end(), after.begin()));
}

TEST_F(Metaservers, ANewOneDoesNotFormAClusterBesideTheOneThatIsThere) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  ASSERT_TRUE(goes_on());
  TestMember& wrong = start(3, list({0, 1, 3}), true);
  ASSERT_TRUE(eventually([&] { return !wrong.gave_up().empty(); }));
  EXPECT_NE(wrong.gave_up().find("--join instead"), std::string::npos);
  EXPECT_FALSE(std::filesystem::exists(directory_of(3) + "/wal"));
}

TEST_F(Metaservers, OneBecomesThreeAndThreeBecomeAnotherOne) {
  start(0, list({0}), true);
  ASSERT_TRUE(goes_on());
  start(0, list({0, 1, 2}));
  start(1, list({0, 1, 2}), false, true);
  start(2, list({0, 1, 2}), false, true);
  ASSERT_TRUE(voters_are({0, 1, 2}));
  ASSERT_TRUE(goes_on());
  // Whoever leads: it hands over to the one that stays.
  for (const size_t i : {0, 1, 2}) {
    running_.erase(i);
    start(i, list({2}, {0, 1}));
  }
  ASSERT_TRUE(eventually([&] {
    const Status last = running_[2]->status();
    return last.voters == std::vector{store_of(2)} && last.role == "leader";
  }));
  for (const size_t i : {0, 1}) {
    ASSERT_TRUE(eventually([&] { return !running_[i]->gave_up().empty(); }));
    running_.erase(i);
  }
  ASSERT_TRUE(goes_on());
}

// A list of an earlier term may lack a change that is in the log, and would undo it.
TEST_F(Metaservers, ALeaderFollowsOnlyAListOfItsOwnTerm) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  ASSERT_TRUE(goes_on());
  running_.erase(2);
  ASSERT_TRUE(goes_on());
  for (const size_t i : {0, 1}) running_[i]->set_members(list({0, 1}), 0);
  std::this_thread::sleep_for(std::chrono::seconds(2));
  EXPECT_EQ(running_[0]->status().voters.size(), 3u);
  EXPECT_TRUE(eventually([&] {
    for (const size_t i : {0, 1})
      running_[i]->set_members(list({0, 1}), running_[i]->status().term);
    return running_[0]->status().voters.size() == 2;
  }));
}

TEST_F(Metaservers, TwoListsDoNotTakeTurns) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  ASSERT_TRUE(goes_on());
  running_.erase(0);
  start(0, list({0, 1, 3}));
  TestMember& joining = start(3, list({0, 1, 3}), false, true);
  for (int round = 0; round < 3; ++round) {  // whoever leads
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
    for (const size_t i : {0, 1, 2}) {
      EXPECT_EQ(running_[i]->status().voters.size(), 3u);
      EXPECT_TRUE(running_[i]->status().learners.empty());
    }
    const size_t next = static_cast<size_t>(round);
    running_.erase(next);
    start(next, next == 0 ? list({0, 1, 3}) : list({0, 1, 2}));
  }
  EXPECT_EQ(joining.status().role, "joining");
  running_.erase(3);
  ASSERT_TRUE(goes_on());
}

// Counts the log's lines that name one event. It must outlive the metaservers.
class EventCount {
 public:
  explicit EventCount(std::string_view event) : event_(event) {
    base::set_log_sink(
        [](void* owner, base::LogLevel, std::string_view line) {
          auto& self = *static_cast<EventCount*>(owner);
          if (line.find(self.event_) != line.npos) ++self.lines_;
        },
        this);
  }
  ~EventCount() { base::set_log_sink(nullptr, nullptr); }
  size_t lines() const { return lines_; }

 private:
  const std::string_view event_;
  std::atomic<size_t> lines_ = 0;
};

// Its raft goes on, and with nothing to commit nobody would notice.
TEST_F(Metaservers, OneWhoseStateMachineHangsDoesNotLeadOn) {
  EventCount hand_overs("control_silent");
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  EXPECT_TRUE(goes_on());
  const auto leader_but = [&](const TestMember* other) -> TestMember* {
    for (auto& [number, member] : running_)
      if (member.get() != other && member->status().role == "leader") return member.get();
    return nullptr;
  };
  EXPECT_TRUE(eventually([&] {  // a busy machine has elections for other reasons, too
    TestMember* hung = leader_but(nullptr);
    if (!hung) return false;
    const size_t before = hand_overs.lines();
    hung->hang(true);
    const bool replaced = eventually([&] { return leader_but(hung); });  // its status is of before
    hung->hang(false);
    return goes_on() && replaced && hand_overs.lines() > before;
  }));
  running_.clear();
}

// Whether the newest of those who have dialled `listener` still waited; then it has given up since.
bool a_dial_ends(int listener) {
  pollfd dial{.fd = -1, .events = POLLRDHUP, .revents = 0};
  for (int next; (next = ::accept(listener, nullptr, nullptr)) >= 0; dial.fd = next)
    if (dial.fd >= 0) ::close(dial.fd);
  if (dial.fd < 0) return false;
  const auto has_ended = [&] { return ::poll(&dial, 1, 0) == 1; };
  const bool ends = !has_ended() && eventually(has_ended);
  ::close(dial.fd);
  return ends;
}

// Addresses may be wrong, or lead to a host that says nothing: a dial that ends so must not count
// for the connection that the peer has made.
TEST_F(Metaservers, WhoCannotBeDialledDialsItself) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  ASSERT_TRUE(goes_on());
  const int silent = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t length = sizeof address;
  ASSERT_EQ(::bind(silent, reinterpret_cast<sockaddr*>(&address), length), 0);
  ASSERT_EQ(::listen(silent, 64), 0);
  ASSERT_EQ(::getsockname(silent, reinterpret_cast<sockaddr*>(&address), &length), 0);
  auto wrong = list({0, 1, 2});
  wrong[1].address = "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
  start(0, std::move(wrong));
  const auto leads = [&] { return running_[0]->status().role == "leader"; };
  EXPECT_TRUE(eventually([&] {  // it goes on where it leads, for only there would it count
    if (!leads()) start(2, list({0, 1, 2}));
    start(1, list({0, 1, 2}));
    if (!goes_on() || !leads()) return false;
    const Term term = running_[0]->status().term;
    return a_dial_ends(silent) && goes_on() && running_[0]->status().term == term;
  }));
  running_.erase(2);
  EXPECT_TRUE(goes_on());
  ::close(silent);
}

// docs/guides/recovery.md "When most metaservers are lost".
TEST_F(Metaservers, WhatOneOfThreeStillHasIsNotLost) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  ASSERT_TRUE(goes_on());
  const std::vector<std::string> before = running_[0]->committed();
  running_.erase(0);
  for (const size_t i : {1, 2}) lose(i);  // or the first would learn of the cluster from the second
  for (const size_t i : {1, 2}) {
    Options options = options_of(i, list({0, 1, 2}));
    options.bootstrap = options.rescue = true;
    start(i, std::move(options));
  }
  // They hear each other only, and form nothing: it would be an empty cluster.
  std::this_thread::sleep_for(std::chrono::seconds(4));
  for (const size_t i : {1, 2}) EXPECT_FALSE(std::filesystem::exists(directory_of(i) + "/wal"));
  start(0, list({0, 1, 2}));
  ASSERT_TRUE(voters_are({0, 1, 2}));
  ASSERT_TRUE(goes_on());
  for (const size_t i : {1, 2}) {
    std::vector<std::string> now = running_[i]->committed();
    EXPECT_GT(now.size(), before.size());
    now.resize(before.size());
    EXPECT_EQ(now, before);
  }
}

// It remembers incarnations of the two that are higher than those of a new log.
TEST_F(Metaservers, WhoIsLeftNeedNotStartAgainForARescue) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  ASSERT_TRUE(goes_on());
  for (const size_t i : {1, 2}) {
    running_.erase(i);
    start(i, list({0, 1, 2}));
    ASSERT_TRUE(goes_on());
  }
  for (const size_t i : {1, 2}) lose(i);
  for (const size_t i : {1, 2}) {
    Options options = options_of(i, list({0, 1, 2}));
    options.bootstrap = options.rescue = true;
    start(i, std::move(options));
  }
  ASSERT_TRUE(goes_on());
  std::this_thread::sleep_for(std::chrono::seconds(2));  // who confirms no beat is silent by now
  EXPECT_TRUE(goes_on());
}

// It would neither take part nor say why.
TEST_F(Metaservers, WhoDoesNotKnowAnyMoreThatItIsAMemberSaysSo) {
  for (const size_t i : {0, 1, 2}) start(i, list({0, 1, 2}), true);
  running_[2]->make_no_snapshots();
  ASSERT_TRUE(goes_on());
  running_.erase(2);
  const auto records =
      appends_with(2, [](const auto& record) { return record.type == wal::RecordType::kGroup; });
  ASSERT_EQ(records.size(), 2u);
  for (const uint64_t position : records) damage(2, position);
  const auto opened = MetaNode::open(options_of(2, list({0, 1, 2})));
  ASSERT_FALSE(opened);
  EXPECT_NE(opened.error().message.find("records of that are damaged"), std::string::npos);
}

// R21: two metaservers return to a disk snapshot while the third is off, and go on.
struct Rivals : Metaservers {
  void TearDown() override { running_.clear(); }
  void run(const std::vector<size_t>& numbers, bool bootstrap = false) {
    running_.clear();
    for (const size_t i : numbers) start(i, list({0, 1, 2}), bootstrap);
    // Marks travel four times a second, and are logged a tick later.
    for (int round = 0; round < 4; ++round) {
      ASSERT_TRUE(goes_on());
      std::this_thread::sleep_for(std::chrono::milliseconds(300));
    }
  }
  void expect_third_rejected() {
    ASSERT_TRUE(eventually([&] { return running_[2]->status().contradicted; }));
    const auto third = running_.extract(2);
    EXPECT_TRUE(goes_on());
    EXPECT_EQ(third.mapped()->gave_up(), "");
    // A majority that distrusts its own logs could still win the next election by chance.
    EXPECT_EQ(reverts_.lines(), 0u);
  }

  EventCount reverts_{"store_reverted"};
};

TEST_F(Rivals, TheWorkingMajorityStaysWhicheverStartsFirst) {
  run({0, 1, 2}, true);
  running_.clear();
  for (const size_t i : {0u, 1u}) std::filesystem::copy(directory_of(i), directory_of(i) + ".old");
  for (int term = 0; term < 2; ++term) run({0, 1, 2});
  running_.clear();
  for (const size_t i : {0u, 1u}) {
    lose(i);
    std::filesystem::rename(directory_of(i) + ".old", directory_of(i));
  }
  run({0, 1});
  start(2, list({0, 1, 2}));
  ASSERT_NO_FATAL_FAILURE(expect_third_rejected());
  running_.clear();
  for (const size_t i : {2u, 1u, 0u}) start(i, list({0, 1, 2}));
  expect_third_rejected();
}

}  // namespace
}  // namespace curve::metanode
