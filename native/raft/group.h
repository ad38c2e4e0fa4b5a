// One replica of one group: the Raft state machine (Ongaro, "Consensus: Bridging Theory and
// Practice", 2014), sans-IO. Inputs: a message, time (by the Host), a proposal, "this is durable".
// Output: Ready. No clock, socket, file, thread.
//
// Order that the owner keeps: Ready is taken once per turn; what it lists to persist is persisted
// in order; when it is durable on_durable(persist_id) is called, in order. Messages that promise
// something (votes, acknowledgements) come out only after that (R2): whatever is in Ready::send may
// be sent at once. A broken invariant stops the process with a sentence (never continues on a wrong
// state).
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "native/base/status.h"
#include "native/raft/types.h"

namespace curve::raft {

// By how much a write-off, or an election by all (R3), raises the term: what was committed before
// it may be lost.
inline constexpr Term kTermsUnheardOf = 1 << 20;
// One of them lies between the two terms.
constexpr bool history_may_be_lost(Term then, Term now) { return now >= then + kTermsUnheardOf; }

class Host;
struct GroupCore;
struct HostCore;

struct GroupInit {
  CopysetId id = 0;
  // empty: not configured yet (R1): no vote, no candidacy; learns it by sync
  Config config;
  // at or before `base_index` as a rule; a later one cannot be rolled back further
  Index config_index = 0;
  std::vector<ConfigAt> later_configs;  // kConfig entries of `log` behind config_index, in order
  HardState hard;
  Index commit = 0;      // durable lower bound
  Index applied = 0;     // entries through here are in the state machine
  Index base_index = 0;  // entry before the first retained one
  Term base_term = 0;
  std::vector<LogSlot> log;  // base_index + 1 ...
  // R3: may lack entries that it acknowledged; does not vote until filled (or all members answered)
  bool damaged = false;
  bool syncing = false;       // R10: being filled: no candidacy, no acknowledgement
  bool contradicted = false;  // R19: it takes part in nothing
};

struct Ready {
  // != 0: persist the following, in this order, in one append, then on_durable(persist_id)
  uint64_t persist_id = 0;
  bool hard_changed = false;
  HardState hard;
  // the log was cut: entries > truncate_after are void before the new ones count
  bool truncated = false;
  Index truncate_after = 0;
  Index append_first = 0;  // entries [append_first, append_last] are new; 0: none
  Index append_last = 0;
  std::span<const Message> send;  // may be sent at once; valid until the next call into this group
  // committed through (>= every earlier value). Made durable behind what is listed above, in the
  // same order: on a disk it must never speak of entries that are cut in memory only
  Index commit = 0;
  bool role_changed = false;  // role, term, leader below changed since the last Ready
  Role role = Role::kFollower;
  Term term = 0;
  StoreId leader;
  // a leader offers sync: the owner starts filling (R10). Repeated while it goes on; the owner
  // passes over those from a store that it is being filled by already
  bool sync_offered = false;
  StoreId sync_from;
  Index sync_index = 0;
  // R3: damaged() became true: durable with the hard state, which is in this Ready, too
  bool damage_found = false;
  // R3: damaged() became false since the last Ready; the owner may make that durable
  bool damage_cleared = false;
  bool contradiction_found = false;  // R19: contradicted() became true
};

struct Progress {  // of one follower, for status
  StoreId store;
  MemberRole role;
  Index match;
  Index next;
  bool active;  // confirmed a beat within the last lease
  bool syncing;
  bool probing = false;  // it has rejected an append, or has not answered the first one
  bool operator==(const Progress&) const = default;
};

class Group {
 public:
  CopysetId id() const;
  Role role() const;
  Term term() const;
  StoreId leader() const;  // none if unknown
  const Config& config() const;
  Index config_index() const;
  // what a checkpoint or a sync carries: the one in force may yet be rolled back
  const Config& committed_config() const;
  Index committed_config_index() const;
  // Leader: the configuration in force is committed, and so is the no-op of the term. Then one of
  // an older term that is not in this log was never committed and never will be.
  bool config_settled() const;
  Index commit() const;
  Index applied() const;
  Index first_index() const;  // first retained; last_index() + 1 when the log is empty
  Index last_index() const;
  Term last_term() const;
  Term term_at(Index index) const;  // 0 when not retained; base counts as retained
  HardState hard() const;
  bool damaged() const;
  bool syncing() const;
  // R19: another member has contradicted what this replica knows to be committed. One of the two
  // histories is wrong, so the replica keeps its own and is silent until an order chooses it.
  bool contradicted() const;
  // A silent replica ignores all messages, refuses beats and does not stand for election.
  bool silent() const;
  std::vector<Progress> progress() const;  // leader only; allocates, for status
  bool hears_everybody() const;            // leader only: all are active
  // Leader only: the highest index that every member has made durable, but for those being filled;
  Index everybody_has() const;
  Index all_have() const;       // and with these
  bool fills_somebody() const;  // R10: leader only: a follower is offered sync, or takes it
  // Leader: the store has durably what is in the log through here; all of the log while it is being
  // filled and so gets nothing of the log; 0: nothing known, or no member.
  Index match_of(const StoreId& store) const;
  // Leader: the store confirms its beats, and is not being backfilled.
  bool is_following(const StoreId& store) const;
  Index durable_index() const;  // the log through here is durable on this store

  LogSlot& slot(Index index);  // retained entries only
  // Leader, not transferring away, and its no-op committed not required: entries get [returned,
  // returned + metas.size()). kNotLeader / kBusy (too much in flight), as may_propose() said
  // before. bytes/type of metas are used. Owner then keeps the contents by index.
  Code may_propose() const;
  [[nodiscard]] Code propose(std::span<const EntryMeta> metas, Index* first);
  // One member change: add a learner, promote it, remove a member, or the `preferred` wish. kBusy
  // while one is uncommitted, before the no-op of the term is committed, and for a learner that is
  // not filled yet; kInvalid for anything else, also when `preferred` is no member. The content of
  // the entry is encode_config(config).
  [[nodiscard]] Code propose_config(const Config& config, Index* index);

  // Follower side of kAppend. entries[i].index == message.first + i. The owner keeps the contents
  // of the new entries. For kConfig entries the owner passes the decoded configuration in `configs`
  // (index, config) because it takes effect on append.
  using ConfigAt = raft::ConfigAt;
  AppendVerdict step_append(const Message& message, std::span<const EntryMeta> entries,
                            std::span<const ConfigAt> configs, uint64_t now_ns);
  void step(const Message& message, uint64_t now_ns);  // all other messages
  // This append was not taken for lack of room, which there is now: the leader would send it again
  // only after a lease.
  void ask_again(const Message& append);

  Ready take_ready();
  void on_durable(uint64_t persist_id, uint64_t now_ns);
  void on_applied(Index index);  // state machine has it (<= commit)
  // Forgets entries <= index. R7: only what is applied.
  void trim(Index index);

  // R9. True while a quorum's promise holds and the no-op of this term is applied: a read may be
  // answered now.
  bool lease_valid(uint64_t now_ns) const;
  // The same without the no-op. The applied state may then lack committed entries, but the log has
  // them all before read_index().
  bool holds_lease(uint64_t now_ns) const;
  // R9. A lease proves nothing if this machine's clock has stopped, but a round of beats does
  // (thesis 6.4). Once a round is confirmed, no other leader had been elected when it was asked
  // for. All callers of one turn share a beat. A round is never 0, and later ones are not lower.
  Round ask_round();
  bool round_confirmed(Round round) const;
  // R23: this is an undamaged voter whose state is that of its applied index. That entry is of the
  // leader's term, and the replica has not waited for a committed entry for longer than a lease.
  bool follows_closely(uint64_t now_ns) const;
  // The commit index a read must wait for once the lease holds (>= no-op of the term). Leader only.
  Index read_index() const;
  // `for_long`: should this store be the preferred one, it does not get it back for a minute or
  // two.
  [[nodiscard]] Code transfer_to(const StoreId& store, uint64_t now_ns, bool for_long = false);
  // For long, to the voter that has most of the log and answers. False: to nobody.
  bool transfer_away(uint64_t now_ns);
  // For a leader that serves its clients badly. It stops proposing at once, and hands over to a
  // voter that is not avoided (Host::avoid) and has all committed entries. If that fails, it
  // resigns where the others are a majority. False: nothing has begun, and the owner may ask again.
  bool abdicate(uint64_t now_ns);
  // Leader: leads no more, and does not stand again for so long unless somebody else leads first.
  // For an owner whose uncommitted entries the others cannot take: one of them leads without them.
  void resign(uint64_t abstain_ns, uint64_t now_ns);
  // R8. The leader drops its uncommitted proposals, and stands again in a new term. Entries up to
  // the last change of members stay. False: it has no such proposal, and leads on.
  bool withdraw_proposals(uint64_t now_ns);

  // These members are gone for good, with all that they had: the operator says so, the group cannot
  // know. Until this replica leads or has a leader, elections go without them, and it begins to
  // lead with a configuration without them. What they alone had acknowledged is lost. Only for the
  // survivor with the best log, and only when those that are left and not damaged are no majority:
  // kInvalid if they are, or if no voter would be left; kBusy while this replica has a leader.
  // The order is also the consent to an election by a damaged majority (R21), so `lost` may be
  // empty.
  [[nodiscard]] Code write_off(std::span<const StoreId> lost, uint64_t now_ns);
  // R21: this replica becomes the only member, whatever its configuration was. All other histories
  // of the group have terms below `term`. The order does nothing once it has taken effect.
  void lead_alone(Term term, uint64_t now_ns);
  // R28. The other voter, if this is one of exactly two and could go on without it; else none.
  StoreId could_go_on_without() const;
  // R28: if this replica is in exactly this term, it elects itself, and makes `other` a learner.
  // If `other` is not its only fellow voter, a leader merely begins a new term.
  void break_tie(Term term, const StoreId& other, uint64_t now_ns);
  // R28: the metaservers run a forced election, so a damaged voter of two votes in the next one.
  void note_supervision();
  // R21: a damaged majority may elect the next leader. For a group that has nothing to lose yet.
  void allow_loss();
  // R19: the group has another history than this replica's, so contradicted() becomes true.
  void contradict(const char* reason, uint64_t now_ns);

  // R19. A replica that is held back is silent.
  void hold_back(uint64_t now_ns);
  void release(uint64_t now_ns);
  // R19: the store has lost part of its past, so this replica becomes damaged (R3). The log may get
  // shorter, down to the commit index.
  void distrust(uint64_t now_ns);

  // Sync (R10), follower side. begin: durable first, by the owner, who may also begin by itself
  // when contents are gone (R4): the leader is asked for an offer then. done: the state machine
  // holds everything through `index`, durably. Entries behind `index` that agree with it stay (they
  // were acknowledged): the log afterwards is (index, last_index()], and the owner keeps those
  // entries durable.
  void begin_sync(uint64_t now_ns);
  // The owner begins to make the end durable, and cannot take that back: from now on the replica
  // votes as if its log reached this entry. Zeros: it has failed.
  void prepare_finish_sync(Index index, Term term);
  void finish_sync(Index index, Term term, const Config& config, Index config_index,
                   uint64_t now_ns);

  void* user = nullptr;  // of the owner

  ~Group();

 private:
  friend class Host;
  friend struct GroupCore;
  friend struct HostCore;
  std::unique_ptr<GroupCore> core_;
  explicit Group(std::unique_ptr<GroupCore> core);
};

std::vector<std::byte> encode_config(const Config& config);
Result<Config> decode_config(std::span<const std::byte> bytes);

}  // namespace curve::raft
