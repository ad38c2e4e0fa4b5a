// The adversary of the machines: kills and power cuts (of one, of all at once, in the middle of
// recovery), pauses, partitions (whole, one-way, partial), connections that break or stand still,
// slow and failing disks, damage at rest, clocks that change their rate. How much of what a run has
// is in its plan. stop() ends every fault and brings every node back.
//
// Invariants (docs/development.md, "Fault model"): clock rates stay within
// WorldOptions::drift_ppm_max of real time while they run; data at rest is damaged on one store of
// a run only, except for pages of the map. Thread: the world's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "native/sim/plan.h"
#include "native/sim/random.h"
#include "native/sim/verdict.h"
#include "native/sim/world.h"

namespace curve::sim {

struct NemesisTargets {
  std::vector<uint32_t> stores;  // nodes with disks
  std::vector<uint32_t> others;  // clients: cut, paused and reset, never crashed here
  // A node that leads something now; the random number chooses among them. Stores' first if nobody.
  std::function<uint32_t(uint64_t random)> leader;
  // Whom it leads with, besides, and a command that moves its leadership.
  std::function<std::vector<uint32_t>(uint32_t leader)> followers;
  std::function<void(uint32_t leader, uint64_t random)> transfer;
  std::function<void(uint32_t node)> transfer_to;  // of whatever others lead
  // Until then nobody else proposes where the node leads now; null: others decide that.
  std::function<void(uint32_t leader, uint64_t until_ns)> leave_to;
  uint64_t lease_ns = 0, election_ns = 0;  // of the stores
  // Damages something at rest on the node, chosen by the random stream; or what it cannot start
  // without.
  std::function<void(Node&node, Random&random)> rot, wreck;
  std::function<bool(Random& random)> spoil_pages;  // bad_pages.h
  std::function<void(Node&)> take_image;            // reverter.h
  std::function<bool(Node&)> revert;
  std::string log_path;  // the WAL on a node's disk
  // The store runs, and none of its replicas is damaged.
  std::function<bool(Node& node)> whole;
  // Only this store has the newest writes of some copyset (R28).
  std::function<bool(uint32_t node)> has_last_copy = [](uint32_t) { return false; };
  // A node that is being filled by its leader (R10); null: none, or nobody knows.
  std::function<Node*(uint64_t random)> filled;
  // A leader, and one that it fills and that has no majority with it.
  std::function<std::optional<std::pair<uint32_t, uint32_t>>()> filling;
};

class Nemesis {
 public:
  Nemesis(World& world, Verdict& verdict, const FaultPlan& plan, const NemesisTargets& targets,
          Random random);
  void start();
  void stop();
  // Until end_outage(), all faults end, except that a store may stay down.
  void begin_outage();
  void end_outage();
  // Not while another store may lack what it acknowledged: that would be two of three.
  bool may_bury() { return !unreadable_ || targets_.whole(world_.node(unlucky_)); }
  // Loses power and never comes back. Returns whom that befell.
  Node& bury(Node& chosen);
  // A store's process has ended by itself because its disk failed: it is started again later.
  void process_ended(Node& node);

 private:
  void tick();
  void end_faults();
  // False, here and below: there was nothing to harm (a store that is down, no connection, no
  // leader). That does not count as one of a run's faults.
  bool act(Fault fault);
  bool crash(Node& node, CrashKind kind, uint64_t down_ns_max);
  void revive(Node& node);
  void revive_later(Node& node, uint64_t delay_ns);
  void suspend(Node& node);
  bool pause();
  bool cut(Fault fault);
  bool stall();
  void bad_link();
  // attacks.cc
  bool attack();
  void attack_by_reset(uint32_t leader);
  void attack_by_transfer(uint32_t leader);
  bool attack_by_pause(uint32_t leader);
  void attack_by_restart(uint32_t leader, uint32_t voter, uint32_t other);
  bool attack_by_forgotten_vote(uint32_t voter, uint32_t a, uint32_t b);
  bool attack_by_interrupting();
  void attack_by_late_requests(uint32_t leader, const std::vector<uint32_t>& followers);
  void attack_by_starving(uint32_t leader, const std::vector<uint32_t>& followers);
  void await_filling(uint64_t until_ns);
  void attack_by_parting(uint32_t leader, uint32_t follower);
  bool attack_by_damage(uint32_t leader, const std::vector<uint32_t>& followers);
  bool attack_the_last_log();
  bool attack_by_revert();
  void isolate_from_stores(uint32_t node, uint64_t for_ns);
  void cut_pair(uint32_t a, uint32_t b, uint64_t for_ns);
  void io_errors();
  void lost_writes();
  void rot();
  void slow_disks(const std::vector<uint32_t>& stores, uint64_t length_ns, uint64_t factor);
  void heal_later(std::vector<std::pair<uint32_t, uint32_t>> cuts, const std::string& what);
  void tell(const std::string& what) { world_.tell("nemesis", what); }
  const std::string& name(uint32_t node) { return world_.node(node).name; }
  uint64_t duration();
  Node& random_store();
  uint32_t random_node();

  World& world_;
  Verdict& verdict_;
  const FaultPlan& plan_;
  NemesisTargets targets_;
  Random random_;
  uint32_t unlucky_ = 0;     // the store whose disk forgets and changes what it holds
  bool unreadable_ = false;  // it gave so many errors that a start may have found damage
  bool reverting_ = false;
  bool running_ = false, in_outage_ = false;
  Node* kept_down_ = nullptr;
  std::set<const Node*> buried_;
};

}  // namespace curve::sim
