#include "native/replica/history.h"

#include <algorithm>

#include "native/base/bytes.h"
#include "native/base/mutant.h"

namespace curve::replica {

void History::begin_run(uint64_t run, uint64_t sequence) {
  while (runs_.size() >= kRunsMax) runs_.erase(runs_.begin());
  runs_.push_back({run, sequence});
}

void History::begin_era(uint64_t seen_era, uint64_t wall_ns) {
  era_ = std::max({era_ + 1, seen_era + 1, wall_ns / 1000});
}

bool History::lacks(const Mark& mark, uint64_t sequence) const {
  if (mark.is_none() || mark.era < era_) return false;
  if (CURVE_MUTANT("r19_sequence_alone")) return mark.sequence > sequence;
  const auto run = std::ranges::find(runs_, mark.run, &Run::id);
  const auto next = run == runs_.end() ? runs_.begin() : run + 1;
  return mark.sequence > (next == runs_.end() ? sequence : next->after_sequence);
}

bool History::has_run_since(uint64_t run) const {
  const auto newest = std::span(runs_).last(std::min<size_t>(runs_.size(), 2));
  return std::ranges::find(newest, run, &Run::id) == newest.end();
}

std::vector<std::byte> History::encode() const {
  std::vector<std::byte> bytes;
  base::Writer writer(bytes);
  writer.put(era_);
  writer.put(reverted_at_ns_);
  for (const Run& run : runs_) writer.put(run);
  return bytes;
}

void History::decode(std::span<const std::byte> bytes) {
  base::Reader reader(bytes);
  era_ = reader.get<uint64_t>();
  reverted_at_ns_ = reader.get<uint64_t>();
  runs_.clear();
  while (reader.ok() && reader.left() >= sizeof(Run)) runs_.push_back(reader.get<Run>());
}

}  // namespace curve::replica
