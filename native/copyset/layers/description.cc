#include "native/copyset/layers/description.h"

#include <optional>

#include "native/copyset/layers/usage.h"

namespace curve::copyset {

namespace {

// A page ends after so many ids, or once it has counted so many chunks and revoked epochs.
constexpr uint64_t kDescribedIdsMax = 1024, kDescribedWorkMax = 16384;

// The lowest id above `after` of which the copyset has anything. `logged` are those of the overlay.
std::optional<uint64_t> next_known_id(const Store& store, const Copyset& copyset,
                                      const std::vector<LayerId>& logged, uint64_t after) {
  std::optional<uint64_t> next;
  const auto offer = [&](uint64_t id) { next = std::min(id, next.value_or(id)); };
  const auto offer_from = [&](const auto& by_id) {
    if (const auto found = by_id.upper_bound(after); found != by_id.end()) offer(found->first);
  };
  offer_from(copyset.fences.all());
  offer_from(copyset.fences.all_deleted());
  offer_from(copyset.layers.all());
  if (const auto found = std::ranges::upper_bound(logged, after); found != logged.end())
    offer(*found);
  const chunkstore::PageId last{copyset.id, {after, UINT32_MAX}, UINT8_MAX};
  if (const auto page = store.chunks.next_page(copyset.id, last)) offer(page->chunk.volume);
  return next;
}

// Returns the work that the id has taken.
uint64_t describe_id(const Store& store, const Copyset& copyset, uint64_t id,
                     CopysetDescription& out) {
  uint64_t work = 0;
  if (const auto found = copyset.fences.all().find(id); found != copyset.fences.all().end()) {
    const Fence& fence = found->second;
    out.fences.push_back({id, fence.floor, fence.ceiling, fence.revoked});
    work += fence.revoked.size();
  }
  if (const auto& deleted = copyset.fences.all_deleted(); deleted.contains(id))
    out.deleted.push_back({id, deleted.at(id)});
  if (const Layer* layer = copyset.layers.find(id)) {
    out.layers.push_back({id, layer->parent ? layer->parent->id : 0, layer->owner, layer->name,
                          layer->serial, layer->is_loading(),
                          layer->is_loading() ? layer->base_chunks : 0});
  }
  if (copyset.is_dropped(id)) return work;
  const LayerChunks chunks = chunks_with_data(store, copyset, id);
  if (chunks.chunk_count != 0) out.data.push_back(chunks);
  return work + chunks.chunk_count;
}

}  // namespace

CopysetDescription describe_copyset(const Store& store, const Copyset& copyset, uint64_t from_id) {
  CopysetDescription out;
  const std::vector<LayerId> logged = copyset.overlay.volumes();
  auto id = next_known_id(store, copyset, logged, from_id == 0 ? 0 : from_id - 1);
  for (uint64_t ids = 0, work = 0; id && ids < kDescribedIdsMax && work < kDescribedWorkMax;
       ++ids) {
    work += describe_id(store, copyset, *id, out);
    id = next_known_id(store, copyset, logged, *id);
  }
  const Horizon& horizon = copyset.fences.horizon();
  out.closed_through_id = horizon.closed_through;
  out.horizon_version = horizon.version;
  out.listed_through_id = horizon.listed_through;
  out.next_id = id.value_or(0);
  return out;
}

}  // namespace curve::copyset
