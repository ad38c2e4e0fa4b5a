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

int hunt_mutant(const std::string& name, const RunnerOptions& options, uint64_t starts) {
  Trial* trial = make_trial();
  if (!trial) return 2;
  std::vector<uint64_t> needed;
  uint64_t missed = 0, reached = 0;
  std::string how, where;
  const auto begin = std::chrono::steady_clock::now();
  RunOptions run;
  run.changes = options.changes;
  for (uint64_t i = 0; i < starts; ++i) {
    run.seed = options.start + i * 100'000;
    run_trial(chosen(options), run, options.seeds, trial);
    missed += trial->clean;
    reached += trial->reached;
    needed.push_back(trial->clean ? options.seeds + 1 : trial->seeds);
    if (!trial->clean && how.empty()) {
      where = trial->simulation;
      how = trial->failure;
    }
    if (missed > starts / 2) break;  // the median is known
  }
  std::sort(needed.begin(), needed.end());
  const uint64_t median = needed[needed.size() / 2];
  const bool caught = missed <= starts / 2 && median <= options.seeds;
  std::string seeds;
  for (uint64_t each : needed)
    seeds += (seeds.empty() ? "" : ", ") +
             (each > options.seeds ? "> " + std::to_string(options.seeds) : std::to_string(each));
  if (!options.changes.theme.empty()) where += " " + options.changes.theme;
  std::printf("| %s | %s | %s | %s |\n", name.c_str(),
              caught ? (where + ": " + how.substr(0, how.find(':'))).c_str() : "**missed**",
              caught ? std::to_string(median).c_str() : "", seeds.c_str());
  std::fflush(stdout);
  std::fprintf(stderr, "%s: %.0f s, %llu clean seeds met its place; %s\n", name.c_str(),
               seconds_since(begin), static_cast<unsigned long long>(reached), how.c_str());
  return caught ? 0 : 1;
}

int minimize_seed(const RunnerOptions& options) {
  for (const Simulation& simulation : chosen(options)) {
    if (minimize(simulation, options.start, options.changes)) return 0;
  }
  return 1;
}

}  // namespace curve::sim
