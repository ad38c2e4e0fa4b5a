// Chunkservers as nodes: the production StoreServer on a simulated loop, and a way to call it as
// its Python shell would (a message that runs on its loop, or is lost with the process). Thread:
// the world's.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "native/base/buffer.h"
#include "native/chunkstore/layout.h"
#include "native/copyset/store_server.h"
#include "native/sim/plan.h"
#include "native/sim/replica_checker.h"
#include "native/sim/store_checker.h"
#include "native/sim/verdict.h"
#include "native/sim/world.h"

namespace curve::sim {

class StoreNode final : public Process {
 public:
  ~StoreNode() override;
  copyset::StoreServer& server() { return *server_; }
  // Runs on the loop of this process, if it lives that long.
  void call(std::function<void(copyset::StoreServer&)> run);

 private:
  friend class StoreNodes;
  struct Call : io::Mail {
    StoreNode* node = nullptr;
    std::function<void(copyset::StoreServer&)> function;
  };
  explicit StoreNode(io::Loop& loop) : loop_(loop) {}
  io::Loop& loop_;
  base::BufferPool pool_{64u << 20, base::BufferPool::Resident::kOnUse};
  std::unique_ptr<copyset::StoreServer> server_;
  std::vector<std::unique_ptr<Call>> calls_;
};

class StoreNodes {
 public:
  StoreNodes(World& world, Verdict& verdict, std::vector<uint32_t> nodes,
             std::vector<std::vector<size_t>> copysets, const Plan& plan,
             std::vector<std::byte> secret);
  void start_all();
  // A process that had to end because its disk failed.
  void on_ended(std::function<void(Node&)> ended) { ended_ = std::move(ended); }
  void on_miss(std::function<void(size_t number, const copyset::Miss&)> missed) {
    missed_ = std::move(missed);
  }
  // The node that leads one of the copysets, chosen by `random`; any node when nobody leads.
  uint32_t leader(uint64_t random);
  // Those that have a copyset with it that it leads; and a transfer of one of these.
  std::vector<uint32_t> followers(uint32_t leader);
  void transfer(uint32_t leader, uint64_t random);
  void transfer_to(uint32_t node);  // of all copysets in which it votes
  // Flips a bit of what is stored, of a data block, of a metadata page, or of what the WAL made
  // durable a while ago.
  void rot(Node& node, Random& random);
  // Blocks of the copyset in which the store, which runs, has written sectors.
  std::set<std::pair<ChunkKey, uint32_t>> written_blocks(size_t number, size_t index);
  // Both superblocks, or both roots.
  void wreck(Node& node, Random& random);
  Node* filled(uint64_t random);  // one with a replica that is being filled; null: none
  bool whole(const Node& node);   // it runs, and none of its replicas is damaged
  std::optional<std::pair<uint32_t, uint32_t>> filling();  // NemesisTargets
  static StoreId store_id(size_t number);
  static size_t number_of(const StoreId& store);  // of one that store_id() has made
  size_t number_of(uint32_t node) const;
  // What the metaserver remembers of the store, and shows to it at each start (R19).
  const replica::Mark& reported_mark(size_t number) { return reported_marks_[number]; }
  // Where it listens now; a start may change that, and then `on_moved` runs.
  io::Address address(size_t number) const;
  void on_moved(std::function<void()> moved) { moved_ = std::move(moved); }
  // It is lost for good, and was taken out of the cluster: its peers are told not to hear it any
  // more (R1).
  void take_out(const Node& lost);
  uint32_t reserve_percent(size_t number) const {
    return plan_.reserve_percent + static_cast<uint32_t>(number) * plan_.reserve_percent_step;
  }
  // Stores of both formats serve side by side, as after an upgrade.
  static bool has_fixed_map(size_t number) { return number % 3 == 2; }
  chunkstore::Geometry geometry(size_t number) const {
    return *chunkstore::plan_geometry(data_bytes(number), 0,
                                      has_fixed_map(number) ? 0 : chunkstore::kFeaturesKnown);
  }
  size_t count() const { return nodes_.size(); }
  Node& node(size_t number) { return world_.node(nodes_[number]); }
  StoreNode* running(size_t number);                            // null when down or paused
  replica::ReplicaGroup* replica(size_t number, size_t index);  // null: it does not run one
  bool lacks_pages(size_t number, size_t index) {               // precondition: the store runs
    return running(number)->server().has_lost_pages(copyset_id(index));
  }
  CopysetId copyset_id(size_t index) const;
  const std::vector<std::vector<size_t>>& copysets() const { return copysets_; }
  // Who holds a copyset now; genesis names those of the constructor for ever.
  void set_members(size_t index, std::vector<size_t> members) {
    copysets_[index] = std::move(members);
  }
  // Looks at every store and replica (store_checker.h, replica_checker.h), again and again until
  // the run ends.
  void watch();
  // Adds to the verdict's counts what the store has done since it was last asked.
  void count(size_t number, const copyset::ServerCounters& now);
  ReplicaChecker& checker() { return checker_; }
  StoreChecker& store_checker() { return store_checker_; }

 private:
  std::unique_ptr<Process> boot(size_t number, io::Loop& loop);
  void form(size_t number, copyset::StoreServer& server);
  void tell_peers(size_t number);
  void tell_peer(size_t peer, size_t number);
  io::Address peer_address(size_t number) const {
    return taken_out_.contains(number) ? io::Address{} : address(number);
  }
  std::vector<replica::ReplicaGroup*> led_by(uint32_t node);
  void trim(size_t number);  // again and again: Plan::trim_interval_ns
  void look_at(size_t number, StoreNode& store);
  void rot_log(Node& at, StoreNode& store, Random& random);
  bool rot_sector(Node& at, StoreNode& store, Random& random);
  uint64_t data_bytes(size_t number) const {
    return plan_.data_bytes + number * plan_.data_bytes_step +
           (number == 0 ? plan_.data_bytes_more : 0);
  }

  World& world_;
  Verdict& verdict_;
  std::vector<uint32_t> nodes_;
  const std::vector<std::vector<size_t>> genesis_;
  std::vector<std::vector<size_t>> copysets_;
  const Plan& plan_;
  std::vector<std::byte> secret_;
  ReplicaChecker checker_;
  StoreChecker store_checker_;
  std::set<uint32_t> wrecked_;  // nodes
  uint64_t looks_ = 0;
  std::vector<copyset::ServerCounters> counted_;  // of the process that runs now
  std::vector<uint32_t> ports_;
  std::map<size_t, replica::Mark> reported_marks_;
  std::set<size_t> taken_out_;
  std::set<std::pair<size_t, size_t>> formed_;  // copysets, and the stores that have said so
  std::function<void(Node&)> ended_;
  std::function<void()> moved_;
  std::function<void(size_t, const copyset::Miss&)> missed_;
};

}  // namespace curve::sim
