// PollPolicy decides whether the event loop polls before it sleeps
// (docs/decisions/0002-event-loop.md). Polling saves the wake-up of an idle processor, and pays
// only while all of these hold:
//
// - Nearly all waits end within the window. Otherwise the loop would poll in vain.
// - The loop works little between two waits. Otherwise a wake-up is a small part of its time, and
//   sleeping collects larger batches.
// - The thread gets its processor back soon after it has yielded. On a busy host it waits for
//   another program's time slice, and under a CPU quota for the next period.
//
// The last rule is an account. A poll that finds work earns a wake-up's time, and a late look
// costs its delay. So does a stall during work, because a quota mostly runs out there. Only time
// repays a debt, so trying again costs at most 1/kRefillDivisor of it.
// Pure; one thread.
#pragma once

#include <algorithm>
#include <cstdint>

namespace curve::io {

class PollPolicy {
 public:
  explicit PollPolicy(int64_t window_ns = 0) : window_ns_(window_ns) {}

  // Returns for how long the loop polls in this wait; 0 if it sleeps at once.
  int64_t begin_wait(int64_t now_ns) {
    earn((now_ns - began_ns_) / kRefillDivisor);
    const int64_t worked_ns = ended_ns_ == 0 ? 0 : now_ns - ended_ns_;
    if (worked_ns > kStallNs) earn(-worked_ns);
    work_ns_ += (std::min(worked_ns, 4 * kWorkNsMax) - work_ns_) / kWorkWeight;
    began_ns_ = now_ns;
    const bool pays = score_ >= kScoreMax / 2 && work_ns_ <= kWorkNsMax && credit_ns_ > 0;
    return pays ? window_ns_ : 0;
  }
  // The loop has looked for work, `delay_ns` after its previous look.
  void looked(int64_t delay_ns, bool has_found) {
    if (delay_ns > kLateNs) {
      earn(-delay_ns);
    } else if (has_found) {
      earn(kWakeUpNs);
    }
  }
  void end_wait(int64_t now_ns) {
    ended_ns_ = now_ns;
    const int change = now_ns - began_ns_ <= window_ns_ ? 1 : -kLongWaitPenalty;
    score_ = std::clamp(score_ + change, 0, kScoreMax);
  }

 private:
  static constexpr int kScoreMax = 64, kLongWaitPenalty = 8;
  static constexpr int64_t kWorkNsMax = 30'000, kWorkWeight = 16;
  static constexpr int64_t kLateNs = 200'000, kWakeUpNs = 5'000, kRefillDivisor = 200;
  static constexpr int64_t kStallNs = 10'000'000;
  // The credit bridges single delays, and the debt limits a pause to 10 s.
  static constexpr int64_t kCreditNsMax = 10'000'000, kDebtNsMax = 50'000'000;

  void earn(int64_t ns) { credit_ns_ = std::clamp(credit_ns_ + ns, -kDebtNsMax, kCreditNsMax); }

  int64_t window_ns_;
  int64_t began_ns_ = 0, ended_ns_ = 0;  // of the last wait
  int64_t work_ns_ = 0;                  // a moving mean
  int64_t credit_ns_ = 0;
  int score_ = 0;
};

}  // namespace curve::io
