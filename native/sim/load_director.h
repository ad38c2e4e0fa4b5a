// LoadDirector is the part of the simulated metaserver that loads new volumes lazily, one at a time
// (R17). It passes the stores' misses to the loader, late or not at all, and now and then answers
// that the load has failed.
//
// The volume's register checker begins with the source's content. It therefore finds a read that
// returns zeros for unloaded data, and loaded data that hides a client's write or discard.
// Thread: the world's.
#pragma once

#include "native/sim/director.h"
#include "native/sim/loader.h"

namespace curve::sim {

class LoadDirector {
 public:
  LoadDirector(World& world, Verdict& verdict, const ClusterShape& shape, StoreNodes& stores,
               Director& director, Random random);

  // The volume is new, and has its windows. It reaches `copysets`. Precondition: idle().
  void begin(Director::Volume& volume, const std::set<CopysetId>& copysets, uint64_t serial);
  bool idle() const { return !load_; }
  // The load ends as soon as it can. If the stores are too full for that, `give_up` is called with
  // the placement id until it answers that all the readers of the base are deleted.
  void hurry(std::function<bool(VolumeId)> give_up);

 private:
  void make_source(VolumeHistory& history);
  void look_after();
  void missed(size_t store, const copyset::Miss& miss);

  World& world_;
  Verdict& verdict_;
  const ClusterShape& shape_;
  StoreNodes& stores_;
  Director& director_;
  Random random_;
  std::optional<Load> load_;
  uint64_t miss_delay_ns_max_ = 0, loader_until_ns_ = 0;
  std::function<bool(VolumeId)> give_up_;
};

}  // namespace curve::sim
