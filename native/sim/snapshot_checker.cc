#include "native/sim/snapshot_checker.h"

#include <algorithm>
#include <map>

namespace curve::sim {

namespace {

constexpr uint64_t kPartUnitsMax = 512;

std::string name_of(const Snapshot& snapshot) {
  return "snapshot " + std::to_string(snapshot.id) + " of volume " +
         std::to_string(snapshot.source->volume);
}

}  // namespace

bool Snapshot::is_known() const {
  return std::ranges::none_of(parts, [](const Part& part) { return part.stamps.empty(); });
}

uint64_t Snapshot::stamp_at(uint64_t unit) const {
  const auto part = std::ranges::partition_point(
      parts, [unit](const Part& each) { return each.range.first + each.range.count <= unit; });
  if (part == parts.end() || unit < part->range.first) return 0;
  return part->stamps[unit - part->range.first];
}

Snapshot& SnapshotChecker::add(Snapshot snapshot) {
  std::vector<Window> windows = snapshot.windows;
  std::ranges::stable_sort(windows, {}, &Window::first);
  uint64_t next = 0;
  for (const Window& window : windows) {
    const uint64_t end = window.first + window.count;
    for (next = std::max(next, window.first); next < end; next += snapshot.parts.back().range.count)
      snapshot.parts.push_back({{next, std::min(kPartUnitsMax, end - next)}, {}});
  }
  return *snapshots_.emplace_back(std::make_unique<Snapshot>(std::move(snapshot)));
}

void SnapshotChecker::read(const Snapshot& snapshot, Snapshot::Part& part, Window range,
                           std::span<const std::byte> bytes) {
  ++verdict_.counts["snapshot_reads"];
  const std::vector<uint64_t> stamps = stamps_in(range.first, bytes);
  if (part.stamps.empty()) part.stamps = stamps;
  for (uint64_t i = 0; i < range.count; ++i) {
    const uint64_t before = part.stamps[range.first - part.range.first + i];
    if (stamps[i] == before && before != kNoStamp) continue;
    return verdict_.fail("R15 snapshot",
                         name_of(snapshot) + ": unit " + std::to_string(range.first + i) + " had " +
                             describe_stamp(before) + ", and now has " + describe_stamp(stamps[i]));
  }
}

void SnapshotChecker::listed(const Snapshot& snapshot, const Snapshot* base, Window range,
                             std::span<const uint8_t> bits) {
  ++verdict_.counts["block_lists"];
  for (uint64_t i = 0; i < range.count; ++i) {
    const uint64_t unit = range.first + i, sector = i * kUnitBytes / kSectorBytes;
    if (bits[sector / 8] >> (sector % 8) & 1) continue;
    if (snapshot.stamp_at(unit) == (base ? base->stamp_at(unit) : 0)) continue;
    return verdict_.fail("R15 block list",
                         name_of(snapshot) + ": unit " + std::to_string(unit) + " differs from " +
                             (base ? name_of(*base) : "zeros") + ", and is not listed");
  }
}

void SnapshotChecker::tell_registers() {
  std::map<uint64_t, uint64_t> begin_ns;  // by group
  for (const auto& snapshot : snapshots_) {
    uint64_t& begin = begin_ns[snapshot->group];
    begin = std::max(begin, snapshot->requested_ns);
    for (const Snapshot::Part& part : snapshot->parts) {
      for (const uint64_t stamp : part.stamps)
        begin = std::max(begin, snapshot->source->checker.begin_ns_of(stamp));
    }
  }
  for (const auto& snapshot : snapshots_) {
    for (const Snapshot::Part& part : snapshot->parts) {
      if (auto bad = snapshot->source->checker.read_stamps(
              part.range.first, part.stamps, begin_ns[snapshot->group], snapshot->taken_ns,
              name_of(*snapshot), true))
        return verdict_.fail("R15 snapshot", *bad);
    }
  }
}

}  // namespace curve::sim
