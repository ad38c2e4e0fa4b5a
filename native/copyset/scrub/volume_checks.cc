#include "native/copyset/scrub/volume_checks.h"

#include <algorithm>
#include <utility>

#include "native/base/placement.h"
#include "native/copyset/sectors/view.h"

namespace curve::copyset {

namespace {

// How many chunks with data, and how many empty ones, are compared at once. Their entries share the
// control queue with fences, which must not be crowded out (R12).
constexpr uint32_t kChecksAtOnce = 4, kEmptyAtOnce = 16, kInterruptionsMax = 64;

void add_once(std::vector<StoreId>& stores, const StoreId& store) {
  if (std::ranges::find(stores, store) == stores.end()) stores.push_back(store);
}

bool is_reported_missing(const CheckReport& report, const StoreId& store) {
  return std::ranges::any_of(report.differences, [&](const CheckReport::Difference& each) {
    return each.missing && each.store == store;
  });
}

bool has_region(const CheckRequest& request, uint32_t region) {
  return base::copyset_index(request.placement_id, region, request.copysets) ==
         static_cast<uint32_t>(request.copyset);
}

// How many of the chunks from `from` to before `end` lie in the request's copyset.
uint64_t count_chunks(const CheckRequest& request, uint64_t from, uint64_t end) {
  const uint64_t columns = request.layout.stripe_count,
                 row = columns * request.layout.region_chunks;
  uint64_t count = 0;
  for (uint64_t row_end = 0; from < end; from = row_end) {
    row_end = std::min(end, (from / row + 1) * row);
    for (uint64_t chunk = from; chunk < std::min(from + columns, row_end); ++chunk) {
      if (has_region(request, base::region_of(request.layout, static_cast<uint32_t>(chunk))))
        count += (row_end - chunk + columns - 1) / columns;
    }
  }
  return count;
}

}  // namespace

struct VolumeChecks::Check {
  CheckRequest request;
  CheckReport report;
  uint32_t next_chunk = 0, interruptions = 0;
  std::vector<LayerId> layers;   // from the top; each is checked as a whole, the last one first
  std::vector<ChunkKey> again;   // with the next tick
  std::vector<StoreId> excused;  // they have held it up, so it no longer waits for them
  LayerId top = 0;
  uint32_t running = 0;  // an empty chunk counts 1, another as many as make kEmptyAtOnce
  bool ended = false;
  std::function<void(CheckReport)> done;
};

// Each may end while one looks at them.
std::vector<std::shared_ptr<VolumeChecks::Check>> VolumeChecks::all_checks() const {
  std::vector<std::shared_ptr<Check>> out;
  for (const auto& [ticket, check] : checks_) out.push_back(check);
  return out;
}

void VolumeChecks::stop() {
  for (const auto& check : all_checks()) {
    if (check->report.code == Code::kOk) check->report.code = Code::kShuttingDown;
    check_next(check);
  }
}

void VolumeChecks::check_again() {
  for (const auto& check : all_checks()) {
    const std::vector<ChunkKey> again = std::exchange(check->again, {});
    if (again.empty()) continue;
    ++check->interruptions;
    for (const ChunkKey& chunk : again)
      if (!check_chunk(check, chunk)) break;
    check_next(check);
  }
}

void VolumeChecks::check(const CheckRequest& request, std::function<void(CheckReport)> done) {
  auto check = std::make_shared<Check>();
  check->request = request;
  check->done = std::move(done);
  const Copyset* copyset = copysets_.find_replica(request.copyset);
  if (!copyset || comparisons_.stopped()) {
    check->report.code = Code::kNoCopyset;
    return check->done(check->report);
  }
  raft::Group& raft = copyset->raft();
  check->report.leader = raft.leader();
  if (!copyset->is_led_here()) {
    check->report.code = Code::kNotLeader;
    return check->done(check->report);
  }
  check->layers = chain_of(*copyset, request.volume);
  check->top = check->layers.front();
  // Such a volume has never had a fence or a layer here, so its chunks are empty on every replica.
  if (copyset->is_closed(request.volume)) {
    check->report.chunks = count_chunks(request, 0, request.chunks);
    check->layers.clear();
  }
  checks_[request.ticket] = check;
  check_next(check);
}

// What was begun is waited for.
void VolumeChecks::cancel(uint64_t ticket) {
  const auto it = checks_.find(ticket);
  if (it != checks_.end()) it->second->report.code = Code::kCancelled;
}

void VolumeChecks::check_next(const std::shared_ptr<Check>& check) {
  const CheckRequest& request = check->request;
  while (check->running < kEmptyAtOnce && check->report.code == Code::kOk &&
         !check->layers.empty()) {
    if (check->next_chunk >= request.chunks) {
      check->layers.pop_back();
      check->next_chunk = 0;
      continue;
    }
    const uint32_t chunk = check->next_chunk++;
    const uint32_t region = base::region_of(request.layout, chunk), n = request.layout.stripe_count;
    const uint64_t row = uint64_t{n} * request.layout.region_chunks;  // a region of each column
    if (chunk % row == 0) {
      uint32_t column = 0;
      while (column < n && !has_region(request, region + column)) ++column;
      if (column == n) {
        check->next_chunk = static_cast<uint32_t>(std::min(chunk + row, uint64_t{request.chunks}));
        continue;
      }
    }
    if (!has_region(request, region)) continue;
    check_chunk(check, {check->layers.back(), chunk});
  }
  if (check->report.code != Code::kOk) check->again.clear();
  if (check->running || check->ended || !check->again.empty()) return;
  check->ended = true;
  const std::shared_ptr<Check> ended = check;  // which may be a reference to what goes now
  checks_.erase(request.ticket);
  ended->done(ended->report);
}

bool VolumeChecks::is_empty(const Copyset& copyset, const ChunkKey& chunk) const {
  for (uint16_t block = 0; block < kBlocksPerChunk; ++block)
    if (coverage_of(store_, copyset, chunk, block).data != 0) return false;
  return true;
}

bool VolumeChecks::check_chunk(const std::shared_ptr<Check>& check, const ChunkKey& key) {
  Copyset* copyset = copysets_.find_led(check->request.copyset);
  if (!copyset) {
    check->report.code = Code::kNotLeader;
    return false;
  }
  if (copyset->is_dropped(key.volume)) {  // meanwhile
    if (!check->layers.empty() && check->layers.back() == key.volume)
      check->next_chunk = check->request.chunks;
    return true;
  }
  const uint32_t counts = is_empty(*copyset, key) ? 1 : kEmptyAtOnce / kChecksAtOnce;
  check->running += counts;
  comparisons_.compare(
      *copyset, key, Comparison::Cause::kRequest, check,
      [this, check, counts](Comparison& comparison, Code code) {
        check->running -= counts;
        checked(check, comparison, code);
      },
      check->excused);
  return true;
}

// The chunks that are empty on every replica count as compared, so the cost of a check follows
// what is stored.
void VolumeChecks::skip_empty_chunks(Check& check, const Comparison& comparison) {
  if (check.layers.empty() || check.layers.back() != comparison.chunk.volume) return;
  uint32_t empty = comparison.answers.empty() ? 0 : kAllChunks;
  for (const auto& [store, answer] : comparison.answers)
    empty = std::min(empty, answer.empty_chunks);
  const uint64_t end =
      std::min(uint64_t{comparison.chunk.chunk} + empty, uint64_t{check.request.chunks});
  if (end <= check.next_chunk) return;
  if (comparison.chunk.volume == check.top)
    check.report.chunks += count_chunks(check.request, check.next_chunk, end);
  check.next_chunk = static_cast<uint32_t>(end);
}

void VolumeChecks::checked(const std::shared_ptr<Check>& check, Comparison& comparison, Code code) {
  CheckReport& report = check->report;
  // A replica was backfilled or restarted during the comparison, which is therefore repeated. If a
  // follower keeps doing that, the others are compared without it.
  const bool has_patience = check->interruptions < kInterruptionsMax;
  const bool by_follower = comparison.refuser && *comparison.refuser != store_.id;
  if (by_follower && !has_patience) add_once(check->excused, *comparison.refuser);
  if (code == Code::kBusy && !comparisons_.stopped() && report.code == Code::kOk &&
      (has_patience || by_follower)) {
    check->again.push_back(comparison.chunk);
    comparisons_.look_soon();
    return;
  }
  if (code != Code::kOk) {
    report.code = code;
    return check_next(check);
  }
  report.chunks += comparison.chunk.volume == check->top;
  skip_empty_chunks(*check, comparison);
  report.replicas = std::max<uint64_t>(report.replicas, comparison.members.size());
  // Each further chunk would wait as long for a follower that lags.
  for (const StoreId& member : comparison.awaited)
    if (member != store_.id && !comparison.answers.contains(member))
      add_once(check->excused, member);
  const Digests wanted = Comparisons::most(comparison, store_.id);
  for (const StoreId& member : comparison.members) {
    CheckReport::Difference difference;
    difference.store = member;
    difference.chunk = comparison.chunk.chunk;
    const auto answer = comparison.answers.find(member);
    difference.missing = answer == comparison.answers.end();
    if (difference.missing && is_reported_missing(report, member)) continue;
    if (!difference.missing) {
      for (uint32_t block = 0; block < kBlocksPerChunk; ++block)
        difference.blocks += answer->second.digests[block] != wanted[block];
      difference.damaged_blocks = answer->second.damaged_blocks;
    }
    if (difference.missing || difference.blocks || difference.damaged_blocks)
      report.differences.push_back(difference);
  }
  check_next(check);
}

}  // namespace curve::copyset
