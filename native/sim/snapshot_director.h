// SnapshotDirector is the part of the simulated metaserver that takes snapshots, clones, rolls
// back, flattens, and deletes volumes, snapshots and clones in any order (R15). It also keeps
// readers at work on the snapshots. Its orders go through the Director, and are as late and as
// often repeated. It decides when the LoadDirector begins a load.
//
// A snapshot is cloned or rolled back to only after a reader has read all of it. The new volume's
// register checker then begins with that content. Thread: the world's.
#pragma once

#include <set>

#include "native/sim/load_director.h"
#include "native/sim/snapshot_reader.h"

namespace curve::sim {

class SnapshotDirector {
 public:
  SnapshotDirector(World& world, Verdict& verdict, const Plan& plan, const ClusterShape& shape,
                   StoreNodes& stores, Director& director, Random random);
  void start();
  // Nothing new begins. What is under way goes on until idle().
  void stop();
  bool idle() const {
    return attempts_ == 0 && loads_.idle() && world_.now_ns() >= flattening_until_ns_;
  }

  // Has every snapshot read once more from end to end.
  void read_all();
  bool has_read_all() const { return unread_.empty() || !is_believed(); }
  void give_up_snapshots();
  // Deletes all volumes and snapshots, in random order and at random times.
  void delete_everything();
  SnapshotChecker& checker() { return checker_; }

 private:
  using Volume = Director::Volume;
  struct Visit {  // of a reader's node
    uint32_t node = 0;
    Snapshot* snapshot = nullptr;
    uint64_t until_ns = 0;
  };

  void act();
  void take(std::vector<Volume*> group, uint32_t tries);
  void cut_ended(const std::vector<Snapshot*>& snapshots, bool taken);
  void clone(Snapshot& snapshot);
  void roll_back(Snapshot& snapshot);
  void branch(Volume& volume, Snapshot& snapshot);
  void flatten(const Volume& volume);
  void remove(Snapshot& snapshot);
  void load();
  bool give_up_family(VolumeId placement_id);
  void look_after(Visit& visit);
  Snapshot* next_to_read();

  bool is_believed() const { return !stores_.checker().any_history_lost(); }
  bool has_space() const;
  bool may_succeed();
  std::set<CopysetId> reached(VolumeId placement_id, uint64_t size_bytes) const;
  std::vector<Snapshot*> snapshots_in(Snapshot::State first, Snapshot::State last) const;
  template <class T>
  T* pick(const std::vector<T*>& from) {
    return from.empty() ? nullptr : from[random_.below(from.size())];
  }
  void tell(const std::string& what) { world_.tell("director", what); }

  World& world_;
  Verdict& verdict_;
  const Plan& plan_;
  const ClusterShape& shape_;
  StoreNodes& stores_;
  Director& director_;
  Random random_;
  SnapshotChecker checker_;
  LoadDirector loads_;
  bool running_ = false;
  uint64_t serial_ = 0;
  uint32_t attempts_ = 0;
  std::set<uint64_t> flattenings_;  // jobs of the Director
  uint64_t flattening_until_ns_ = 0;
  std::vector<Visit> visits_;
  std::vector<Snapshot*> unread_;  // by read_all()
};

}  // namespace curve::sim
