// curve_sim: the simulation's command line. tools/sim builds and starts it.
//
//   curve_sim --seeds N [--start S] [--jobs J] [--long] [--only replicas|spine]
//   curve_sim --seed S [--trace[=all]] [--without FAULT] [--safety-ms N] [--clients N] ...
//   curve_sim --minimize S [--only replicas|spine]
//   curve_sim --mutant NAME --seeds N [--start S]     (builds with CURVE_MUTANTS only)
//
// Exit code: 0 all seeds clean, 1 a seed failed (its number is printed), 2 bad arguments. With
// --mutant: 0 when caught; with --minimize: 0 when the seed fails.
#include <malloc.h>

#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>

#include "native/base/mutant.h"
#include "native/sim/runner.h"

namespace {

using curve::sim::RunnerOptions;
using curve::sim::Telling;

struct Arguments {
  RunnerOptions runner;
  bool minimize = false;
  std::string mutant;
};

int usage(const std::string& why) {
  std::fprintf(
      stderr,
      "curve_sim: %s\n"
      "usage: curve_sim --seeds N [--start S] [--jobs J] [--long] [--twice-every N] [--theme T] "
      "[--only replicas|spine] [--with snapshots|loads|near|ties]\n"
      "       curve_sim --seed S [--trace[=all]] [--without "
      "FAULT|transfers|fences|snapshots|loads|near|ties]... "
      "[--safety-ms N] [--clients N] [--volumes N] [--depth N]\n"
      "       curve_sim --minimize S [--only replicas|spine]\n"
      "       curve_sim --mutant NAME --seeds N [--start S]\n",
      why.c_str());
  return 2;
}

// An option with a value. False: unknown, or the value makes no sense.
bool take_value(Arguments& arguments, std::string_view option, const char* value) {
  RunnerOptions& runner = arguments.runner;
  const uint64_t number = std::strtoull(value, nullptr, 10);
  const std::string_view text = value;
  if (option == "--seeds") {
    runner.seeds = number;
  } else if (option == "--start") {
    runner.start = number;
  } else if (option == "--jobs") {
    runner.jobs = number;
  } else if (option == "--twice-every") {
    runner.twice_every = number;
    return number != 0;
  } else if (option == "--seed" || option == "--minimize") {
    runner.start = number;
    runner.seeds = 1;
    arguments.minimize = option == "--minimize";
  } else if (option == "--only") {
    runner.whole = text == "spine";
    runner.small = text == "replicas";
    return runner.whole || runner.small;
  } else if (option == "--mutant") {
    arguments.mutant = text;
  } else {
    return curve::sim::take_change(runner.changes, option, value);
  }
  return true;
}

}  // namespace

int main(int count, char** values) {
  // Memory goes back and forth between runs: not to the kernel each time.
  mallopt(M_TRIM_THRESHOLD, 1 << 30);
  mallopt(M_MMAP_THRESHOLD, 1 << 30);
  mallopt(M_TOP_PAD, 64 << 20);
  Arguments arguments;
  RunnerOptions& runner = arguments.runner;
  for (int i = 1; i < count; ++i) {
    const std::string_view option = values[i];
    if (option == "--trace") {
      runner.trace = Telling::kStory;
    } else if (option == "--trace=all") {
      runner.trace = Telling::kEverything;
    } else if (option == "--long") {
      runner.changes.longer = true;
    } else if (i + 1 == count || !take_value(arguments, option, values[i + 1])) {
      return usage("what about " + std::string(option) + "?");
    } else {
      ++i;
    }
  }
  if (runner.seeds == 0 || runner.jobs == 0) return usage("--seeds or --seed is needed");
#ifdef CURVE_MUTANTS
  if (!arguments.mutant.empty()) curve::base::chosen_mutant = arguments.mutant;
#else
  if (!arguments.mutant.empty()) return usage("this build has no mutants; see tools/sim --mutants");
#endif
  if (arguments.minimize) return curve::sim::minimize_seed(runner);
  if (arguments.mutant.empty() || runner.trace != Telling::kNothing)
    return curve::sim::run_seeds(runner);
  return curve::sim::hunt_mutant(runner);
}
