// The receiving side of a backfill (messages.h describes the protocol). A BackfillTarget fills one
// replica, and BackfillTargets owns all that run on this store.
//
// Invariants: "being backfilled" is durable before the first change to the replica (R10), and a
// backfill takes no block that is reserved for a write (R8).
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "native/copyset/backfill/budget.h"
#include "native/copyset/backfill/plan.h"
#include "native/copyset/backfill/source.h"
#include "native/copyset/flush/flusher.h"

namespace curve::copyset {

class BackfillTarget;

class BackfillTargets {
 public:
  // The other parts that a backfill works with.
  struct Uses {
    DirectWrites& direct_writes;
    Repair& repair;
    Space& space;
    Flusher& flusher;
    BackfillSource& source;
    BackgroundBudget& budget;
  };
  BackfillTargets(const Store& store, const Copysets& copysets, const Uses& uses);
  ~BackfillTargets();

  // The leader offers a backfill. It offers again if this store has no free turn.
  void offered(Copyset& copyset, const StoreId& leader);
  void on_reply(const StoreId& peer, wire::Connection* connection, wire::Frame& frame);
  void peer_closed(const StoreId& peer);
  void end(const Copyset& copyset);
  const BackfillTarget* find(const Copyset& copyset) const { return targets_[copyset].get(); }

 private:
  friend class BackfillTarget;
  struct Write;
  // A write in flight may outlive its target, so this class owns it.
  void submit(std::unique_ptr<Write> write);
  void write_done(Write* write);

  const Store store_;
  const Copysets& copysets_;
  const Uses uses_;
  std::map<Write*, std::unique_ptr<Write>> writes_;
  PerCopyset<std::unique_ptr<BackfillTarget>> targets_;
};

class BackfillTarget {
 public:
  BackfillTarget(BackfillTargets& owner, Copyset& copyset, const StoreId& leader);
  ~BackfillTarget();
  void start();
  [[nodiscard]] bool reply(wire::Frame& frame);  // false: malformed
  void restart(const StoreId& leader);
  void lost();  // gives up the current attempt; another begins when the leader is connected
  void block_written(const BackfillTargets::Write& write);

  const StoreId& leader() const { return leader_; }
  uint64_t bytes_done() const { return bytes_done_; }
  uint64_t bytes_total() const { return std::max(bytes_total_, bytes_done_); }

 private:
  using Phase = BackfillState::Phase;
  using Want = BackfillPlan::Want;
  using Write = BackfillTargets::Write;

  void poll();
  bool needs_new_list(uint64_t now) const;
  void pump();
  void after_checkpoint(std::function<void()> then);
  bool take_turn();
  void give_turn_back();
  void look_at_leader(uint64_t now);
  void begin_pass(Index passed);
  void end_pass();

  void send(SyncKind kind, const Want& want = {});
  bool is_urgent() const;
  bool ask_for_next(uint64_t now);
  void ask_for_blocks(uint64_t now);
  bool on_head(const SyncReplyBody& reply, std::span<const std::byte> part);
  bool on_begin(const SyncReplyBody& reply, std::span<const std::byte> rest);
  bool on_pages(const SyncReplyBody& reply, std::span<const std::byte> rest);
  bool on_block(const SyncReplyBody& reply, std::span<const std::byte> rest, base::Buffer payload);

  void write_next();
  void clear(const ChunkKey& chunk, uint16_t block, uint16_t mask);
  void clear_gone();
  void block_done(const Write& write);
  void part_done(const chunkstore::PageId& page);
  void mark_complete();
  bool punch(const Write& write);
  bool may_grow() const;
  bool reserve(Write& write);
  uint32_t pages_for(const Want& want) const;
  bool has_place_for(const Want& want) const;
  void wait_for_space();
  void wait_for_fences();
  void say_it_waits(const char* what);

  void finish();
  void last_checkpoint(Code code);

  BackfillTargets& owner_;
  const Store store_;
  const BackfillTargets::Uses uses_;
  Copyset& copyset_;
  StoreId leader_;
  BackfillState state_;
  BackfillPlan plan_;
  uint64_t attempt_ = 0;  // the tag of its requests; replies with another tag are ignored
  uint32_t passes_ = 0;   // that have ended in this attempt
  Term begun_in_ = 0;     // this replica's term when it heard of S
  Index newest_ = 0;      // the highest index to which a received block may belong
  bool has_turn_ = false, begin_sent_ = false, listing_ = false, waits_for_space_ = false;
  uint64_t begun_ns_ = 0;  // when it heard of S
  uint64_t begin_after_ns_ = 0, ask_after_ns_ = 0, heard_ns_ = 0, said_waits_ns_ = 0;
  std::vector<std::byte> head_;  // the answer to kBegin, as far as it has come
  std::map<std::pair<ChunkKey, uint16_t>, Want> asked_;  // and not yet answered
  std::deque<std::unique_ptr<Write>> ready_;             // these wait while a checkpoint runs
  uint32_t requested_ = 0;  // blocks asked for and not yet written; each counts in the budget
  uint32_t writes_ = 0;     // in flight
  uint64_t unsubmitted_cost_ = 0;  // what `asked_` and `ready_` have taken of the budget
  std::vector<std::pair<chunkstore::PageId, Index>> complete_;  // to be marked with that index
  uint64_t bytes_done_ = 0, bytes_total_ = 0, bytes_of_pass_ = 0;
  std::function<void()> then_;  // of a checkpoint that is to be tried again
  uint64_t checkpoint_after_ns_ = 0;
  io::Timer timer_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace curve::copyset
