// A leader: proposals, commitment, membership, lease, hand-over.
#include <algorithm>
#include <array>
#include <functional>
#include <tuple>
#include <utility>
#include <vector>

#include "native/base/mutant.h"
#include "native/raft/group_core.h"

namespace curve::raft {
namespace {

// Proposals beyond this many bytes that are not committed are refused (kBusy).
constexpr uint64_t kUncommittedWindows = 4;
// In leases: how long an abdicating leader holds proposals back, and how soon it may try again.
constexpr uint64_t kAbdicationLeases = 2, kAbdicationPauseLeases = 10;

}  // namespace

void GroupCore::become_leader() {
  if (role != Role::kCandidate) broken_invariant(id, "leader without being a candidate");
  role = Role::kLeader;
  leader = host.self;
  self_vote_persist = 0;
  failed_campaigns = 0;
  vote_wait_ns = 0;
  led_since_ns = host.now_ns;
  uncommitted_bytes = 0;
  for (Index i = commit + 1; i <= log.last(); ++i) uncommitted_bytes += log.at(i).bytes;
  transferee = {};
  transfer_sent = deposed = false;
  abdicate_after_ns = 0;
  election_at_ns = kNever;
  if (damaged) {  // R3: a majority that is whole, or everybody, found its log as good as any
    damaged = false;
    damage_cleared = true;
  }
  followers.clear();
  noop = log.last() + 1;
  led_term = hard.term;
  adapt_followers();
  const auto has = [](const std::vector<StoreId>& stores, const StoreId& store) {
    return std::find(stores.begin(), stores.end(), store) != stores.end();
  };
  for (Follower& f : followers) {
    const bool late = CURVE_MUTANT("r3_damage_known_after_votes");
    bool counted = false;
    for (size_t i = 0; i < votes_count; ++i) {
      counted |= votes[i].store == f.peer->id && votes[i].answer == Answer::kGranted;
    }
    f.damaged = has(known_damaged, f.peer->id);
    f.elected_without = has(late ? known_damaged : known_before_votes, f.peer->id) && !counted;
  }
  append_slot({hard.term, 0, 0, EntryType::kNoop});
  if (writes_off() || (won_by_all() && !CURVE_MUTANT("r3_learners_know_more"))) {
    leave_lost();
  } else if (breaks_tie()) {
    demote_other_voter();
  }
  end_write_off();
  leader_timers();
}

// The only change of several members at once: a majority of the old ones is not there to agree, or
// has lost what it knew (R3). Learners go, too: what they were being filled with may be newer than
// anything that is left.
void GroupCore::leave_lost() {
  Config left = without_written_off();
  for (size_t i = left.count; i-- > 0;) {
    if (left.members[i].role == MemberRole::kLearner)
      left = without_member(left, left.members[i].store);
  }
  if (left.count != config().count || alone) force_config(left);
}

void GroupCore::force_config(const Config& forced) {
  const auto bytes = static_cast<uint32_t>(encode_config(forced).size());
  append_slot({hard.term, 0, bytes, EntryType::kConfig});
  configs.push(log.last(), forced);
  use_config();
}

void GroupCore::leader_timers() {
  const HostOptions& options = host.options;
  check_at_ns = host.now_ns + host.patience_ns();
  retry_at_ns = host.now_ns + options.lease_ns;
  transfer_at_ns = prefer_at_ns = kNever;
  preferred_ready_since_ns = kNever;
  if (options.prefer_after_ns != 0 && !config().preferred.is_none() &&
      config().preferred != host.self) {
    prefer_at_ns = host.now_ns + options.prefer_after_ns / 2 +
                   host.random_between(0, options.prefer_after_ns / 4);
  }
  arm();
}

void GroupCore::stop_leading() {
  for (Follower& f : followers) {
    f.forget_inflight();
    host.remove_lead(f.peer, this);
  }
  followers.clear();
  role = Role::kFollower;
  leader = {};
  transferee = {};
  check_at_ns = retry_at_ns = transfer_at_ns = prefer_at_ns = kNever;
  arm();
}

Follower GroupCore::make_follower(const Member& member) {
  Follower f;
  f.peer = host.peer_of(member.store);
  f.role = member.role;
  f.next = log.last() + 1;
  host.add_lead(f.peer, this, {id, hard.term});
  f.since_sequence = f.peer->sequence + 1;
  return f;
}

// Followers are the members of the configuration in force but this store, in its order.
void GroupCore::adapt_followers() {
  std::vector<Follower> kept;
  for (size_t i = 0; i < config().count; ++i) {
    const Member& member = config().members[i];
    if (member.store == host.self) continue;
    if (Follower* f = follower_of(member.store)) {
      f->role = member.role;
      kept.push_back(std::move(*f));
      f->peer = nullptr;
    } else {
      kept.push_back(make_follower(member));
    }
  }
  for (Follower& f : followers) {
    if (f.peer == nullptr) continue;
    f.forget_inflight();
    host.remove_lead(f.peer, this);
  }
  followers = std::move(kept);
  if (transferee != StoreId{} && !follower_of(transferee)) transferee = {};
  mark_ready();
}

const Follower* GroupCore::follower_of(const StoreId& store) const {
  for (const Follower& f : followers) {
    if (f.peer != nullptr && f.peer->id == store) return &f;
  }
  return nullptr;
}
Follower* GroupCore::follower_of(const StoreId& store) {
  return const_cast<Follower*>(std::as_const(*this).follower_of(store));
}

Code GroupCore::may_propose() const {
  if (role != Role::kLeader) return Code::kNotLeader;
  const bool full = uncommitted_bytes > kUncommittedWindows * host.options.inflight_bytes_max;
  const bool closed = !transferee.is_none() && transfer_closes;
  return full || closed ? Code::kBusy : Code::kOk;
}

Code GroupCore::propose(std::span<const EntryMeta> metas, Index* first) {
  const Code may = may_propose();
  if (may != Code::kOk) return may;
  *first = log.last() + 1;
  for (const EntryMeta& meta : metas) {
    append_slot({hard.term, 0, meta.bytes, meta.type});
    uncommitted_bytes += meta.bytes;
  }
  return Code::kOk;
}

// It has confirmed this leader within a lease.
bool GroupCore::answers(const Follower& f) const {
  return f.covered() && f.peer->confirmed_at_ns + host.options.lease_ns > host.now_ns;
}

// It answers, has the configuration in force and something of this term durably, and everything
// committed has been sent to it: what it lacks is in flight (under load it always lacks something).
// A voter that must be filled first would be missing from the quorum, and one without configuration
// gives no vote (R1).
bool GroupCore::filled(const Follower& f) const {
  if (CURVE_MUTANT("promote_before_filled")) return !f.damaged;
  return f.flow == Flow::kReplicate && f.match >= std::max(noop, configs.current_index()) &&
         f.next > commit && !f.damaged && answers(f);
}

// One change at a time, and only once this term has committed something (Ongaro's correction of
// 2015 to thesis 4.1).
Code GroupCore::propose_config(const Config& config_new, Index* index) {
  if (role != Role::kLeader) return Code::kNotLeader;
  if (!transferee.is_none() || configs.current_index() > commit || commit < noop)
    return Code::kBusy;
  if (!single_step(config(), config_new)) return Code::kInvalid;
  for (const Follower& f : followers) {
    const bool promoted = f.role == MemberRole::kLearner && is_voter(config_new, f.peer->id);
    if (promoted && !filled(f)) return Code::kBusy;
  }
  *index = log.last() + 1;
  const uint32_t bytes = static_cast<uint32_t>(encode_config(config_new).size());
  append_slot({hard.term, 0, bytes, EntryType::kConfig});
  uncommitted_bytes += bytes;
  configs.push(*index, config_new);
  use_config();
  if (prefer_at_ns == kNever && host.options.prefer_after_ns != 0 &&
      !config().preferred.is_none() && config().preferred != host.self) {
    prefer_at_ns = host.now_ns + host.options.prefer_after_ns / 2;
    arm();
  }
  return Code::kOk;
}

// Raft 5.4.2: only an entry of this term is committed by counting; what is before it follows.
void GroupCore::maybe_commit() {
  std::array<uint64_t, kReplicasMax> match;
  size_t voters = 0;
  if (self_votes()) match[voters++] = durable;
  for (const Follower& f : followers) {
    if (f.role != MemberRole::kVoter) continue;
    if (CURVE_MUTANT("r10_sync_shrinks_quorum") && f.flow == Flow::kSync) continue;
    match[voters++] = f.damaged ? 0 : f.match;  // R3
  }
  const Index reached = quorum_value({match.data(), voters});
  if (reached <= commit) return;
  if (log.term_at(reached) != hard.term && !CURVE_MUTANT("raft_commit_older_term")) return;
  advance_commit(reached);
}

void GroupCore::advance_commit(Index reached) {
  for (Index i = commit + 1; i <= reached; ++i) {
    const uint32_t bytes = log.at(i).bytes;
    uncommitted_bytes -= std::min<uint64_t>(uncommitted_bytes, bytes);
  }
  set_commit(reached);
  for (Follower& f : followers) {
    if (f.commit_noted) continue;
    f.commit_noted = true;
    host.note_commit(f.peer, this);
  }
  if (configs.current_index() <= commit && !find_member(config(), host.self)) {
    become_follower(hard.term, {});  // it has removed itself
  }
}

// R9: promises of a majority hold at least until then, counted from when the beat was SENT, less
// the drift of clocks.
uint64_t GroupCore::lease_end_ns() const {
  std::array<uint64_t, kReplicasMax> ends;
  size_t voters = 0;
  uint64_t length = host.options.lease_ns - host.drift(host.options.lease_ns);
  if (CURVE_MUTANT("r9_lease_too_long")) length += host.options.lease_ns / 10;
  if (self_votes()) ends[voters++] = kNever;
  for (const Follower& f : followers) {
    if (f.role != MemberRole::kVoter) continue;
    const bool whole = !f.damaged || CURVE_MUTANT("r3_damaged_promises");
    const bool promised = f.covered() && whole && f.peer->confirmed_send_ns != 0;
    uint64_t since = f.peer->confirmed_send_ns;
    if (CURVE_MUTANT("r9_lease_from_arrival")) since = f.peer->confirmed_at_ns;
    ends[voters++] = promised ? since + length : 0;
  }
  return quorum_value({ends.data(), voters});
}

bool GroupCore::lease_valid(uint64_t now_ns) const {
  return (applied >= noop || CURVE_MUTANT("r9_read_before_noop")) && holds_lease(now_ns);
}

bool GroupCore::holds_lease(uint64_t now_ns) const {
  if (role != Role::kLeader) return false;
  if (transfer_sent && !CURVE_MUTANT("r9_lease_after_transfer")) return false;
  return lease_end_ns() > now_ns;
}

Round GroupCore::ask_round() {
  for (const Follower& f : followers) {
    if (f.role == MemberRole::kVoter) host.beat_for_round(f.peer);
  }
  return CURVE_MUTANT("r9_earlier_beats_confirm") ? 1 : host.next_round;
}

bool GroupCore::round_confirmed(Round round) const {
  if (role != Role::kLeader) return false;
  const auto confirmed = std::ranges::count_if(followers, [round](const Follower& f) {
    return f.role == MemberRole::kVoter && f.covered() && !f.damaged &&
           f.peer->confirmed_round >= round;
  });
  return static_cast<size_t>(confirmed) + self_votes() >= quorum_of(voters_in(config()));
}

// Has a majority confirmed this leader lately? A damaged member does not (R3): one that this leader
// can make whole need only be there, for in the next term it would be as damaged.
bool GroupCore::quorum_active() const {
  std::array<uint64_t, kReplicasMax> heard;
  size_t voters = 0;
  if (self_votes()) heard[voters++] = host.now_ns;
  for (const Follower& f : followers) {
    if (f.role != MemberRole::kVoter) continue;
    const bool damaged_waits = f.elected_without && !CURVE_MUTANT("liveness_leaves_who_it_fills");
    const bool whole = !f.damaged || CURVE_MUTANT("r3_damaged_promises");
    const bool counts = whole ? f.covered() : damaged_waits;
    heard[voters++] = std::max(counts ? f.peer->confirmed_at_ns : 0, led_since_ns);
  }
  return quorum_value({heard.data(), voters}) + host.patience_ns() > host.now_ns;
}

// A leader without its quorum steps down, so that clients look elsewhere. Peers that fall silent
// are watched by the host; the group's own timer goes on only while a peer that is alive does not
// confirm this group.
void GroupCore::check_quorum() {
  if (role != Role::kLeader) return;
  if (!quorum_active()) return become_follower(hard.term, {});
  bool refused = false;
  for (const Follower& f : followers) {
    refused |= f.role == MemberRole::kVoter && !f.covered() && !f.peer->silent;
  }
  if (refused && check_at_ns == kNever) check_at_ns = host.now_ns + host.patience_ns();
  arm();
}

// A store does not agree that this group is led here.
void GroupCore::on_refused(Peer* peer, Term their_term) {
  if (role != Role::kLeader) return;
  if (their_term > hard.term) return become_follower(their_term, {});
  Follower* f = follower_of(peer->id);
  if (f == nullptr) return;
  f->since_sequence = peer->sequence + 1;
  if (check_at_ns == kNever) {
    check_at_ns = host.now_ns + host.patience_ns();
    arm();
  }
}

Code GroupCore::transfer_to(const StoreId& store, bool for_long) {
  if (role != Role::kLeader) return Code::kNotLeader;
  const Follower* f = follower_of(store);
  if (f == nullptr || f->role != MemberRole::kVoter) return Code::kInvalid;
  if (!transferee.is_none() || transfer_sent || f->flow == Flow::kSync || f->damaged ||
      !answers(*f))
    return Code::kBusy;
  transferee = store;
  transfer_closes = abdicates = false;
  transfer_for_long = for_long;
  transfer_goal = log.last();
  transfer_round_ns = host.now_ns;
  transfer_at_ns = host.now_ns + host.options.lease_ns;
  arm();
  mark_ready();
  return Code::kOk;
}

bool GroupCore::transfer_away() {
  std::vector<std::tuple<bool, Index, StoreId>> heirs;
  for (const Follower& f : followers)
    heirs.emplace_back(!host.is_avoided(f.peer->id), f.match, f.peer->id);
  std::sort(heirs.begin(), heirs.end(), std::greater());
  return std::any_of(heirs.begin(), heirs.end(), [&](const auto& heir) {
    return transfer_to(std::get<StoreId>(heir), true) == Code::kOk;
  });
}

// Over a slow link a transferee never seems to take "but a moment" (hand_over), so this does not
// wait for that.
bool GroupCore::abdicate() {
  if (role != Role::kLeader || host.now_ns < abdicate_after_ns) return false;
  // Leaders that hand over together should not all choose the same heir.
  for (size_t i = 0; i < followers.size(); ++i) {
    const Follower& f = followers[(mix64(id) + i) % followers.size()];
    if (f.match < commit || host.is_avoided(f.peer->id) ||
        transfer_to(f.peer->id, false) != Code::kOk)
      continue;
    abdicates = transfer_closes = true;
    transfer_at_ns = host.now_ns + kAbdicationLeases * host.options.lease_ns;
    abdicate_after_ns = host.now_ns + kAbdicationPauseLeases * host.options.lease_ns;
    arm();
    return true;
  }
  return false;
}

bool GroupCore::others_can_elect() const {
  const auto voters = std::ranges::count_if(followers, [this](const Follower& f) {
    return f.role == MemberRole::kVoter && !f.damaged && f.covered() &&
           f.peer->confirmed_at_ns + 2 * host.patience_ns() > host.now_ns;
  });
  return static_cast<size_t>(voters) >= quorum_of(voters_in(config()));
}

// Proposals go on until the transferee has been seen to take but a moment for what was in the log:
// then they wait for the rest, which is not longer. (Thesis 3.10 stops them at once: a member with
// a slow disk would stop the group each time.)
void GroupCore::hand_over() {
  if (transferee.is_none() || transfer_sent) return;
  const Follower* f = follower_of(transferee);
  if (f == nullptr || !f->peer->up) return;
  if (!transfer_closes && f->match >= transfer_goal) {
    const uint64_t moment_ns = host.options.lease_ns / 4;
    transfer_closes = host.now_ns - transfer_round_ns <= moment_ns;
    transfer_goal = log.last();
    transfer_round_ns = host.now_ns;
    if (transfer_closes) transfer_at_ns = host.now_ns + moment_ns;
  }
  if (transfer_closes && f->match == log.last()) {
    Message now = message_to(transferee, MessageType::kTimeoutNow);
    now.reject = transfer_for_long;
    emit(now);
    transfer_sent = true;  // R9: no lease in this term from here on
    transfer_at_ns = host.now_ns + host.options.lease_ns;
  }
  arm();
}

// The hand-over did not happen in time. Without the message sent nothing is lost; with it, this
// term has no lease any more.
void GroupCore::end_transfer() {
  if (role != Role::kLeader || transferee.is_none()) return;
  if (abdicates && others_can_elect() && !CURVE_MUTANT("liveness_failed_abdication_leads_on"))
    return resign(kAbdicationPauseLeases * host.options.lease_ns);
  if (transferee == config().preferred) ++transfers_failed;
  transferee = {};
  if (transfer_sent) renew_term();
}

// Leads on in a new term: the promises of the others are to this store.
void GroupCore::renew_term() {
  if (!electable()) return become_follower(hard.term, {});
  become_candidate(false);
}

void GroupCore::resign(uint64_t abstain_ns) {
  if (role != Role::kLeader) return;
  abstain_until_ns = host.now_ns + abstain_ns;
  become_follower(hard.term, {});
}

// Only this leader can have counted the copies of an entry of its term, so it knows that those
// behind its commit index are not committed. Followers may keep them. The term must therefore end,
// or two different entries would have the same index and term.
bool GroupCore::withdraw_proposals() {
  if (role != Role::kLeader || log.last() <= std::max(commit, noop)) return false;
  const Index inherited = CURVE_MUTANT("r8_withdraws_inherited_entries") ? 0 : noop;
  truncate_log(std::max({commit, inherited, configs.current_index()}));
  renew_term();
  return true;
}

// Leadership returns to the preferred member once that has been well for prefer_after_ns; for
// longer each time that it did not take over.
void GroupCore::on_prefer_timer() {
  if (role != Role::kLeader || config().preferred == host.self) return;
  const uint64_t now = host.now_ns;
  const Follower* f = follower_of(config().preferred);
  const bool well =
      f != nullptr && f->role == MemberRole::kVoter && filled(*f) &&
      (!f->peer->full || CURVE_MUTANT("r8_returns_to_full_leader")) &&
      (!host.is_avoided(f->peer->id) || CURVE_MUTANT("liveness_returns_to_unfit_leader"));
  const uint64_t wait_ns = host.options.prefer_after_ns
                           << std::min(transfers_failed, kTransfersCounted);
  if (!well) {
    preferred_ready_since_ns = kNever;
  } else if (preferred_ready_since_ns == kNever) {
    preferred_ready_since_ns = now;
  } else if (now - preferred_ready_since_ns >= wait_ns) {
    preferred_ready_since_ns = kNever;
    (void)transfer_to(f->peer->id, false);
  }
  prefer_at_ns = now + host.options.prefer_after_ns / 2 + 1;
  arm();
}

}  // namespace curve::raft
