#include "native/copyset/space/fence_space.h"

#include <algorithm>

#include "native/copyset/state/apply.h"

namespace curve::copyset {

namespace {

// New volumes and layers may use three quarters of the area. The rest is for deletions, and for
// what leaders accept before they hear that this store is short, or while it is away.
constexpr uint64_t kAdmittedShares = 3, kAreaShares = 4;
constexpr uint64_t kRecordBytesMax = 512;  // of a copyset's record without its fences and layers
// One part in so many of the area stays free. A follower thus takes what a leader of its size took.
constexpr uint64_t kLeaderFreeShare = 8, kFollowerFreeShare = 64;

uint64_t backfill_growth_bytes(const Copyset& copyset) {
  const uint64_t present = copyset.fences.charged_bytes() + copyset.layers.encoded_bytes();
  return std::max(copyset.backfill->fence_bytes, present) - present;
}

}  // namespace

uint64_t FenceSpace::used_bytes() const {
  const size_t records = copysets_.size() + 1;  // with the store's own
  uint64_t bytes = copysets_.fence_bytes() + reserved_bytes_ + records * kRecordBytesMax;
  for (const Copyset* copyset : finishing_)
    if (copyset->is_finishing_backfill()) bytes += backfill_growth_bytes(*copyset);
  return bytes;
}

uint64_t FenceSpace::bytes_max() const { return area_bytes() / kAreaShares * kAdmittedShares; }

bool FenceSpace::has_space(uint64_t more_bytes, uint64_t free_share) const {
  return more_bytes == 0 || used_bytes() + more_bytes <= area_bytes() - area_bytes() / free_share;
}

bool FenceSpace::fits_on_all_members(const Copyset& copyset,
                                     std::span<const std::byte> head) const {
  const uint64_t more_bytes = record_growth_bytes(copyset, head);
  if (more_bytes == 0) return true;
  if (used_bytes() + more_bytes > bytes_max()) return false;
  const raft::Config& config = copyset.raft().config();
  return std::none_of(config.members.begin(), config.members.begin() + config.count,
                      [&](const raft::Member& member) {
                        return member.store != store_.id &&
                               !store_.replica.peer_room(member.store).fences;
                      });
}

bool FenceSpace::reserve(const Copyset& copyset, Index index, std::span<const std::byte> head) {
  if (copyset.log_is_unreserved()) return true;  // Raft refuses the entry (R10)
  const uint64_t bytes = record_growth_bytes(copyset, head);
  if (!has_space(bytes, copyset.is_led_here() ? kLeaderFreeShare : kFollowerFreeShare) &&
      !CURVE_MUTANT("r8_records_are_not_reserved"))
    return false;
  add_reservation(copyset, index, bytes);
  return true;
}

void FenceSpace::reserve_recovered(const Copyset& copyset) {
  for (Index index = copyset.applied + 1; index <= copyset.raft().last_index(); ++index) {
    const replica::Entry* entry = store_.replica.entry_at(*copyset.group, index);
    if (entry && entry->type == raft::EntryType::kData)
      add_reservation(copyset, index, record_growth_bytes(copyset, entry->head));
  }
}

// Entries of several terms may compete for one index, and any of them may be the one that stays.
void FenceSpace::add_reservation(const Copyset& copyset, Index index, uint64_t bytes) {
  if (bytes == 0) return;
  uint64_t& reserved = reserved_[copyset][index];
  if (bytes > reserved) reserved_bytes_ += bytes - std::exchange(reserved, bytes);
}

void FenceSpace::release(const Copyset& copyset, Index through) {
  if (reserved_bytes_ == 0) return;
  auto& reserved = reserved_[copyset];
  for (auto at = reserved.begin(); at != reserved.end() && at->first <= through;
       at = reserved.erase(at))
    reserved_bytes_ -= at->second;
}

bool FenceSpace::backfill_fits(const Copyset& backfilled) const {
  return has_space(backfill_growth_bytes(backfilled), kFollowerFreeShare);
}

void FenceSpace::backfill_finishes(const Copyset& backfilled) {
  std::erase_if(finishing_, [](const Copyset* each) { return !each->is_finishing_backfill(); });
  finishing_.insert(&backfilled);
}

bool FenceSpace::replica_fits(CopysetId id) const {
  return copysets_.find(id) || has_space(kRecordBytesMax, kLeaderFreeShare);
}

bool FenceSpace::needs_packing() const {
  uint64_t bytes = used_bytes();
  for (const auto& [id, copyset] : copysets_) {
    bytes += copyset->is_finishing_backfill()
                 ? copyset->backfill->fences.size()
                 : copyset->fences.all_deleted().size() * Fences::kEncodedBytes;
  }
  return bytes > area_bytes() && !CURVE_MUTANT("r8_tombstones_are_never_packed");
}

}  // namespace curve::copyset
