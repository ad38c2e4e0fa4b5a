// FullStores is what a leader does when a replica's store is full (R8, docs/decisions/0012).
//
//  - A log is blocked if it cannot commit without a follower that has no space for it. The leader
//    then withdraws its own uncommitted entries, and takes no new ones until the log moves again.
//    It cannot withdraw a predecessor's entries, so it lets a follower lead that lacks them.
//  - A full leader hands over to a voter that has space.
//  - A full follower is backfilled past a deletion or discard that it cannot reach in the log.
//  - If a voter is gone, none of this may help. The metaservers hear how long the log is blocked.
#pragma once

#include <optional>
#include <span>

#include "native/copyset/space/local_space.h"

namespace curve::copyset {

class FullStores {
 public:
  FullStores(const Store& store, const Copysets& copysets, LocalSpace& local)
      : store_(store), copysets_(copysets), local_(local) {}

  void look();  // periodically
  void role_changed(const Copyset& copyset) { looks_[copyset].in_term = {}; }
  // For how long the log has been blocked at one entry. 0: it is not blocked.
  uint64_t blocked_ns(const Copyset& copyset) const {
    return copyset.is_blocked() ? store_.now_ns() - looks_[copyset].blocked_since_ns : 0;
  }

 private:
  using Followers = std::span<const raft::Progress>;
  struct Looks {
    struct {
      Index commit = 0;    // at the last look
      Index slowest = 0;   // the last entry of the slowest full follower, at the last look
      uint32_t stuck = 0;  // looks in a row; likewise the next two
      uint32_t left_behind = 0;
      uint32_t full = 0;
    } in_term;
    uint64_t resign_after_ns = 0;
    std::optional<Index> last_blocked_at;
    uint64_t blocked_since_ns = 0;
  };
  bool is_full(const StoreId& store) const { return store_.replica.peer_room(store).blocks == 0; }
  bool is_short(const StoreId& store) const;
  bool waits_for_space(const Copyset& copyset, Followers followers) const;
  void unblock(Copyset& copyset, Followers followers);
  void hand_over(const Copyset& copyset, Followers followers);
  void backfill_past_deletion(const Copyset& copyset, Followers followers);

  const Store store_;
  const Copysets& copysets_;
  LocalSpace& local_;
  PerCopyset<Looks> looks_;
  bool any_short_ = false;  // at the last look
};

}  // namespace curve::copyset
