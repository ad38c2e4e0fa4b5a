// Headroom is space that a store keeps so that a full pool can be emptied. A file system has to
// write its journal before it can be mounted and before a file can be deleted, and on a thin volume
// those writes may need new blocks.
//
// The headroom is held as a reservation, apart from the store's reserve (R8). The metaserver opens
// it for one volume and a limited time, on all stores of the pool. An automatic opening may use
// only the first half. A program that goes on writing therefore cannot take the operator's way out.
//
// Invariants:
//  - Only an open volume draws on the headroom. Other writes and backfills cannot, on any replica.
//  - An opening never draws more than the headroom held when it was opened. That bounds what a
//    leader sends to followers that grant nothing.
#pragma once

#include <map>

#include "native/copyset/state/store.h"

namespace curve::copyset {

class Headroom {
 public:
  explicit Headroom(const Store& store);

  // Takes free space until the headroom is whole. Called periodically.
  void refill();
  // At start-up, after the recovered writes have their space. A store that is full takes up to half
  // of its reserve, because it cannot tell which of its free blocks were the headroom.
  void recovered();

  // Returns how many blocks the volume may draw. A duration of 0 closes the headroom. An automatic
  // opening does not replace the operator's.
  uint64_t open(VolumeId volume, uint64_t duration_ns, bool automatic);
  // How many more blocks the volume may draw.
  uint64_t usable(VolumeId volume) const;
  // Turns a block of the headroom into a reservation of the caller, with a page if it needs one.
  [[nodiscard]] bool draw(VolumeId volume, bool new_page);

  uint64_t blocks() const { return held_.blocks; }
  uint64_t pages() const { return held_.pages; }

 private:
  struct Amount {
    uint64_t blocks = 0;
    uint64_t pages = 0;  // only where the map cannot grow
  };
  struct Opening {
    uint64_t until_ns = 0;
    uint64_t blocks_left = 0;
    bool automatic = false;
  };
  void take(uint64_t blocks, bool from_reserve);
  Amount floor_of(const Opening& opening) const;

  const Store store_;
  Amount wanted_, held_;
  std::map<VolumeId, Opening> openings_;
};

}  // namespace curve::copyset
