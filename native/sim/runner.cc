#include "native/sim/runner.h"

#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <map>
#include <vector>

#include "native/sim/minimize.h"

namespace curve::sim {
namespace {

constexpr Simulation kSmall{"replicas", false, run_replicas}, kWhole{"spine", true, run_spine};

std::vector<Simulation> chosen(const RunnerOptions& options) {
  std::vector<Simulation> out;
  if (options.small) out.push_back(kSmall);
  if (options.whole) out.push_back(kWhole);
  return out;
}

char crash_note[400];

// A broken invariant stops the process: say which seed did it.
void note_crash(int signal) {
  [[maybe_unused]] auto written = write(STDERR_FILENO, crash_note, strlen(crash_note));
  std::signal(signal, SIG_DFL);
  std::raise(signal);
}

double seconds_since(std::chrono::steady_clock::time_point begin) {
  return std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
}

struct Totals {
  std::map<std::string, uint64_t> counts;
  uint64_t runs = 0, virtual_ns = 0, events = 0, least_ops = UINT64_MAX, least_faults = UINT64_MAX;
  uint64_t digest = 0;  // of all that happened: the same with every build

  void add(const RunResult& result) {
    ++runs;
    virtual_ns += result.virtual_ns;
    events += result.events;
    digest = mix64(digest ^ result.trace_hash);
    for (const auto& [key, value] : result.counts) counts[key] += value;
    auto count = [&result](const char* key) {
      const auto at = result.counts.find(key);
      return at == result.counts.end() ? 0 : at->second;
    };
    least_ops = std::min(least_ops, count("ops") + count("acknowledged"));
    least_faults = std::min(least_faults, count("faults"));
  }
};

void print(const char* name, const Totals& totals, double seconds) {
  std::printf(
      "%s: %llu runs, %.0f s of virtual time, %llu events, %.1f s; at least %llu operations and "
      "%llu faults in each; digest %016llx\n ",
      name, static_cast<unsigned long long>(totals.runs),
      static_cast<double>(totals.virtual_ns) / 1e9, static_cast<unsigned long long>(totals.events),
      seconds, static_cast<unsigned long long>(totals.runs ? totals.least_ops : 0),
      static_cast<unsigned long long>(totals.runs ? totals.least_faults : 0),
      static_cast<unsigned long long>(totals.digest));
  for (const auto& [key, value] : totals.counts)
    std::printf(" %s %llu", key.c_str(), static_cast<unsigned long long>(value));
  std::printf("\n");
}

bool run_one(const Simulation& simulation, const RunOptions& options, bool twice, Totals& totals) {
  std::snprintf(crash_note, sizeof crash_note,
                "\nthe process stopped in seed %llu of %s; again: %s\n",
                static_cast<unsigned long long>(options.seed), simulation.name,
                command(simulation, options.seed, options.changes).c_str());
  const RunResult result = simulation.run(options);
  totals.add(result);
  if (result.failed) {
    std::printf("seed %llu of %s FAILED: %s\n", static_cast<unsigned long long>(options.seed),
                simulation.name, result.failure.c_str());
    return false;
  }
  if (twice && simulation.run(options).trace_hash != result.trace_hash) {
    std::printf("seed %llu of %s FAILED: it is not deterministic\n",
                static_cast<unsigned long long>(options.seed), simulation.name);
    return false;
  }
  return true;
}

bool run_simulation(const Simulation& simulation, const RunnerOptions& runner, uint64_t part) {
  Totals totals;
  const auto begin = std::chrono::steady_clock::now();
  bool clean = true;
  for (uint64_t i = part; i < runner.seeds && clean; i += runner.jobs) {
    RunOptions options;
    options.seed = runner.start + i;
    options.trace = runner.trace;
    options.changes = runner.changes;
    const bool twice = i % runner.twice_every == 0 && runner.trace == Telling::kNothing;
    clean = run_one(simulation, options, twice, totals);
    if (!clean)
      std::printf("again: %s --trace\n",
                  command(simulation, options.seed, options.changes).c_str());
  }
  print(simulation.name, totals, seconds_since(begin));
  std::fflush(stdout);
  return clean;
}

int run_part(const RunnerOptions& options, uint64_t part) {
  for (const int signal : {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGXCPU})
    std::signal(signal, note_crash);
  for (const Simulation& simulation : chosen(options)) {
    if (!run_simulation(simulation, options, part)) return 1;
  }
  return 0;
}

}  // namespace

int run_seeds(const RunnerOptions& options) {
  if (options.jobs == 1) return run_part(options, 0);
  std::fflush(stdout);
  std::vector<pid_t> children;
  for (uint64_t part = 0; part < options.jobs; ++part) {
    const pid_t child = fork();
    if (child == 0) _exit(run_part(options, part));
    children.push_back(child);
  }
  int worst = 0;
  for (pid_t child : children) {
    int status = 0;
    waitpid(child, &status, 0);
    if (!WIFEXITED(status) || WEXITSTATUS(status) != 0) worst = 1;
  }
  return worst;
}

int hunt_mutant(const RunnerOptions& options) {
  Trial* trial = make_trial();
  if (!trial) return 2;
  RunOptions run;
  run.changes = options.changes;
  run.seed = options.start;
  run_trial(chosen(options), run, options.seeds, trial);
  if (trial->clean) {
    std::printf("%llu of %llu seeds met its place\n",
                static_cast<unsigned long long>(trial->reached),
                static_cast<unsigned long long>(trial->seeds));
    return 1;
  }
  std::printf("%llu %s: %s\n", static_cast<unsigned long long>(options.start + trial->seeds - 1),
              trial->simulation, trial->checker().c_str());
  return 0;
}

int minimize_seed(const RunnerOptions& options) {
  for (const Simulation& simulation : chosen(options)) {
    if (minimize(simulation, options.start, options.changes)) return 0;
  }
  return 1;
}

}  // namespace curve::sim
