// SpaceChecker is the oracle for space (R8): a write may fail with ENOSPC only if the data does not
// fit, and scattered writes below a snapshot take only their sectors on every store.
//
// It works out what a store needs from the sectors that its replicas hold, which the other checkers
// compare with the clients' writes, and from the overhead that docs/reference/limits.md states. It
// ignores reservations, freed blocks and whatever else a flush returns. Thread: the world's.
#pragma once

#include <string>
#include <vector>

#include "native/sim/store_node.h"

namespace curve::sim {

class SpaceChecker {
 public:
  SpaceChecker(Verdict& verdict, const Plan& plan, StoreNodes& stores)
      : verdict_(verdict), plan_(plan), stores_(stores), looks_(stores.count()) {}

  void watch();  // again and again until the run ends
  // A write of this client, begun at that time, has just failed with ENOSPC.
  void refused(const std::string& client, uint64_t begin_ns);

 private:
  struct Data {
    uint64_t blocks = 0;    // that the sectors need
    uint64_t unpacked = 0;  // blocks that should be packed, and take a whole one
  };
  struct Looks {
    uint64_t overfull_until_ns = 0;  // 0: its data has always fitted
    uint64_t needed_blocks = 0, total_blocks = 0;
  };
  Data data_of(size_t number);
  size_t fewest_voters();
  void look_at(size_t number, uint64_t now_ns);

  Verdict& verdict_;
  const Plan& plan_;
  StoreNodes& stores_;
  std::vector<Looks> looks_;
  uint64_t rounds_ = 0;
};

}  // namespace curve::sim
