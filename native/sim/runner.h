// Runs seeds: one after the other or in several processes; looks for the seed that catches a
// mutant; and chooses what is to be minimized. Prints to stdout.
#pragma once

#include <cstdint>
#include <string>

#include "native/sim/simulation.h"

namespace curve::sim {

struct RunnerOptions {
  uint64_t start = 1, seeds = 0, jobs = 1;
  Telling trace = Telling::kNothing;
  uint64_t twice_every = 10;        // so many seeds one is run again: it must be the same run
  bool whole = true, small = true;  // which simulations
  PlanChanges changes;
};

// 0: all clean; 1: a seed failed (printed, with the command that shows it again).
int run_seeds(const RunnerOptions& options);

// Runs seeds with the chosen mutant until one fails; a seed is one run of each simulation chosen.
// 0: caught, and the printed line begins with that seed and names the checker.
int hunt_mutant(const RunnerOptions& options);

// minimize.h, of the seed options.start. 0: it fails.
int minimize_seed(const RunnerOptions& options);

}  // namespace curve::sim
