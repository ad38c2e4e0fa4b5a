// WaitQueue holds the writes and control commands that cannot enter a log yet: the WAL is full,
// Raft's window is closed, or the leadership is being handed over. Waiting here is much quicker
// than a retry by the client.
//
// Invariants:
//  - Control commands go before all writes, so that busy clients cannot delay a fence (R12).
//  - The writes of a copyset keep their order. Among copysets, which share one WAL, the write that
//    has waited longest goes first.
//  - A write that is held for a snapshot waits apart, and does not delay other volumes (R15).
//  - The number and the bytes of waiting writes are bounded by the store's options.
#pragma once

#include <deque>
#include <functional>
#include <span>
#include <vector>

#include "native/copyset/space/fence_space.h"
#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

// A write in the queue. `resume` takes it out and lets it try again; it may call add() once more.
struct WaitingWrite {
  void (*resume)(WaitingWrite* write) = nullptr;
  bool waiting = false, held = false;
  uint64_t waiting_bytes = 0;
  uint64_t arrival = 0;  // its number among all writes that ever waited
};

class WaitQueue {
 public:
  WaitQueue(const Store& store, FenceSpace& fences) : store_(store), fences_(fences) {}
  ~WaitQueue();

  // Proposes a command without payload, now or when the log takes it. The proposal always finishes.
  void propose_control(Copyset& copyset, std::span<const std::byte> head, Proposal* proposal);
  void propose_control(Copyset& copyset, std::span<const std::byte> head,
                       std::function<void(Code)> finished);

  // True if the write would overtake one that waits.
  bool must_queue(const Copyset& copyset, const WaitingWrite& write) const {
    const Queues& queues = queues_[copyset];
    return (!queues.writes.empty() || !queues.control.empty()) && resumed_ != &write;
  }
  // False: the queue is full.
  [[nodiscard]] bool add(Copyset& copyset, WaitingWrite& write, uint64_t payload_bytes,
                         bool held = false);
  void remove(const Copyset& copyset, WaitingWrite& write);
  // The held writes of the copyset try again, before the others.
  void release_held(Copyset& copyset);

  // Called each turn: lets the waiting commands and writes try again.
  void wake();
  bool empty() const { return active_.empty(); }

 private:
  struct Control {
    std::vector<std::byte> head;
    Proposal* proposal = nullptr;
  };
  struct Queues {
    std::deque<Control> control;
    std::deque<WaitingWrite*> writes, held;
  };
  struct OwnedProposal : base::ListHook, Proposal {
    std::function<void(Code)> done;
  };
  Code try_control(Copyset& copyset, std::span<const std::byte> head, Proposal* proposal);
  void wake_control(Copyset& copyset);
  void activate(Copyset& copyset);

  const Store store_;
  FenceSpace& fences_;
  PerCopyset<Queues> queues_;
  base::List<OwnedProposal> proposals_;
  std::vector<Copyset*> active_;  // copysets in which something waits
  std::vector<Copyset*> waking_;  // the heap of wake()
  const WaitingWrite* resumed_ = nullptr;
  uint64_t bytes_ = 0, writes_ = 0, arrivals_ = 0;
};

}  // namespace curve::copyset
