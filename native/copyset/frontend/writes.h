// Writes takes writes and discards from their arrival to the leader's log. It verifies the payload,
// keeps the order behind waiting writes and merges, applies backpressure, and reserves space (R8).
// The request is answered when its entry is applied or dropped.
#pragma once

#include "native/copyset/backfill/source.h"
#include "native/copyset/flush/flusher.h"
#include "native/copyset/frontend/merges.h"
#include "native/copyset/frontend/trace.h"

namespace curve::copyset {

class Writes {
 public:
  struct Uses {
    RequestRouter& router;
    Sessions& sessions;
    const Reads& reads;
    Merges& merges;
    const std::unique_ptr<Trace>& trace;  // null while no trace runs
    WaitQueue& queue;
    Reservations& reservations;
    Flusher& flusher;
    BackfillSource& backfill;
  };
  Writes(const Store& store, const Uses& uses) : store_(store), uses_(uses) {}

  void start(Request* request);
  void propose(Request* request);

 private:
  bool discards_nothing(const Request& request) const;
  void wait(Request* request);
  void append(Request* request, const RangeCommand& command, uint32_t new_blocks);

  const Store store_;
  const Uses uses_;
};

}  // namespace curve::copyset
