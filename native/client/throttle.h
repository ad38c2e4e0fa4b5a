// Enforces the I/O limits of one attachment with token buckets (docs/guides/volumes.md). It holds
// requests and says which of them may send its next piece. It knows neither pieces nor timers: the
// caller passes the time in.
//
// A piece may go while none of its buckets is in debt, and is paid for afterwards. A request of any
// size therefore makes progress, and a bucket's debt is at most one piece.
// Invariants: reads leave in the order of their arrival, and so do changes. The two take turns, and
// a limit on only one of them never delays the other. Thread: the loop's. No allocation.
#pragma once

#include <array>
#include <cstdint>

#include "native/base/list.h"
#include "native/client/block_device.h"

namespace curve::client {

// This attachment's part of the volume's limits, per second. 0 means no limit.
struct QosLimits {
  enum Scope : uint8_t { kTotal, kReads, kWrites, kScopes };
  std::array<double, kScopes> iops{}, bandwidth{};
  uint64_t burst_seconds = 0;
};

class Throttle {
 public:
  // Credit and debt carry over, so repeating the same limits grants nothing.
  void set_limits(const QosLimits& limits, uint64_t now_ns);
  // True also after the limits were removed, until the held requests have left.
  bool applies_to(const IoRequest& request) const {
    return (limited_ || holds_any()) && !is_status(request.type);
  }
  bool holds_any() const { return !reads_.empty() || !writes_.empty(); }
  // The caller unlinks the request when it has no further piece.
  void hold(IoRequest* request);
  // The request that may send a piece now, or null.
  IoRequest* next(uint64_t now_ns);
  // Pays for a piece with `bytes` of data. Only a request's first piece counts as an operation.
  void charge(const IoRequest& request, bool is_first, uint64_t bytes);
  // When to call next() again after it has returned null. Requires holds_any().
  uint64_t due_ns();
  // Removes a held request regardless of the limits; null if there is none.
  IoRequest* pop();

 private:
  struct Bucket {
    double rate = 0, capacity = 0;
    double tokens = 0;  // negative: debt. Invariant: 0 while `rate` is 0
    void set(double new_rate, double burst_seconds);
    void refill(double seconds);
    void take(double amount) { tokens -= rate > 0 ? amount : 0; }
    double debt_seconds() const { return tokens < 0 ? -tokens / rate : 0; }
  };

  void refill(uint64_t now_ns);
  double wait_seconds(const IoRequest* request) const;  // infinite for null

  bool limited_ = false;
  bool reads_first_ = true;
  base::List<IoRequest> reads_, writes_;
  uint64_t refilled_ns_ = 0;
  std::array<Bucket, QosLimits::kScopes> operations_, bytes_;
};

}  // namespace curve::client
