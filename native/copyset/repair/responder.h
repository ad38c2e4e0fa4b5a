// RepairResponder sends sectors to a peer whose own copy is corrupt (R11).
//
// Invariant: it answers only with content that it has verified, only at or above the index that the
// peer asks for, and never from a replica that is being backfilled or whose log is corrupt.
#pragma once

#include <list>

#include "native/copyset/repair/repair.h"

namespace curve::copyset {

class RepairResponder {
 public:
  RepairResponder(const Store& store, Copysets& copysets, Repair& repair)
      : store_(store), copysets_(copysets), repair_(repair) {}

  void on_request(const StoreId& peer, wire::Connection* connection, wire::Frame& frame);
  uint64_t open_reads() const { return answers_.size(); }

 private:
  struct Answer {
    RepairResponder* responder = nullptr;
    StoreId peer;
    uint64_t tag = 0;
    RepairReplyBody reply;
    SectorRead read;
  };
  Code may_answer(const RepairRequestBody& request) const;
  void send(Answer& answer);

  const Store store_;
  Copysets& copysets_;
  Repair& repair_;
  std::list<Answer> answers_;  // being read
};

}  // namespace curve::copyset
