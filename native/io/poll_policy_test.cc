#include "native/io/poll_policy.h"

#include <gtest/gtest.h>

namespace curve::io {
namespace {

constexpr int64_t kUs = 1000, kMs = 1000 * kUs, kSecond = 1000 * kMs, kWindow = 400 * kUs;

// A loop in virtual time.
struct Waiter {
  PollPolicy policy{kWindow};
  int64_t now = 100 * kSecond;

  // Returns whether it has polled. `delay` is what a yield takes.
  bool wait(int64_t length, int64_t work = 5 * kUs, int64_t delay = kUs) {
    now += work;
    const bool polls = policy.begin_wait(now) > 0;
    if (polls) policy.looked(delay, length <= kWindow);
    now += polls ? std::max(length, delay) : length;
    policy.end_wait(now);
    return polls;
  }
  int polls_in(int count, int64_t length, int64_t work = 5 * kUs) {
    int polls = 0;
    for (int i = 0; i < count; ++i) polls += wait(length, work) ? 1 : 0;
    return polls;
  }
};

TEST(PollPolicy, PollsWhileRequestsFollowEachOther) {
  Waiter loop;
  EXPECT_GT(loop.polls_in(1000, 80 * kUs), 950);
}

TEST(PollPolicy, AWindowOfZeroTurnsItOff) {
  Waiter loop{.policy = PollPolicy(0)};
  EXPECT_EQ(loop.polls_in(1000, 0), 0);
}

TEST(PollPolicy, DoesNotPollForSingleRequests) {
  Waiter loop;
  for (int request = 0; request < 1000; ++request) {
    ASSERT_EQ(loop.polls_in(7, 50 * kUs) + loop.polls_in(1, 10 * kMs), 0);
  }
}

TEST(PollPolicy, BridgesOneLongWaitAndStopsAfterAFew) {
  Waiter loop;
  loop.polls_in(100, 80 * kUs);
  loop.wait(kSecond);
  EXPECT_EQ(loop.polls_in(10, 80 * kUs), 10);
  EXPECT_LE(loop.polls_in(1000, kSecond), 5);
}

TEST(PollPolicy, DoesNotPollBetweenLargeBatches) {
  Waiter loop;
  EXPECT_EQ(loop.polls_in(1000, 20 * kUs, 100 * kUs), 0);
  EXPECT_GT(loop.polls_in(1000, 20 * kUs), 950);
}

TEST(PollPolicy, StaysOffWhileAQuotaStallsItsWork) {
  Waiter loop;
  loop.polls_in(100, 80 * kUs);
  for (int period = 0; period < 300; ++period) {
    ASSERT_EQ(loop.polls_in(1, 80 * kUs, 50 * kMs) + loop.polls_in(600, 80 * kUs), 0);
  }
}

TEST(PollPolicy, GoesOnDespiteRareDelays) {
  Waiter loop;
  loop.polls_in(100, 80 * kUs);
  for (int round = 0; round < 100; ++round) {
    loop.wait(80 * kUs, 5 * kUs, 3 * kMs);
    ASSERT_EQ(loop.polls_in(1000, 80 * kUs), 1000);
  }
}

// A time slice of another program after every tenth yield, and a quota that ends after 300.
TEST(PollPolicy, LosesLittleToDelaysAndResumesAfterThem) {
  for (const auto& [every, delay] : {std::pair{10, 3 * kMs}, std::pair{300, 50 * kMs}}) {
    Waiter loop;
    const int64_t began = loop.now;
    int64_t lost = 0;
    for (int polls = 1; loop.now < began + 60 * kSecond;) {
      const bool is_late = polls % every == 0;
      if (!loop.wait(80 * kUs, 5 * kUs, is_late ? delay : kUs)) continue;
      ++polls;
      lost += is_late ? delay : 0;
    }
    EXPECT_LT(lost, (loop.now - began) / 100);
    loop.wait(11 * kSecond);
    EXPECT_GT(loop.polls_in(1000, 80 * kUs), 950);
  }
}

}  // namespace
}  // namespace curve::io
