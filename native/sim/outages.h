// Outages checks that full stores keep no request waiting (R8). In an outage, one store or none
// stays down, no other fault acts, and nobody makes space. The clients go on, and their requests
// must end without that store, also where it is one of two whose ties are broken (R28). Thread: the
// world's.
#pragma once

#include "native/sim/director.h"
#include "native/sim/nemesis.h"
#include "native/sim/store_node.h"
#include "native/sim/tie_director.h"

namespace curve::sim {

class Outages {
 public:
  Outages(World& world, Verdict& verdict, StoreNodes& stores, Director& director, Nemesis& nemesis,
          TieDirector* ties, Random random)
      : world_(world),
        verdict_(verdict),
        stores_(stores),
        director_(director),
        nemesis_(nemesis),
        ties_(ties),
        random_(random) {}

  // Lets the ordinary faults act for a while, and then goes through one outage.
  void run_one();

 private:
  raft::Group* leader_of(size_t index);
  bool lacks_majority(size_t index);
  std::string unfinished(uint64_t begun_before_ns);

  World& world_;
  Verdict& verdict_;
  StoreNodes& stores_;
  Director& director_;
  Nemesis& nemesis_;
  TieDirector* ties_;  // null: no tie is broken
  Random random_;
};

}  // namespace curve::sim
