// Elections: promises (R9), timers, pre-votes and votes (R1, R2, R3, R10).
#include <algorithm>

#include "native/base/mutant.h"
#include "native/raft/group_core.h"

namespace curve::raft {
namespace {

constexpr uint64_t kVoteWaitNsMax = 60'000'000'000;

}  // namespace

// No vote for anybody but `to` before until_ns. Promises to two stores at once become one to nobody
// in particular.
void GroupCore::promise(const StoreId& to, uint64_t until_ns) {
  if (until_ns <= host.now_ns) return;
  if (promised_until_ns <= host.now_ns) {
    promised_to = to;
    promised_until_ns = until_ns;
    return;
  }
  if (promised_to != to) promised_to = {};
  promised_until_ns = std::max(promised_until_ns, until_ns);
}

uint64_t GroupCore::promise_end_ns(const StoreId& candidate) const {
  if (CURVE_MUTANT("r9_forget_promise")) return 0;
  uint64_t end = promised_to != candidate ? promised_until_ns : 0;
  if (following != nullptr && following->id != candidate)
    end = std::max(end, following->granted_until_ns);
  return end;
}

// R1: not without a configuration that gives it a vote. R10: not while it is being filled. A
// replica whose removal is not committed may still be the only one that can commit it (Ongaro's
// thesis 4.2.2): it leads without counting itself.
bool GroupCore::electable() const {
  return (alone || (configured() && configs.may_vote(host.self))) && !syncing;
}

uint64_t GroupCore::campaign_after_ns() const {
  return std::max({host.vote_after_ns, promise_end_ns(host.self), abstain_until_ns});
}

// What the times of an election are multiplied by: the more have failed, the more.
uint64_t GroupCore::patience() const { return 1ull << std::min<uint32_t>(failed_campaigns / 2, 3); }

void GroupCore::schedule_election(bool hasten) {
  if (!electable()) {
    election_at_ns = kNever;
    return arm();
  }
  const HostOptions& options = host.options;
  uint64_t low = options.election_min_ns, high = options.election_max_ns;
  if (host.is_avoided(host.self)) {
    low = high;
    high *= 2;
  } else if (config().preferred == host.self) {
    low = 0;
    high = options.election_min_ns;
  } else if (hasten) {
    low = options.election_min_ns / 2;
    high = (low + high) / 2;
  }
  election_at_ns =
      std::max(host.now_ns, campaign_after_ns()) + host.random_between(low, high * patience());
  arm();
}

void GroupCore::on_election_timer() {
  if (role == Role::kLeader || following != nullptr || !electable() || silent()) return;
  if (CURVE_MUTANT("liveness_nobody_campaigns") && hard.term > 2 && id % 2 == 0) return;
  // A disk that does not answer shall not raise the term again and again: one campaign waits for
  // it.
  if (campaign_after_ns() > host.now_ns || durable_term != hard.term) return schedule_election();
  if (role != Role::kFollower) ++failed_campaigns;
  become_pre_candidate();
}

void GroupCore::reset_votes() {
  votes_count = 0;
  const Config voting = without_written_off();
  for (size_t i = 0; i < voting.count; ++i) {
    if (voting.members[i].role == MemberRole::kVoter)
      votes[votes_count++] = {voting.members[i].store, Answer::kNone};
  }
}

Config GroupCore::without_written_off() const {
  if (alone || breaks_tie())
    return {.members = {Member{host.self}}, .count = 1, .preferred = host.self};
  Config left = config();
  for (const StoreId& store : written_off) left = without_member(left, store);
  return left;
}

// A majority that is there decides by itself who is a member: it may know of entries and of members
// that this replica does not. Damaged members make none (R3).
Code GroupCore::write_off(std::span<const StoreId> lost) {
  if (role == Role::kLeader || following != nullptr) return Code::kBusy;
  const std::vector<StoreId> before = std::exchange(written_off, {lost.begin(), lost.end()});
  const Config left = without_written_off();
  const size_t voters = voters_in(config()), voters_left = voters_in(left);
  Config whole = damaged ? without_member(left, host.self) : left;
  for (const StoreId& store : known_damaged) whole = without_member(whole, store);
  if (voters_left == 0 || voters_in(whole) >= quorum_of(voters) || !electable()) {
    written_off = before;
    return Code::kInvalid;
  }
  held_back = contradicted = false;
  may_lose = true;
  if (role == Role::kFollower) schedule_election(true);
  return Code::kOk;
}

// The new term makes this replica deaf to the leaders of the other histories.
void GroupCore::lead_alone(Term term) {
  const bool is_done = log.term_at(commit) >= term || (role == Role::kLeader && hard.term >= term);
  if (alone || syncing || (is_done && !CURVE_MUTANT("r21_late_order_leads_alone"))) return;
  held_back = contradicted = false;
  alone = may_lose = true;
  become_follower(std::max(term, hard.term + 1), {});
}

void GroupCore::end_write_off() {
  written_off.clear();
  alone = may_lose = is_supervised_now = false;
  tie_term = 0;
}

// The first answer of a voter counts.
void GroupCore::record_vote(const StoreId& voter, Answer answer) {
  for (size_t i = 0; i < votes_count; ++i) {
    if (votes[i].store == voter && votes[i].answer == Answer::kNone) votes[i].answer = answer;
  }
}

ElectionOutcome GroupCore::count_votes() const {
  std::array<Answer, kReplicasMax> answers;
  for (size_t i = 0; i < votes_count; ++i) answers[i] = votes[i].answer;
  if (lacks_consent()) return ElectionOutcome::kLost;
  return election_outcome({answers.data(), votes_count});
}

// R21: an acknowledged entry may have been on the damaged voters only, if they are a majority.
bool GroupCore::lacks_consent() const {
  if (!host.options.supervised || may_lose || CURVE_MUTANT("r21_damaged_majority_elects"))
    return false;
  const auto count = std::ranges::count(std::span(votes).first(votes_count),
                                        Answer::kGrantedDamaged, &Vote::answer);
  if (count != 0 && doubts_other_voter()) return true;
  return static_cast<size_t>(count) >= quorum_of(votes_count);
}

// R3: it took the votes of damaged members.
bool GroupCore::won_by_all() const {
  const auto whole =
      std::count_if(votes.begin(), votes.begin() + votes_count,
                    [](const Vote& vote) { return vote.answer == Answer::kGranted; });
  return static_cast<size_t>(whole) < quorum_of(votes_count);
}

Message GroupCore::vote_request(const StoreId& to) const {
  const bool pre = role == Role::kPreCandidate;
  Message message = message_to(to, pre ? MessageType::kPreVote : MessageType::kVote);
  if (pre) message.term = hard.term + 1;
  message.index = log.last();
  message.log_term = log.last_term();
  message.transfer = transferred;
  return message;
}

// R2: a request for a vote tells of a term and a log that are durable; a request for a pre-vote
// promises nothing.
void GroupCore::request_votes() {
  for (size_t i = 0; i < votes_count; ++i) {
    if (votes[i].store == host.self || votes[i].answer != Answer::kNone) continue;
    const Message request = vote_request(votes[i].store);
    if (role == Role::kPreCandidate) {
      emit(request);
    } else {
      emit_when_durable(request);
    }
  }
}

void GroupCore::become_pre_candidate() {
  unfollow();
  role = Role::kPreCandidate;
  leader = {};
  transferred = false;
  reset_votes();
  record_vote(host.self, own_answer());
  election_at_ns = host.now_ns + host.random_between(host.options.election_min_ns,
                                                     host.options.election_max_ns * patience());
  arm();
  mark_ready();
  request_votes();
  on_vote_outcome();
}

void GroupCore::become_candidate(bool transfer, bool by_all) {
  if (role == Role::kLeader) stop_leading();
  unfollow();
  ++host.elections;
  role = Role::kCandidate;
  forget_leader();
  transferred = transfer;
  // Those that are written off may have led in terms of which nobody left has heard, but clients
  // have, and they follow nobody back to an earlier one (R13).
  const bool unheard = writes_off() && !CURVE_MUTANT("liveness_write_off_goes_back");
  const Term more = unheard || by_all ? kTermsUnheardOf : 1;
  if (breaks_tie()) tie_term = hard.term + more;
  set_hard({hard.term + more, host.self});
  reset_votes();
  known_before_votes = known_damaged;
  self_vote_persist = last_dirty_persist();
  // A vote comes when it is durable, which may take long.
  election_at_ns =
      host.now_ns + host.options.election_max_ns * patience() +
      host.random_between(host.options.election_min_ns, host.options.election_max_ns * patience());
  campaign_began_ns = host.now_ns;
  arm();
  request_votes();
}

// A candidate that starts again before the votes are durable never wins. A longer wait binds only
// this replica: it still grants the pre-vote of another, and no promise depends on it.
void GroupCore::wait_for_slow_votes(uint64_t wait_ns) {
  if (CURVE_MUTANT("liveness_slow_votes_come_too_late")) return;
  vote_wait_ns = std::clamp(wait_ns, vote_wait_ns, kVoteWaitNsMax);
  if (role != Role::kCandidate || election_at_ns >= host.now_ns + vote_wait_ns) return;
  election_at_ns = host.now_ns + host.random_between(vote_wait_ns, vote_wait_ns * 3 / 2);
  arm();
}

void GroupCore::on_vote_outcome() {
  switch (count_votes()) {
    case ElectionOutcome::kPending:
      return;
    case ElectionOutcome::kLost:
      ++failed_campaigns;
      return become_follower(hard.term, {});
    case ElectionOutcome::kWon:
      break;
  }
  // R10: who is being filled is to see by the term that its pages may be ahead of the log.
  const bool unnoticed = won_by_all() && !history_may_be_lost(log.last_term(), hard.term) &&
                         !CURVE_MUTANT("r10_election_by_all_goes_unnoticed");
  if (role == Role::kPreCandidate || unnoticed) return become_candidate(transferred, unnoticed);
  become_leader();
}

void GroupCore::reply_vote(const Message& message, bool granted) {
  const bool pre = message.type == MessageType::kPreVote;
  Message reply =
      message_to(message.peer, pre ? MessageType::kPreVoteReply : MessageType::kVoteReply);
  reply.first = message.term;
  reply.reject = !granted;
  if (CURVE_MUTANT("r3_damaged_votes")) reply.damaged = false;
  if (granted && !pre) {
    emit_when_durable(reply);  // R2
  } else {
    emit(reply);
  }
}

// Whether the log of a candidate has all that may be committed of what this replica has.
bool GroupCore::has_enough(const Message& candidate) const {
  if (damaged && doubts_other_voter()) return false;
  // R10: after a write-off the filling would end with entries that the new leader has not.
  if (std::pair(candidate.log_term, candidate.index) < sync_end &&
      !CURVE_MUTANT("r10_votes_while_it_ends"))
    return false;
  if (log.not_better_than(candidate.index, candidate.log_term)) return true;
  // R10: one that has lost pages cannot lead, however good its log is. Of two voters the other one
  // has all that is committed, and nobody else could be elected.
  return syncing && !candidate.damaged && candidate.index >= commit &&
         configs.are_only_voters(host.self, candidate.peer) &&
         !CURVE_MUTANT("liveness_two_voters_wait_for_each_other");
}

// Would this replica vote for the sender? Changes nothing.
void GroupCore::on_pre_vote(const Message& message) {
  host.peer_of(message.peer)->heard_at_ns = host.now_ns;
  const bool has_leader =
      (role == Role::kLeader && quorum_active()) ||
      (contact_until_ns > host.now_ns && leader != message.peer && role == Role::kFollower);
  const bool granted = configured() && host.now_ns >= host.vote_after_ns &&
                       message.term > hard.term && !has_leader &&
                       !promised_to_other(message.peer) && has_enough(message);
  reply_vote(message, granted);
}

void GroupCore::on_vote(const Message& message) {
  const bool may = (configured() || CURVE_MUTANT("r1_unconfigured_votes")) &&
                   host.now_ns >= host.vote_after_ns;  // R1; R9: one lease after a start
  const bool bound = !message.transfer && (promised_to_other(message.peer) ||
                                           (role == Role::kLeader && lease_end_ns() > host.now_ns));
  if (message.term < hard.term || !may || bound) return reply_vote(message, false);
  if (message.term > hard.term) become_follower(message.term, {});
  const bool free = (hard.vote.is_none() && leader.is_none()) || hard.vote == message.peer ||
                    CURVE_MUTANT("r2_vote_twice");
  const bool granted = free && has_enough(message);
  if (granted && hard.vote != message.peer) {
    set_hard({hard.term, message.peer});
    role = Role::kFollower;
    schedule_election();
  }
  reply_vote(message, granted);
}

void GroupCore::on_vote_reply(const Message& message) {
  host.peer_of(message.peer)->heard_at_ns = host.now_ns;
  const bool pre = message.type == MessageType::kPreVoteReply;
  if (message.reject && message.term > hard.term) return become_follower(message.term, {});
  if (message.damaged && role != Role::kLeader && role != Role::kFollower &&
      std::find(known_damaged.begin(), known_damaged.end(), message.peer) == known_damaged.end()) {
    known_damaged.push_back(message.peer);
  }
  const bool awaited = pre ? role == Role::kPreCandidate && message.first == hard.term + 1
                           : role == Role::kCandidate && message.first == hard.term;
  // Several campaigns may have begun with the same short wait, and they count as one.
  if (!awaited && !pre && !message.reject && leader.is_none() && message.first > late_vote_term) {
    late_vote_term = hard.term;
    wait_for_slow_votes(2 * std::max(vote_wait_ns, host.options.election_max_ns * patience()));
  }
  if (!awaited) return;
  Answer answer = Answer::kRejected;
  if (!message.reject) answer = message.damaged ? Answer::kGrantedDamaged : Answer::kGranted;
  record_vote(message.peer, answer);
  on_vote_outcome();
}

// The leader hands over: it uses no lease in this term any more, so the promise to it does not
// stand in the way.
void GroupCore::on_timeout_now(const Message& message) {
  if (message.term != hard.term || role != Role::kFollower || leader != message.peer) return;
  if (!electable() || damaged || host.now_ns < host.vote_after_ns) return;
  if (message.reject && message.peer == config().preferred) transfers_failed = kTransfersCounted;
  become_candidate(true);
}

// What was sent before the connection came up is lost.
void GroupCore::on_peer_up_election(Peer* peer) {
  if (role != Role::kPreCandidate && role != Role::kCandidate) return;
  for (size_t i = 0; i < votes_count; ++i) {
    if (votes[i].store != peer->id || votes[i].answer != Answer::kNone) continue;
    const Message request = vote_request(peer->id);
    if (role == Role::kPreCandidate) {
      emit(request);
    } else {
      emit_when_durable(request);
    }
  }
}

}  // namespace curve::raft
