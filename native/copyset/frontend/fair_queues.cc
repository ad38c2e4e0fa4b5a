#include "native/copyset/frontend/fair_queues.h"

#include <algorithm>
#include <utility>

namespace curve::copyset {

namespace {

constexpr uint64_t kContendedNs = 200'000'000;  // after another volume's write
constexpr uint64_t kIntervalNs = 50'000'000;

// A volume may always have this much on its way, so that one write travels while another is stored.
constexpr uint64_t kWindowBytesMin = 128u << 10, kWindowWritesMin = 2;
// The queues may add this much to the latency of a write, or half of that latency if that is more.
// A fast disk reaches its full rate with less.
constexpr uint64_t kQueueNs = 1'000'000;
// Latencies are means of at least so many writes, because single ones vary several times over.
constexpr uint64_t kRoundWritesMin = 16;
// The window starts small again this often, to measure the latency without a queue.
constexpr uint64_t kProbeNs = 5'000'000'000;

uint64_t cost_of(const Request& request) {
  return request.type == wire::FrameType::kWrite ? request.body.bytes : 0;
}

}  // namespace

FairQueues::FairQueues(const Store& store, RequestRouter& router) : store_(store), router_(router) {
  bind_timer<&FairQueues::wake>(timer_, this);
}

FairQueues::~FairQueues() {
  if (timer_.armed()) store_.loop.disarm(&timer_);
}

void FairQueues::note_writer(VolumeId volume) {
  if (std::exchange(last_writer_, volume) != volume && last_write_ns_ != 0)
    contended_until_ns_ = last_write_ns_ + kContendedNs;
  last_write_ns_ = store_.now_ns();
}

bool FairQueues::is_contended() const {
  return store_.options.fair_queues && store_.now_ns() < contended_until_ns_;
}

bool FairQueues::enter(Request* request) {
  if (std::exchange(request->turn.has_entered, true)) return true;
  note_writer(request->body.volume);
  if (lanes_.empty() && !is_contended()) return true;
  forget_old_writes();
  if (store_.now_ns() >= probe_at_ns_) {
    probe_at_ns_ = store_.now_ns() + kProbeNs;
    window_bytes_ = kWindowBytesMin;
    least_ns_ = {UINT64_MAX, least_ns_[0]};
  }
  if (!is_contended() && !lanes_.contains(request->body.volume)) return true;
  Lane& lane = lanes_[request->body.volume];
  if (lane.waiting.empty() && has_room(lane, *request)) {
    pass(lane, request);
    return true;
  }
  ++store_.counters.waited_for_turn;
  lane.waiting.push_back(request);
  request->turn.is_waiting = true;
  if (!timer_.armed()) store_.loop.arm(&timer_, (interval_ + 1) * kIntervalNs);
  return false;
}

bool FairQueues::has_room(const Lane& lane, const Request& request) const {
  const auto& [one, other] = lane.loads;
  return !is_contended() || one.writes + other.writes < kWindowWritesMin ||
         one.bytes + other.bytes + cost_of(request) <= window_bytes_;
}

void FairQueues::pass(Lane& lane, Request* request) {
  if (!is_contended()) return;
  request->turn.passed_ns = store_.now_ns();
  lane.loads[interval_ % 2].bytes += cost_of(*request);
  ++lane.loads[interval_ % 2].writes;
}

void FairQueues::leave(Request* request) {
  const WriteTurn turn = std::exchange(request->turn, {});
  if (!turn.is_waiting && turn.passed_ns == 0) return;
  forget_old_writes();
  const auto found = lanes_.find(request->body.volume);
  if (found == lanes_.end()) return;
  Lane& lane = found->second;
  if (turn.is_waiting) {
    lane.waiting.erase(std::ranges::find(lane.waiting, request));
  } else if (const uint64_t interval = turn.passed_ns / kIntervalNs; interval + 1 >= interval_) {
    lane.loads[interval % 2].bytes -= cost_of(*request);
    --lane.loads[interval % 2].writes;
  }
  if (!lane.waiting.empty()) {
    round_.was_full = true;
    store_.loop.arm(&timer_, store_.now_ns());  // the caller is in the middle of its work
  }
  if (request->proposed) adjust_window(store_.now_ns() - turn.passed_ns);
}

void FairQueues::forget_old_writes() {
  const uint64_t interval = store_.now_ns() / kIntervalNs;
  if (interval == interval_) return;
  const bool is_next = std::exchange(interval_, interval) + 1 == interval;
  for (auto at = lanes_.begin(); at != lanes_.end();) {
    Lane& lane = at->second;
    lane.loads[interval % 2] = {};
    if (!is_next) lane.loads = {};
    const bool is_idle = lane.waiting.empty() && lane.loads[(interval + 1) % 2].writes == 0;
    at = is_idle ? lanes_.erase(at) : std::next(at);
  }
}

// Once for each round of writes, the window is scaled by the allowed latency over the measured one.
void FairQueues::adjust_window(uint64_t latency_ns) {
  round_.sum_ns += latency_ns;
  ++round_.writes;
  if (store_.now_ns() < round_.end_ns || round_.writes < kRoundWritesMin) return;
  const uint64_t mean_ns = std::max<uint64_t>(round_.sum_ns / round_.writes, 1);
  least_ns_[0] = std::min(least_ns_[0], mean_ns);
  const uint64_t least_ns = std::ranges::min(least_ns_);
  const uint64_t allowed_ns = least_ns + std::max(kQueueNs, least_ns / 2);
  const uint64_t percent = std::clamp<uint64_t>(100 * allowed_ns / mean_ns, 50, 150);
  if (percent < 100 || round_.was_full) {
    window_bytes_ = std::max(kWindowBytesMin, std::min(window_bytes_ * percent / 100,
                                                       store_.options.sessions_bytes_max));
  }
  round_ = {.end_ns = store_.now_ns() + mean_ns};
}

// Dispatching a write can end any request. It erases no lane, because the time does not change
// within a turn of the loop.
void FairQueues::wake() {
  forget_old_writes();
  bool is_waited_for = false;
  for (auto& [volume, lane] : lanes_) {
    while (!lane.waiting.empty() && has_room(lane, *lane.waiting.front())) {
      Request* request = lane.waiting.front();
      lane.waiting.pop_front();
      request->turn.is_waiting = false;
      pass(lane, request);
      router_.dispatch(request);
    }
    is_waited_for |= !lane.waiting.empty();
  }
  if (is_waited_for && !timer_.armed()) store_.loop.arm(&timer_, (interval_ + 1) * kIntervalNs);
}

}  // namespace curve::copyset
