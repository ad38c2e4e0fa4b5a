#include "native/sim/membership.h"

#include <algorithm>
#include <tuple>

#include "native/raft/config.h"
#include "native/sim/disk.h"

namespace curve::sim {

using copyset::MemberChange;

namespace {

constexpr uint64_t kStarvedNs = 3 * kSecond;  // the real metaservers wait longer

bool is_whole_voter(const raft::Group& raft, size_t number) {
  return !raft.damaged() && !raft.syncing() &&
         raft::is_voter(raft.config(), StoreNodes::store_id(number));
}

}  // namespace

Membership::Membership(World& world, Verdict& verdict, const Plan& plan, StoreNodes& stores,
                       Random random, std::function<bool()> may_bury,
                       std::function<Node&(Node&)> bury)
    : world_(world),
      verdict_(verdict),
      plan_(plan.members),
      voters_(static_cast<uint8_t>(plan.replicas)),
      stores_(stores),
      random_(random),
      may_bury_(std::move(may_bury)),
      bury_(std::move(bury)),
      routes_(stores.copysets()) {}

void Membership::start() {
  running_ = true;
  wants_loss_ = plan_.loses_majority;
  wants_death_ = !wants_loss_ && random_.chance(plan_.death_chance);
  world_.after(random_.below(kSecond), [this] { act(); });
  world_.after(random_.below(kSecond), [this] { watch(); });
}

// What the leader of the highest term says; a deposed one that does not know it may be that.
std::optional<Membership::Report> Membership::report(size_t index) {
  std::optional<Report> found;
  Term newest = 0;
  for (size_t number = 0; number < stores_.count(); ++number) {
    replica::ReplicaGroup* group = stores_.replica(number, index);
    if (!group || !group->is_leader() || group->raft().term() <= newest) continue;
    raft::Group& raft = group->raft();
    newest = raft.term();
    found = {number, raft.config(), {raft.config_index(), newest}, raft.config_settled()};
  }
  return found;
}

// R1: neither genesis, repeated at every start, nor a restart brings a removed replica back. Damage
// of the log may take the record of the removal; then the replica must come back as damaged (R3).
void Membership::check_removals() {
  for (const auto& [key, removed_ns] : removed_ns_) {
    const auto [index, store] = key;
    if (!has_replica(index, store) ||
        stores_.store_checker().found_damaged_since(stores_.node(store), stores_.copyset_id(index),
                                                    removed_ns))
      continue;
    verdict_.fail("R1 removal", "store " + std::to_string(store) + " has copyset " +
                                    std::to_string(index) + " again, which it was to forget");
  }
}

// Volume maps follow the members with a delay.
void Membership::watch() {
  check_removals();
  bool changed = false;
  for (size_t index = 0; index < routes_.size(); ++index) {
    const auto seen = report(index);
    if (seen && is_starved(index, *seen)) go_on_alone(index, *seen);
    if (!seen || !seen->committed) continue;
    std::vector<size_t> route;
    for (uint8_t i = 0; i < seen->config.count; ++i)
      route.push_back(StoreNodes::number_of(seen->config.members[i].store));
    if (route == routes_[index]) continue;
    routes_[index] = std::move(route);
    changed = true;
  }
  if (changed && on_change) on_change();
  world_.after(random_.between(20, 400) * kMillisecond, [this] { watch(); });
}

// --- disorder

void Membership::act() {
  if (!running_ || healing_) return;
  world_.after(random_.below(plan_.interval_ns_max), [this] { act(); });
  if (world_.now_ns() > 3 * kSecond && may_bury_()) {
    if (wants_death_ && die()) return;
    if (wants_loss_ && lose_majority()) return;
  }
  if (random_.chance(plan_.limit_chance)) {
    const copyset::SyncLimits limits = draw_limits(plan_.fill_kib_min, plan_.fill_kib_max);
    send(any_store(), [limits](copyset::StoreServer& server) { server.set_limits(limits); });
  }
  const size_t index = random_.below(routes_.size());
  if (const auto seen = report(index)) return disturb(index, *seen);
}

// Some store for good; best a leader while it fills another voter (decisions/0009).
bool Membership::die() {
  std::optional<size_t> victim;
  if (random_.chance(0.01)) victim = any_store();
  for (size_t index = 0; index < routes_.size() && !victim; ++index) {
    const auto seen = report(index);
    if (!seen) continue;
    raft::Group& raft = stores_.replica(seen->store, index)->raft();
    for (const raft::Progress& each : raft.progress()) {
      if (each.syncing && raft::is_voter(seen->config, each.store)) victim = seen->store;
    }
  }
  if (!victim) return false;
  wants_death_ = false;
  ++verdict_.counts["stores_lost"];
  dead_ = &bury_(stores_.node(*victim));
  return true;
}

// At a moment when others have all that was committed: then nothing that was acknowledged may be
// missing afterwards (decisions/0018). Or when they have not: then replicas must become equal
// again.
bool Membership::lose_majority() {
  std::set<size_t> lost;
  while (lost.size() < stores_.count() - voters_) lost.insert(any_store());
  if (!std::ranges::all_of(lost, [this](size_t each) { return stores_.running(each); }))
    return false;
  std::set<size_t> bereft, behind;
  std::vector<std::vector<size_t>> routes(routes_.size());
  for (size_t index = 0; index < routes_.size(); ++index) {
    const auto seen = report(index);
    if (!seen || !seen->committed) return false;
    if (!keeps_all(index, lost)) behind.insert(index);
    size_t voters = 0, left = 0;
    for (uint8_t i = 0; i < seen->config.count; ++i) {
      const raft::Member& member = seen->config.members[i];
      const size_t number = StoreNodes::number_of(member.store);
      routes[index].push_back(number);
      if (member.role != raft::MemberRole::kVoter) continue;
      ++voters;
      left += !lost.contains(number);
    }
    if (2 * left <= voters) bereft.insert(index);
  }
  if (bereft.empty() || behind.empty() == plan_.loses_history) return false;
  if (!std::ranges::includes(bereft, behind)) return false;
  if (plan_.loses_history) {
    if (!std::ranges::all_of(bereft, [&](size_t index) { return can_go_on(index, lost); }))
      return false;
    for (size_t index : bereft) lose_history(index);
  }
  wants_loss_ = false;
  lost_ns_ = world_.now_ns();
  written_off_ = bereft;
  routes_ = std::move(routes);
  for (size_t number : lost) {
    lost_.push_back(StoreNodes::store_id(number));
    bury_(stores_.node(number));
  }
  for (size_t index : bereft) stores_.checker().written_off(stores_.copyset_id(index));
  verdict_.counts["majorities_lost"] += bereft.size();
  for (size_t index : bereft) tell(index, "its majority is lost; what is left is to go on");
  if (on_change) on_change();
  world_.after(random_.below(2 * kSecond), [this] { write_off(); });
  return true;
}

void Membership::lose_history(size_t index) {
  ++verdict_.counts["histories_lost"];
  stores_.checker().history_lost(stores_.copyset_id(index));
  for (size_t number = 0; number < stores_.count(); ++number) {
    if (!raft::is_voter(report(index)->config, StoreNodes::store_id(number)))
      leftovers_.insert({index, number});
  }
}

// Voters stay, and all of them are in step with the leader, if behind it: decisions/0018 says what
// becomes of one that is being filled, or just was.
bool Membership::can_go_on(size_t index, const std::set<size_t>& lost) {
  const Report seen = *report(index);
  const std::vector<raft::Progress> followers =
      stores_.replica(seen.store, index)->raft().progress();
  bool any = false;
  for (size_t number = 0; number < stores_.count(); ++number) {
    const StoreId store = StoreNodes::store_id(number);
    if (lost.contains(number) || !raft::is_voter(seen.config, store)) continue;
    replica::ReplicaGroup* group = stores_.replica(number, index);
    const auto progress = std::ranges::find(followers, store, &raft::Progress::store);
    if (!group || !is_whole_voter(group->raft(), number) || in_doubt(index, number) ||
        group->raft().term() != seen.at.leader_term || !(group->raft().config() == seen.config) ||
        (progress != followers.end() && progress->syncing))
      return false;
    any = true;
  }
  return any;
}

// A voter that stays has durably whatever anybody knows to be committed.
bool Membership::keeps_all(size_t index, const std::set<size_t>& lost) {
  Index commit = 0;
  Term term = 0;
  for (size_t number = 0; number < stores_.count(); ++number) {
    replica::ReplicaGroup* group = stores_.replica(number, index);
    if (!group || group->raft().commit() <= commit) continue;
    commit = group->raft().commit();
    term = group->raft().term_at(commit);
  }
  for (size_t number = 0; number < stores_.count(); ++number) {
    replica::ReplicaGroup* group = lost.contains(number) ? nullptr : stores_.replica(number, index);
    if (!group) continue;
    const raft::Group& raft = group->raft();
    if (is_whole_voter(raft, number) && raft.durable_index() >= commit &&
        raft.term_at(commit) == term)
      return true;
  }
  return false;
}

struct Membership::Survey {
  size_t index = 0, left = 0;
  std::map<size_t, copyset::WriteOffOutcome> answers;
};

// As the metaserver does it: every survivor says how good its log is, and the best one is to lead.
void Membership::write_off() {
  for (size_t index : std::set(written_off_)) write_off(index);
  if (!written_off_.empty())
    world_.after(random_.between(50, 500) * kMillisecond, [this] { write_off(); });
}

void Membership::write_off(size_t index) {
  auto survey = std::make_shared<Survey>();
  survey->index = index;
  std::vector<size_t> survivors;
  for (size_t number : routes_[index]) {
    if (std::find(lost_.begin(), lost_.end(), StoreNodes::store_id(number)) == lost_.end())
      survivors.push_back(number);
  }
  survey->left = survivors.size();
  for (size_t number : survivors) {
    const copyset::WriteOffOrder look{stores_.copyset_id(index), copyset::WriteOffStep::kHold,
                                      lost_};
    send(number, [this, survey, number, look](copyset::StoreServer& server) {
      const copyset::WriteOffOutcome answer = server.write_off(look);
      if (survey->answers.emplace(number, answer).second && --survey->left == 0) decide(*survey);
    });
  }
}

void Membership::decide(const Survey& survey) {
  if (!written_off_.contains(survey.index)) return;
  std::optional<size_t> best;
  Term term = 0;
  Index last = 0;
  for (const auto& [number, answer] : survey.answers) {
    if (answer.leads) {
      return tell_fences(survey.index, number, [this, survey] {
        if (written_off_.erase(survey.index) == 0) return;
        for (const auto& [each, ignored] : survey.answers) {
          const copyset::WriteOffOrder admit{stores_.copyset_id(survey.index),
                                             copyset::WriteOffStep::kAdmit, lost_};
          send(each, [admit](copyset::StoreServer& server) { server.write_off(admit); });
        }
      });
    }
    if (!answer.why.empty() || std::tie(answer.last_term, answer.last_index) < std::tie(term, last))
      continue;
    best = number;
    term = answer.last_term;
    last = answer.last_index;
  }
  if (!best) return;
  const copyset::WriteOffOrder lead{stores_.copyset_id(survey.index), copyset::WriteOffStep::kLead,
                                    lost_};
  send(*best, [lead](copyset::StoreServer& server) { server.write_off(lead); });
}

// As the metaserver judges it: a voter is gone, all others answer, and the leader stays blocked.
bool Membership::is_starved(size_t index, const Report& seen) {
  if (!dead_ || starved_.contains(index)) return false;
  bool lacks_a_voter = false;
  for (size_t number = 0; number < stores_.count(); ++number) {
    if (&stores_.node(number) == dead_) {
      lacks_a_voter = raft::is_voter(seen.config, StoreNodes::store_id(number));
    } else if (!stores_.running(number)) {
      return false;
    }
  }
  if (!lacks_a_voter) return false;
  const auto all = stores_.running(seen.store)->server().status(true).copysets;
  const auto leader =
      std::ranges::find(all, stores_.copyset_id(index), &copyset::CopysetStatus::copyset);
  return leader->blocked_ns >= kStarvedNs && !leader->damaged;
}

// R21: nothing that was acknowledged may be missing afterwards.
void Membership::go_on_alone(size_t index, const Report& seen) {
  for (size_t number = 0; number < stores_.count(); ++number) {
    replica::ReplicaGroup* group = stores_.replica(number, index);
    if (group && group->raft().term() > seen.at.leader_term) return;
  }
  for (size_t number = 0; number < stores_.count(); ++number)
    if (number != seen.store) leftovers_.insert({index, number});
  starved_.insert(index);
  stores_.checker().written_off(stores_.copyset_id(index));
  ++verdict_.counts["starved"];
  tell(index, "store" + std::to_string(seen.store) + " is to lead alone");
  order_to_lead_alone(index, seen.store, seen.at.leader_term + 2 * raft::kTermsUnheardOf);
}

// The other replicas fall silent first.
void Membership::order_to_lead_alone(size_t index, size_t leader, Term term) {
  if (!starved_.contains(index)) return;
  world_.after(100 * kMillisecond, [=, this] { order_to_lead_alone(index, leader, term); });
  const CopysetId id = stores_.copyset_id(index);
  bool all_silent = true;
  for (size_t number = 0; number < stores_.count(); ++number) {
    if (number == leader || &stores_.node(number) == dead_) continue;
    StoreNode* other = stores_.running(number);
    replica::ReplicaGroup* group = stores_.replica(number, index);
    if (other && (!group || group->raft().contradicted() || group->raft().term() >= term)) continue;
    all_silent = false;
    if (other)
      other->call([=](copyset::StoreServer& server) {
        server.write_off({id, copyset::WriteOffStep::kAbandon, {}, term});
      });
  }
  if (!all_silent || !stores_.running(leader)) return;
  stores_.running(leader)->call([=, this](copyset::StoreServer& server) {
    const auto outcome = server.write_off({id, copyset::WriteOffStep::kLeadAlone, {}, term});
    if (!outcome.leads || outcome.term < term) return;
    server.write_off({id, copyset::WriteOffStep::kAdmit, {}, term});
    starved_.erase(index);
  });
}

void Membership::disturb(size_t index, const Report& seen) {
  const raft::Member& member = seen.config.members[random_.below(seen.config.count)];
  const uint64_t dice = random_.below(100);
  if (dice < 20) {
    const size_t store = any_store();
    if (!raft::find_member(seen.config, StoreNodes::store_id(store)) || !has_replica(index, store))
      join(index, store);
    return;
  }
  if (dice < 40) {
    const size_t store = any_store();
    if (seen.config.count < voters_ + 2)
      change(index, seen, MemberChange::kAddLearner, StoreNodes::store_id(store));
    return;
  }
  if (dice < 62) {
    if (!random_.chance(plan_.promote_chance)) return;
    for (uint8_t i = 0; i < seen.config.count; ++i) {
      const raft::Member& each = seen.config.members[i];
      if (each.role == raft::MemberRole::kLearner && raft::voters_in(seen.config) <= voters_)
        return change(index, seen, MemberChange::kPromote, each.store);
    }
    return;
  }
  if (dice < 74) {
    if (member.role == raft::MemberRole::kVoter || random_.chance(plan_.promote_chance))
      change(index, seen, dice < 70 ? MemberChange::kRemove : MemberChange::kEvict, member.store);
    return;
  }
  if (dice < 80) return change(index, seen, MemberChange::kPrefer, member.store);
  if (dice < 85) {
    tell(index, "store" + std::to_string(StoreNodes::number_of(member.store)) + " is to lead");
    return send(seen.store, [this, index, to = member.store](copyset::StoreServer& server) {
      (void)server.transfer(stores_.copyset_id(index), to);
    });
  }
  if (!seen.committed || starved_.contains(index)) return;
  for (size_t number = 0; number < stores_.count(); ++number) {
    if (!raft::find_member(seen.config, StoreNodes::store_id(number)))
      remove(index, number, seen.at);
  }
}

void Membership::tell(size_t index, const std::string& what) {
  world_.tell("director", "copyset " + std::to_string(index) + ": " + what);
}

copyset::SyncLimits Membership::draw_limits(uint64_t kib_min, uint64_t kib_max) {
  const uint64_t bytes =
      random_.chance(0.3) ? 0 : (kib_min + random_.skewed(kib_max - kib_min)) << 10;
  return {bytes, static_cast<uint32_t>(random_.below(3))};
}

// Late now and then, and sometimes once more, much later: others may have overtaken it.
void Membership::send(size_t store, std::function<void(copyset::StoreServer&)> order) {
  const int copies = !healing_ && random_.chance(plan_.again_chance) ? 2 : 1;
  for (int copy = 0; copy < copies; ++copy) {
    const uint64_t late = copy == 1 || (!healing_ && random_.chance(plan_.late_chance))
                              ? random_.below(3 * kSecond)
                              : random_.below(5 * kMillisecond);
    world_.after(late, [this, store, order, healing = healing_] {
      if (healing != healing_) return;  // it would undo what has been found to be in order
      if (StoreNode* node = stores_.running(store)) node->call(order);
    });
  }
}

void Membership::change(size_t index, const Report& seen, MemberChange kind, const StoreId& store) {
  const copyset::MemberOrder order{stores_.copyset_id(index), kind, store, voters_};
  static const char* const kChanges[] = {" becomes a learner", " becomes a voter",
                                         " is no member any more", " is preferred as leader",
                                         " is evicted"};
  const std::string what =
      "store" + std::to_string(StoreNodes::number_of(store)) + kChanges[static_cast<size_t>(kind)];
  send(seen.store, [this, order, index, what](copyset::StoreServer& server) {
    // A leader that takes the lost for alive might give up a majority that is left.
    if (!lost_.empty() && world_.now_ns() < lost_ns_ + 2 * kSecond) return;
    const bool adds = order.change == MemberChange::kAddLearner;
    if (adds && leftovers_.contains({index, StoreNodes::number_of(order.store)})) return;
    server.change_members(order, [this, index, what](const copyset::MemberOutcome& outcome) {
      if (outcome.applied) tell(index, what);
      if (outcome.applied) ++verdict_.counts["member_changes"];
      if (!outcome.applied && !outcome.busy.empty()) refusal_ = outcome.busy;
    });
  });
}

// `again`: a heartbeat has come without the replica since it was ordered first (R3). That order may
// be on its way still.
void Membership::join(size_t index, size_t store, bool has_lost_it) {
  const bool again = has_lost_it || random_.chance(plan_.again_chance);
  send(store, [this, index, store, again](copyset::StoreServer& server) {
    ++joins_[{index, store}];
    removed_ns_.erase({index, store});
    verdict_.counts["joins_again"] += again && !server.replica().find(stores_.copyset_id(index));
    if (again) stores_.store_checker().joins_again(stores_.node(store), stores_.copyset_id(index));
    const auto joined = [this, index, store](const std::vector<CopysetId>& here) {
      verdict_.counts["joins"] += here.size();
      if (!here.empty()) tell(index, "store" + std::to_string(store) + " has a replica");
    };
    server.join({stores_.copyset_id(index)}, joined, again);
  });
}

void Membership::remove(size_t index, size_t store, const copyset::CommittedConfig& without) {
  send(store, [this, index, store, without](copyset::StoreServer& server) {
    const std::pair<size_t, size_t> key{index, store};
    const bool had = server.replica().find(stores_.copyset_id(index)) != nullptr;
    if (!had && !leftovers_.contains(key)) return;  // its removal may not be durable yet
    server.remove_replica(
        stores_.copyset_id(index), without, [this, key, had, joins = joins_[key]](bool removed) {
          if (!removed) return;
          leftovers_.erase(key);
          if (!had) return;
          ++verdict_.counts["removals"];
          tell(key.first, "store" + std::to_string(key.second) + " has no replica any more");
          if (joins_[key] == joins) removed_ns_[key] = world_.now_ns();
          if (!healing_ && random_.chance(plan_.again_chance)) join(key.first, key.second);
        });
  });
}

// --- order

// At 1 MiB/s a fill takes longer than anybody waits here: that is what was asked for, not a stall.
void Membership::heal() {
  healing_ = true;
  running_ = false;
  for (size_t number = 0; number < stores_.count(); ++number) {
    const copyset::SyncLimits limits = draw_limits(16 << 10, 64 << 10);
    send(number, [limits](copyset::StoreServer& server) { server.set_limits(limits); });
  }
  mend();
}

void Membership::mend() {
  for (size_t index = 0; index < routes_.size(); ++index) mend(index);
  world_.after(30 * kMillisecond, [this] { mend(); });
}

// One step towards its voters on stores that are alive, and nothing anywhere else.
void Membership::mend(size_t index) {
  const auto seen = report(index);
  if (!seen || !seen->committed || starved_.contains(index)) return;
  const raft::Config& config = seen->config;
  size_t alive = 0;
  std::optional<StoreId> dead, learner, spare;
  for (uint8_t i = 0; i < config.count; ++i) {
    const raft::Member& member = config.members[i];
    const size_t number = StoreNodes::number_of(member.store);
    const bool runs = stores_.running(number) != nullptr;
    if (member.role == raft::MemberRole::kLearner) {
      if (!runs) return change(index, *seen, MemberChange::kRemove, member.store);
      if (!has_replica(index, number)) join(index, number);
      learner = member.store;
    } else if (!runs) {
      dead = member.store;
    } else {
      ++alive;
      if (number != seen->store) spare = member.store;
      // Its disk is back from before it got the replica (R19).
      if (!has_replica(index, number) && stores_.node(number).disk->was_reverted())
        join(index, number, true);
    }
  }
  if (alive < voters_ && learner) return change(index, *seen, MemberChange::kPromote, *learner);
  if (alive < voters_ && config.count < kReplicasMax) {
    for (size_t number = 0; number < stores_.count(); ++number) {
      const StoreId store = StoreNodes::store_id(number);
      if (!stores_.running(number) || raft::find_member(config, store)) continue;
      if (leftovers_.contains({index, number})) return remove(index, number, seen->at);
      join(index, number);
      return change(index, *seen, MemberChange::kAddLearner, store);
    }
    return;
  }
  if (dead) return change(index, *seen, MemberChange::kRemove, *dead);
  if (learner) return change(index, *seen, MemberChange::kRemove, *learner);
  if (alive > voters_ && spare) return change(index, *seen, MemberChange::kRemove, *spare);
  for (size_t number = 0; number < stores_.count(); ++number) {
    if (has_replica(index, number) && !raft::find_member(config, StoreNodes::store_id(number)))
      remove(index, number, seen->at);
  }
}

bool Membership::healed(std::string* why) {
  for (size_t index = 0; index < routes_.size(); ++index) {
    const auto seen = report(index);
    const std::string name = "copyset " + std::to_string(index);
    if (!seen || !seen->committed) {
      *why = name + " has no leader, or a change of it is under way";
      return false;
    }
    std::vector<size_t> members;
    for (uint8_t i = 0; i < seen->config.count; ++i)
      members.push_back(StoreNodes::number_of(seen->config.members[i].store));
    const bool good = members.size() == voters_ && raft::voters_in(seen->config) == voters_ &&
                      std::all_of(members.begin(), members.end(),
                                  [&](size_t number) { return has_replica(index, number); });
    if (!good) {
      *why = name + " has not its voters on stores that run:";
      for (uint8_t i = 0; i < seen->config.count; ++i) {
        const raft::Member& member = seen->config.members[i];
        const size_t number = StoreNodes::number_of(member.store);
        *why += (member.role == raft::MemberRole::kVoter ? " voter " : " learner ") +
                std::to_string(number) + (has_replica(index, number) ? "" : " without replica");
      }
      *why += "; refused last: " + refusal_;
      return false;
    }
    for (size_t number = 0; number < stores_.count(); ++number) {
      if (!has_replica(index, number)) continue;
      if (std::find(members.begin(), members.end(), number) != members.end()) continue;
      *why = name + " has a replica on store " + std::to_string(number) + ", which is no member";
      return false;
    }
    stores_.set_members(index, members);
  }
  return true;
}

}  // namespace curve::sim
