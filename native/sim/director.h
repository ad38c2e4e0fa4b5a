// The adversarial stand-in for the metaserver: makes volumes, attaches clients (exclusively or
// shared), fences, detaches, deletes, moves leaders; it issues only commands that the real
// metaserver could issue, but repeats, delays and reorders them, and it knows no mercy about when.
// What a fence promises (R12) is told to the workloads when every copyset has applied it. Thread:
// the world's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "native/sim/plan.h"
#include "native/sim/store_node.h"
#include "native/sim/workload.h"

namespace curve::sim {

struct ClusterShape {
  std::vector<uint32_t> stores;               // nodes
  std::vector<uint32_t> clients;              // nodes
  std::vector<uint32_t> readers;              // nodes, for snapshots
  uint32_t loader = 0;                        // a node, in runs with loads
  std::vector<std::vector<size_t>> copysets;  // which stores hold each
  std::vector<std::byte> secret = std::vector<std::byte>(32, std::byte{7});
  uint32_t pool = 1;
  uint64_t volume_bytes = 10ull * kChunkBytes;
  base::Layout layout;
};

class Director {
 public:
  struct Volume {
    VolumeId id = 0, placement_id = 0;
    Epoch next_epoch = 1, floor = 0, ceiling = 0;
    std::vector<Epoch> revoked;
    std::set<Epoch> exclusive_epochs;
    VolumeHistory* history = nullptr;
    uint64_t size_bytes = 0;
    bool busy = false, shared = false;
    bool changes_layers = false;  // a cut or a branch is under way, so its size must stay
  };
  // A command to every copyset, repeated until each has applied it.
  struct Job {
    uint64_t id = 0;
    VolumeId volume = 0;
    bool remove = false;
    Epoch floor = 0, ceiling = 0;
    std::vector<Epoch> revoked = {};
    std::optional<copyset::LayerOrder> layers = {};  // instead, to the copysets that it names
    std::optional<copyset::IdOrder> ids = {};        // instead
    std::set<CopysetId> left = {};
    std::function<void()> done;
  };

  Director(World& world, Verdict& verdict, const Plan& plan, const ClusterShape& shape,
           StoreNodes& stores, Random random);
  ~Director();
  void start();
  std::function<void(const std::string&, uint64_t)> on_no_space;  // see WorkloadOptions
  // Which stores a volume map names for a copyset; those of the shape when not set.
  std::function<const std::vector<size_t>&(size_t index)> route;
  // They have changed: clients that run get new maps, each in its time.
  void routes_changed();
  // R12: the fences of all volumes to one copyset, by the store that leads it; `told` if it has
  // taken them all.
  void tell_fences(size_t index, size_t leader, std::function<void()> told);
  // No new attachments; what is under way goes on until idle().
  void stop();
  bool idle() const { return jobs_.empty() && !wants_volume_; }
  // Fresh exclusive attachments of every volume, for the final reads; `attached` for each once it
  // runs. With fewer clients than volumes some wait until another has ended its reads.
  void attach_all_afresh(std::function<void(Workload&)> attached);
  void has_read(VolumeId volume);
  std::vector<Workload*> current();    // valid attachments
  std::vector<Workload*> everybody();  // and fenced ones that still run
  const std::vector<std::unique_ptr<VolumeHistory>>& histories() const { return histories_; }
  bool is_deleted(VolumeId volume) const { return deleted_.count(volume) != 0; }
  bool is_doomed(VolumeId volume) const { return doomed_.contains(volume); }  // or deleted
  // As an operator would who needs space: one volume goes, and none takes its place. False: none is
  // left.
  bool give_up_a_volume();

  // R12: fails the run if a leader has a fence or a name of an id whose deletion has ended.
  void check_deleted_ids();

  // For the SnapshotDirector:
  uint64_t version() const { return version_; }  // of the metaservers' state
  std::vector<Volume*> live_volumes() const;
  VolumeId new_id() { return next_volume_++; }
  // It has no window and no attachment yet. `placement_id` 0 is the volume's own id.
  Volume& add_volume(VolumeId placement_id, uint64_t size_bytes);
  Volume& add_volume_with_windows();
  void resize(Volume& volume);
  void attach_soon(Volume& volume);  // as soon as a client's node is free
  // Fences all attachments, and gives the volume a new history. The volume stays busy.
  void end_history(Volume& volume, std::function<void()> done);
  void remove(Volume& volume, bool another);
  uint64_t begin_job(Job job);
  void cancel_job(uint64_t id) { jobs_.erase(id); }
  client::VolumeMap map_of(VolumeId id, VolumeId placement_id, uint64_t size_bytes,
                           Epoch epoch) const;

 private:
  struct Attachment {
    Epoch epoch = 0;
    uint32_t node = 0;
    bool fencing = false;
    VolumeHistory* history = nullptr;
    const Volume* volume = nullptr;
    bool has_read = false;  // everything, at the end
  };
  void act();
  bool prunes() const { return world_.now_ns() >= plan_.pruning_from_ns; }
  copyset::IdOrder pruning_order() const;
  void prune_some();
  void repeat_old_order();
  void send(const Job& job, size_t number, uint64_t version, uint64_t late_ns);
  void make_volume();
  void add_window(Volume& volume, uint64_t from_bytes, uint64_t to_bytes);
  void begin_history(Volume& volume);
  void attach(Volume& volume, bool shared);
  void detach(Volume& volume);
  const std::vector<size_t>& stores_of(size_t index) const;
  void transfer_some();
  void push(uint64_t id);
  void applied(uint64_t id, const std::vector<CopysetId>& copysets);
  void start_client(Volume& volume, Epoch epoch);
  void fence_others(Volume& volume, const std::function<bool(const Attachment&)>& which,
                    bool begin);
  void retire(uint32_t node, uint64_t delay_ns);
  void read_next();
  client::VolumeMap map_of(const Volume& volume, Epoch epoch) const {
    client::VolumeMap map = map_of(volume.id, volume.placement_id, volume.size_bytes, epoch);
    map.exclusive = volume.exclusive_epochs.contains(epoch);
    return map;
  }
  void send_map(uint32_t node, const client::VolumeMap& map);
  Workload* workload(uint32_t node);
  void tell(const Volume& volume, const std::string& what);
  bool free_node(uint32_t* node);

  World& world_;
  Verdict& verdict_;
  const Plan& plan_;
  const ClusterShape& shape_;
  StoreNodes& stores_;
  Random random_, pruning_random_;
  bool running_ = false, wants_volume_ = false;
  VolumeId next_volume_ = 100;
  uint64_t next_job_ = 1, map_version_ = 1;
  std::vector<std::unique_ptr<Volume>> volumes_;
  std::vector<std::unique_ptr<VolumeHistory>> histories_;
  std::set<VolumeId> doomed_, deleted_;
  uint64_t version_ = 1;
  std::map<VolumeId, bool> removals_;  // also of snapshots and loaders: whether each has ended
  std::vector<std::pair<Job, uint64_t>> old_orders_;  // with their versions
  std::function<void(Workload&)> attached_;
  std::vector<std::pair<Volume*, Epoch>> unread_;  // wait for a client that has read
  std::map<uint64_t, Job> jobs_;
  std::map<uint32_t, Attachment> attachments_;  // by client node
};

}  // namespace curve::sim
