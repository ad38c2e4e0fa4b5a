// One virtqueue: it moves requests from the ring to the disk, and their answers back. It knows no
// eventfds and no loop, so a fuzzer can drive it.
//
// Invariants (R22): a request is in the in-flight area before the disk sees it. Its pages are in
// the dirty log before the guest sees its answer. A fault consumes nothing, and the requests that
// were taken before it are still answered.
#pragma once

#include <deque>

#include "native/export/vhost/disk.h"
#include "native/export/vhost/inflight.h"
#include "native/export/vhost/ring.h"

namespace curve::exports::vhost {

// A turn takes so many reads from a queue, and an interrupt follows so many of their answers. With
// larger batches, the guest, this thread and the store mostly wait for each other. Writes stay
// together, because they share an append to the WAL.
inline constexpr uint32_t kBatchReads = 8;

// What one front end has shared with all its queues.
struct Guest {
  uint64_t features = 0;
  GuestMemory memory;
  DirtyLog log;
  InflightArea inflight;
};

class Queue final : Requester {
 public:
  enum class Awaits : uint8_t {
    kFrontEnd,  // a kick or a message
    kDisk,      // the end of a request
    kNothing,   // more requests have arrived, and no kick will announce them
  };

  Queue(uint32_t index, const Guest& guest, Disk& disk, Stats& stats);
  ~Queue() override;  // after Disk::orphan_all()

  Outcome set_size(uint32_t size);
  Outcome set_base(uint16_t index);
  Outcome set_addresses(const RingAddresses& addresses);
  // Finds the ring again. A region may be removed only while the queue is idle.
  void memory_changed();

  // Starts the queue if necessary, and repeats a predecessor's requests. False while some are left.
  bool recover();
  // Recovers, and then takes at most one batch of new requests.
  Awaits serve();
  // The queue must be idle. Returns the index of the first request that was not taken.
  uint16_t stop();
  // Whether the answers since the last call need an interrupt.
  bool take_interrupt();

  bool running() const { return running_; }
  bool idle() const { return inflight_ == 0; }
  Fault fault() const { return fault_; }

 private:
  bool usable() const { return !fault_ && ring_.mapped(); }
  void map_ring();
  Fault start();
  bool take(uint16_t head);
  void answer(const Chain& chain, UsedElement element) override;

  const uint32_t index_;
  const Guest& guest_;
  Disk& disk_;
  Stats& stats_;
  RingAddresses addresses_;
  uint32_t size_ = 0;
  Ring ring_;
  InflightRecord record_;
  std::deque<uint16_t> to_repeat_;
  std::vector<bool> is_inflight_;  // by head
  uint32_t inflight_ = 0;
  uint16_t next_available_ = 0, next_used_ = 0;
  uint64_t unannounced_ = 0;  // answers
  bool running_ = false, owes_interrupt_ = false;
  Fault fault_ = nullptr;
};

}  // namespace curve::exports::vhost
