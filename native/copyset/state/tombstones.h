// Tombstones is the set of ids that a copyset knows to be deleted, kept as ranges (R12). It counts
// the size of its packed encoding, in which a range takes two to twenty bytes
// (docs/formats/store.md). Invariant: no two ranges touch. Thread: the loop's.
#pragma once

#include <algorithm>
#include <bit>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "native/base/bytes.h"
#include "native/base/types.h"

namespace curve::copyset {

class Tombstones {
 public:
  using Range = std::pair<VolumeId, VolumeId>;  // the first id and the last one
  using Ranges = std::vector<Range>;            // sorted
  using Table = std::map<VolumeId, VolumeId>;
  static constexpr uint64_t kIdBytesMax = 11;  // that one more id adds to packed_bytes()

  const Table& all() const { return table_; }
  uint64_t packed_bytes() const { return packed_bytes_; }  // without the count

  std::optional<Range> range_of(VolumeId id) const {
    const auto behind = table_.upper_bound(id);
    if (behind == table_.begin() || std::prev(behind)->second < id) return std::nullopt;
    return *std::prev(behind);
  }
  void add(VolumeId first, VolumeId last) {
    const auto touch = [](VolumeId end, VolumeId next) { return end >= next || end + 1 == next; };
    auto begin = table_.upper_bound(first);
    if (begin != table_.begin() && touch(std::prev(begin)->second, first)) --begin;
    auto end = begin;
    for (; end != table_.end() && touch(last, end->first); ++end) {
      keep(*end);
      packed_bytes_ -= bytes_of(end);
      first = std::min(first, end->first);
      last = std::max(last, end->second);
    }
    packed_bytes_ -= bytes_of(end);  // its distance from the range before it changes
    const auto added = table_.emplace_hint(table_.erase(begin, end), first, last);
    packed_bytes_ += bytes_of(added) + bytes_of(std::next(added));
    if (cut_) cut_->changed.insert(first);
  }
  void clear() {
    if (cut_) cut_ = Cut{take_cut(), {}};
    table_.clear();
    packed_bytes_ = 0;
  }

  // take_cut() returns the ranges as they were at cut(), whatever has happened since.
  void cut() { cut_ = Cut{}; }
  Ranges take_cut() {
    Ranges ranges = std::move(cut_->kept);
    std::ranges::sort(ranges);
    const auto kept = std::ssize(ranges);
    for (const auto& range : table_)
      if (!cut_->changed.contains(range.first)) ranges.push_back(range);
    std::ranges::inplace_merge(ranges, ranges.begin() + kept);
    cut_.reset();
    return ranges;
  }

  static void pack(base::Writer& writer, const Ranges& ranges) {
    writer.put(static_cast<uint32_t>(ranges.size()));
    VolumeId previous = 0;
    for (const auto& [first, last] : ranges) {
      put_varint(writer, first - std::exchange(previous, last));
      put_varint(writer, last - first);
    }
  }
  // Nothing: malformed.
  static std::optional<Ranges> unpack(base::Reader& reader) {
    Ranges ranges;
    VolumeId previous = 0;
    for (auto left = reader.get<uint32_t>(); left != 0; --left) {
      const VolumeId first = previous + get_varint(reader);
      const VolumeId last = first + get_varint(reader);
      if (!reader.ok() || first < std::exchange(previous, last) || last < first)
        return std::nullopt;
      ranges.emplace_back(first, last);
    }
    return ranges;
  }

 private:
  struct Cut {
    Ranges kept;                 // ranges of the cut that have changed or gone since
    std::set<VolumeId> changed;  // the first ids of ranges that are not as they were at the cut
  };
  void keep(const Range& range) {
    if (cut_ && cut_->changed.insert(range.first).second) cut_->kept.push_back(range);
  }
  uint64_t bytes_of(Table::const_iterator range) const {
    if (range == table_.end()) return 0;
    const VolumeId previous = range == table_.begin() ? 0 : std::prev(range)->second;
    return varint_bytes(range->first - previous) + varint_bytes(range->second - range->first);
  }

  // LEB128: seven bits in each byte, the lowest first.
  static uint64_t varint_bytes(uint64_t value) {
    return (static_cast<uint64_t>(std::bit_width(value | 1)) + 6) / 7;
  }
  static void put_varint(base::Writer& writer, uint64_t value) {
    for (; value >= 0x80; value >>= 7) writer.put(static_cast<uint8_t>(value | 0x80));
    writer.put(static_cast<uint8_t>(value));
  }
  static uint64_t get_varint(base::Reader& reader) {
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
      const uint64_t byte = reader.get<uint8_t>();
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    return value;
  }

  Table table_;
  uint64_t packed_bytes_ = 0;
  std::optional<Cut> cut_;
};

}  // namespace curve::copyset
