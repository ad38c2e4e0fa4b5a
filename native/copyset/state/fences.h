// Which epochs of which volumes a copyset accepts (R12). Part of checkpoint and sync.
// Invariants: floor and ceiling only rise; a volume without a record is refused; a deleted volume
// stays deleted, whatever fence comes late. Deleted volumes are kept as ranges of ids, which are
// given in order: what was deleted costs next to nothing. One loop thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <iterator>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "native/base/bytes.h"
#include "native/base/mutant.h"
#include "native/base/status.h"
#include "native/base/types.h"

namespace curve::copyset {

inline constexpr Epoch kEpochInfinity = UINT64_MAX;

struct Fence {
  Epoch floor = 0, ceiling = 0;
  std::vector<Epoch> revoked;  // sorted, within [floor, ceiling]
};

class Fences {
 public:
  static constexpr uint64_t kEncodedBytes = 28;  // of a volume without revoked epochs

  // `bytes_total`: if given, always holds the sum of encoded_bytes() of all that share it.
  explicit Fences(uint64_t* bytes_total = nullptr) : bytes_total_(bytes_total) { count(4); }
  ~Fences() { count(-encoded_bytes()); }
  Fences(const Fences&) = delete;
  Fences& operator=(const Fences&) = delete;

  void clear() {
    if (cut_) {
      for (const auto& [volume, fence] : by_volume_) keep(volume);
      for (const auto& range : deleted_) keep(range);
    }
    count(4 - encoded_bytes());
    by_volume_.clear();
    deleted_.clear();
    revoked_ = with_revoked_ = 0;
  }
  Code check(VolumeId volume, Epoch epoch) const {
    auto it = by_volume_.find(volume);
    if (it == by_volume_.end()) return deleted(volume) ? Code::kFenced : Code::kNoVolume;
    const Fence& fence = it->second;
    if (epoch < fence.floor || epoch > fence.ceiling) return Code::kFenced;
    return std::binary_search(fence.revoked.begin(), fence.revoked.end(), epoch) ? Code::kFenced
                                                                                 : Code::kOk;
  }
  bool admits_several(VolumeId volume) const {
    const auto it = by_volume_.find(volume);
    if (it == by_volume_.end()) return false;
    return it->second.ceiling > it->second.floor + it->second.revoked.size();
  }
  bool deleted(VolumeId volume) const {
    const auto behind = deleted_.upper_bound(volume);
    return behind != deleted_.begin() && volume <= std::prev(behind)->second;
  }
  // A floor of infinity deletes the volume.
  void raise(VolumeId volume, Epoch floor, Epoch ceiling, std::span<const Epoch> revoked) {
    if (floor == kEpochInfinity) return remove(volume, volume);
    if (deleted(volume) && !CURVE_MUTANT("r12_deleted_volumes_come_back")) return;
    keep(volume);
    const uint64_t bytes_before = encoded_bytes();
    Fence& fence = by_volume_[volume];
    const size_t before = fence.revoked.size();
    fence.floor = std::max(fence.floor, floor);
    fence.ceiling = std::max({fence.ceiling, ceiling, fence.floor});
    fence.revoked.insert(fence.revoked.end(), revoked.begin(), revoked.end());
    std::sort(fence.revoked.begin(), fence.revoked.end());
    fence.revoked.erase(std::unique(fence.revoked.begin(), fence.revoked.end()),
                        fence.revoked.end());
    std::erase_if(fence.revoked, [&](Epoch e) { return e < fence.floor; });
    revoked_ += fence.revoked.size() - before;
    with_revoked_ += uint64_t{!fence.revoked.empty()} - uint64_t{before != 0};
    count(encoded_bytes() - bytes_before);
  }
  // What encode() writes, and what a fence may add to it at most.
  uint64_t encoded_bytes() const {
    return 4 + (by_volume_.size() + deleted_.size()) * kEncodedBytes + revoked_ * 8;
  }
  // With the first revoked epoch of each volume, for which nobody is asked (first_revoked).
  uint64_t bytes_to_come() const {
    return encoded_bytes() + (by_volume_.size() - with_revoked_) * sizeof(Epoch);
  }
  uint64_t growth_bytes(VolumeId volume, std::span<const Epoch> revoked) const {
    if (deleted(volume)) return 0;
    auto it = by_volume_.find(volume);
    uint64_t bytes = it == by_volume_.end() ? kEncodedBytes : 0;
    for (Epoch epoch : revoked) {
      if (it == by_volume_.end() ||
          !std::binary_search(it->second.revoked.begin(), it->second.revoked.end(), epoch)) {
        bytes += 8;
      }
    }
    return bytes;
  }
  // A volume that is known, and nothing but the first of its epochs that is revoked.
  bool first_revoked(VolumeId volume, std::span<const Epoch> revoked) const {
    const auto it = by_volume_.find(volume);
    return it != by_volume_.end() && it->second.revoked.empty() && revoked.size() <= 1;
  }
  // u32 count, then {u64 volume, u64 floor, u64 ceiling, u32 revoked, u64 ...}. Deleted volumes:
  // floor infinity, and as ceiling infinity, or the last one of a range. `ranges` false: one by
  // one, for a store that knows no ranges.
  void encode(base::Writer& writer, bool ranges = true) const {
    uint64_t count = by_volume_.size();
    for (const auto& [first, last] : deleted_) count += ranges ? 1 : last - first + 1;
    writer.put(static_cast<uint32_t>(count));
    for (const auto& [volume, fence] : by_volume_) put(writer, volume, fence);
    for (const auto& [first, last] : deleted_) {
      if (ranges) put(writer, first, last);
      for (VolumeId volume = first; !ranges && volume <= last; ++volume)
        put(writer, volume, volume);
    }
  }
  // R12: a checkpoint has the fences of its cut, but takes them in a later turn, for all copysets
  // together have very many. What changes before that is kept as it was.
  void cut() { cut_ = std::make_unique<Cut>(); }
  // Says the same as what encode() would have written at the cut, in another order. Nothing if
  // there was no cut since the last time.
  std::vector<std::byte> take_cut() {
    const std::unique_ptr<Cut> cut = std::move(cut_);
    if (!cut) return {};
    std::vector<std::byte> out;
    out.reserve(encoded_bytes() + cut->bytes.size());
    base::Writer writer(out);
    writer.put(cut->count);
    writer.raw(cut->bytes);
    uint32_t count = cut->count;
    for (const auto& [volume, fence] : by_volume_) {
      if (cut->volumes.contains(volume)) continue;
      put(writer, volume, fence);
      ++count;
    }
    for (const auto& [first, last] : deleted_) {
      if (cut->ranges.contains(first)) continue;
      put(writer, first, last);
      ++count;
    }
    std::memcpy(out.data(), &count, sizeof count);
    return out;
  }
  // Raises by what was encoded. False: malformed.
  bool merge(base::Reader& reader) {
    const auto count = reader.get<uint32_t>();
    std::vector<Epoch> revoked;
    for (uint32_t i = 0; i < count && reader.ok(); ++i) {
      const auto volume = reader.get<uint64_t>();
      const auto floor = reader.get<uint64_t>(), ceiling = reader.get<uint64_t>();
      const auto n = reader.get<uint32_t>();
      revoked.clear();
      for (uint32_t k = 0; k < n && reader.ok(); ++k) revoked.push_back(reader.get<uint64_t>());
      if (!reader.ok()) break;
      if (floor == kEpochInfinity && ceiling != kEpochInfinity)
        remove(volume, std::max(volume, ceiling));
      else
        raise(volume, floor, ceiling, revoked);
    }
    return reader.ok();
  }
  const std::map<VolumeId, Fence>& all() const { return by_volume_; }  // but for deleted ones
  const std::map<VolumeId, VolumeId>& all_deleted() const { return deleted_; }  // first, last

 private:
  struct Cut {
    std::vector<std::byte> bytes;  // records of then that have changed or gone since
    uint32_t count = 0;            // of them
    // These volumes, and ranges by their first one, are not now as they were then.
    std::set<VolumeId> volumes, ranges;
  };
  // Before each change.
  void keep(VolumeId volume) {
    if (!cut_ || CURVE_MUTANT("r12_checkpoint_has_later_fences")) return;
    const auto it = by_volume_.find(volume);
    if (!cut_->volumes.insert(volume).second || it == by_volume_.end()) return;
    base::Writer writer(cut_->bytes);
    put(writer, volume, it->second);
    ++cut_->count;
  }
  void keep(const std::pair<const VolumeId, VolumeId>& range) {
    if (!cut_ || !cut_->ranges.insert(range.first).second) return;
    base::Writer writer(cut_->bytes);
    put(writer, range.first, range.second);
    ++cut_->count;
  }

  static void put(base::Writer& writer, VolumeId volume, const Fence& fence) {
    writer.put(volume);
    writer.put(fence.floor);
    writer.put(fence.ceiling);
    writer.put(static_cast<uint32_t>(fence.revoked.size()));
    for (Epoch epoch : fence.revoked) writer.put(epoch);
  }
  static void put(base::Writer& writer, VolumeId first, VolumeId last) {  // deleted
    put(writer, first, Fence{kEpochInfinity, first == last ? kEpochInfinity : last, {}});
  }
  void count(uint64_t change) {  // modulo 2^64
    if (bytes_total_) *bytes_total_ += change;
  }

  // R12: [first, last] are deleted. Ranges that touch become one.
  void remove(VolumeId first, VolumeId last) {
    const uint64_t bytes_before = encoded_bytes();
    for (auto it = by_volume_.lower_bound(first); it != by_volume_.end() && it->first <= last;) {
      keep(it->first);
      revoked_ -= it->second.revoked.size();
      with_revoked_ -= !it->second.revoked.empty();
      it = by_volume_.erase(it);
    }
    const auto touch = [](VolumeId end, VolumeId next) { return end >= next || end + 1 == next; };
    auto at = deleted_.upper_bound(first);
    if (at != deleted_.begin() && touch(std::prev(at)->second, first)) --at;
    while (at != deleted_.end() && touch(last, at->first)) {
      keep(*at);
      first = std::min(first, at->first);
      last = std::max(last, at->second);
      at = deleted_.erase(at);
    }
    deleted_.emplace(first, last);
    if (cut_) cut_->ranges.insert(first);
    count(encoded_bytes() - bytes_before);
  }

  std::map<VolumeId, Fence> by_volume_;
  std::map<VolumeId, VolumeId> deleted_;
  uint64_t revoked_ = 0;       // epochs, of all volumes
  uint64_t with_revoked_ = 0;  // volumes
  uint64_t* bytes_total_;
  std::unique_ptr<Cut> cut_;  // null: none that is yet to be taken
};

}  // namespace curve::copyset
