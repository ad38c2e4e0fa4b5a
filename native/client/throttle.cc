// See throttle.h.
#include "native/client/throttle.h"

#include <algorithm>
#include <limits>

namespace curve::client {
namespace {

// Even without a burst, a bucket holds this much, so that a client which was not scheduled for a
// moment still reaches its limit.
constexpr double kCapacitySecondsMin = 0.1;
// At high rates, one wake-up releases several requests, which then share a send.
constexpr double kWaitSecondsMin = 200e-6;
constexpr double kWaitSecondsMax = 60;  // keeps the deadline in range at any rate

QosLimits::Scope scope_of(const IoRequest& request) {
  return request.type == IoType::kRead ? QosLimits::kReads : QosLimits::kWrites;
}

}  // namespace

void Throttle::Bucket::set(double new_rate, double burst_seconds) {
  capacity = new_rate * std::max(burst_seconds, kCapacitySecondsMin);
  tokens = rate > 0 && new_rate > 0 ? std::min(tokens, capacity) : new_rate * burst_seconds;
  rate = new_rate;
}

void Throttle::Bucket::refill(double seconds) {
  tokens = std::min(capacity, tokens + rate * seconds);
}

void Throttle::set_limits(const QosLimits& limits, uint64_t now_ns) {
  refill(now_ns);
  limited_ = false;
  const auto burst_seconds = static_cast<double>(limits.burst_seconds);
  for (size_t scope = 0; scope < QosLimits::kScopes; ++scope) {
    operations_[scope].set(limits.iops[scope], burst_seconds);
    bytes_[scope].set(limits.bandwidth[scope], burst_seconds);
    limited_ = limited_ || limits.iops[scope] > 0 || limits.bandwidth[scope] > 0;
  }
}

void Throttle::hold(IoRequest* request) {
  (request->type == IoType::kRead ? reads_ : writes_).push_back(request);
}

IoRequest* Throttle::next(uint64_t now_ns) {
  refill(now_ns);
  const bool may_read = wait_seconds(reads_.front()) == 0;
  const bool may_write = wait_seconds(writes_.front()) == 0;
  if (may_read && (reads_first_ || !may_write)) return reads_.front();
  return may_write ? writes_.front() : nullptr;
}

void Throttle::charge(const IoRequest& request, bool is_first, uint64_t bytes) {
  for (const auto scope : {QosLimits::kTotal, scope_of(request)}) {
    if (is_first) operations_[scope].take(1);
    bytes_[scope].take(static_cast<double>(bytes));
  }
  reads_first_ = request.type != IoType::kRead;
}

uint64_t Throttle::due_ns() {
  const double seconds = std::min(wait_seconds(reads_.front()), wait_seconds(writes_.front()));
  const double wait_ns = std::clamp(seconds, kWaitSecondsMin, kWaitSecondsMax) * 1e9;
  return refilled_ns_ + static_cast<uint64_t>(wait_ns) + 1;
}

IoRequest* Throttle::pop() { return reads_.empty() ? writes_.pop_front() : reads_.pop_front(); }

void Throttle::refill(uint64_t now_ns) {
  if (now_ns <= refilled_ns_) return;
  const double seconds = static_cast<double>(now_ns - refilled_ns_) / 1e9;
  refilled_ns_ = now_ns;
  for (Bucket& bucket : operations_) bucket.refill(seconds);
  for (Bucket& bucket : bytes_) bucket.refill(seconds);
}

double Throttle::wait_seconds(const IoRequest* request) const {
  if (!request) return std::numeric_limits<double>::infinity();
  double seconds = 0;
  for (const auto scope : {QosLimits::kTotal, scope_of(*request)}) {
    if (request->split_bytes == 0) seconds = std::max(seconds, operations_[scope].debt_seconds());
    seconds = std::max(seconds, bytes_[scope].debt_seconds());
  }
  return seconds;
}

}  // namespace curve::client
