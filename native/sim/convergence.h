// The second phase: all faults have ended. Checks that everything pending is answered, that every
// replica of every copyset comes to the same state, and that what is there is what the checkers of
// content and registers allow. Thread: the world's.
#pragma once

#include "native/sim/director.h"
#include "native/sim/membership.h"
#include "native/sim/simulation.h"
#include "native/sim/snapshot_director.h"
#include "native/sim/store_node.h"
#include "native/sim/tie_director.h"
#include "native/sim/verdict.h"

namespace curve::sim {

std::string describe_copysets(StoreNodes& stores);  // for messages

class Convergence {
 public:
  Convergence(World& world, Verdict& verdict, StoreNodes& stores, Director& director,
              uint64_t limit_ns, Membership* membership, TieDirector* ties,
              SnapshotDirector* snapshots)
      : world_(world),
        verdict_(verdict),
        stores_(stores),
        director_(director),
        limit_ns_(limit_ns),
        membership_(membership),
        ties_(ties),
        snapshots_(snapshots) {}
  void run();

 private:
  bool wait(const std::string& what, const std::function<bool()>& done,
            const std::function<std::string()>& state);
  void mend();
  void drain();
  void read_all();
  void settle();
  void repair();
  void check_registers();
  void delete_everything();
  bool orders_ended() const;
  uint64_t starts();
  void checkpoint_all();
  bool quiet(std::string* why);
  bool has_layers_to_merge();
  bool lags(size_t number);
  uint64_t blocks_free(size_t number);
  bool any_reserved();
  uint64_t left_by_backfills(size_t number);
  bool needs_more_than_it_has(size_t number);
  void make_space();

  World& world_;
  Verdict& verdict_;
  StoreNodes& stores_;
  Director& director_;
  uint64_t limit_ns_;
  uint64_t deadline_ns_ = 0;     // of the running wait()
  Membership* membership_;       // null: the members are those of genesis
  TieDirector* ties_;            // null: no tie is broken
  SnapshotDirector* snapshots_;  // null: the run has none
};

}  // namespace curve::sim
