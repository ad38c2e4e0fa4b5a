// Fences says which epochs of which volumes a copyset accepts, and which ids are deleted (R12).
// Checkpoints and backfills carry it (docs/formats/store.md).
//
// Invariants:
//  - A fence's floor and ceiling only rise, and a volume without a fence admits no client.
//  - A deleted id stays deleted, whatever order comes late. First its tombstone sees to that, and
//    once that is pruned, the horizon does (docs/decisions/0034-pruning-tombstones.md).
// Thread: the loop's.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <vector>

#include "native/base/status.h"
#include "native/copyset/state/tombstones.h"

namespace curve::copyset {

inline constexpr Epoch kEpochInfinity = UINT64_MAX;

// A fence with the ceiling 0 admits no epoch. It only records that the id is not deleted.
struct Fence {
  Epoch floor = 0, ceiling = 0;
  std::vector<Epoch> revoked;  // sorted, within [floor, ceiling]
};

// What a copyset keeps in place of pruned tombstones. Each number only rises.
struct Horizon {
  // An id up to this one that has no record here is *closed*: it may be a deleted one.
  VolumeId closed_through = 0;
  // The metaservers' state had every such deletion at this version. An order from a state that is
  // at least as new therefore names no deleted id, and may enroll a closed one.
  uint64_t version = 0;
  // Each live volume up to this id that begins in this copyset has a record here. A restore of the
  // metadata concludes that the others are deleted.
  VolumeId listed_through = 0;
};

class Fences {
 public:
  static constexpr uint64_t kEncodedBytes = 28;  // of a fence without revoked epochs
  // A fence pays for its first revoked epoch in advance, so that a detach needs no space (R8).
  static constexpr uint64_t kChargedBytes = 36;
  // A copyset with a horizon always uses kPacked.
  enum class Form : uint8_t { kRanges, kPacked };

  // `bytes_total`: if given, always holds the sum of charged_bytes() of all that share it.
  explicit Fences(uint64_t* bytes_total = nullptr) : bytes_total_(bytes_total) {}
  ~Fences() {
    if (bytes_total_) *bytes_total_ -= charged_bytes_;
  }
  Fences(const Fences&) = delete;
  Fences& operator=(const Fences&) = delete;

  Code check(VolumeId volume, Epoch epoch) const {
    auto it = by_volume_.find(volume);
    if (it == by_volume_.end())
      return volume <= horizon_.closed_through || deleted(volume) ? Code::kFenced : Code::kNoVolume;
    const Fence& fence = it->second;
    if (fence.ceiling == 0) return Code::kNoVolume;
    if (epoch < fence.floor || epoch > fence.ceiling) return Code::kFenced;
    return std::binary_search(fence.revoked.begin(), fence.revoked.end(), epoch) ? Code::kFenced
                                                                                 : Code::kOk;
  }
  bool admits_several(VolumeId volume) const {
    const auto it = by_volume_.find(volume);
    if (it == by_volume_.end()) return false;
    return it->second.ceiling > it->second.floor + it->second.revoked.size();
  }
  bool admits_only(VolumeId volume, Epoch epoch) const {
    return check(volume, epoch) == Code::kOk && !admits_several(volume);
  }
  bool deleted(VolumeId volume) const { return tombstones_.range_of(volume).has_value(); }
  bool has_record(VolumeId volume) const { return by_volume_.contains(volume) || deleted(volume); }
  const std::map<VolumeId, Fence>& all() const { return by_volume_; }  // but for deleted ones
  const Tombstones::Table& all_deleted() const { return tombstones_.all(); }
  const Horizon& horizon() const { return horizon_; }
  bool has_horizon() const { return horizon_.version != 0; }

  // The caller checks that the id is not closed. A floor of infinity deletes the volume.
  void raise(VolumeId volume, Epoch floor, Epoch ceiling, std::span<const Epoch> revoked);
  // Deletes an id that the state of this version lacks. An id with a fence always gets a tombstone,
  // which is smaller than the fence.
  void retire(VolumeId volume, uint64_t version, bool wants_tombstone);
  // Drops all ranges of tombstones but those with an id of `kept`. Precondition: `version` is at
  // least that of the horizon.
  void prune(uint64_t version, std::span<const VolumeId> kept, VolumeId listed_through);
  void clear();

  // What admission counts (R8). kPacked takes at most this, plus a head of fixed size.
  uint64_t charged_bytes() const { return charged_bytes_; }
  // What raise() would add to that.
  uint64_t growth_bytes(VolumeId volume, Epoch floor, std::span<const Epoch> revoked) const;

  void encode(base::Writer& writer, Form form = Form::kRanges) const;
  // Raises by what was encoded. False: malformed.
  bool merge(base::Reader& reader);
  // R12: a checkpoint has the fences of its cut, but takes them in a later turn, for all copysets
  // together have very many. What changes before that is kept as it was.
  void cut();
  // Says the same as what encode() would have written at the cut, in another order. Nothing if
  // there was no cut since the last time.
  std::vector<std::byte> take_cut(Form form = Form::kRanges);

 private:
  struct Cut {
    std::map<VolumeId, Fence> kept;  // fences of the cut that have changed or gone since
    std::set<VolumeId> changed;
    Horizon horizon;
  };
  void keep(VolumeId volume);  // before each change of a fence
  void remove(VolumeId first, VolumeId last);
  void raise_horizon(const Horizon& to);
  void recount();

  std::map<VolumeId, Fence> by_volume_;
  Tombstones tombstones_;
  Horizon horizon_;
  uint64_t fence_bytes_ = 0, charged_bytes_ = 0;  // without and with the tombstones
  uint64_t* bytes_total_;
  std::unique_ptr<Cut> cut_;  // null: none that is yet to be taken
};

}  // namespace curve::copyset
