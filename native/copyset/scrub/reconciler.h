// Reconciler gives replicas that differ the content of their majority. The leader restores the
// blocks in which it belongs to the majority. For the other blocks it hands over its leadership,
// and the new leader compares again. Either step can fail without notice, so a chunk is compared
// again, with growing pauses, until its replicas agree or the attempts are used up.
//
// Invariant: a block is restored only if every voter has answered and more than half of them hold
// the leader's content (R11).
// Invariant: only a finding of scrub or of a volume check renews a store's allowance of hand-overs,
// so hand-overs cannot cause each other without end.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>

#include "native/copyset/scrub/restorer.h"

namespace curve::copyset {

struct Comparison;

class Reconciler {
 public:
  // `compare` starts a comparison with the cause kFollowUp, whose end must reach compared().
  Reconciler(const Store& store, const Copysets& copysets, Restorer& restorer,
             std::function<void(Copyset&, const ChunkKey&)> compare);
  ~Reconciler() { stop(); }
  void stop();

  // Takes every comparison that this store has started, also one that failed.
  void compared(const Comparison& comparison, Code code);
  // True if the comparison only follows up a difference that has been reported already.
  bool is_repetition(const Comparison& comparison);
  void became_leader() { arm(0); }

 private:
  struct Votes;
  struct Difference {
    CopysetId copyset = 0;
    ChunkKey chunk;
    std::weak_ptr<const void> check;  // the volume check that found it, while that runs
    size_t blocks = SIZE_MAX;         // the fewest that have differed in a complete comparison
    uint32_t attempts = 0;            // since `blocks` last fell
    uint64_t due_ns = UINT64_MAX;
  };
  using Differences = std::deque<Difference>;
  Differences::iterator find(const Comparison& comparison);
  Differences::iterator add(const Comparison& comparison);
  Votes count_votes(const Comparison& comparison) const;
  void repair(const Comparison& comparison, const Votes& votes, const Difference& difference);
  void hand_over(const Comparison& comparison, const Votes& votes);
  void arm(uint64_t delay_ns);
  void tick();
  bool sweep_next();
  void follow_up(Copyset& copyset, ChunkKey chunk);

  const Store store_;
  const Copysets& copysets_;
  Restorer& restorer_;
  std::function<void(Copyset&, const ChunkKey&)> compare_;
  Differences differences_;                         // the oldest first
  std::map<CopysetId, chunkstore::PageId> sweeps_;  // the page after which each goes on
  std::map<CopysetId, uint32_t> hand_overs_;        // since the allowance was renewed
  bool comparing_ = false, stopped_ = false;
  io::Timer timer_;
};

}  // namespace curve::copyset
