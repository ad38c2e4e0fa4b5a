// Freshness says whether a follower's applied state may be read (R23).
//
// A backfill or a crash can leave blocks that are newer than the applied index. They are no newer
// than the first commit index that a leader names afterwards, or than the first entry of its term.
// Plain data; one thread.
#pragma once

#include <optional>

#include "native/base/mutant.h"
#include "native/raft/types.h"

namespace curve::raft {

class Freshness {
 public:
  void heard(Index commit, Index applied, uint64_t now_ns) {
    if (!first_) first_ = commit;
    newest_ = commit;
    on_applied(applied, now_ns);
  }
  void on_applied(Index applied, uint64_t now_ns) {
    if (applied < awaited_) return;
    awaited_ = newest_;
    awaited_since_ns_ = now_ns;
  }
  bool holds(Index applied, uint64_t now_ns, uint64_t lag_ns_max) const {
    if ((!first_ || applied < *first_) && !CURVE_MUTANT("r23_trusts_the_applied_index"))
      return false;
    return applied >= awaited_ || now_ns < awaited_since_ns_ + lag_ns_max ||
           CURVE_MUTANT("r23_follower_lags_for_ever");
  }

 private:
  std::optional<Index> first_;
  Index newest_ = 0, awaited_ = 0;
  uint64_t awaited_since_ns_ = 0;
};

}  // namespace curve::raft
