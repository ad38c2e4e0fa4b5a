#include "native/copyset/sectors/view.h"

#include <array>

#include "native/base/mutant.h"

namespace curve::copyset {

namespace {

// Returns the sectors that are still to be looked for further down.
uint16_t take_from_layer(BlockView& view, LayerId layer, chunkstore::Coverage has,
                         uint16_t wanted) {
  view.data |= has.data & wanted;
  for (uint32_t left = has.data & wanted; left != 0; left &= left - 1)
    view.layers[std::countr_zero(left)] = layer;
  return wanted & ~has.all();
}

constexpr size_t kLayersPerPrefetch = 16;

// Each layer's lookup misses the processor's cache twice. Below many snapshots, waiting for those
// misses one after the other would cost more than the rest of a small read.
void prefetch_layers(const Store& store, const Copyset& copyset, const Layer* layer, uint32_t chunk,
                     uint32_t block) {
  std::array<chunkstore::PageId, kLayersPerPrefetch> pages;
  size_t count = 0;
  for (; layer && count < pages.size(); layer = layer->parent)
    pages[count++] = {copyset.id, {layer->id, chunk}, page_of(block)};
  store.chunks.prefetch(std::span(pages).first(count));
}

}  // namespace

BlockView view_through(const Store& store, const Copyset& copyset, const Layer* top, uint32_t chunk,
                       uint32_t block, uint16_t wanted) {
  BlockView view;
  size_t depth = 0;
  for (const Layer* layer = top; layer && wanted != 0; layer = layer->parent) {
    if (depth++ % kLayersPerPrefetch == 1 && layer->parent)
      prefetch_layers(store, copyset, layer, chunk, block);
    const auto has = coverage_of(store, copyset, {layer->id, chunk}, block);
    wanted = take_from_layer(view, layer->id, has, wanted);
    if (layer != top && layer->expects(chunk)) view.missing = wanted;  // the loader never waits
  }
  return view;
}

BlockView view_of(const Store& store, const Copyset& copyset, const ChunkKey& name, uint32_t block,
                  uint16_t wanted) {
  if (const Layer* top = copyset.layers.named(name.volume))
    return view_through(store, copyset, top, name.chunk, block, wanted);
  BlockView view;
  take_from_layer(view, name.volume, coverage_of(store, copyset, name, block), wanted);
  return view;
}

bool chain_has_data(const Store& store, const Copyset& copyset, const Layer* top,
                    const RangeCommand& range) {
  for (const Layer* layer = top; layer; layer = layer->parent) {
    if (layer->expects(range.chunk) && !CURVE_MUTANT("r17_discard_leaves_no_hole")) return true;
    for (uint32_t block = range.first_block(); block <= range.last_block(); ++block) {
      if (coverage_of(store, copyset, {layer->id, range.chunk}, block).data & range.mask_in(block))
        return true;
    }
  }
  return false;
}

bool reaches_lost_page(const Store& store, const Copyset& copyset, const ChunkKey& name,
                       uint32_t first_sector, uint32_t sectors) {
  if (store.chunks.lost_pages().empty() || sectors == 0) return false;
  const uint8_t last = page_of((first_sector + sectors - 1) / kSectorsPerBlock);
  for (const LayerId layer : chain_of(copyset, name.volume)) {
    for (uint8_t page = page_of(first_sector / kSectorsPerBlock); page <= last; ++page)
      if (store.chunks.is_lost({copyset.id, {layer, name.chunk}, page})) return true;
  }
  return false;
}

std::vector<LayerId> chain_of(const Copyset& copyset, VolumeId name) {
  std::vector<LayerId> chain;
  for (const Layer* layer = copyset.layers.named(name); layer; layer = layer->parent)
    chain.push_back(layer->id);
  if (chain.empty()) chain.push_back(name);
  return chain;
}

std::vector<LayerId> layers_between(const Copyset& copyset, VolumeId one, VolumeId other) {
  std::vector<LayerId> layers = chain_of(copyset, one), others = chain_of(copyset, other);
  while (!layers.empty() && !others.empty() && layers.back() == others.back()) {
    layers.pop_back();
    others.pop_back();
  }
  if (!CURVE_MUTANT("r15_changes_of_one_branch"))
    layers.insert(layers.end(), others.begin(), others.end());
  return layers;
}

}  // namespace curve::copyset
