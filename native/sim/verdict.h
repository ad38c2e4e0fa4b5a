// The first thing that was found wrong in a run, and the counters that a run reports. Checkers
// write here; the run stops.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "native/sim/world.h"

namespace curve::sim {

class Verdict {
 public:
  explicit Verdict(World& world) : world_(world) {}
  // `checker` names the file or rule that found it.
  void fail(const std::string& checker, const std::string& what) {
    world_.trace(nullptr, "FAILED " + checker);
    if (failed_) return;
    failed_ = true;
    failure_ = checker + ": " + what + " (at " + std::to_string(world_.now_ns() / 1000) + " us)";
    world_.tell("run", "FAILED " + failure_);
  }
  World& world() { return world_; }
  bool failed() const { return failed_; }
  const std::string& failure() const { return failure_; }
  // Reads may fail with EIO once the only current copy has lost a page of its map (R25).
  bool is_expected_loss(Code code) const { return code == Code::kCorrupt && last_copy_lost_a_page; }
  bool last_copy_lost_a_page = false;
  std::map<std::string, uint64_t> counts;  // printed, summed over seeds

 private:
  World& world_;
  bool failed_ = false;
  std::string failure_;
};

}  // namespace curve::sim
