#include "native/copyset/state/overlay.h"

#include <algorithm>
#include <bit>
#include <cassert>
#include <utility>

#include "native/base/mutant.h"

namespace curve::copyset {

uint32_t& Overlay::Generation::find_or_add(uint32_t block) {
  if (!table_) {
    uint32_t at = 0;
    while (at < count_ && listed_blocks_[at] < block) ++at;
    if (at < count_ && listed_blocks_[at] == block) return listed_ids_[at];
    if (count_ < kListedMax) {
      for (uint32_t i = count_++; i > at; --i) {
        listed_blocks_[i] = listed_blocks_[i - 1];
        listed_ids_[i] = listed_ids_[i - 1];
      }
      listed_blocks_[at] = static_cast<uint8_t>(block);
      return listed_ids_[at] = 0;
    }
    table_ = std::make_unique<std::array<uint32_t, kBlocksPerChunk>>();
    for (uint32_t i = 0; i < kListedMax; ++i) (*table_)[listed_blocks_[i]] = listed_ids_[i];
  }
  uint32_t& id = (*table_)[block];
  if (id == 0) ++count_;
  return id;
}

template <class Visit>
void Overlay::Generation::for_each(Visit visit) const {
  if (!table_) {
    for (uint32_t i = 0; i < count_; ++i) visit(listed_blocks_[i], listed_ids_[i]);
    return;
  }
  for (uint32_t block = 0; block < kBlocksPerChunk; ++block) {
    if (const uint32_t id = (*table_)[block]) visit(block, id);
  }
}

Overlay::~Overlay() {
  for (auto& [key, chunk] : chunks_) {
    for (Generation& generation : chunk) drop(generation);
  }
}

Overlay::Chunk* Overlay::find_chunk(const ChunkKey& key) const {
  if (last_ && last_key_ == key) return last_;
  auto it = chunks_.find(key);
  if (it == chunks_.end()) return nullptr;
  last_key_ = key;
  last_ = &it->second;
  return last_;
}

Overlay::Chunk& Overlay::make_chunk(const ChunkKey& key) {
  if (Chunk* chunk = find_chunk(key)) return *chunk;
  order_.insert(key);
  last_key_ = key;
  last_ = &chunks_[key];
  return *last_;
}

OverlayBlock& Overlay::active_block(const ChunkKey& key, uint32_t number) {
  Chunk& chunk = make_chunk(key);
  uint32_t& id = active(chunk).find_or_add(number);
  if (id != 0 && !OverlayPool::is_shared(id)) return pool_.at(id);
  const uint32_t shared = std::exchange(id, pool_.take());
  OverlayBlock& block = pool_.at(id);
  if (shared != 0) {
    block.present = block.zero = 0xffff;
    block.hole = pool_.at(shared).hole;
    for (OverlayBlock::Sector& sector : block.sectors)
      sector.index_low = static_cast<uint32_t>(active(chunk).zeroed);
  } else {
    ++active_count_;
  }
  return block;
}

void Overlay::write(const ChunkKey& key, uint32_t first_sector, std::span<const uint32_t> crcs,
                    uint64_t wal_position, Index index, bool layered) {
  newest_ = std::max(newest_, index);
  uint32_t wal_sector = static_cast<uint32_t>(wal_position / kSectorBytes);
  for (size_t i = 0; i < crcs.size(); ++i, ++wal_sector) {
    const uint32_t sector = first_sector + static_cast<uint32_t>(i);
    OverlayBlock& block = active_block(key, sector / kSectorsPerBlock);
    const uint32_t within = sector % kSectorsPerBlock;
    block.present |= 1u << within;
    block.layered |= layered;
    block.hole &= ~(1u << within);
    if (!CURVE_MUTANT("r6_late_discard")) block.zero &= ~(1u << within);
    if (!CURVE_MUTANT("r6_external_hides_newer")) block.external &= ~(1u << within);
    block.sectors[within] = {wal_sector, crcs[i], static_cast<uint32_t>(index)};
  }
}

void Overlay::place(const ChunkKey& key, uint32_t number, std::span<const uint32_t> crcs,
                    uint32_t physical, Index index) {
  newest_ = std::max(newest_, index);
  OverlayBlock& block = active_block(key, number);
  block.present = block.external = 0xffff;
  block.zero = block.hole = 0;
  block.physical = physical;
  for (uint32_t i = 0; i < kSectorsPerBlock; ++i)
    block.sectors[i] = {0, crcs[i], static_cast<uint32_t>(index)};
}

void Overlay::zero(const ChunkKey& key, uint32_t first_sector, uint32_t sectors, Index index,
                   bool hole) {
  newest_ = std::max(newest_, index);
  const uint32_t end = first_sector + sectors;
  for (uint32_t sector = first_sector; sector < end;) {
    const uint32_t number = sector / kSectorsPerBlock;
    const uint32_t block_end = std::min(end, (number + 1) * kSectorsPerBlock);
    if (block_end - sector == kSectorsPerBlock) {
      zero_block(key, number, index, hole);
      sector = block_end;
      continue;
    }
    OverlayBlock& block = active_block(key, number);
    for (; sector < block_end; ++sector) {
      const uint32_t within = sector % kSectorsPerBlock;
      block.present |= 1u << within;
      block.zero |= 1u << within;
      block.hole = static_cast<uint16_t>((block.hole & ~(1u << within)) | uint32_t{hole} << within);
      block.external &= ~(1u << within);
      block.sectors[within].index_low = static_cast<uint32_t>(index);
    }
  }
}

void Overlay::zero_block(const ChunkKey& key, uint32_t number, Index index, bool hole) {
  Chunk& chunk = make_chunk(key);
  active(chunk).zeroed = index;
  uint32_t& id = active(chunk).find_or_add(number);
  if (id) {
    pool_.give_back(id);
  } else {
    ++active_count_;
  }
  id = hole ? OverlayPool::kHoled : OverlayPool::kZeroed;
}

void Overlay::moved(const ChunkKey& key, uint32_t first_sector, uint32_t sectors,
                    uint64_t wal_position, Index index) {
  Chunk* chunk = find_chunk(key);
  if (!chunk) return;
  for (uint32_t i = 0; i < sectors; ++i) {
    const uint32_t sector = first_sector + i, within = sector % kSectorsPerBlock;
    for (uint32_t id :
         {active(*chunk)[sector / kSectorsPerBlock], frozen(*chunk)[sector / kSectorsPerBlock]}) {
      if (!id) continue;
      OverlayBlock& block = pool_.at(id);
      OverlayBlock::Sector& mine = block.sectors[within];
      if ((block.logged() >> within & 1) && mine.index_low == static_cast<uint32_t>(index))
        mine.wal_sector = static_cast<uint32_t>(wal_position / kSectorBytes) + i;
    }
  }
}

OverlaySector Overlay::find(const ChunkKey& key, uint32_t sector) const {
  Chunk* chunk = find_chunk(key);
  if (!chunk) return {};
  const uint32_t within = sector % kSectorsPerBlock;
  for (uint32_t id :
       {active(*chunk)[sector / kSectorsPerBlock], frozen(*chunk)[sector / kSectorsPerBlock]}) {
    if (!id) continue;
    const OverlayBlock& block = pool_.at(id);
    if (!(block.present >> within & 1)) continue;
    const OverlayBlock::Sector& found = block.sectors[within];
    return {true, (block.zero >> within & 1) != 0, found.wal_sector, found.crc,
            block.external >> within & 1 ? block.physical : 0};
  }
  return {};
}

chunkstore::Coverage Overlay::cover(const ChunkKey& key, uint32_t number,
                                    chunkstore::Coverage stored) const {
  Chunk* chunk = chunks_.empty() ? nullptr : find_chunk(key);
  if (!chunk) return stored;
  for (uint32_t id : {frozen(*chunk)[number], active(*chunk)[number]}) {
    if (!id) continue;
    const OverlayBlock& block = pool_.at(id);
    stored.data = (stored.data & ~block.present) | block.data();
    stored.holes = (stored.holes & ~block.present) | block.hole;
  }
  return stored;
}

std::optional<ChunkKey> Overlay::chunk_after(const std::optional<ChunkKey>& last) const {
  const auto found = last ? order_.upper_bound(*last) : order_.begin();
  return found == order_.end() ? std::nullopt : std::optional(*found);
}

std::vector<VolumeId> Overlay::volumes() const {
  std::vector<VolumeId> found;
  for (auto at = order_.begin(); at != order_.end();
       at = order_.upper_bound({at->volume, UINT32_MAX}))
    found.push_back(at->volume);
  return found;
}

std::vector<uint32_t> Overlay::chunks_of(VolumeId volume) const {
  std::vector<uint32_t> found;
  for (auto at = order_.lower_bound({volume, 0}); at != order_.end() && at->volume == volume; ++at)
    found.push_back(at->chunk);
  return found;
}

void Overlay::drop(Generation& generation) {
  generation.for_each([&](uint32_t, uint32_t id) { pool_.give_back(id); });
  generation = {};
}

void Overlay::drop_volume(VolumeId volume) {
  for (const uint32_t chunk : chunks_of(volume)) {
    Generation& generation = active(*find_chunk({volume, chunk}));
    active_count_ -= generation.count();
    drop(generation);
  }
}

bool Overlay::has_frozen(VolumeId volume) const {
  return std::ranges::any_of(chunks_of(volume), [&](uint32_t chunk) {
    return frozen(*find_chunk({volume, chunk})).count() != 0;
  });
}

void Overlay::drop_active() {
  for (auto& [key, chunk] : chunks_) drop(active(chunk));
  active_count_ = 0;
}

void Overlay::freeze() {
  assert(frozen_count_ == 0);
  active_ ^= 1;
  std::swap(active_count_, frozen_count_);
}

void Overlay::frozen_blocks(const ChunkKey& key, std::vector<FrozenBlock>& out) const {
  Chunk* chunk = find_chunk(key);
  if (!chunk) return;
  frozen(*chunk).for_each([&](uint32_t block, uint32_t id) {
    out.push_back({key, static_cast<uint16_t>(block), id});
  });
}

bool Overlay::has_block(const ChunkKey& key, uint32_t block) const {
  Chunk* chunk = find_chunk(key);
  return chunk && (active(*chunk)[block] || frozen(*chunk)[block]);
}

Index Overlay::index_of(const OverlayBlock& block, uint32_t sector) const {
  return newest_ - (static_cast<uint32_t>(newest_) - block.sectors[sector].index_low);
}

uint16_t Overlay::changed_since(const ChunkKey& key, uint32_t number, Index index) const {
  const Chunk* chunk = find_chunk(key);
  uint32_t changed = 0;
  for (uint32_t generation = 0; chunk && generation < 2; ++generation) {
    const uint32_t id = (*chunk)[generation][number];
    if (OverlayPool::is_shared(id) && (*chunk)[generation].zeroed > index) return UINT16_MAX;
    if (id == 0 || OverlayPool::is_shared(id)) continue;
    const OverlayBlock& block = pool_.at(id);
    for (uint32_t mask = block.present; mask != 0; mask &= mask - 1) {
      const auto sector = static_cast<uint32_t>(std::countr_zero(mask));
      changed |= uint32_t{index_of(block, sector) > index} << sector;
    }
  }
  return static_cast<uint16_t>(changed);
}

void Overlay::visit_blocks(
    const std::function<void(const ChunkKey&, uint32_t block)>& visit) const {
  for (auto& each : chunks_) {
    const Generation &newer = active(each.second), &older = frozen(each.second);
    newer.for_each([&](uint32_t block, uint32_t) { visit(each.first, block); });
    older.for_each([&](uint32_t block, uint32_t) {
      if (!newer[block]) visit(each.first, block);
    });
  }
}

Index Overlay::newest_index(const FrozenBlock& frozen) const {
  if (OverlayPool::is_shared(frozen.id)) return (*find_chunk(frozen.chunk))[active_ ^ 1].zeroed;
  const OverlayBlock& block = pool_.at(frozen.id);
  Index newest = 0;
  for (uint32_t mask = block.present; mask != 0; mask &= mask - 1)
    newest = std::max(newest, index_of(block, static_cast<uint32_t>(std::countr_zero(mask))));
  return newest;
}

uint16_t Overlay::zero_mask(const ChunkKey& key, uint32_t block) const {
  const Chunk* chunk = find_chunk(key);
  uint16_t zeros = 0;
  for (uint32_t generation = 0; chunk && generation < 2; ++generation) {
    if (const uint32_t id = (*chunk)[generation][block]) zeros |= pool_.at(id).zero;
  }
  return zeros;
}

bool Overlay::is_layered(const ChunkKey& key, uint32_t number) const {
  const Chunk* chunk = find_chunk(key);
  return chunk && std::ranges::any_of(*chunk, [&](const Generation& ids) {
           return ids[number] != 0 && pool_.at(ids[number]).layered;
         });
}

bool Overlay::active_has_data(const ChunkKey& key, uint32_t block) const {
  Chunk* chunk = find_chunk(key);
  const uint32_t id = chunk ? active(*chunk)[block] : 0;
  return id && pool_.at(id).data();
}

bool Overlay::active_has_holes(const ChunkKey& key, uint32_t block) const {
  Chunk* chunk = find_chunk(key);
  const uint32_t id = chunk ? active(*chunk)[block] : 0;
  return id && pool_.at(id).hole;
}

bool Overlay::has_only_data(const ChunkKey& key, uint32_t block) const {
  const Chunk* chunk = find_chunk(key);
  uint16_t data = 0, zeros = 0;
  for (uint32_t generation = 0; chunk && generation < 2; ++generation) {
    const uint32_t id = (*chunk)[generation][block];
    if (!id) continue;
    const OverlayBlock& found = pool_.at(id);
    data |= found.data();
    zeros |= found.zero;
  }
  return data && !zeros;
}

void Overlay::drop_frozen(const ChunkKey& key) {
  Chunk* chunk = find_chunk(key);
  if (!chunk) return;
  frozen_count_ -= frozen(*chunk).count();
  drop(frozen(*chunk));
  if (active(*chunk).count() != 0) return;
  last_ = nullptr;
  order_.erase(key);
  chunks_.erase(key);
}

}  // namespace curve::copyset
