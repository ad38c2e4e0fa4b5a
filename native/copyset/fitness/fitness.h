// Fitness decides whether this store should lead. Beats prove only that small frames pass between
// stores, so a leader with a bad link or a slow disk would keep its lease while its clients wait.
//
// The store is unfit when a client reaches it much worse than its followers (client/link_tests.h),
// when its disk is much slower than those of its peers, or when it loses its leadership again and
// again. Each judgement compares with peers, so a fault that all share moves nothing. An unfit
// store abdicates, and tells its peers to avoid it. It stays unfit for a probation after the last
// sign of the fault. The probation doubles with each relapse, which bounds how often leadership
// moves, even for a client that complains falsely (docs/decisions/0031-unfit-leaders.md).
//
// No promise depends on any of this: it only chooses among the leaders that Raft allows.
#pragma once

#include <functional>
#include <map>
#include <span>
#include <vector>

#include "native/copyset/fitness/disk_gauge.h"
#include "native/copyset/fitness/messages.h"
#include "native/copyset/state/copyset.h"
#include "native/wire/connection.h"

namespace curve::copyset {

class Fitness {
 public:
  // `on_slow_jobs` runs when a peer has called ask_to_slow_jobs() for this store.
  Fitness(const Store& store, std::function<void()> on_slow_jobs)
      : store_(store), gauge_(store), on_slow_jobs_(std::move(on_slow_jobs)) {}

  void poll();  // each turn
  // A client of `volume` reaches this store well, and another member of the copyset badly.
  void on_complaint(const Copyset& copyset, const StoreId& accused, VolumeId volume);
  // The merges or flattenings of these leaders are a burden to this store (backfill/budget.h).
  void ask_to_slow_jobs(std::span<const StoreId> leaders) {
    for (const StoreId& leader : leaders) send(leader, FitnessKind::kSlowJobs, 0);
  }
  void on_frame(wire::Connection* connection, const wire::Frame& frame);

  Unfitness status() const { return is_unfit() ? status_ : Unfitness{}; }
  bool idle() const { return !gauge_.is_testing(); }

 private:
  bool is_unfit() const { return store_.now_ns() < unfit_until_ns_; }
  void declare(const Unfitness& finding);
  void announce();
  void abdicate();
  void count_depositions();
  void begin_comparison();
  void judge_disk();
  void answer_questions();
  bool send(const StoreId& peer, FitnessKind kind, uint64_t value);

  const Store store_;
  DiskGauge gauge_;
  std::function<void()> on_slow_jobs_;
  uint64_t polled_ns_ = 0;

  Unfitness status_;
  uint64_t unfit_until_ns_ = 0, probation_ns_ = 0, announced_ns_ = 0;

  uint64_t depositions_ = 0, deposed_ns_ = 0;
  uint32_t recent_depositions_ = 0;

  uint64_t compared_ns_ = 0;                  // when the last comparison of disks began
  std::map<StoreId, uint64_t> peer_read_ns_;  // of the one that runs; UINT64_MAX: no answer yet
  std::vector<StoreId> asking_;               // peers that wait for this store's test
};

}  // namespace curve::copyset
