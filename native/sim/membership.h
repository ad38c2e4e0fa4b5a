// The part of the adversarial metaserver that moves replicas while clients run: joins, member
// changes, removals, wishes for a leader, hand-overs, limits; it sends only what the real scheduler
// may send, and sends it late, twice and to whoever led a while ago. It knows what leaders have
// reported, no more. A store may die for good. heal() is the scheduler at its best: the pool's
// voters per copyset on stores that are alive, and nothing anywhere else. Thread: the world's.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "native/sim/random.h"
#include "native/sim/store_node.h"

namespace curve::sim {

class Membership {
 public:
  // `bury`: the node that it returns is down and stays so; `may_bury`: now, too.
  Membership(World& world, Verdict& verdict, const Plan& plan, StoreNodes& stores, Random random,
             std::function<bool()> may_bury, std::function<Node&(Node&)> bury);
  void start();
  void heal();  // no more disorder
  bool healed(std::string* why);
  // Stores that a client should try, as a volume map would say.
  const std::vector<size_t>& route(size_t index) const { return routes_[index]; }
  std::function<void()> on_change;  // a route has changed
  // All fences, to a copyset that has lost its majority; then `told`.
  std::function<void(size_t index, size_t leader, std::function<void()> told)> tell_fences;
  std::function<bool(size_t index, size_t store)> in_doubt;  // content_checker.h

 private:
  struct Report {  // of a leader
    size_t store = 0;
    raft::Config config;
    copyset::CommittedConfig at;  // if so
    bool committed = false;
  };
  std::optional<Report> report(size_t index);
  void check_removals();
  void watch();
  void act();
  bool die();
  bool lose_majority();
  bool can_go_on(size_t index, const std::set<size_t>& lost);
  void lose_history(size_t index);
  bool keeps_all(size_t index, const std::set<size_t>& lost);
  void write_off();
  void write_off(size_t index);
  struct Survey;  // of the survivors of a copyset
  void decide(const Survey& survey);
  bool is_starved(size_t index, const Report& seen);
  void go_on_alone(size_t index, const Report& seen);
  void order_to_lead_alone(size_t index, size_t leader, Term term);
  void disturb(size_t index, const Report& seen);
  void mend();
  void mend(size_t index);
  void change(size_t index, const Report& seen, copyset::MemberChange kind, const StoreId& store);
  void join(size_t index, size_t store, bool has_lost_it = false);
  void remove(size_t index, size_t store, const copyset::CommittedConfig& without);
  void tell(size_t index, const std::string& what);
  copyset::SyncLimits draw_limits(uint64_t kib_min, uint64_t kib_max);  // a second
  void send(size_t store, std::function<void(copyset::StoreServer&)> order);
  bool has_replica(size_t index, size_t store) { return stores_.replica(store, index) != nullptr; }
  size_t any_store() { return random_.below(stores_.count()); }

  World& world_;
  Verdict& verdict_;
  const MemberPlan& plan_;
  const uint8_t voters_;  // that a copyset is to have
  StoreNodes& stores_;
  Random random_;
  std::function<bool()> may_bury_;
  std::function<Node&(Node&)> bury_;
  bool running_ = false, healing_ = false;
  bool wants_death_ = false, wants_loss_ = false;
  const Node* dead_ = nullptr;
  std::set<size_t> starved_;   // copysets whose leader is about to go on alone
  std::vector<StoreId> lost_;  // at once, for good
  uint64_t lost_ns_ = 0;
  std::set<size_t> written_off_;  // copysets that are to go on without them
  std::string refusal_;           // of an order, the last one, for messages
  std::vector<std::vector<size_t>> routes_;
  // (copyset, store) whose removal was answered, and when, with no order to join since.
  std::map<std::pair<size_t, size_t>, uint64_t> removed_ns_;
  // (copyset, store) that may hold more of a history than was left of it. They become members again
  // only after their removal.
  std::set<std::pair<size_t, size_t>> leftovers_;
  std::map<std::pair<size_t, size_t>, uint64_t> joins_;  // orders so far
};

}  // namespace curve::sim
