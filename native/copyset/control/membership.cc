#include "native/copyset/control/membership.h"

#include <algorithm>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/raft/config.h"
#include "native/raft/quorum.h"

namespace curve::copyset {

// ---- joining

namespace {

struct JoinCall {
  std::vector<CopysetId> joined;
  size_t left = 0;
  std::function<void(std::vector<CopysetId>)> done;
};

void join_answered(const std::shared_ptr<JoinCall>& call, CopysetId id, Code code) {
  if (code == Code::kOk) call->joined.push_back(id);
  if (--call->left == 0) call->done(std::move(call->joined));
}

}  // namespace

void Membership::join(const std::vector<CopysetId>& copysets,
                      std::function<void(std::vector<CopysetId>)> done, bool damaged) {
  auto call = std::make_shared<JoinCall>();
  call->left = copysets.size() + 1;
  call->done = std::move(done);
  for (CopysetId id : copysets) {
    auto join_now = [this, call, id, damaged] {
      store_.replica.join_group(id, damaged,
                                [call, id](Code code) { join_answered(call, id, code); });
    };
    const Copyset* copyset = copysets_.find(id);
    const bool waits = copyset && copyset->purge != Copyset::Purge::kNone;
    if (!store_.service.serving()) {
      join_answered(call, id, Code::kShuttingDown);
    } else if (!space_.replica_fits(id)) {
      join_answered(call, id, Code::kNoSpace);
    } else if (!waits || store_.replica.find(id)) {
      copysets_.find_or_add(id);
      join_now();
    } else {  // what an earlier replica left must be gone first
      const uint64_t removals = store_.replica.removals(id);
      flusher_.flush_now([this, call, id, removals, join_now](Code code) {
        // Another order has overtaken it, and then it was removed: this one is over.
        if (code == Code::kOk && store_.replica.removals(id) != removals) code = Code::kBusy;
        code == Code::kOk ? join_now() : join_answered(call, id, code);
      });
    }
  }
  if (--call->left == 0) call->done(std::move(call->joined));
}

// ---- member changes, by the leader

namespace {

struct ConfigProposal : Proposal {
  replica::Replica* groups = nullptr;
  CopysetId copyset = 0;
  MemberChange change = MemberChange::kAddLearner;
  std::function<void(MemberOutcome)> done;
};

// Corruption of the log can take the configuration back to that of the checkpoint, and a sole voter
// there elects itself even with a corrupt log. A second voter therefore counts only once a
// checkpoint has it (R3).
constexpr const char* kAloneInCheckpoint = "no checkpoint has the second voter yet";
bool is_alone_in_checkpoint(replica::ReplicaGroup& group, MemberChange change) {
  return change == MemberChange::kPromote && raft::voters_in(group.raft().config()) == 2 &&
         group.checkpointed() < group.raft().config_index() && !CURVE_MUTANT("r3_alone_again");
}

MemberOutcome describe(raft::Group& raft) {
  MemberOutcome outcome;
  outcome.leader = raft.leader();
  outcome.config = raft.config();
  outcome.config_index = raft.config_index();
  return outcome;
}

void config_finished(Proposal* proposal, Code code) {
  std::unique_ptr<ConfigProposal> mine(static_cast<ConfigProposal*>(proposal));
  replica::ReplicaGroup* group = mine->groups->find(mine->copyset);
  MemberOutcome outcome;
  if (group) outcome = describe(group->raft());
  outcome.applied = code == Code::kOk;
  if (group && !outcome.applied && group->is_leader()) outcome.busy = "leadership changed hands";
  if (group && outcome.applied && is_alone_in_checkpoint(*group, mine->change)) {
    outcome.applied = false;  // the order comes again
    outcome.busy = kAloneInCheckpoint;
  }
  mine->done(std::move(outcome));
}

raft::Member* member_of(raft::Config& config, const StoreId& store) {
  return const_cast<raft::Member*>(raft::find_member(config, store));
}

// The configuration that is wanted; empty text, or why it cannot be had now.
std::string plan_change(const raft::Group& raft, const MemberOrder& order, const StoreId& self,
                        raft::Config& config) {
  raft::Member* member = member_of(config, order.store);
  switch (order.change) {
    case MemberChange::kAddLearner:
      if (member) return {};
      if (config.count == kReplicasMax) return "the copyset has as many members as it may have";
      config.members[config.count++] = {order.store, raft::MemberRole::kLearner};
      return {};
    case MemberChange::kPromote:
      if (!member) return "the store is no member of the copyset";
      member->role = raft::MemberRole::kVoter;
      return {};
    case MemberChange::kPrefer:
      if (!member || member->role != raft::MemberRole::kVoter) return "the store is no voter";
      config.preferred = order.store;
      return {};
    case MemberChange::kRemove:
    case MemberChange::kEvict:
      break;
  }
  if (!member) return {};
  if (order.store == self) return "the store leads the copyset: transfer the leadership first";
  const bool voter = member->role == raft::MemberRole::kVoter;
  const size_t healthy_before = raft::healthy_voters(config, self, raft.progress());
  config = raft::without_member(config, order.store);
  if (!voter) return {};
  const size_t voters = raft::voters_in(config);
  if (voters < std::max<size_t>(order.voters_min, 1))
    return "that would leave " + std::to_string(voters) + " voters";
  const size_t healthy = raft::healthy_voters(config, self, raft.progress());
  if (healthy < raft::quorum_of(voters)) {
    return "only " + std::to_string(healthy) + " of the " + std::to_string(voters) +
           " voters that would be left keep up";
  }
  // Of four of which one has just failed, a healthy one is not the one that is to go.
  if (healthy < healthy_before && healthy < voters && order.change != MemberChange::kEvict)
    return "it keeps up, and another voter does not";
  return {};
}

// Raft says kBusy: the likeliest reason.
std::string why_busy(const raft::Group& raft, const MemberOrder& order, uint64_t now_ns) {
  if (raft.config_index() > raft.commit()) return "another change of the members is under way";
  if (!raft.lease_valid(now_ns)) return "the leadership is not confirmed yet";
  if (order.change == MemberChange::kPromote) {
    for (const raft::Progress& each : raft.progress()) {
      if (each.store != order.store) continue;
      if (each.syncing) return "the learner is being filled";
      return "the learner is not filled yet: it lacks " +
             std::to_string(raft.last_index() - std::min(each.match, raft.last_index())) +
             " entries";
    }
  }
  return "the leadership is being handed over";
}

}  // namespace

bool Membership::is_outdated(const MemberOrder& order, const raft::Group& raft,
                             const raft::Config& wanted) const {
  if (CURVE_MUTANT("r28_late_order_changes_two_voters")) return false;
  if (order.config_index != 0) return order.config_index != raft.config_index();
  return store_.replica.host().breaks_ties(order.copyset) && raft::voters_in(raft.config()) == 2 &&
         raft::voters_in(wanted) != 2;
}

void Membership::change_members(const MemberOrder& order, std::function<void(MemberOutcome)> done) {
  replica::ReplicaGroup* group = store_.replica.find(order.copyset);
  if (!group || !store_.service.serving()) return done({});
  raft::Group& raft = group->raft();
  MemberOutcome outcome = describe(raft);
  if (!group->is_leader()) return done(std::move(outcome));
  raft::Config wanted = raft.config();
  outcome.busy = plan_change(raft, order, store_.id, wanted);
  const uint64_t now = store_.now_ns();
  if (outcome.busy.empty() && wanted == raft.config()) {
    // The change is in force. Only a leader with a lease confirms that, once it is committed.
    outcome.applied = raft.lease_valid(now) && raft.config_index() <= raft.commit();
    if (!outcome.applied) outcome.busy = why_busy(raft, order, now);
    if (outcome.applied && is_alone_in_checkpoint(*group, order.change)) {
      flusher_.flush_now([](Code) {});
      outcome.applied = false;
      outcome.busy = kAloneInCheckpoint;
    }
    if (!outcome.applied) return done(std::move(outcome));
    return store_.replica.confirm_leadership(
        order.copyset,
        [outcome, done = std::move(done)](bool leads) { done(leads ? outcome : MemberOutcome{}); });
  }
  if (outcome.busy.empty() && is_outdated(order, raft, wanted))
    outcome.busy = "the order is for another configuration";
  if (!outcome.busy.empty()) return done(std::move(outcome));
  auto proposal = std::make_unique<ConfigProposal>();
  proposal->finished = config_finished;
  proposal->groups = &store_.replica;
  proposal->copyset = order.copyset;
  proposal->change = order.change;
  replica::EntryRef entry = store_.replica.take_entry();
  entry->context = static_cast<Proposal*>(proposal.get());
  const Code code = store_.replica.propose_config(*group, wanted, entry);
  if (code == Code::kOk) {
    proposal.release()->done = std::move(done);
    return;
  }
  entry->context = nullptr;
  outcome.busy = code == Code::kBusy
                     ? why_busy(raft, order, now)
                     : "the change is not possible: " + std::string(code_name(code));
  done(std::move(outcome));
}

// ---- a majority that is gone for good

namespace {
// The metaserver says it again each second. An order that comes late holds clients off for so long.
constexpr uint64_t kHoldNs = 10'000'000'000;
}  // namespace

WriteOffOutcome Membership::write_off(const WriteOffOrder& order) {
  WriteOffOutcome outcome;
  replica::ReplicaGroup* group = store_.replica.find(order.copyset);
  outcome.absent = !store_.service.serving() || store_.replica.witness().awaits_admission();
  if (!group || outcome.absent) {
    outcome.why = "it has no replica of the copyset that serves";
    return outcome;
  }
  const uint64_t now = store_.now_ns();
  Copyset& copyset = copysets_.of(*group);
  copyset.clients_held_until_ns = order.step == WriteOffStep::kAdmit ? 0 : now + kHoldNs;
  raft::Group& raft = group->raft();
  if (order.step != WriteOffStep::kAdmit && raft.leader().is_none()) raft.note_supervision();
  if (order.step == WriteOffStep::kAbandon && raft.term() < order.term)
    raft.contradict("an operator has chosen another replica", now);
  if (order.step == WriteOffStep::kLeadAlone) raft.lead_alone(order.term, now);
  outcome.has_content = !raft.syncing() && raft.config().count != 0;
  outcome.damaged = raft.damaged();
  outcome.contradicted = raft.contradicted();
  outcome.term = raft.term();
  outcome.last_term = raft.last_term();
  outcome.last_index = raft.last_index();
  const raft::Config& config = raft.config();
  raft::Config left = config;
  for (const StoreId& each : order.lost) left = raft::without_member(left, each);
  // After a forced reconfiguration, no lost store is a member. The lost stores may still be members
  // if a majority survived after all.
  const bool majority = raft::voters_in(left) >= raft::quorum_of(raft::voters_in(config));
  outcome.leads = group->is_leader() && raft.lease_valid(now) &&
                  raft.config_index() <= raft.commit() && majority && !copyset.is_blocked();
  if (outcome.leads) return outcome;
  if (raft.syncing()) {
    outcome.why = "its replica was being filled and is not whole";
  } else if (!raft::is_voter(config, store_.id)) {
    outcome.why = "its replica has no vote yet";
  } else if (order.step == WriteOffStep::kLead) {
    const Code code = raft.write_off(order.lost, now);
    if (code == Code::kBusy) outcome.why = "it leads, or follows a leader";
    if (code == Code::kInvalid) outcome.why = "by its configuration a majority is left";
    base::log(base::LogLevel::kWarning, "members_written_off",
              {{"copyset", order.copyset},
               {"last_term", outcome.last_term},
               {"last_index", outcome.last_index},
               {"refused", outcome.why}});
  }
  return outcome;
}

// ---- removal

namespace {

// R1: may this replica be a member by that configuration or by a later one? One that is behind it
// in this log, not known to be committed, and of an older term than that leader's is not in the
// leader's log and never was committed: whatever was committed before a leader's term is in its
// log, and nothing of an older term is committed any more behind its no-op (Raft, leader
// completeness). One of that term or a later one may have come after the leader said so. One of an
// older term that was committed is of a history that ended with a write-off, or an election by all
// (R3).
bool member_later(raft::Group& raft, const StoreId& self, const CommittedConfig& without) {
  if (CURVE_MUTANT("r1_remove_a_member")) return false;
  const Index index = raft.config_index();
  if (!raft::find_member(raft.config(), self)) return false;
  const bool committed = index == raft.committed_config_index();
  if (index <= without.index) return index == without.index && committed;
  const bool older = index <= raft.last_index() && raft.last_term() < without.leader_term;
  if (older && !CURVE_MUTANT("liveness_written_off_member_stays")) return false;
  return committed ||
         (raft.term_at(index) >= without.leader_term && !CURVE_MUTANT("r1_not_known_is_never"));
}

// R21: a contradicted replica may have the only copy of acknowledged writes. It goes only after a
// forced election, or with its pool.
bool may_remove(raft::Group& raft, const StoreId& self, const CommittedConfig& without) {
  if (raft.contradicted() && !CURVE_MUTANT("r21_contradicted_replica_is_removed"))
    return raft::history_may_be_lost(raft.term(), without.leader_term);
  return !member_later(raft, self, without);
}

}  // namespace

void Membership::remove_replica(CopysetId id, const CommittedConfig& without,
                                std::function<void(bool)> done) {
  if (!store_.service.serving()) return done(false);
  if (auto running = removals_.find(id); running != removals_.end())
    return running->second.push_back(std::move(done));
  replica::ReplicaGroup* group = store_.replica.find(id);
  if (!group) return done(true);
  if (!may_remove(group->raft(), store_.id, without)) return done(false);
  removals_[id].push_back(std::move(done));
  forget(copysets_.find_or_add(id));
  store_.replica.remove_group(id, [this, id](Code code) {
    auto waiting = std::move(removals_[id]);
    removals_.erase(id);
    for (auto& answer : waiting) answer(code == Code::kOk);
    if (code == Code::kOk) flusher_.flush_now([](Code) {});
  });
}

void Membership::forget(Copyset& copyset) {
  copyset.group = nullptr;
  copyset.purge = Copyset::Purge::kWanted;
  copyset.overlay.drop_active();
  copyset.fences.clear();
  copyset.layers.clear();
  copyset.dropped_layers.clear();
  copyset.applied = copyset.backfilled_through = copyset.backfilled_at = 0;
  copyset.changes_known_since = 0;
  on_removed_(copyset);
}

}  // namespace curve::copyset
