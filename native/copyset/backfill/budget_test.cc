// How the rate of backfills follows the latency of clients.
#include "native/copyset/backfill/budget.h"

#include <gtest/gtest.h>

#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

struct Budget : testing::Test {
  // Runs a backfill that takes what it gets, beside a client whose latency in microseconds depends
  // on the backfill's rate in MiB/s. Returns that rate, as a mean of the last half.
  template <class LatencyAt>
  uint64_t run(uint64_t seconds, LatencyAt latency_at, bool backfills = true) {
    uint64_t bytes = 0;
    const bool has_turn = backfills && budget.take_turn();
    for (uint64_t left = seconds * 1000; left != 0; --left, now_ns += kMillisecond) {
      for (; has_turn && budget.take_bytes(kBlockBytes, now_ns, 16 * kMiB, false);
           budget.return_bytes(kBlockBytes))
        bytes += left <= seconds * 500 ? kBlockBytes : 0;
      if (source_is_slowed) budget.note_source_slowed();
      const uint64_t us = latency_at(backfills ? budget.bytes_per_second() / kMiB : 0);
      if (us != 0) reads.record_ns(us * 1000);
      budget.observe(now_ns, reads, {}, {});
    }
    if (has_turn) budget.return_turn();
    return bytes * 2 / seconds / kMiB;
  }
  static uint64_t undisturbed(uint64_t) { return 200; }

  BackfillBudget budget;
  base::Latency reads;
  uint64_t now_ns = 1000 * kMillisecond;
  bool source_is_slowed = false;
};

TEST_F(Budget, UsesWhatClientsLeaveFreeAndYieldsWhenTheirLatencyRises) {
  const auto queues_above_500 = [](uint64_t rate) { return rate > 500 ? 2 * rate : 200; };
  run(2, queues_above_500, false);
  const uint64_t rate = run(20, queues_above_500);
  EXPECT_GT(rate, 200u);
  EXPECT_LT(rate, 550u);
}

TEST_F(Budget, KeepsAFloorWhileClientsOfTheSourceAreSlowed) {
  source_is_slowed = true;
  EXPECT_NEAR(run(4, undisturbed), 32, 2);
}

TEST_F(Budget, RisesAgainAfterTheWorkloadHasBecomeSlower) {
  run(2, undisturbed, false);
  EXPECT_GT(run(16, [](uint64_t) { return 2000; }), 500u);
}

TEST_F(Budget, NeverExceedsTheSetting) {
  for (const uint64_t limit : {8, 100}) {
    budget.set_limits({.bytes_per_second = limit * kMiB}, now_ns);
    EXPECT_NEAR(run(4, [](uint64_t) { return 0; }), limit, 1);
  }
}

}  // namespace
}  // namespace curve::copyset
