// CutAttempt is one attempt of the simulated metaserver to take a group of snapshots (R15). It
// holds the writes on the leaders of all copysets, and cuts once all of them hold. A group that
// lies in one copyset needs no hold.
//
// Orders and answers are late or lost, and a cut may be repeated to any store at any later time. A
// hold is sent only once, as the real metaserver does. Thread: the world's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>

#include "native/sim/store_node.h"

namespace curve::sim {

class CutAttempt : public std::enable_shared_from_this<CutAttempt> {
 public:
  // `done` runs once, and says whether every copyset has applied the cut.
  CutAttempt(World& world, StoreNodes& stores, Random random, std::vector<copyset::LayerItem> items,
             uint64_t version, std::function<void(bool)> done)
      : world_(world),
        stores_(stores),
        random_(random),
        items_(std::move(items)),
        version_(version),
        done_(std::move(done)) {}
  void start();

 private:
  void send_to_leaders(copyset::LayerStep step);
  void send(size_t store, const copyset::LayerOrder& order, uint64_t late_ns);
  void answered(copyset::LayerStep step, const copyset::FenceResult& result);
  uint64_t draw_delay_ns();
  void end(bool taken);

  World& world_;
  StoreNodes& stores_;
  Random random_;
  const std::vector<copyset::LayerItem> items_;
  const uint64_t version_;  // of a state that has the volumes and the snapshots
  std::function<void(bool)> done_;
  std::map<CopysetId, size_t> leaders_;
  std::set<CopysetId> held_, cut_;
  uint64_t hold_id_ = 0, hold_ns_ = 0;
};

}  // namespace curve::sim
