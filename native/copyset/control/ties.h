// Ties lets one of a copyset's two voters go on when the other fails (R28). Neither can tell a dead
// peer from a cut link, so it asks the metaservers, which choose one and send that one an order.
//
// Invariants:
//  - Asking changes nothing here, and is repeated while its reason lasts.
//  - A full peer is no reason (R8), unless it lacks committed entries.
//  - A store whose own disk does not answer asks for nothing.
//  - A store without such pools has no timer. Otherwise it looks at their copysets twice a second,
//    and more often only after a sign of trouble.
// Thread: the loop's.
#pragma once

#include <functional>
#include <span>
#include <vector>

#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

class Ties {
 public:
  using Ask = std::function<void(std::vector<Tie>)>;

  Ties(const Store& store, const Copysets& copysets);
  ~Ties();
  Ties(const Ties&) = delete;
  Ties& operator=(const Ties&) = delete;

  void on_ties(Ask ask) { ask_ = std::move(ask); }
  void set_pools(std::vector<uint32_t> pools);
  // Returns the copysets that have committed an entry of a later term than their order names. No
  // copy of that order can take effect any more.
  std::vector<CopysetId> obey(std::span<const Tie> orders);
  // A connection has closed, or a copyset has a new role.
  void suspect_trouble();

 private:
  struct Trouble {
    uint64_t since_ns = 0;  // 0: there is none
    uint64_t asked_ns = 0;
    Index other_match = 0;  // at the last look
  };
  void look();
  void look_in(uint64_t delay_ns);
  bool is_held_up(const raft::Group& raft, const StoreId& other, Trouble& trouble) const;
  bool has_waited_enough(const raft::Group& raft, const StoreId& other,
                         const Trouble& trouble) const;

  const Store store_;
  const Copysets& copysets_;
  Ask ask_;
  std::vector<uint32_t> pools_;
  PerCopyset<Trouble> troubles_;
  io::Timer timer_;
  uint64_t look_at_ns_ = 0, alert_until_ns_ = 0;
};

}  // namespace curve::copyset
