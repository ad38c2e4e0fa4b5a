// Pages of the map whose content this store no longer knows. See lost_pages() in chunkstore.h.
//
// Invariants (R25):
//  - A lost page keeps its id and its number, so its sectors never look unwritten.
//  - No checkpoint writes a lost page, and its name matches no slot. A refill therefore becomes
//    durable as a whole, and a crash before that leaves the page lost.
//  - Its index is at least that of every change that it has skipped.
// Thread: the loop's.
#include <algorithm>
#include <cassert>

#include "native/base/mutant.h"
#include "native/chunkstore/store_state.h"

namespace curve::chunkstore {

using State = ChunkStore::State;

const std::set<PageId>& ChunkStore::lost_pages() const { return state_->lost; }
bool ChunkStore::is_lost(const PageId& id) const { return state_->lost.contains(id); }

bool ChunkStore::has_lost_pages(CopysetId copyset) const {
  const auto first = state_->lost.lower_bound({copyset, {}, 0});
  return first != state_->lost.end() && first->copyset == copyset;
}

// A checkpoint may be running, so the page keeps its blocks for now.
void State::mark_lost(uint32_t number) {
  Page& page = map.page(number);
  page.lost = true;
  lost.insert(page.id);
  names[number] = names[number].as_lost();
  mark_clean(number);
  log.forget(number);
}

bool State::skips_change(uint32_t number, Index index) {
  Page& page = map.page(number);
  if (page.lost) page.index = std::max(page.index, index);
  return page.lost;
}

// Where only one bad page counts in a sum, the root's sum differs from the map's by that page's id.
// Each page that is identified may leave another one alone in a sum. The others are forgotten, and
// their copysets have fewer pages than the root says.
void State::identify_bad_pages() {
  std::vector<uint32_t> left = std::exchange(bad_numbers, {});
  std::array<uint32_t, std::tuple_size_v<decltype(IdParity::sums)>> unknown{};
  for (const uint32_t number : left)
    for (const uint32_t place : IdParity::places_of(number)) ++unknown[place];
  const auto identify = [&](uint32_t number) {
    const auto places = IdParity::places_of(number);
    const auto alone = std::ranges::find(places, 1u, [&](uint32_t at) { return unknown[at]; });
    if (alone == places.end()) return false;
    const IdParity::Sum &all = root_ids->sums[*alone], &known = map.ids().sums[*alone];
    const PageId id{all.copyset ^ known.copyset,
                    {all.volume ^ known.volume, all.chunk ^ known.chunk},
                    static_cast<uint8_t>(all.page ^ known.page)};
    if (id.chunk.volume == 0 || id.page >= kPagesPerChunk || !map.create_at(number, id))
      return false;
    mark_lost(number);
    for (const uint32_t place : places) --unknown[place];
    return true;
  };
  if (root_ids && !CURVE_MUTANT("liveness_lost_page_has_no_id"))
    while (std::erase_if(left, identify) != 0) continue;
  for (const uint32_t number : left) names[number] = {};
  root_ids.reset();
}

bool ChunkStore::begin_refill(const PageId& id) {
  assert(!checkpoint_running() && is_lost(id));
  Page& page = *state_->find_page(id);
  if (page.busy != 0) return false;
  state_->empty_page(page);
  return true;
}

void ChunkStore::end_refill(const PageId& id, std::span<const uint16_t, kBlocksPerPage> holes,
                            Index index) {
  assert(!checkpoint_running() && is_lost(id));
  Page& page = *state_->find_page(id);
  for (uint32_t slot = 0; slot < kBlocksPerPage; ++slot)
    state_->map.set_holes(page, slot, holes[slot]);
  page.index = index;
  page.lost = false;
  state_->lost.erase(id);
  state_->mark_whole(state_->map.number_of(page));
}

void ChunkStore::drop_lost_pages(CopysetId copyset) {
  assert(!checkpoint_running());
  while (has_lost_pages(copyset))
    state_->drop_page(state_->map.find(*state_->lost.lower_bound({copyset, {}, 0})));
}

}  // namespace curve::chunkstore
