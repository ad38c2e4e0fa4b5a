// Space holds the classes of this folder. Together they make sure that a store never accepts a
// write or a fence that it cannot keep (R8).
#pragma once

#include "native/copyset/space/full_stores.h"
#include "native/copyset/space/reservations.h"
#include "native/copyset/space/shortage.h"
#include "native/copyset/space/wait_queue.h"

namespace curve::copyset {

class Space {
 public:
  Space(const Store& store, const Copysets& copysets)
      : fences(store, copysets),
        headroom(store),
        local(store, fences, headroom),
        shortage(store, local),
        followers(store, copysets),
        full_stores(store, copysets, local),
        reservations(store, local, followers, headroom),
        queue(store, fences) {}

  // Called each turn. Returns true if a flush cycle should run now to free space.
  [[nodiscard]] bool poll(uint64_t now_ns) {
    followers.next_turn();
    if (now_ns < polled_ns_ + kPollNs) return false;
    polled_ns_ = now_ns;
    headroom.refill();
    local.count_possible_leaders();
    full_stores.look();
    return local.take_flush_wish();
  }
  void role_changed(const Copyset& copyset) {
    full_stores.role_changed(copyset);
    followers.role_changed(copyset, reservations.reserved_blocks(copyset));
  }
  void replica_removed(const Copyset& copyset) {
    fences.release(copyset, UINT64_MAX);
    reservations.forget_discards(copyset);
    followers.forget(copyset);
    local.data_dropped();
  }

  FenceSpace fences;
  Headroom headroom;
  LocalSpace local;
  Shortage shortage;
  FollowerSpace followers;
  FullStores full_stores;
  Reservations reservations;
  WaitQueue queue;

 private:
  static constexpr uint64_t kPollNs = 250'000'000;
  uint64_t polled_ns_ = 0;
};

}  // namespace curve::copyset
