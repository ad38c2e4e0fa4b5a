#include "native/copyset/space/headroom.h"

#include <algorithm>

#include "native/base/mutant.h"

namespace curve::copyset {

namespace {

// A small store keeps more than its percentage: mounting XFS alone writes 2 MiB.
constexpr uint64_t kHeadroomBlocksMin = (32 << 20) / kBlockBytes;
constexpr uint64_t kHeadroomPagesMin = 64;

uint64_t headroom_of(uint64_t total, uint32_t percent, uint64_t least) {
  return percent == 0 ? 0 : std::max(total * percent / 100, std::min(least, total / 16));
}

uint64_t excess(uint64_t value, uint64_t floor) { return value - std::min(value, floor); }

}  // namespace

Headroom::Headroom(const Store& store) : store_(store) {
  const chunkstore::Usage usage = store.chunks.usage();
  const uint32_t percent = store.options.headroom_percent;
  wanted_.blocks = headroom_of(usage.blocks_total, percent, kHeadroomBlocksMin);
  if (usage.fixed_map) wanted_.pages = headroom_of(usage.pages_total, percent, kHeadroomPagesMin);
}

void Headroom::refill() {
  std::erase_if(openings_,
                [&](const auto& each) { return each.second.until_ns <= store_.now_ns(); });
  take(store_.chunks.blocks_loose(), false);
}

void Headroom::recovered() {
  refill();
  const chunkstore::Usage usage = store_.chunks.usage();
  take(std::min<uint64_t>(excess(usage.blocks_free, usage.blocks_reserved),
                          store_.chunks.blocks_kept() / 2),
       true);
}

void Headroom::take(uint64_t blocks, bool from_reserve) {
  blocks = std::min(blocks, wanted_.blocks - held_.blocks);
  if (store_.chunks.reserve(static_cast<uint32_t>(blocks), 0, from_reserve)) held_.blocks += blocks;
  while (held_.pages < wanted_.pages && store_.chunks.reserve(0, 1, from_reserve)) ++held_.pages;
}

uint64_t Headroom::open(VolumeId volume, uint64_t duration_ns, bool automatic) {
  Opening& opening = openings_[volume];
  if (automatic && !opening.automatic && opening.until_ns > store_.now_ns()) return usable(volume);
  opening = {store_.now_ns() + duration_ns, held_.blocks, automatic};
  opening.blocks_left = usable(volume);
  return opening.blocks_left;
}

Headroom::Amount Headroom::floor_of(const Opening& opening) const {
  if (!opening.automatic || CURVE_MUTANT("r8_automatic_takes_all_headroom")) return {};
  return {wanted_.blocks / 2, wanted_.pages / 2};
}

uint64_t Headroom::usable(VolumeId volume) const {
  const auto found = openings_.find(volume);
  if (found == openings_.end() || found->second.until_ns <= store_.now_ns()) return 0;
  return std::min(found->second.blocks_left, excess(held_.blocks, floor_of(found->second).blocks));
}

bool Headroom::draw(VolumeId volume, bool new_page) {
  const uint64_t blocks_max = usable(volume);
  if (blocks_max == 0) return false;
  Opening& opening = openings_.at(volume);
  Amount drawn{.blocks = 1};
  if (new_page && wanted_.pages != 0) {
    if (held_.pages <= floor_of(opening).pages) return false;
    drawn.pages = 1;
  } else if (new_page) {
    const chunkstore::Usage usage = store_.chunks.usage();
    if (usage.pages_free <= usage.pages_reserved) ++drawn.blocks;  // for an extent of the map
  }
  if (drawn.blocks > blocks_max) return false;
  store_.chunks.unreserve(static_cast<uint32_t>(drawn.blocks), static_cast<uint32_t>(drawn.pages));
  held_.blocks -= drawn.blocks;
  held_.pages -= drawn.pages;
  opening.blocks_left -= drawn.blocks;
  return store_.chunks.reserve(1, new_page ? 1 : 0, true);
}

}  // namespace curve::copyset
