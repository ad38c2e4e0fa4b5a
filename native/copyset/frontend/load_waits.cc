#include "native/copyset/frontend/load_waits.h"

#include <bit>
#include <optional>
#include <utility>

#include "native/copyset/sectors/view.h"

namespace curve::copyset {

namespace {

// A report may be lost, and the metaservers or the loader may have restarted.
constexpr uint64_t kRepeatMissesNs = 500'000'000;
constexpr uint64_t kStalledBasesMax = 4;  // together they use up the store's limits

// The range from the first to the last of these sectors that is not loaded.
std::optional<Miss> find_miss(const Store& store, const Request& request, uint32_t first,
                              uint32_t sectors) {
  const Layer* top = request.copyset->layers.named(request.body.volume);
  if (!top || !top->root().expects(request.body.chunk)) return std::nullopt;
  uint32_t begin = 0, end = 0;
  for (uint32_t block = first / kSectorsPerBlock; block * kSectorsPerBlock < first + sectors;
       ++block) {
    const BlockView view = view_through(store, *request.copyset, top, request.body.chunk, block,
                                        mask_in_block(first, sectors, block));
    if (view.missing == 0) continue;
    if (end == 0) begin = block * kSectorsPerBlock + std::countr_zero(view.missing);
    end = block * kSectorsPerBlock + std::bit_width(view.missing);
  }
  if (end == 0) return std::nullopt;
  return Miss{top->root().id, request.body.chunk, begin * kSectorBytes,
              (end - begin) * kSectorBytes};
}

}  // namespace

LoadWaits::LoadWaits(const Store& store, RequestRouter& router, Sessions& sessions)
    : store_(store), router_(router), sessions_(sessions) {
  bind_timer<&LoadWaits::poll>(poll_timer_, this);
  bind_timer<&LoadWaits::repeat_misses>(repeat_timer_, this);
}

LoadWaits::~LoadWaits() {
  if (poll_timer_.armed()) store_.loop.disarm(&poll_timer_);
  if (repeat_timer_.armed()) store_.loop.disarm(&repeat_timer_);
}

LoadWaits::Key LoadWaits::key_of(const Request& request) {
  return {request.copyset->id, request.miss.chunk, request.miss.offset_bytes, request.load_wait};
}

bool LoadWaits::would_wait(const Request& read) const {
  return read.copyset->layers.is_loading() &&
         find_miss(store_, read, read.first_sector(), read.sector_count());
}

// A request that finds no room reports its miss too, so that a later try finds the data.
bool LoadWaits::take_if_missing(Request* request, uint32_t first_sector, uint32_t sectors) {
  const std::optional<Miss> miss = find_miss(store_, *request, first_sector, sectors);
  if (!miss) return false;
  if (!std::exchange(request->miss, *miss).contains(*miss)) {
    ++store_.counters.load_misses;
    unreported_.push_back(*miss);
    poll_soon();
  }
  if (!request->session || !has_room(*request)) {
    router_.answer(request, Code::kBusy);
    return true;
  }
  request->read.buffer = {};
  request->load_wait = ++arrivals_;
  waiting_.emplace(key_of(*request), request);
  Use& use = by_base_[miss->base];
  ++use.requests;
  use.bytes += request->payload.size();
  bytes_ += request->payload.size();
  if (!repeat_timer_.armed()) store_.loop.arm(&repeat_timer_, store_.now_ns() + kRepeatMissesNs);
  if (!CURVE_MUTANT("r17_waiting_reads_fill_the_session")) sessions_.stop_holding(request);
  return true;
}

bool LoadWaits::has_room(const Request& request) const {
  const ServerOptions& options = store_.options;
  const auto found = by_base_.find(request.miss.base);
  const Use use = found != by_base_.end() ? found->second : Use{};
  return use.requests < options.waiting_requests_max &&
         waiting_.size() < options.waiting_requests_max * kStalledBasesMax &&
         use.bytes + request.payload.size() <= options.waiting_bytes_max / kStalledBasesMax &&
         bytes_ + request.payload.size() <= options.waiting_bytes_max;
}

void LoadWaits::remove(Request* request) {
  waiting_.erase(key_of(*request));
  woken_.erase(std::exchange(request->load_wait, 0));
  Use& use = by_base_.at(request->miss.base);
  use.bytes -= request->payload.size();
  bytes_ -= request->payload.size();
  if (--use.requests == 0) by_base_.erase(request->miss.base);
}

// An answer may end other requests, so each step finds its place in the map again.
void LoadWaits::fail(VolumeId base) {
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    const auto [key, request] = *at++;
    if (request->miss.base != base || woken_.contains(request->load_wait)) continue;
    remove(request);
    router_.answer(request, Code::kNotLoaded);
    at = waiting_.upper_bound(key);
  }
}

// ---- waking

void LoadWaits::wake_for(const Copyset& copyset, const replica::Entry& entry) {
  if (entry.type != raft::EntryType::kData || command_type(entry.head) == CommandType::kDigest)
    return;
  const auto range = decode_range(entry.head);
  if (!range) {  // a fence, or the end of a load
    if (!CURVE_MUTANT("liveness_fence_wakes_no_load_wait")) wake_all(copyset);
    return;
  }
  const uint32_t begin = range->first_sector * kSectorBytes;
  const Key first{copyset.id, range->chunk, begin - std::min(begin, kIoBytesMax), 0};
  const Key end{copyset.id, range->chunk, begin + range->sectors * kSectorBytes, 0};
  for (auto at = waiting_.lower_bound(first); at != waiting_.end() && at->first < end; ++at) {
    Request* request = at->second;
    if (request->miss.end_bytes() > begin &&
        (range->volume == request->miss.base || range->volume == request->body.volume))
      wake(request);
  }
}

void LoadWaits::wake_all(const Copyset& copyset) {
  for (auto at = waiting_.lower_bound({copyset.id, 0, 0, 0});
       at != waiting_.end() && at->second->copyset == &copyset; ++at)
    wake(at->second);
}

void LoadWaits::wake(Request* request) {
  woken_.emplace(request->load_wait, request);
  poll_soon();
}

// Each read takes its buffer now, so it must fit into its session's share again.
void LoadWaits::dispatch_woken() {
  for (auto at = woken_.begin(); at != woken_.end();) {
    const auto [arrival, request] = *at++;
    if (sessions_.exceeds_share(*request->session)) continue;
    remove(request);
    sessions_.hold(request, request->body.bytes);
    router_.dispatch(request);
    at = woken_.upper_bound(arrival);
  }
}

// ---- reporting

void LoadWaits::poll_soon() {
  if (!poll_timer_.armed()) store_.loop.arm(&poll_timer_, store_.now_ns());
}

void LoadWaits::poll() {
  dispatch_woken();
  if (unreported_.empty()) return;
  std::vector<Miss> misses = std::exchange(unreported_, {});
  if (report_) report_(std::move(misses));
}

void LoadWaits::repeat_misses() {
  if (waiting_.empty()) return;
  for (const auto& [key, request] : waiting_) {
    const bool listed = !unreported_.empty() && unreported_.back().contains(request->miss);
    if (!listed && !woken_.contains(request->load_wait)) unreported_.push_back(request->miss);
  }
  store_.loop.arm(&repeat_timer_, store_.now_ns() + kRepeatMissesNs);
  poll();
}

}  // namespace curve::copyset
