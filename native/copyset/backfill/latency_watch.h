// LatencyWatch tells whether background work slows one kind of foreground operation down. It
// compares the mean latency of the last periods with what is usual without that work.
//
// Background work can outlast the workload that it began with. If the latency stays raised although
// that work has had time to fall to its lowest rate, it therefore becomes the usual one.
#pragma once

#include <cstdint>
#include <numeric>
#include <utility>

#include "native/base/latency.h"

namespace curve::copyset {

class LatencyWatch {
 public:
  // `total` counts all operations since the start. Those of a period without clients are ignored.
  void period_ended(const base::Latency& total, bool had_background, bool had_clients = true) {
    const uint64_t count = std::accumulate(total.counts.begin(), total.counts.end(), uint64_t{0});
    const auto operations = static_cast<double>(count - std::exchange(count_, count));
    const auto sum_us = static_cast<double>(total.sum_us - std::exchange(sum_us_, total.sum_us));
    if (operations == 0 || !had_clients) {
      raised_for_ = 0;
      return;
    }
    const double mean_us = sum_us / operations;
    recent_us_ = recent_us_ == 0 ? mean_us : (recent_us_ + mean_us) / 2;
    if (!had_background || raised_for_ >= kRaisedPeriodsMax) {
      usual_us_ = usual_us_ == 0 ? recent_us_ : usual_us_ + (recent_us_ - usual_us_) / 4;
    } else if (recent_us_ < usual_us_) {
      usual_us_ += (recent_us_ - usual_us_) / 16;
    }
    const bool raised = had_background && recent_us_ > usual_us_ * kTolerated + kToleratedUs;
    raised_for_ = raised ? raised_for_ + 1 : 0;
  }
  bool is_raised() const { return raised_for_ != 0; }

 private:
  static constexpr double kTolerated = 1.25, kToleratedUs = 20;
  static constexpr uint32_t kRaisedPeriodsMax = 20;
  uint64_t count_ = 0, sum_us_ = 0;
  double recent_us_ = 0, usual_us_ = 0;
  uint32_t raised_for_ = 0;  // periods in a row
};

}  // namespace curve::copyset
