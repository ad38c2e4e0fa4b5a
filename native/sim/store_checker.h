// What must hold of each store for itself:
//  - after a restart its map, reference counts and free space agree, and every replica has what it
//  acknowledged (replica_checker.h);
//  - it finds damage, or misses pages, only where a disk was harmed (R3, R5): its own, or that of a
//  leader that filled it (R11);
//  - what is set aside for the log is there at any time (R8).
// Thread: the world's.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "native/copyset/store_server.h"
#include "native/sim/replica_checker.h"
#include "native/sim/verdict.h"
#include "native/sim/world.h"

namespace curve::sim {

class StoreChecker {
 public:
  StoreChecker(World& world, Verdict& verdict, ReplicaChecker& replicas,
               std::vector<uint32_t> stores)
      : world_(world), verdict_(verdict), replicas_(replicas), stores_(std::move(stores)) {}
  // Right after a start.
  void recovered(const Node& at, copyset::StoreServer& server);
  // Now and then while it runs.
  void look(const Node& at, const copyset::StoreServer& server,
            const copyset::ServerStatus& status);
  // A leader has filled one of its replicas.
  void filled(const Node& at) { filled_.insert(at.id); }
  // It is to take a replica for one that it had and lost (R3): that is damaged until it is filled.
  void joins_again(const Node& at, CopysetId copyset) { lost_.insert({at.id, copyset}); }
  bool may_hold_damage(const Node& at) const;
  // A start since then has found its log damaged, and this replica with it (R3).
  bool found_damaged_since(const Node& at, CopysetId copyset, uint64_t world_ns) const;

 private:
  World& world_;
  Verdict& verdict_;
  ReplicaChecker& replicas_;
  const std::vector<uint32_t> stores_;  // nodes
  std::set<uint32_t> filled_;
  std::set<std::pair<uint32_t, CopysetId>> lost_;
  std::map<std::pair<uint32_t, CopysetId>, uint64_t> found_damaged_ns_;  // the last time
};

}  // namespace curve::sim
