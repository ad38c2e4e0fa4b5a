// Reverter plays an operator who takes snapshots of one store's disk and goes back to them (R19).
//
// Curve promises to survive a revert only if a witness has seen the store come further than the
// snapshot, and is heard in time. The plan says whether that witness is the metaserver or a peer.
// Thread: the world's.
#pragma once

#include <optional>

#include "native/sim/disk.h"
#include "native/sim/store_node.h"

namespace curve::sim {

class Reverter {
 public:
  Reverter(World& world, const Plan& plan, StoreNodes& stores)
      : world_(world), plan_(plan), stores_(stores) {}
  void take_image(Node& node);
  // Cuts the node's power and reverts its disk. False: no witness would notice, so nothing is done.
  bool revert(Node& node);

 private:
  bool is_witnessed(size_t number);

  World& world_;
  const Plan& plan_;
  StoreNodes& stores_;
  std::optional<Disk::Image> image_;
  uint64_t image_era_ = 0, image_sequence_ = 0;
};

}  // namespace curve::sim
