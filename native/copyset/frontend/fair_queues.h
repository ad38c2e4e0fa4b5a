// FairQueues keeps one volume from filling the queues that all volumes of a store share: the WAL's
// appends, the links to the followers and the WaitQueue.
//
// While more than one volume writes to this store, each may have only a window of bytes on their
// way, and its further writes wait here in a queue of its own. The window is the same for all
// volumes. It shrinks when writes take much longer than they do without a queue, and grows again
// when they do not. A volume that needs less than the window never waits here.
//
// Invariants:
//  - The writes and discards of a volume pass in the order of their arrival.
//  - A write that has passed occupies the window for a tenth of a second at most. A write that
//    waits for a lost majority, a snapshot or a loader therefore cannot stop the others.
//  - A waiting write still counts for its session, whose limit bounds these queues.
#pragma once

#include <array>
#include <deque>
#include <map>

#include "native/copyset/frontend/request.h"

namespace curve::copyset {

class FairQueues {
 public:
  FairQueues(const Store& store, RequestRouter& router);
  ~FairQueues();

  // A write of the volume has reached this store, as the leader or as a follower.
  void note_writer(VolumeId volume);
  // False: the write waits here, and is dispatched again when it is its turn.
  [[nodiscard]] bool enter(Request* request);
  // The request ends. It may have passed, may still wait, or may never have entered.
  void leave(Request* request);

 private:
  struct Lane {
    std::deque<Request*> waiting;
    struct Load {
      uint64_t bytes = 0, writes = 0;
    };
    std::array<Load, 2> loads;  // of the writes that passed in this interval and in the last one
  };

  bool is_contended() const;
  bool has_room(const Lane& lane, const Request& request) const;
  void pass(Lane& lane, Request* request);
  void forget_old_writes();
  void adjust_window(uint64_t latency_ns);
  void wake();

  const Store store_;
  RequestRouter& router_;
  std::map<VolumeId, Lane> lanes_;
  uint64_t interval_ = 0;  // the present one's number
  io::Timer timer_;

  VolumeId last_writer_ = 0;
  uint64_t last_write_ns_ = 0, contended_until_ns_ = 0;

  uint64_t window_bytes_ = 0;
  uint64_t probe_at_ns_ = 0;
  std::array<uint64_t, 2> least_ns_{UINT64_MAX, UINT64_MAX};  // since the last probe, and before it
  struct {
    uint64_t end_ns = 0, sum_ns = 0, writes = 0;
    bool was_full = false;
  } round_;
};

}  // namespace curve::copyset
