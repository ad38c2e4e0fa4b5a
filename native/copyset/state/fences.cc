#include "native/copyset/state/fences.h"

#include "native/base/mutant.h"

namespace curve::copyset {

namespace {

constexpr uint32_t kPackedFormBit = uint32_t{1} << 31;  // in the count of records
static_assert(Fences::kChargedBytes == Fences::kEncodedBytes + sizeof(Epoch));

using FenceRecords = std::vector<const std::pair<const VolumeId, Fence>*>;

uint64_t charge_of(const Fence& fence) {
  return Fences::kEncodedBytes + std::max<size_t>(fence.revoked.size(), 1) * sizeof(Epoch);
}

void raise_fence(Fence& fence, Epoch floor, Epoch ceiling, std::span<const Epoch> revoked) {
  fence.floor = std::max(fence.floor, floor);
  fence.ceiling = std::max({fence.ceiling, ceiling, fence.floor});
  fence.revoked.insert(fence.revoked.end(), revoked.begin(), revoked.end());
  std::sort(fence.revoked.begin(), fence.revoked.end());
  fence.revoked.erase(std::unique(fence.revoked.begin(), fence.revoked.end()), fence.revoked.end());
  std::erase_if(fence.revoked, [&](Epoch epoch) { return epoch < fence.floor; });
}

void put_fence(base::Writer& writer, VolumeId volume, const Fence& fence) {
  writer.put(volume);
  writer.put(fence.floor);
  writer.put(fence.ceiling);
  writer.put(static_cast<uint32_t>(fence.revoked.size()));
  for (Epoch epoch : fence.revoked) writer.put(epoch);
}

void put_fences(base::Writer& writer, const FenceRecords& fences,
                const Tombstones::Ranges& tombstones, const Horizon& horizon, Fences::Form form) {
  const bool packed = form == Fences::Form::kPacked || horizon.version != 0;
  writer.put(static_cast<uint32_t>(fences.size() + (packed ? kPackedFormBit : tombstones.size())));
  for (const auto* record : fences) put_fence(writer, record->first, record->second);
  if (packed) {
    writer.put(CURVE_MUTANT("r12_horizon_is_not_stored") ? Horizon{} : horizon);
    return Tombstones::pack(writer, tombstones);
  }
  for (const auto& [first, last] : tombstones)
    put_fence(writer, first, {kEpochInfinity, first == last ? kEpochInfinity : last, {}});
}

}  // namespace

// ---- changes

void Fences::raise(VolumeId volume, Epoch floor, Epoch ceiling, std::span<const Epoch> revoked) {
  if (floor == kEpochInfinity) return remove(volume, volume);
  if (deleted(volume) && !CURVE_MUTANT("r12_deleted_volumes_come_back")) return;
  keep(volume);
  const auto [at, is_new] = by_volume_.try_emplace(volume);
  if (!is_new) fence_bytes_ -= charge_of(at->second);
  raise_fence(at->second, floor, ceiling, revoked);
  fence_bytes_ += charge_of(at->second);
  recount();
}

uint64_t Fences::growth_bytes(VolumeId volume, Epoch floor, std::span<const Epoch> revoked) const {
  if (deleted(volume)) return 0;
  const auto found = by_volume_.find(volume);
  const bool is_new = found == by_volume_.end();
  if (floor == kEpochInfinity) return is_new ? Tombstones::kIdBytesMax : 0;
  Fence fence = is_new ? Fence{} : found->second;
  const uint64_t before = is_new ? 0 : charge_of(fence);
  raise_fence(fence, floor, floor, revoked);
  return std::max(charge_of(fence), before) - before;
}

void Fences::retire(VolumeId volume, uint64_t version, bool wants_tombstone) {
  if (wants_tombstone || by_volume_.contains(volume)) remove(volume, volume);
  raise_horizon({.closed_through = volume, .version = version});
}

void Fences::prune(uint64_t version, std::span<const VolumeId> kept, VolumeId listed_through) {
  if (!all_deleted().empty() && !CURVE_MUTANT("r12_pruned_ids_stay_open"))
    raise_horizon({.closed_through = all_deleted().rbegin()->second});
  raise_horizon({listed_through, version, listed_through});
  Tombstones::Ranges staying;
  for (const VolumeId id : kept)
    if (const auto range = tombstones_.range_of(id)) staying.push_back(*range);
  tombstones_.clear();
  for (const auto& [first, last] : staying) tombstones_.add(first, last);
  recount();
}

void Fences::clear() {
  for (const auto& [volume, fence] : by_volume_) keep(volume);
  by_volume_.clear();
  tombstones_.clear();
  horizon_ = {};
  fence_bytes_ = 0;
  recount();
}

void Fences::remove(VolumeId first, VolumeId last) {
  for (auto it = by_volume_.lower_bound(first); it != by_volume_.end() && it->first <= last;) {
    keep(it->first);
    fence_bytes_ -= charge_of(it->second);
    it = by_volume_.erase(it);
  }
  tombstones_.add(first, last);
  recount();
}

void Fences::raise_horizon(const Horizon& to) {
  horizon_ = {std::max(horizon_.closed_through, to.closed_through),
              std::max(horizon_.version, to.version),
              std::max(horizon_.listed_through, to.listed_through)};
}

void Fences::recount() {
  const uint64_t before = std::exchange(charged_bytes_, fence_bytes_ + tombstones_.packed_bytes());
  if (bytes_total_) *bytes_total_ += charged_bytes_ - before;  // modulo 2^64
}

// ---- checkpoints and backfills

void Fences::encode(base::Writer& writer, Form form) const {
  FenceRecords fences;
  for (const auto& record : by_volume_) fences.push_back(&record);
  put_fences(writer, fences, {all_deleted().begin(), all_deleted().end()}, horizon_, form);
}

bool Fences::merge(base::Reader& reader) {
  const auto count = reader.get<uint32_t>();
  std::vector<Epoch> revoked;
  for (uint32_t i = 0; i < (count & ~kPackedFormBit); ++i) {
    const auto volume = reader.get<uint64_t>();
    const auto floor = reader.get<uint64_t>(), ceiling = reader.get<uint64_t>();
    const auto n = reader.get<uint32_t>();
    revoked.clear();
    for (uint32_t k = 0; k < n && reader.ok(); ++k) revoked.push_back(reader.get<uint64_t>());
    if (!reader.ok()) return false;
    if (floor == kEpochInfinity && ceiling != kEpochInfinity)
      remove(volume, std::max(volume, ceiling));
    else
      raise(volume, floor, ceiling, revoked);
  }
  if (count & kPackedFormBit) {
    raise_horizon(reader.get<Horizon>());
    const auto ranges = Tombstones::unpack(reader);
    if (!ranges) return false;
    for (const auto& [first, last] : *ranges) remove(first, last);
  }
  return reader.ok();
}

void Fences::cut() {
  cut_ = std::make_unique<Cut>();
  cut_->horizon = horizon_;
  tombstones_.cut();
}

void Fences::keep(VolumeId volume) {
  if (!cut_ || CURVE_MUTANT("r12_checkpoint_has_later_fences")) return;
  const auto found = by_volume_.find(volume);
  if (cut_->changed.insert(volume).second && found != by_volume_.end()) cut_->kept.insert(*found);
}

std::vector<std::byte> Fences::take_cut(Form form) {
  const std::unique_ptr<Cut> cut = std::move(cut_);
  if (!cut) return {};
  FenceRecords fences;
  for (const auto& record : cut->kept) fences.push_back(&record);
  for (const auto& record : by_volume_)
    if (!cut->changed.contains(record.first)) fences.push_back(&record);
  std::vector<std::byte> out;
  out.reserve(charged_bytes_);
  base::Writer writer(out);
  put_fences(writer, fences, tombstones_.take_cut(), cut->horizon, form);
  return out;
}

}  // namespace curve::copyset
