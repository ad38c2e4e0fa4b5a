// How the rates of backfills and jobs follow the latency of clients.
#include "native/copyset/backfill/budget.h"

#include <gtest/gtest.h>

#include "native/copyset/backfill/job_pace.h"
#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

struct Budget : testing::Test {
  // Runs a backfill that takes what it gets, beside a client whose latency in microseconds depends
  // on the backfill's rate in MiB/s. Returns that rate, as a mean of the last half.
  template <class LatencyAt>
  uint64_t run(uint64_t seconds, LatencyAt latency_at, bool backfills = true) {
    uint64_t bytes = 0;
    job_bytes = {};
    const bool has_turn = backfills && budget.take_turn();
    for (uint64_t left = seconds * 1000; left != 0; --left, now_ns += kMillisecond) {
      for (; has_turn && budget.take_bytes(kBlockBytes, now_ns, 16 * kMiB, false);
           budget.return_bytes(kBlockBytes))
        bytes += left <= seconds * 500 ? kBlockBytes : 0;
      for (size_t i = 0; i < jobs.size(); ++i) {
        for (; jobs[i].resume_ns() <= now_ns; jobs[i].spend(kBlockBytes, 0, now_ns))
          job_bytes[i] += left <= seconds * 500 ? kBlockBytes : 0;
      }
      if (source_is_slowed) budget.note_source_slowed();
      const uint64_t us = latency_at((backfills ? budget.bytes_per_second() / kMiB : 0) +
                                     (jobs.empty() ? 0 : budget.job_bytes_per_second() / kMiB));
      if (us != 0) reads.record_ns(us * 1000);
      budget.observe(now_ns, reads, {}, {});
    }
    if (has_turn) budget.return_turn();
    return bytes * 2 / seconds / kMiB;
  }
  static uint64_t undisturbed(uint64_t) { return 200; }

  BackgroundBudget budget;
  std::vector<JobPace> jobs;            // each takes what it gets
  std::array<uint64_t, 2> job_bytes{};  // in the last half of a run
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

TEST_F(Budget, JobsShareWhatClientsLeaveFree) {
  const auto queues_above_500 = [](uint64_t rate) { return rate > 500 ? 2 * rate : 200; };
  run(2, queues_above_500, false);
  jobs = std::vector(2, JobPace(budget));
  run(20, queues_above_500, false);
  EXPECT_LT((job_bytes[0] + job_bytes[1]) / 10 / kMiB, 550u);
  for (const uint64_t bytes : job_bytes) EXPECT_GT(bytes / 10 / kMiB, 50u);
}

TEST_F(Budget, JobsLeaveAllButTheirFloorToABackfill) {
  const auto queues_above_500 = [](uint64_t rate) { return rate > 500 ? 2 * rate : 200; };
  run(2, queues_above_500, false);
  jobs.emplace_back(budget);
  run(4, queues_above_500, false);
  EXPECT_GT(run(20, queues_above_500), 200u);
  EXPECT_NEAR(job_bytes[0] / 10 / kMiB, 32, 2);
}

TEST_F(Budget, AFollowerAsksOnlyForTheSakeOfClientsOrABackfill) {
  StoreId leader;
  leader.bytes.fill(1);
  base::Latency appends;
  const auto asks_after = [&](uint64_t append_us) {
    budget.note_followed_job(leader);
    appends.record_ns(append_us * 1000);
    return budget.observe(now_ns += 100 * kMillisecond, {}, {}, appends) == std::vector{leader};
  };
  EXPECT_FALSE(asks_after(5000));
  budget.note_followed_write(now_ns);
  EXPECT_TRUE(asks_after(5000));
  EXPECT_FALSE(asks_after(5000));
  budget.note_served();
  EXPECT_TRUE(asks_after(5000));
}

}  // namespace
}  // namespace curve::copyset
