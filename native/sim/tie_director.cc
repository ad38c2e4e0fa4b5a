#include "native/sim/tie_director.h"

#include <algorithm>

#include "native/raft/config.h"
#include "native/sim/disk.h"

namespace curve::sim {

using copyset::MemberChange;
using copyset::MemberOutcome;
using copyset::StoreServer;

namespace {

constexpr uint64_t kTableLookNs = 10 * kMillisecond;
constexpr uint64_t kLeaderlessNs = 8 * kSecond;

bool contains(const std::vector<size_t>& stores, size_t store) {
  return std::ranges::find(stores, store) != stores.end();
}

std::string store_name(size_t store) { return "store" + std::to_string(store); }

}  // namespace

TieDirector::TieDirector(World& world, Verdict& verdict, const Plan& plan, StoreNodes& stores,
                         Random random)
    : world_(world), verdict_(verdict), plan_(plan.members), stores_(stores), random_(random) {
  for (const auto& members : stores.copysets()) rows_.push_back({members, members});
}

void TieDirector::start() {
  for (size_t store = 0; store < stores_.count(); ++store) beat(store);
  for (size_t index = 0; index < rows_.size(); ++index) carry(index);
  if (stores_.count() > 2 && random_.chance(plan_.chance)) act();
  watch();
}

// A store that has started learns of the pool with the answer to its next heartbeat.
void TieDirector::beat(size_t store) {
  world_.after(random_.between(20, 600) * kMillisecond, [this, store] { beat(store); });
  send(store, [this, store](StoreServer& server) {
    server.on_ties([this, store](const std::vector<copyset::Tie>& ties) {
      deliver([this, store, ties] {
        for (const copyset::Tie& tie : ties) ask(store, tie);
      });
    });
    server.set_tie_pools({static_cast<uint32_t>(stores_.copyset_id(0) >> 32)});
  });
}

// --- the table

void TieDirector::watch() {
  world_.after(kTableLookNs, [this] { watch(); });
  for (size_t index = 0; index < rows_.size(); ++index) {
    if (leader_of(index) || !healing_) rows_[index].led_at_ns = world_.now_ns();
    check_table(index);
    verdict_.last_copy_lost_a_page |= fills_without_a_page(index);
  }
}

// A peer that catches up from the log supplies the page, so only a backfill makes this a loss.
bool TieDirector::fills_without_a_page(size_t index) {
  const Row& row = rows_[index];
  if (row.replicas.size() != 1) return false;
  replica::ReplicaGroup* group = stores_.replica(row.replicas[0], index);
  return group && group->raft().fills_somebody() &&
         stores_.running(row.replicas[0])->server().has_lost_pages(stores_.copyset_id(index));
}

void TieDirector::check_table(size_t index) {
  const Row& row = rows_[index];
  if (row.move && row.move->may_change_voters()) return;
  const Index acknowledged = stores_.checker().acknowledged_through(stores_.copyset_id(index));
  for (const size_t store : row.replicas) {
    replica::ReplicaGroup* group = stores_.replica(store, index);
    if (!group || group->raft().damaged() || group->raft().syncing()) continue;
    if (group->raft().last_index() >= acknowledged) continue;
    verdict_.fail("R28 table", store_name(store) + " is a replica of copyset " +
                                   std::to_string(index) + " without the acknowledged entry " +
                                   std::to_string(acknowledged) + ": " + describe(group->raft()));
  }
}

bool TieDirector::may_go_on(const Row& row, size_t asker, size_t other) const {
  if (!contains(row.replicas, asker)) return false;
  if (row.replicas.size() == 1) return row.move && row.move->target == other;
  return contains(row.replicas, other) && !(row.move && row.move->may_change_voters());
}

void TieDirector::ask(size_t asker, const copyset::Tie& tie) {
  const size_t index = static_cast<uint32_t>(tie.copyset);
  const size_t other = StoreNodes::number_of(tie.other);
  Row& row = rows_[index];
  const bool is_known = row.move && row.move->step == Step::kDemote && row.move->term >= tie.term;
  if (is_known || !may_go_on(row, asker, other)) return;
  const Move earlier = row.replicas.size() == 1 ? *row.move : Move{};
  row.move = Move{.id = next_move_++,
                  .target = other,
                  .step = Step::kDemote,
                  .term = std::max(tie.term, earlier.term),
                  .returns = true,
                  .cancelled = earlier.cancelled};
  row.replicas = {asker};
  stores_.checker().written_off(tie.copyset);
  ++verdict_.counts["ties_broken"];
  tell(index,
       store_name(asker) + " is to go on alone after term " + std::to_string(row.move->term));
  on_alone(asker);
  update_route(index);
  demote(index, *row.move);
}

bool TieDirector::has_last_copy(size_t store) const {
  return std::ranges::any_of(
      rows_, [store](const Row& row) { return row.replicas == std::vector{store}; });
}

bool TieDirector::must_go_on(size_t index) {
  const Row& row = rows_[index];
  const auto is_whole = [&](size_t store) {
    replica::ReplicaGroup* group = stores_.replica(store, index);
    return group && !group->raft().damaged() && !group->raft().syncing();
  };
  if (row.move && row.move->may_change_voters()) return std::ranges::all_of(row.route, is_whole);
  return std::ranges::any_of(row.replicas, is_whole);
}

bool TieDirector::awaits_consent() {
  for (size_t index = 0; index < rows_.size(); ++index) {
    const Row& row = rows_[index];
    if (row.replicas.size() != 1 || world_.now_ns() < row.led_at_ns + kLeaderlessNs) continue;
    const Disk& disk = *stores_.node(row.replicas[0]).disk;
    if ((disk.ever_harmed() || disk.was_reverted()) && !must_go_on(index)) return true;
  }
  return false;
}

bool TieDirector::healed(std::string* why) {
  for (size_t index = 0; index < rows_.size(); ++index) {
    const Row& row = rows_[index];
    *why = "copyset " + std::to_string(index);
    if (row.move) {
      *why += " is in step " + std::to_string(static_cast<int>(row.move->step)) + " of a move to " +
              store_name(row.move->target);
      return false;
    }
    *why += " has other members or replicas than the two of its table";
    const auto leader = leader_of(index);
    if (!leader || row.replicas.size() != 2) return false;
    const raft::Config& config = stores_.replica(*leader, index)->raft().config();
    if (config.count != 2) return false;
    for (size_t store = 0; store < stores_.count(); ++store) {
      const bool is_listed = contains(row.replicas, store);
      if (is_listed != raft::is_voter(config, StoreNodes::store_id(store))) return false;
      if (is_listed != (stores_.replica(store, index) != nullptr)) return false;
    }
    stores_.set_members(index, row.replicas);
  }
  return true;
}

// --- moves

void TieDirector::act() {
  if (healing_) return;
  world_.after(random_.below(4 * plan_.interval_ns_max), [this] { act(); });
  const size_t index = random_.below(rows_.size());
  const Row& row = rows_[index];
  if (!row.move && row.replicas.size() == 2)
    return begin_move(index, row.replicas[random_.below(2)]);
  const bool is_early =
      row.move && (row.move->step == Step::kJoin || row.move->step == Step::kFill);
  if (is_early && random_.chance(0.1)) cancel(index);
}

void TieDirector::begin_move(size_t index, std::optional<size_t> source) {
  const size_t target = random_.below(stores_.count());
  if (contains(rows_[index].replicas, target) || !stores_.running(target)) return;
  if (stores_.replica(target, index)) return;  // a leftover is removed first
  rows_[index].move = Move{.id = next_move_++, .source = source, .target = target};
  tell(index, "a replica moves to " + store_name(target));
}

void TieDirector::cancel(size_t index) {
  rows_[index].move->step = Step::kCancel;
  rows_[index].move->cancelled = true;
  tell(index, "its move is cancelled");
}

void TieDirector::carry(size_t index) {
  world_.after(random_.between(20, healing_ ? 60 : 200) * kMillisecond,
               [this, index] { carry(index); });
  const Row& row = rows_[index];
  if (!row.move) {
    clean_up(index);
    if (row.replicas.size() == 1) begin_move(index, std::nullopt);
    return;
  }
  const Move move = *row.move;
  switch (move.step) {
    case Step::kDemote:
      return demote(index, move);
    case Step::kJoin:
      return join(index, move);
    case Step::kFill:
      return fill(index, move);
    case Step::kRemove:
    case Step::kCancel:
      return release(index, move);
  }
}

void TieDirector::demote(size_t index, const Move& move) {
  const copyset::Tie order{stores_.copyset_id(index), move.term, StoreNodes::store_id(move.target)};
  send(rows_[index].replicas[0], [=, this](StoreServer& server) {
    if (server.break_ties({&order, 1}).empty()) return;
    deliver([=, this] {
      if (is_current(index, move))
        rows_[index].move->step = move.cancelled ? Step::kCancel : Step::kFill;
    });
  });
}

void TieDirector::join(size_t index, const Move& move) {
  const auto added = [=, this](const MemberOutcome& outcome) {
    if (!outcome.applied || !is_current(index, move)) return;
    rows_[index].move->step = Step::kFill;
    update_route(index);
  };
  const auto joined = [=, this](const std::vector<CopysetId>& here) {
    if (!here.empty() && is_current(index, move))
      change(index, MemberChange::kAddLearner, move.target, 0, added);
  };
  send(move.target,
       [=, this](StoreServer& server) { server.join({stores_.copyset_id(index)}, joined, false); });
}

void TieDirector::fill(size_t index, const Move& move) {
  if (stores_.running(move.target) && !stores_.replica(move.target, index)) {
    send(move.target, [=, this](StoreServer& server) {
      stores_.store_checker().joins_again(stores_.node(move.target), stores_.copyset_id(index));
      server.join(
          {stores_.copyset_id(index)}, [](const auto&) {}, true);
    });
  }
  if (move.source && !move.may_vote && !keeps_up(index, move.target)) return;
  rows_[index].move->may_vote = move.source.has_value();
  const auto promoted = [=, this](const MemberOutcome& outcome) {
    if (!is_current(index, move)) return;
    if (outcome.applied) {
      rows_[index].move->step = Step::kRemove;
      if (!move.source) end_move(index);
    } else if (!outcome.busy.empty() &&
               !raft::find_member(outcome.config, StoreNodes::store_id(move.target))) {
      cancel(index);  // a late order has taken it out
    }
  };
  if (move.returns) return change(index, MemberChange::kPromote, move.target, 0, promoted);
  read_voters(index, move, [=, this](const MemberOutcome& read) {
    change(index, MemberChange::kPromote, move.target, read.config_index, promoted);
  });
}

void TieDirector::release(size_t index, const Move& move) {
  const size_t leaving = move.step == Step::kCancel ? move.target : *move.source;
  read_voters(index, move, [=, this](const MemberOutcome& read) {
    if (move.step == Step::kRemove &&
        !raft::is_voter(read.config, StoreNodes::store_id(move.target)))
      return cancel(index);
    const std::vector<size_t>& route = rows_[index].route;
    const size_t heir = route[random_.below(route.size())];
    if (heir != leaving && read.config.preferred == StoreNodes::store_id(leaving))
      return change(index, MemberChange::kPrefer, heir, 0);
    if (read.leader == StoreNodes::store_id(leaving)) {
      return send(leaving, [=, this](StoreServer& server) {
        (void)server.transfer(stores_.copyset_id(index), StoreNodes::store_id(heir));
      });
    }
    change(index, MemberChange::kRemove, leaving, read.config_index,
           [=, this](const MemberOutcome& outcome) {
             if (outcome.applied && is_current(index, move)) end_move(index);
           });
  });
}

void TieDirector::end_move(size_t index) {
  Row& row = rows_[index];
  const Move move = *std::exchange(row.move, std::nullopt);
  if (move.step == Step::kRemove) {
    if (move.source) std::erase(row.replicas, *move.source);
    row.replicas.push_back(move.target);
    ++verdict_.counts[move.returns ? "ties_returned" : "tie_moves"];
  }
  tell(index, "the move to " + store_name(move.target) + " has ended");
  update_route(index);
}

// Late orders and replaced moves leave learners and replicas behind.
void TieDirector::clean_up(size_t index) {
  const auto leader = leader_of(index);
  if (!leader) return;
  raft::Group& raft = stores_.replica(*leader, index)->raft();
  if (!raft.config_settled()) return;
  const copyset::CommittedConfig without{raft.config_index(), raft.term()};
  for (size_t store = 0; store < stores_.count(); ++store) {
    if (contains(rows_[index].replicas, store)) continue;
    if (const raft::Member* member =
            raft::find_member(raft.config(), StoreNodes::store_id(store))) {
      if (member->role == raft::MemberRole::kLearner)
        change(index, MemberChange::kRemove, store, 0);
    } else if (stores_.replica(store, index)) {
      send(store, [=, this](StoreServer& server) {
        server.remove_replica(stores_.copyset_id(index), without, [](bool) {});
      });
    }
  }
}

// --- messages

bool TieDirector::is_current(size_t index, const Move& move) const {
  const std::optional<Move>& present = rows_[index].move;
  return present && present->id == move.id && present->step == move.step;
}

// A learner that a late order has taken out is not listed, and its promotion shows that.
bool TieDirector::keeps_up(size_t index, size_t store) {
  const auto leader = leader_of(index);
  if (!leader) return false;
  return std::ranges::all_of(
      stores_.replica(*leader, index)->raft().progress(), [store](const raft::Progress& each) {
        return each.store != StoreNodes::store_id(store) || (each.active && !each.syncing);
      });
}

// It may be a deposed one that does not know it.
std::optional<size_t> TieDirector::leader_of(size_t index) {
  const size_t first = random_.below(stores_.count());
  for (size_t i = 0; i < stores_.count(); ++i) {
    const size_t store = (first + i) % stores_.count();
    replica::ReplicaGroup* group = stores_.replica(store, index);
    if (group && group->is_leader()) return store;
  }
  return std::nullopt;
}

// The leader is told to add itself, which changes nothing. `then` runs only during the same step.
void TieDirector::read_voters(size_t index, const Move& move, Answer then) {
  const auto leader = leader_of(index);
  if (!leader) return;
  const copyset::MemberOrder order{stores_.copyset_id(index), MemberChange::kAddLearner,
                                   StoreNodes::store_id(*leader)};
  send(*leader, [=, this](StoreServer& server) {
    server.change_members(order, [=, this](const MemberOutcome& outcome) {
      deliver([=, this] {
        if (outcome.applied && is_current(index, move)) then(outcome);
      });
    });
  });
}

void TieDirector::change(size_t index, MemberChange kind, size_t store, Index config_index,
                         Answer then) {
  const auto leader = leader_of(index);
  if (!leader) return;
  const copyset::MemberOrder order{stores_.copyset_id(index), kind, StoreNodes::store_id(store),
                                   static_cast<uint32_t>(rows_[index].replicas.size()),
                                   config_index};
  send(*leader, [=, this](StoreServer& server) {
    server.change_members(
        order, [=, this](const MemberOutcome& outcome) { deliver([=] { then(outcome); }); });
  });
}

void TieDirector::send(size_t store, std::function<void(StoreServer&)> order) {
  deliver([=, this, healing = healing_] {
    if (healing != healing_) return;  // it would undo what has been found to be in order
    if (StoreNode* node = stores_.running(store)) node->call(order);
  });
}

void TieDirector::deliver(std::function<void()> message) {
  if (!healing_ && random_.chance(0.05)) return;
  const bool is_late = !healing_ && random_.chance(plan_.late_chance);
  world_.after(random_.below(is_late ? 3 * kSecond : 5 * kMillisecond), message);
  if (!healing_ && random_.chance(plan_.again_chance))
    world_.after(random_.below(5 * kSecond), message);
}

void TieDirector::update_route(size_t index) {
  Row& row = rows_[index];
  std::vector<size_t> route = row.replicas;
  if (row.move) route.push_back(row.move->target);
  if (std::exchange(row.route, route) != route) on_change();
}

void TieDirector::tell(size_t index, const std::string& what) {
  world_.tell("director", "copyset " + std::to_string(index) + ": " + what);
}

}  // namespace curve::sim
