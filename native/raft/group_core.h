// Inside of Group: the state of one replica and its transitions, one function each. See group.h for
// the contract. Files: group.cc (construction, Ready, durability), group_follower.cc,
// group_election.cc (timers, votes), group_leader.cc (proposals, commitment, membership),
// group_replication.cc (what goes to followers), group_sync.cc. One thread.
#pragma once

#include <array>

#include "native/raft/config.h"
#include "native/raft/freshness.h"
#include "native/raft/group.h"
#include "native/raft/host_core.h"
#include "native/raft/log.h"
#include "native/raft/progress.h"
#include "native/raft/quorum.h"
#include "native/raft/ring.h"

namespace curve::raft {

// Stops the process: a rule that nothing may break was broken.
[[noreturn]] void broken_invariant(CopysetId group, const char* sentence, uint64_t a = 0,
                                   uint64_t b = 0);

struct Persist {
  uint64_t id = 0;
  Index last = 0;  // of the log as it is now: lowered when the log is cut meanwhile (R2)
  Term term = 0;   // hard state's term is durable with it
};

struct Waiting {  // a message that promises something (R2)
  uint64_t persist_id = 0;
  Message message;
};

struct Vote {
  StoreId store;
  Answer answer = Answer::kNone;
};

struct GroupCore {
  GroupCore(HostCore& host, GroupInit init);
  ~GroupCore();

  HostCore& host;
  Group* face = nullptr;
  CopysetId id;

  // What is or becomes durable.
  HardState hard;
  bool hard_changed = false;  // since the last Ready
  Log log;
  Index handed = 0;  // entries <= handed were in an earlier Ready
  Index durable =
      0;  // Invariant: entries <= durable of the log as it is now are durable; durable <= handed
  Term durable_term = 0;
  bool cut = false;  // entries that an earlier Ready handed out were cut since
  Index cut_after = 0;
  uint64_t persist_next = 1;
  Ring<Persist> persists;  // in flight
  Ring<Waiting> waiting;
  bool damaged = false;
  bool damage_found = false, damage_cleared = false;  // since the last Ready
  uint64_t damage_persist = 0;  // makes it durable that there is damage; 0: it is
  bool syncing = false;
  bool held_back = false, contradicted = false;
  bool contradiction_found = false;  // since the last Ready
  std::pair<Term, Index> sync_end;   // the entry at which it is about to end; else zeros

  Index commit = 0;  // Invariant: never falls; commit <= last
  Index commit_reported = 0;
  Index applied = 0;
  ConfigHistory configs;
  std::array<Peer*, kReplicasMax>
      named{};  // peers of the configuration in force (this store among them)
  size_t named_count = 0;
  bool self_is_voter = false;  // in the configuration in force

  Role role = Role::kFollower;
  StoreId leader;  // known or believed
  Role reported_role = Role::kFollower;
  Term reported_term = 0;
  StoreId reported_leader;

  // Follower. Invariant: verified entries agree with the leader of this term; commit <= verified.
  Index verified = 0;
  Index leader_commit =
      0;  // highest that the leader told of; may be ahead of what has arrived here
  Freshness freshness;
  bool acknowledge = false;  // an acknowledgement is due once this term is durable
  bool sync_offered = false;
  StoreId sync_from;
  Index sync_index = 0;
  Peer* following = nullptr;  // in following->followed
  FollowHook follow_hook;
  StoreId promised_to;  // R9: promise that does not follow the peer's beats any more; none: to
                        // nobody in particular
  uint64_t promised_until_ns = 0;
  uint64_t contact_until_ns =
      0;  // heard of a leader lately: no pre-vote for others (soft, never a promise)

  // Candidate.
  std::array<Vote, kReplicasMax> votes{};
  size_t votes_count = 0;
  bool transferred = false;  // this campaign was asked for by the leader
  uint64_t self_vote_persist = 0;
  uint32_t failed_campaigns = 0;
  uint64_t campaign_began_ns = 0;
  uint64_t vote_wait_ns = 0;  // what slow disks have been seen to need; 0 once there is a leader
  Term late_vote_term = 0;    // the term in which a late vote has last raised that
  uint64_t abstain_until_ns = 0;  // after resign(): no campaign before, until somebody else leads
  std::vector<StoreId> written_off;  // their votes are not needed; ends when there is a leader
  bool may_lose = false;             // R21: a damaged majority may elect; ends likewise
  bool alone = false;                // all other members are written off; ends likewise
  bool is_supervised_now = false;    // the metaservers run a forced election; ends likewise
  Term tie_term = 0;                 // R28: in this term it needs no vote but its own

  // Leader.
  std::vector<Follower> followers;
  Index noop = 0;
  Term led_term = 0;  // of `noop`; both outlast the leadership
  uint64_t led_since_ns = 0;
  uint64_t uncommitted_bytes = 0;
  StoreId transferee;
  bool transfer_for_long = false;
  bool abdicates = false;  // this transfer is one of abdicate()
  uint64_t abdicate_after_ns = 0;
  bool deposed = false;          // it has stopped leading unasked, and nobody has led since
  bool transfer_closes = false;  // nothing is proposed until it is over
  bool transfer_sent = false;    // R9: no lease any more in this term
  Index transfer_goal = 0;       // the transferee shall have this soon after transfer_round_ns
  uint64_t transfer_round_ns = 0;
  // To the preferred member, since somebody else led; or as if so many had, where that one has
  // handed over for long.
  static constexpr uint32_t kTransfersCounted = 5;
  uint32_t transfers_failed = 0;
  std::vector<StoreId> known_damaged;  // R3: survives from campaign to campaign
  // R3: of those, the ones known before the votes of this term were asked for: only then is each
  // vote younger than what the damaged member forgot (docs/models/election.pml).
  std::vector<StoreId> known_before_votes;

  // Deadlines; the earliest one is in the host's heap.
  uint64_t election_at_ns = kNever, check_at_ns = kNever, retry_at_ns = kNever,
           transfer_at_ns = kNever, prefer_at_ns = kNever;
  uint64_t preferred_ready_since_ns = kNever;
  Timer timer;

  ReadyHook ready_hook;
  std::vector<Message> out, sending;

  // group.cc
  const Config& config() const { return configs.current(); }
  bool configured() const { return config().count != 0; }
  bool self_votes() const { return self_is_voter; }
  bool silent() const { return held_back || contradicted; }
  void mark_ready();
  void emit(const Message& message);
  Message message_to(const StoreId& to, MessageType type) const;
  void emit_when_durable(const Message& message);
  uint64_t last_dirty_persist() const;
  Ready take_ready();
  void hand_out(Ready* ready);
  void on_durable(uint64_t persist_id);
  void set_hard(const HardState& hard);
  void set_commit(Index index);
  void append_slot(const LogSlot& slot);
  void truncate_log(Index after);
  void use_config();  // the configuration in force changed
  void on_applied(Index index);
  void arm();
  void on_timer();

  // group_follower.cc
  void forget_leader();
  void become_follower(Term term, const StoreId& leader);
  void follow(Peer* peer);
  void unfollow();
  bool on_leader_contact(const StoreId& leader);
  AppendVerdict step_append(const Message& message, std::span<const EntryMeta> entries,
                            std::span<const Group::ConfigAt> configs);
  bool entries_sane(const Message& message, std::span<const EntryMeta> entries) const;
  Index accept_entries(const Message& message, std::span<const EntryMeta> entries,
                       std::span<const Group::ConfigAt> configs);
  void reject_append(const Message& message);
  void ask_again(const Message& append);
  void on_commit_note(const Peer& from, const CommitNote& note);
  void hear_commit(Index index);
  bool follows_closely(uint64_t now_ns) const;
  void emit_acknowledgement();
  void on_filled(const Message& message);
  void on_lost();
  void distrust();
  void contradict(const char* sentence, const StoreId& peer);
  bool disagrees_with_committed(Index index, Term term) const;
  bool replaces_committed(std::span<const EntryMeta> entries) const;

  // group_election.cc
  void promise(const StoreId& to, uint64_t until_ns);
  uint64_t promise_end_ns(
      const StoreId& candidate) const;  // of promises to others than the candidate
  bool promised_to_other(const StoreId& candidate) const {
    return promise_end_ns(candidate) > host.now_ns;
  }
  bool electable() const;
  uint64_t campaign_after_ns() const;
  uint64_t patience() const;
  void schedule_election(bool hasten = false);
  void on_election_timer();
  void reset_votes();
  Answer own_answer() const { return damaged ? Answer::kGrantedDamaged : Answer::kGranted; }
  void record_vote(const StoreId& voter, Answer answer);
  ElectionOutcome count_votes() const;
  void become_pre_candidate();
  void become_candidate(bool transfer, bool by_all = false);
  void request_votes();
  void wait_for_slow_votes(uint64_t wait_ns);
  Message vote_request(const StoreId& to) const;
  void on_vote_outcome();
  bool has_enough(const Message& candidate) const;
  bool won_by_all() const;
  bool lacks_consent() const;
  void on_pre_vote(const Message& message);
  void on_vote(const Message& message);
  void on_vote_reply(const Message& message);
  void reply_vote(const Message& message, bool granted);
  void on_timeout_now(const Message& message);
  void on_peer_up_election(Peer* peer);
  Code write_off(std::span<const StoreId> lost);
  void lead_alone(Term term);
  void end_write_off();
  bool writes_off() const { return alone || !written_off.empty(); }
  Config without_written_off() const;

  // group_ties.cc
  StoreId other_voter() const;
  bool could_go_on_alone() const;
  void break_tie(Term term, const StoreId& other);
  bool breaks_tie() const;
  void demote_other_voter();
  bool doubts_other_voter() const;

  // group_leader.cc
  void force_config(const Config& forced);
  void become_leader();
  void leave_lost();
  void stop_leading();
  Code may_propose() const;
  Code propose(std::span<const EntryMeta> metas, Index* first);
  Code propose_config(const Config& config, Index* index);
  void maybe_commit();
  void advance_commit(Index reached);
  Follower* follower_of(const StoreId& store);
  const Follower* follower_of(const StoreId& store) const;
  bool answers(const Follower& follower) const;
  bool filled(const Follower& follower) const;
  void adapt_followers();
  Follower make_follower(const Member& member);
  uint64_t lease_end_ns() const;
  bool holds_lease(uint64_t now_ns) const;
  bool lease_valid(uint64_t now_ns) const;
  Round ask_round();
  bool round_confirmed(Round round) const;
  bool quorum_active() const;
  void check_quorum();
  Code transfer_to(const StoreId& store, bool for_long);
  bool transfer_away();
  bool abdicate();
  bool others_can_elect() const;
  void hand_over();
  void end_transfer();
  void on_prefer_timer();
  void renew_term();
  void resign(uint64_t abstain_ns);
  bool withdraw_proposals();
  void on_refused(Peer* peer, Term their_term);
  void leader_timers();

  // group_replication.cc
  void send_appends();
  void send_to(Follower& follower);
  uint32_t append_room(const Follower& follower) const;
  Index emit_append(Follower& follower, Index last_max, uint32_t bytes_max,
                    uint32_t* bytes = nullptr);
  bool reaches(const Follower& follower, Index next) const;
  void offer_sync(Follower& follower);
  void on_append_reply(const Message& message);
  void on_damage_reported(Follower& follower, const Message& message);
  void tell_filled(Follower& follower);
  void tell_lost(Follower& follower);
  void look_for_lost_messages();
  void on_peer_up_leader(Peer* peer);
  void on_peer_down_leader(Peer* peer);

  // group_sync.cc
  void begin_sync();
  void finish_sync(Index index, Term term, const Config& config, Index config_index);
  void on_sync_offer(const Message& message);
  void on_sync_request(const Message& message);
  void emit_sync_request(const StoreId& to);
};

}  // namespace curve::raft
