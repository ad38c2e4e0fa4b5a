#include "native/copyset/layers/census.h"

#include <algorithm>
#include <bit>
#include <optional>
#include <span>

#include "native/copyset/layers/chunk_cursor.h"
#include "native/copyset/layers/usage.h"

namespace curve::copyset {

namespace {

constexpr int64_t kLookupsPerStep = 8192;

// The lowest id above `after` in the table of layers, the chunk store or the overlay.
std::optional<LayerId> layer_after(const Store& store, const Copyset& copyset, LayerId after) {
  std::optional<LayerId> next;
  const auto offer = [&](LayerId id) { next = std::min(id, next.value_or(id)); };
  const auto& table = copyset.layers.all();
  if (const auto found = table.upper_bound(after); found != table.end()) offer(found->first);
  const ChunkKey last{after, UINT32_MAX};
  if (const auto page = store.chunks.next_page(copyset.id, {copyset.id, last, UINT8_MAX}))
    offer(page->chunk.volume);
  if (const auto chunk = copyset.overlay.chunk_after(last)) offer(chunk->volume);
  return next;
}

// In the three functions below, `chain` begins with the uppermost layer. They return the sectors
// that the chain would take if it were merged into one layer.
uint64_t merged_block(const Store& store, const Copyset& copyset, std::span<const LayerId> chain,
                      uint32_t chunk, uint32_t block) {
  uint16_t data = 0, hidden = 0;
  bool packed = true;
  for (const LayerId layer : chain) {
    const chunkstore::Coverage own = coverage_of(store, copyset, {layer, chunk}, block);
    if ((own.data & ~hidden) != 0) packed &= is_packed(store, copyset, {layer, chunk}, block);
    data |= own.data & ~hidden;
    hidden |= own.holes;
  }
  return sectors_taken(data, packed);
}

// Whole blocks are counted by their masks, and only the others one by one.
uint64_t merged_page(const Store& store, const Copyset& copyset, std::span<const LayerId> chain,
                     uint32_t chunk, uint8_t page, int64_t& lookups_left) {
  const uint32_t first = page * chunkstore::kBlocksPerPage;
  const uint32_t count = std::min(chunkstore::kBlocksPerPage, kBlocksPerChunk - first);
  uint64_t whole = 0, others = 0;
  for (const LayerId layer : chain) {
    const chunkstore::PageId id{copyset.id, {layer, chunk}, page};
    const uint64_t own_whole = store.chunks.mapped_in_page(id) & ~store.chunks.packed_in_page(id);
    uint64_t own_others = store.chunks.covered_in_page(id) & ~own_whole;
    lookups_left -= 4;
    if (copyset.overlay.has_chunk(id.chunk)) {
      for (uint32_t k = 0; k < count; ++k)
        if (copyset.overlay.has_block(id.chunk, first + k)) own_others |= uint64_t{1} << k;
      lookups_left -= count / 4;
    }
    others |= own_others & ~whole;
    whole |= own_whole & ~others;
  }
  uint64_t sectors = std::popcount(whole) * uint64_t{kSectorsPerBlock};
  for (; others != 0; others &= others - 1) {
    sectors += merged_block(store, copyset, chain, chunk, first + std::countr_zero(others));
    lookups_left -= 3 * std::ssize(chain);
  }
  return sectors;
}

uint64_t merged_chunk(const Store& store, const Copyset& copyset, std::span<const LayerId> chain,
                      uint32_t chunk, int64_t& lookups_left) {
  uint64_t sectors = 0;
  for (uint8_t page = 0; page < chunkstore::kPagesPerChunk; ++page)
    sectors += merged_page(store, copyset, chain, chunk, page, lookups_left);
  return sectors;
}

}  // namespace

void SpaceCensus::step(const Store& store, const Copyset& copyset) {
  for (lookups_left_ = kLookupsPerStep; lookups_left_ > 0 && !is_done(); lookups_left_ -= 4) {
    if (stage_ == Stage::kFindShared)
      find_shared(copyset);
    else if (stage_ == Stage::kNextLayer)
      next_layer(store, copyset);
    else if (stage_ == Stage::kCountLayer)
      count_layer(store, copyset);
    else
      merge_chain(store, copyset);
  }
}

std::vector<OwnerSpace> SpaceCensus::owners() const {
  std::vector<OwnerSpace> found;
  for (const auto& [owner, space] : owners_)
    if (space.total != 0) found.emplace_back(space).owner = owner;
  return found;
}

// A clone's lowest layer makes all layers below it shared.
void SpaceCensus::find_shared(const Copyset& copyset) {
  const auto found = copyset.layers.all().upper_bound(layer_id_);
  if (found == copyset.layers.all().end()) {
    layer_id_ = 0;
    stage_ = Stage::kNextLayer;
    return;
  }
  layer_id_ = found->first;
  const Layer* below = found->second.parent;
  if (!below || below->owner == found->second.owner) return;
  while (below && shared_.insert(below->id).second) below = below->parent;
}

void SpaceCensus::next_layer(const Store& store, const Copyset& copyset) {
  const std::optional<LayerId> next = layer_after(store, copyset, layer_id_);
  layer_id_ = next.value_or(0);
  next_chunk_ = 0;
  stage_ = next ? Stage::kCountLayer : Stage::kDone;
}

void SpaceCensus::count_layer(const Store& store, const Copyset& copyset) {
  const Layer* layer = copyset.layers.find(layer_id_);
  const bool is_head = !layer || layer->is_head();
  const bool has_chain = is_head && layer && layer->parent && layer->parent->owner == layer->owner;
  if (!layer && copyset.is_dropped(layer_id_)) {
    if (next_chunk_ == 0)
      owners_[0].total += store.chunks.mapped_blocks(copyset.id, layer_id_) * kSectorsPerBlock;
    stage_ = Stage::kNextLayer;
    return;
  }
  const auto chunk = ChunkCursor(store, copyset, layer_id_, next_chunk_).next();
  if (chunk) {
    const uint64_t sectors = merged_chunk(store, copyset, {&layer_id_, 1}, *chunk, lookups_left_);
    OwnerSpace& space = owners_[layer ? layer->owner : layer_id_];
    space.total += sectors;
    if (shared_.contains(layer_id_)) space.shared += sectors;
    if (is_head) space.head += sectors;
    if (is_head && !has_chain) {
      space.live += sectors;
      space.live_unshared += sectors;
    }
  }
  next_chunk_ = chunk ? *chunk + 1 : 0;
  if (next_chunk_ == 0) stage_ = has_chain ? Stage::kMergeChain : Stage::kNextLayer;
}

void SpaceCensus::merge_chain(const Store& store, const Copyset& copyset) {
  struct Link {
    LayerId id;
    ChunkCursor cursor;
    std::optional<uint32_t> chunk;  // the next one that it has
  };
  const Layer* head = copyset.layers.find(layer_id_);
  std::vector<Link> links;
  for (const Layer* layer = head; layer && layer->owner == head->owner; layer = layer->parent) {
    ChunkCursor cursor(store, copyset, layer->id, next_chunk_);
    const auto chunk = cursor.next();
    links.push_back({layer->id, cursor, chunk});
  }
  lookups_left_ -= 2 * std::ssize(links);
  std::vector<LayerId> chain;
  do {
    std::optional<uint32_t> chunk;
    for (const Link& link : links)
      if (link.chunk && (!chunk || *link.chunk < *chunk)) chunk = link.chunk;
    if (!chunk) {
      stage_ = Stage::kNextLayer;
      return;
    }
    chain.clear();
    size_t unshared_count = 0;
    for (Link& link : links) {
      if (link.chunk != chunk) continue;
      chain.push_back(link.id);
      if (!shared_.contains(link.id)) unshared_count = chain.size();
      link.chunk = link.cursor.next();
    }
    OwnerSpace& space = owners_[head->owner];
    const uint64_t live = merged_chunk(store, copyset, chain, *chunk, lookups_left_);
    space.live += live;
    space.live_unshared +=
        unshared_count == chain.size()
            ? live
            : merged_chunk(store, copyset, {chain.data(), unshared_count}, *chunk, lookups_left_);
    next_chunk_ = *chunk + 1;
  } while (lookups_left_ > 0 && next_chunk_ != 0);
  if (next_chunk_ == 0) stage_ = Stage::kNextLayer;
}

}  // namespace curve::copyset
