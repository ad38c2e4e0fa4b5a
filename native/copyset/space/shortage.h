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
    kDoubtful,  // a voter that is needed lacks space, but one that is away may replace it
    kLasting,   // no majority has space
  };

  Shortage(const Store& store, const LocalSpace& local) : store_(store), local_(local) {}

  Kind of(const Copyset& copyset) const;

 private:
  const Store store_;
  const LocalSpace& local_;
};

}  // namespace curve::copyset
