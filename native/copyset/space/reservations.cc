#include "native/copyset/space/reservations.h"

#include <algorithm>
#include <bit>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"

namespace curve::copyset {

namespace {

// A hole takes no block, but its page may, and grants count only blocks. A page for holes is
// therefore reserved with a stand-in block, which has a number beyond the chunk's last block.
uint32_t stand_in_for(uint32_t page) { return kBlocksPerChunk + page; }
uint8_t page_of_reserved(uint32_t block) {
  return block < kBlocksPerChunk ? page_of(block) : static_cast<uint8_t>(block - kBlocksPerChunk);
}

uint16_t packed_sectors(const Store& store, const Copyset& copyset, const ChunkKey& chunk,
                        uint32_t block) {
  if (CURVE_MUTANT("r8_packed_block_needs_no_space")) return 0;
  return store.chunks.packed_sectors(copyset.id, chunk, static_cast<uint16_t>(block));
}

bool has_active_holes(const Copyset& copyset, const ChunkKey& chunk, uint32_t page) {
  const uint32_t first = page * chunkstore::kBlocksPerPage;
  const uint32_t end = std::min(first + chunkstore::kBlocksPerPage, kBlocksPerChunk);
  for (uint32_t block = first; block < end; ++block)
    if (copyset.overlay.active_has_holes(chunk, block)) return true;
  return false;
}

// The merges of one copyset may hold one block in so many of the store's reserve.
constexpr uint32_t kBorrowedShare = 32, kBorrowedBlocksMin = 4;

}  // namespace

const Reservations::InChunk& Reservations::Held::in(const ChunkKey& chunk) const {
  static const InChunk kNothing;
  const auto found = chunks.find(chunk);
  return found == chunks.end() ? kNothing : found->second;
}

SpaceVerdict Reservations::reserve_as_leader(const Copyset& copyset, const RangeCommand& range,
                                             uint32_t& new_blocks, bool pays_back) {
  if (is_covered(copyset, range)) return SpaceVerdict::kOk;
  return reserve_range(copyset, range, {&new_blocks, pays_back});
}

Index Reservations::append(Copyset& copyset, const RangeCommand& range, uint32_t new_blocks,
                           base::Buffer payload, std::span<const uint32_t> crcs,
                           Proposal* proposal) {
  replica::EntryRef entry = store_.replica.take_entry();
  encode_range(range, entry->head);
  if (range.type == CommandType::kWrite) {
    entry->sector_crcs.assign(crcs.begin(), crcs.end());
    entry->payload = std::move(payload);
  }
  entry->context = proposal;
  store_.replica.propose(*copyset.group, entry);
  note_discards(copyset, range, entry->index);
  followers_.proposed(copyset, entry->index, new_blocks);
  return entry->index;
}

bool Reservations::reserve_as_follower(const Copyset& copyset, const RangeCommand& range,
                                       Index index) {
  const bool reserved = copyset.log_is_unreserved() ||  // Raft refuses the entry (R10)
                        is_covered(copyset, range) ||
                        reserve_range(copyset, range, {}) == SpaceVerdict::kOk;
  if (reserved) note_discards(copyset, range, index);
  return reserved;
}

// The fast path, which most writes take. A block with applied data in the overlay is mapped or
// reserved, and stays so while no discard is pending. A packed one may still lack a cell.
bool Reservations::is_covered(const Copyset& copyset, const RangeCommand& write) const {
  if (write.type != CommandType::kWrite) return false;
  if (held_[copyset].last_discard > copyset.applied &&
      !CURVE_MUTANT("r8_overlay_knows_of_all_discards"))
    return false;
  for (uint32_t block = write.first_block(); block <= write.last_block(); ++block) {
    if (!copyset.overlay.has_only_data(write.chunk_key(), block)) return false;
    if (packed_sectors(store_, copyset, write.chunk_key(), block) != 0) return false;
  }
  return true;
}

SpaceVerdict Reservations::reserve_range(const Copyset& copyset, const RangeCommand& range,
                                         Asker asker) {
  Held& held = held_[copyset];
  const ChunkKey chunk = range.chunk_key();
  const InChunk& reserved = held.in(chunk);
  wanted_.clear();
  if (range.type == CommandType::kWrite) {
    for (uint32_t block = range.first_block(); block <= range.last_block(); ++block) {
      if (reserved.blocks[block] && copyset.overlay.has_block(chunk, block)) continue;
      if (has_place(copyset, chunk, block, range.mask_in(block))) continue;
      // The reservation may be left from a write that was withdrawn or refused.
      asker.reuses |= reserved.blocks[block];
      if (!reserved.blocks[block]) wanted_.push_back(block);
    }
  } else if (range.type == CommandType::kHole && !CURVE_MUTANT("r8_holes_need_no_page")) {
    for (uint8_t page = page_of(range.first_block()); page <= page_of(range.last_block()); ++page) {
      // A follower may have dropped a page that is empty here.
      if (reserved.pages[page] || store_.chunks.covered_in_page({copyset.id, chunk, page}) != 0)
        held.chunks[chunk].hole_pages.set(page);
      else if (!reserved.blocks[stand_in_for(page)])
        wanted_.push_back(stand_in_for(page));
    }
  }
  return reserve_wanted(copyset, range, asker);
}

// A merge of packed blocks reserves whole ones. In a full pool it could then never free anything.
bool Reservations::may_borrow(const Copyset& copyset) const {
  const chunkstore::Usage usage = store_.chunks.usage();
  const uint32_t kept = store_.chunks.blocks_kept();
  return store_.now_ns() >= copyset.borrows_after_ns &&
         held_[copyset].blocks < std::max(kept / kBorrowedShare, kBorrowedBlocksMin) &&
         usage.blocks_free > usage.blocks_reserved + kept / 2 &&
         !CURVE_MUTANT("liveness_merge_waits_in_a_full_pool");
}

SpaceVerdict Reservations::reserve_wanted(const Copyset& copyset, const RangeCommand& range,
                                          Asker asker) {
  const bool leader = asker.new_blocks != nullptr;
  Held& held = held_[copyset];
  const ChunkKey chunk = range.chunk_key();
  if (wanted_.empty() && !(leader && asker.reuses)) return SpaceVerdict::kOk;
  const auto count = static_cast<uint32_t>(wanted_.size());
  const bool borrows = asker.pays_back && may_borrow(copyset);
  // Full followers take the write if the headroom is open, because it is open on all stores.
  const SpaceVerdict verdict =
      leader && !borrows ? followers_.majority_takes(copyset, count) : SpaceVerdict::kOk;
  const bool followers_full =
      verdict == SpaceVerdict::kFull && headroom_.usable(range.volume) >= std::max(count, 1u);
  if (verdict != SpaceVerdict::kOk && !followers_full) return verdict;
  for (uint32_t block : wanted_) {
    const uint8_t page = page_of_reserved(block);
    const bool new_page = !has_page(copyset, chunk, page);
    const uint32_t pages = new_page ? 1 : 0;
    const bool packs = may_pack(copyset, range, block, asker);
    const auto reserve = [&](bool into_reserve) {
      return (!packs || asker.recovers ||
              store_.chunks.reserve_cells(packable_ + 1, into_reserve)) &&
             store_.chunks.reserve(1, pages, into_reserve);
    };
    const bool reserved = (!followers_full && reserve(false)) ||
                          headroom_.draw(range.volume, new_page) ||
                          ((!leader || borrows) && reserve(true));
    if (!reserved) {
      release_cells(0);
      local_.want_flush();
      return SpaceVerdict::kFull;
    }
    InChunk& in_chunk = held.chunks[chunk];
    in_chunk.blocks.set(block);
    in_chunk.packable[block] = packs;
    packable_ += packs;
    if (new_page) in_chunk.pages.set(page);
    ++held.blocks;
    held.pages += pages;
    if (leader) ++*asker.new_blocks;
  }
  return SpaceVerdict::kOk;
}

// The entry names a layer if its volume has had snapshots. The table of layers would not tell on a
// follower, which may not have applied the cut yet. Recovery asks for whole blocks, and does so
// before the store knows its features.
bool Reservations::may_pack(const Copyset& copyset, const RangeCommand& range, uint32_t block,
                            const Asker& asker) const {
  if (range.type != CommandType::kWrite) return false;
  if (range.layer == 0 && packed_sectors(store_, copyset, range.chunk_key(), block) == 0)
    return false;
  return asker.recovers ||
         (store_.chunks.packs() && std::popcount(range.mask_in(block)) <= chunkstore::kCellsMax);
}

void Reservations::release_cells(size_t blocks) {
  packable_ -= blocks;
  store_.chunks.unreserve_cells_beyond(packable_);
}

bool Reservations::reserve_entries(const Copyset& copyset, Index applied, Asker asker) {
  bool enough = true;
  const Index last = copyset.raft().last_index();
  for (Index index = applied + 1; index <= last; ++index) {
    const replica::Entry* entry = store_.replica.entry_at(*copyset.group, index);
    if (!entry || entry->type != raft::EntryType::kData) continue;
    const auto range = decode_range(entry->head);
    if (!range) continue;
    enough &= reserve_range(copyset, *range, asker) == SpaceVerdict::kOk;
    note_discards(copyset, *range, index);
  }
  return enough;
}

void Reservations::reserve_recovered(const Copyset& copyset) {
  const Asker asker{.recovers = true};
  bool enough = reserve_entries(copyset, copyset.applied, asker);
  copyset.overlay.visit_blocks([&](const ChunkKey& chunk, uint32_t block) {
    RangeCommand range{.chunk = chunk.chunk,
                       .volume = chunk.volume,
                       .first_sector = block * kSectorsPerBlock,
                       .sectors = kSectorsPerBlock,
                       .layer = copyset.overlay.is_layered(chunk, block) ? chunk.volume : 0};
    if (copyset.overlay.active_has_data(chunk, block) &&
        !has_place(copyset, chunk, block, copyset.overlay.cover(chunk, block, {}).data))
      enough &= reserve_range(copyset, range, asker) == SpaceVerdict::kOk;
    range.type = CommandType::kHole;
    if (copyset.overlay.active_has_holes(chunk, block))
      enough &= reserve_range(copyset, range, asker) == SpaceVerdict::kOk;
  });
  if (!enough)
    base::log(base::LogLevel::kError, "recovered_writes_lack_space", {{"copyset", copyset.id}});
}

// ---- discards

void Reservations::note_discards(const Copyset& copyset, const RangeCommand& range, Index index) {
  const Discard discard{index, range.first_sector, range.sectors};
  if (range.type != CommandType::kWrite) note_discard(copyset, range.chunk_key(), discard);
  if (range.upper != 0) note_discard(copyset, range.upper_key(), discard);
}

void Reservations::note_discard(const Copyset& copyset, const ChunkKey& chunk,
                                const Discard& discard) {
  Held& held = held_[copyset];
  std::vector<Discard>& pending = held.discards[chunk];
  std::erase_if(pending, [&](const Discard& each) { return each.index <= copyset.applied; });
  held.last_discard = std::max(held.last_discard, discard.index);
  for (const Discard& each : pending) {
    if (each.index == discard.index && each.first_sector == discard.first_sector &&
        each.sectors == discard.sectors)
      return;
  }
  pending.push_back(discard);
}

void Reservations::discard_applied(const Copyset& copyset, const RangeCommand& range) {
  if (range.type != CommandType::kWrite)
    local_.blocks_freed(blocks_freed_by(copyset, range.chunk_key(), range));
  if (range.upper != 0) local_.blocks_freed(blocks_freed_by(copyset, range.upper_key(), range));
}

// Only a discard that leaves a block without data frees anything. After any other, a full store
// stays full, and its clients must get ENOSPC. A block with holes counts because of its page.
uint64_t Reservations::blocks_freed_by(const Copyset& copyset, const ChunkKey& chunk,
                                       const RangeCommand& range) const {
  const Blocks& reserved = held_[copyset].in(chunk).blocks;
  uint64_t count = 0;
  for (uint32_t block = range.first_block(); block <= range.last_block(); ++block) {
    const auto stored = store_.chunks.coverage(copyset.id, chunk, static_cast<uint16_t>(block));
    if (!reserved[block] && (range.type == CommandType::kHole ? stored.data : stored.all()) == 0)
      continue;
    count += range.mask_in(block) == UINT16_MAX || (may_be_unmapped(copyset, chunk, block) &&
                                                    !copyset.overlay.active_has_data(chunk, block));
  }
  return count;
}

void Reservations::batch_applied(const Copyset& copyset) {
  Held& held = held_[copyset];
  if (!held.discards.empty() && held.last_discard <= copyset.applied) held.discards.clear();
}

void Reservations::forget_discards(const Copyset& copyset) {
  held_[copyset].discards.clear();
  held_[copyset].last_discard = 0;
}

// The sectors that the discards in the overlay and in the log cover.
uint16_t Reservations::discarded(const Copyset& copyset, const ChunkKey& chunk,
                                 uint32_t block) const {
  uint16_t zeros = copyset.overlay.zero_mask(chunk, block);
  const auto& discards = held_[copyset].discards;
  if (const auto pending = discards.find(chunk); pending != discards.end()) {
    for (const Discard& each : pending->second) {
      if (each.index > copyset.applied)
        zeros |= mask_in_block(each.first_sector, each.sectors, block);
    }
  }
  return CURVE_MUTANT("r8_forget_pending_discards") ? 0 : zeros;
}

bool Reservations::may_be_unmapped(const Copyset& copyset, const ChunkKey& chunk,
                                   uint32_t block) const {
  const uint16_t zeros = discarded(copyset, chunk, block);
  if (zeros == 0) return false;
  const auto state = store_.chunks.block_state(copyset.id, chunk, static_cast<uint16_t>(block));
  return (state.written & ~zeros) == 0;
}

// Whether the sectors of `mask` have a place on the device, and will keep it.
bool Reservations::has_place(const Copyset& copyset, const ChunkKey& chunk, uint32_t block,
                             uint16_t mask) const {
  if (const uint16_t packed = packed_sectors(store_, copyset, chunk, block); packed != 0)
    return (mask & ~(packed & ~discarded(copyset, chunk, block))) == 0;
  return store_.chunks.is_mapped(copyset.id, chunk, static_cast<uint16_t>(block)) &&
         !may_be_unmapped(copyset, chunk, block);
}

// ---- releasing

// The reservation stays if the block may be unmapped and a later write may need it.
void Reservations::block_flushed(const Copyset& copyset, const ChunkKey& chunk, uint32_t block) {
  Held& held = held_[copyset];
  const auto found = held.chunks.find(chunk);
  if (found == held.chunks.end() || !found->second.blocks[block]) return;
  if (packed_sectors(store_, copyset, chunk, block) != 0 &&
      !CURVE_MUTANT("r8_packed_block_settles_before_checkpoint"))
    return;
  const bool quiet = copyset.group != nullptr && copyset.raft().last_index() == copyset.applied &&
                     !copyset.overlay.active_has_data(chunk, block);
  if (!quiet && !has_place(copyset, chunk, block, UINT16_MAX)) return;
  InChunk& reserved = found->second;
  // If the flush did not have to create the page, other blocks may still rely on its reservation.
  // release_unused() decides that.
  const bool created = store_.chunks.has_page({copyset.id, chunk, page_of(block)}) ||
                       CURVE_MUTANT("r8_page_of_other_blocks");
  const uint32_t pages = created && reserved.pages[page_of(block)] ? 1 : 0;
  release_cells(reserved.packable[block]);
  reserved.packable.reset(block);
  reserved.blocks.reset(block);
  if (created) reserved.pages.reset(page_of(block));
  --held.blocks;
  held.pages -= pages;
  store_.chunks.unreserve(1, pages);
}

// What the entries that are not applied yet rely on. Nothing: some of them are not in memory.
std::optional<std::map<ChunkKey, Reservations::Blocks>> Reservations::blocks_in_log(
    const Copyset& copyset) const {
  std::map<ChunkKey, Blocks> in_log;
  const Index last = copyset.log_is_unreserved() ? copyset.applied : copyset.raft().last_index();
  for (Index index = copyset.applied + 1; index <= last; ++index) {
    const replica::Entry* entry = store_.replica.entry_at(*copyset.group, index);
    if (!entry) return std::nullopt;
    const auto range = decode_range(entry->head);
    if (!range || range->type == CommandType::kZero) continue;
    Blocks& blocks = in_log[range->chunk_key()];
    for (uint32_t block = range->first_block(); block <= range->last_block(); ++block)
      blocks.set(range->type == CommandType::kHole ? stand_in_for(page_of(block)) : block);
  }
  return in_log;
}

void Reservations::release_unused(const Copyset& copyset) {
  size_t left = SIZE_MAX;
  held_[copyset].release_from = {};
  release_some_unused(copyset, left);
}

bool Reservations::release_some_unused(const Copyset& copyset, size_t& left) {
  Held& held = held_[copyset];
  auto at = held.chunks.lower_bound(std::exchange(held.release_from, {}));
  if (at == held.chunks.end()) return true;
  auto in_log = blocks_in_log(copyset);
  if (!in_log) return true;
  while (at != held.chunks.end()) {
    auto& [chunk, reserved] = *at;
    if (left == 0) {
      held.release_from = chunk;
      return false;
    }
    left -= std::min(left, 1 + reserved.blocks.count() / 8);
    release_unused_in(copyset, chunk, reserved, (*in_log)[chunk]);
    const bool is_empty = reserved.blocks.none() && reserved.hole_pages.none();
    at = is_empty ? held.chunks.erase(at) : std::next(at);
  }
  return true;
}

void Reservations::release_unused_in(const Copyset& copyset, const ChunkKey& chunk,
                                     InChunk& reserved, const Blocks& in_log) {
  const auto is_used = [&](uint32_t block) {
    return in_log[block] ||
           (block < kBlocksPerChunk ? copyset.overlay.active_has_data(chunk, block)
                                    : has_active_holes(copyset, chunk, page_of_reserved(block)));
  };
  const InChunk before = reserved;
  for (uint32_t block = 0; block < reserved.blocks.size(); ++block)
    if (reserved.blocks[block] && !is_used(block)) reserved.blocks.reset(block);
  for (uint32_t page = 0; page < reserved.hole_pages.size(); ++page)
    if (reserved.hole_pages[page] && !is_used(stand_in_for(page))) reserved.hole_pages.reset(page);
  reserved.pages &= reserved.hole_pages | pages_of(reserved.blocks);
  reserved.packable &= reserved.blocks;
  release_cells((before.packable ^ reserved.packable).count());
  const auto blocks = static_cast<uint32_t>((before.blocks ^ reserved.blocks).count());
  const auto pages = static_cast<uint32_t>((before.pages ^ reserved.pages).count());
  held_[copyset].blocks -= blocks;
  held_[copyset].pages -= pages;
  store_.chunks.unreserve(blocks, pages);
}

void Reservations::release_all(const Copyset& copyset) {
  Held& held = held_[copyset];
  store_.chunks.unreserve(std::exchange(held.blocks, 0), std::exchange(held.pages, 0));
  for (const auto& [chunk, reserved] : held.chunks) release_cells(reserved.packable.count());
  held.chunks.clear();
}

// ---- pages

Reservations::Pages Reservations::pages_of(const Blocks& blocks) {
  Pages pages;
  if (blocks.none()) return pages;
  for (uint32_t block = 0; block < blocks.size(); ++block)
    if (blocks[block]) pages.set(page_of_reserved(block));
  return pages;
}

bool Reservations::has_page(const Copyset& copyset, const ChunkKey& chunk, uint8_t page) const {
  return held_[copyset].in(chunk).pages[page] || store_.chunks.has_page({copyset.id, chunk, page});
}

bool Reservations::reserve_lost_page(const Copyset& copyset, const chunkstore::PageId& page) {
  bool enough = reserve_log(copyset, copyset.applied);
  for (uint32_t block = 0; block < kBlocksPerChunk; ++block) {
    const RangeCommand write{
        .chunk = page.chunk.chunk,
        .volume = page.chunk.volume,
        .first_sector = block * kSectorsPerBlock,
        .sectors = kSectorsPerBlock,
        .layer = copyset.overlay.is_layered(page.chunk, block) ? page.chunk.volume : 0};
    if (page_of(block) == page.page && copyset.overlay.active_has_data(page.chunk, block))
      enough &= reserve_range(copyset, write, {}) == SpaceVerdict::kOk;
  }
  return enough;
}

bool Reservations::needs_page(const Copyset& copyset, const ChunkKey& chunk, uint32_t page) const {
  const InChunk& reserved = held_[copyset].in(chunk);
  return reserved.hole_pages[page] || pages_of(reserved.blocks)[page];
}

Outcome Reservations::check(const Copyset& copyset) const {
  // A removed replica has forgotten which volumes were deleted, and is about to release everything.
  if (copyset.purge == Copyset::Purge::kWanted) return {};
  for (const auto& [chunk, reserved] : held_[copyset].chunks) {
    const Pages pages = copyset.is_dropped(chunk.volume) ? Pages() : pages_of(reserved.blocks);
    for (uint8_t page = 0; page < pages.size(); ++page) {
      if (!pages[page] || has_page(copyset, chunk, page)) continue;
      return Error{Code::kCorrupt, "copyset " + std::to_string(copyset.id) + ": a block in page " +
                                       std::to_string(page) + " of chunk " +
                                       std::to_string(chunk.chunk) + " of volume " +
                                       std::to_string(chunk.volume) +
                                       " is set aside, and no page of the map for it"};
    }
  }
  return {};
}

}  // namespace curve::copyset
