// Shortage decides what becomes of a write that a leader cannot take for want of free blocks (R8,
// docs/decisions/0012). It is the only source of ENOSPC for a client's data.
//
// Invariant: a write fails, and its time runs, only while a voter that answers lacks space
// (LocalSpace::lacks_space). The last report of a voter that is away proves nothing.
#pragma once

#include "native/copyset/space/local_space.h"

namespace curve::copyset {

class Shortage {
 public:
  enum class Kind : uint8_t {
    kPassing,   // a flush, a hand-over, a backfill or a returning server ends it
    kDoubtful,  // a voter that is needed lacks space, but space or another voter may return
    kLasting,   // no majority has space
  };

  Shortage(const Store& store, const LocalSpace& local) : store_(store), local_(local) {}

  Kind of(const Copyset& copyset) const;
  // The metaservers are going to free space if a store fills up, by ending a background copy or by
  // a deletion. For this long, no shortage is lasting. The client bounds the wait of each write.
  void expect_space(uint64_t duration_ns) { expected_until_ns_ = store_.now_ns() + duration_ns; }

 private:
  const Store store_;
  const LocalSpace& local_;
  uint64_t expected_until_ns_ = 0;
};

}  // namespace curve::copyset
