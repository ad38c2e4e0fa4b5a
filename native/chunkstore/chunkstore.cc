// The map and the space of one store. See chunkstore.h; reads and writes are in block_io.cc,
// checkpoints in checkpoint.cc, opening in open.cc.
#include "native/chunkstore/chunkstore.h"

#include <algorithm>
#include <bit>
#include <cassert>
#include <cerrno>
#include <cstring>

#include "native/base/mutant.h"
#include "native/base/prefetch.h"
#include "native/chunkstore/store_state.h"

namespace curve::chunkstore {

using State = ChunkStore::State;

ChunkStore::ChunkStore(std::unique_ptr<State> state) : state_(std::move(state)) {
  state_->store = this;
  state_->ready_timer.owner = state_.get();
  state_->ready_timer.fire = State::on_ready;
}

ChunkStore::~ChunkStore() = default;
ChunkStore::State::~State() {
  if (ready_timer.armed()) loop.disarm(&ready_timer);
  if (checkpoint.step_timer.armed()) loop.disarm(&checkpoint.step_timer);
}

const StoreId& ChunkStore::store_id() const { return state_->superblock.store; }
const StoreId& ChunkStore::cluster_id() const { return state_->superblock.cluster; }
bool ChunkStore::direct_io() const { return state_->file.direct(); }
io::IoPath ChunkStore::io_path() const { return state_->file.io_path(); }
Incarnation ChunkStore::incarnation() const { return state_->superblock.incarnation; }
uint32_t ChunkStore::pages_lost() const { return state_->pages_lost; }
uint64_t ChunkStore::checkpoint_version() const { return state_->version; }
bool ChunkStore::failed() const { return state_->failed; }

void ChunkStore::use_compact_formats(const DeltaLogOptions& options) {
  state_->compact = true;
  state_->log.enable(options);
}
bool ChunkStore::packs() const { return state_->compact; }

// --- operations that need no I/O: done at the loop's next timers, never inside the call

void State::complete_later(io::Op* op, int32_t result) {
  op->result = result;
  ready.push_back(op);
  if (!ready_timer.armed()) loop.arm(&ready_timer, loop.now_ns());
}

void State::on_ready(io::Timer* timer) {
  auto* self = static_cast<State*>(timer->owner);
  io::Op mark;  // what is completed from here on waits for the next round
  self->ready.push_back(&mark);
  while (io::Op* op = self->ready.pop_front()) {
    if (op == &mark) break;
    op->done(op);
  }
  if (!self->ready.empty() && !timer->armed()) self->loop.arm(timer, self->loop.now_ns());
}

// --- the map

Page* State::find_page(const PageId& id) {
  const uint32_t number = map.find(id);
  return number == PageMap::kNone ? nullptr : &map.page(number);
}

BlockState State::state_of(const Page* page, uint32_t slot) {
  const Entry* entry = page && !page->lost ? page->find(slot) : nullptr;
  return entry ? BlockState{places_of(*page, slot, *entry), entry->written} : BlockState{};
}

BlockState ChunkStore::block_state(CopysetId copyset, const ChunkKey& chunk, uint16_t block) const {
  return State::state_of(state_->find_page(page_id(copyset, chunk, block)), block % kBlocksPerPage);
}

std::optional<uint32_t> ChunkStore::checksum(CopysetId copyset, const ChunkKey& chunk,
                                             uint32_t sector) const {
  const auto block = static_cast<uint16_t>(sector / kSectorsPerBlock);
  const uint32_t slot = block % kBlocksPerPage, within = sector % kSectorsPerBlock;
  const Page* page = state_->find_page(page_id(copyset, chunk, block));
  if (page && page->lost) return std::nullopt;
  assert(page && page->find(slot) && page->find(slot)->written >> within & 1);
  BlockChecksums crcs{};
  if (state_->checksums.get(*page, slot, static_cast<uint16_t>(1u << within), crcs) != 0)
    return std::nullopt;
  return crcs[within];
}

uint32_t ChunkStore::checksum_for_checks(CopysetId copyset, const ChunkKey& chunk,
                                         uint32_t sector) const {
  const auto block = static_cast<uint16_t>(sector / kSectorsPerBlock);
  std::optional<uint32_t> crc = checksum(copyset, chunk, sector);
  if (!crc)
    crc = state_->checksums.in_copy(*state_->find_page(page_id(copyset, chunk, block)),
                                    block % kBlocksPerPage, sector % kSectorsPerBlock);
  if (!crc) std::abort();
  return *crc;
}

void ChunkStore::set_alone(CopysetId copyset, bool alone) {
  state_->cache.set_alone(copyset, alone);
}

bool ChunkStore::needs_checkpoint() const {
  constexpr uint64_t kBytesMin = 64 << 10, kBytesMax = 64 << 20;
  return state_->checksums.unsaved_bytes() >
         std::clamp(state_->cache.limit() / 4, kBytesMin, kBytesMax);
}

uint16_t ChunkStore::packed_sectors(CopysetId copyset, const ChunkKey& chunk,
                                    uint16_t block) const {
  if (state_->cells.blocks() == 0) return 0;
  const uint32_t number = state_->map.find(page_id(copyset, chunk, block));
  if (number == PageMap::kNone) return 0;
  const Page& page = state_->map.page(number);
  const uint32_t slot = block % kBlocksPerPage;
  return !page.lost && page.packed >> slot & 1 ? page.find(slot)->written : 0;
}

bool ChunkStore::is_mapped(CopysetId copyset, const ChunkKey& chunk, uint16_t block) const {
  const uint32_t number = state_->map.find(page_id(copyset, chunk, block));
  if (number == PageMap::kNone || state_->map.page(number).lost) return false;
  const Entry* entry = std::as_const(state_->map).page(number).find(block % kBlocksPerPage);
  return entry != nullptr && entry->physical != 0;
}

void ChunkStore::prefetch(CopysetId copyset, const ChunkKey& chunk, uint16_t block) const {
  const uint32_t number = state_->map.find(page_id(copyset, chunk, block));
  if (number == PageMap::kNone) return;
  const Page& page = state_->map.page(number);
  if (const Entry* entry = page.find(block % kBlocksPerPage)) base::prefetch(*entry);
  if (page.newer) base::prefetch(page.newer[page.newer_count / 2]);
}

void ChunkStore::prefetch(std::span<const PageId> pages) const { state_->map.prefetch(pages); }

Coverage ChunkStore::coverage(CopysetId copyset, const ChunkKey& chunk, uint16_t block) const {
  const uint32_t number = state_->map.find(page_id(copyset, chunk, block));
  if (number == PageMap::kNone) return {};
  const Page& page = state_->map.page(number);
  if (page.lost) return {.data = UINT16_MAX};
  const Entry* entry = page.find(block % kBlocksPerPage);
  return {entry ? entry->written : uint16_t{0}, page.holes_of(block % kBlocksPerPage)};
}

Index ChunkStore::page_index(const PageId& id) const {
  const uint32_t number = state_->map.find(id);
  return number == PageMap::kNone ? 0 : state_->map.page(number).index;
}

bool ChunkStore::has_page(const PageId& id) const { return state_->map.find(id) != PageMap::kNone; }

void State::mark_dirty(uint32_t number) {
  Page& page = map.page(number);
  if (page.dirty || page.lost) return;
  page.dirty = true;
  dirty.set(number);
  ++dirty_count;
}

void State::mark_changed(uint32_t number, uint32_t slot) {
  map.page(number).changed |= uint64_t{1} << slot;
  mark_dirty(number);
}

// A delta will not do, because the page has no slot yet, or one that has to be replaced.
void State::mark_whole(uint32_t number) {
  map.page(number).whole = true;
  mark_dirty(number);
}

void State::mark_clean(uint32_t number) {
  Page& page = map.page(number);
  Checksums::logged(page);
  page.changed = 0;
  dirty_count -= page.dirty;
  page.whole = page.dirty = false;
  dirty.reset(number);
}

// Creates it if it is absent; PageMap::kNone when there is no space for it.
uint32_t State::page_for(const PageId& id) {
  uint32_t number = map.find(id);
  if (number != PageMap::kNone) return number;
  if (!extents.reserve(0, 1, true)) return PageMap::kNone;
  number = map.create(id);
  mark_whole(number);
  return number;
}

// R10: a page's index never says more than its content has. What comes may be older than what was
// there (a replica was filled by a leader that had applied less than the one before, or replays
// behind that): then the index falls.
void State::set_index(Page& page, Index index) {
  if (index == 0 || (index < page.index && CURVE_MUTANT("r10_page_index_never_falls"))) return;
  page.index = index;
}

// Frees the block or the cells of an entry, which the caller then erases or gives a whole block.
void State::release_places(Page& page, uint32_t slot) {
  const Places places = places_of(page, slot, *page.find(slot));
  if (places.packed == 0) return space.unreference(places.physical);
  release_cells(places, places.packed);
  map.count_cells(page, slot, std::popcount(places.packed), 0);
}

// Sets the block's written sectors too. Those keep their checksums.
void State::put_cells(Page& page, uint32_t slot, const Places& places) {
  *page.find(slot) = {places.cells[0].block, places.packed};
  checksums.forget(page, slot, static_cast<uint16_t>(~places.packed));
  checksums.set(page, slot, cell_fields(places.packed), encode_cells(places));
}

// Returns the block's entry, which has nothing written yet.
Entry& State::remap(Page& page, uint32_t slot, uint32_t physical) {
  space.reference(physical);
  Entry* entry = page.find(slot);
  if (entry) {
    release_places(page, slot);
    checksums.forget(page, slot, UINT16_MAX);
  } else {
    entry = &map.insert(page, slot);
  }
  *entry = {};
  entry->physical = physical;
  return *entry;
}

bool ChunkStore::map_block(CopysetId copyset, const ChunkKey& chunk, uint16_t block,
                           uint32_t physical, std::span<const uint32_t, kSectorsPerBlock> crcs,
                           Index index) {
  assert(!checkpoint_running());
  assert(block < kBlocksPerChunk && physical != 0 && physical <= state_->space.total());
  const uint32_t number = state_->page_for(page_id(copyset, chunk, block));
  if (number == PageMap::kNone) return false;
  if (state_->skips_change(number, index)) {
    state_->space.reference(physical);  // it is freed as if it had been mapped
    state_->space.unreference(physical);
    return true;
  }
  Page& page = state_->map.page(number);
  const uint32_t slot = block % kBlocksPerPage;
  assert(!(page.busy >> slot & 1));
  Entry& entry = state_->remap(page, slot, physical);
  entry.written = 0xffff;
  state_->map.set_holes(page, slot, 0);
  BlockChecksums values;
  std::ranges::copy(crcs, values.begin());
  state_->checksums.set(page, slot, UINT16_MAX, values);
  State::set_index(page, index);
  state_->mark_changed(number, slot);
  return true;
}

void ChunkStore::clear(CopysetId copyset, const ChunkKey& chunk, uint16_t block, uint16_t mask,
                       Index index) {
  assert(!checkpoint_running());
  const uint32_t number = state_->map.find(page_id(copyset, chunk, block));
  if (number == PageMap::kNone) return;  // thin already: nothing that replay could bring back
  if (state_->skips_change(number, index)) return;
  Page& page = state_->map.page(number);
  const uint32_t slot = block % kBlocksPerPage;
  assert(!(page.busy >> slot & 1));
  State::set_index(page, index);
  state_->mark_changed(number, slot);
  state_->map.set_holes(page, slot, page.holes_of(slot) & ~mask);
  Entry* entry = page.find(slot);
  if (entry == nullptr) return;
  const auto kept = static_cast<uint16_t>(entry->written & ~mask);
  if (kept == 0) {
    state_->release_places(page, slot);
    state_->checksums.forget(page, slot, UINT16_MAX);
    return state_->map.erase(page, slot);
  }
  if (const Places before = places_of(page, slot, *entry); before.packed != 0) {
    Places after{.packed = kept};
    Cell* cell = after.cells.data();
    for (uint16_t left = kept; left != 0; left &= left - 1)
      *cell++ = before.of(static_cast<uint32_t>(std::countr_zero(left)));
    state_->release_cells(before, before.packed & mask);
    state_->map.count_cells(page, slot, std::popcount(before.packed), std::popcount(kept));
    return state_->put_cells(page, slot, after);
  }
  entry->written = kept;
  state_->checksums.forget(page, slot, mask);
}

bool ChunkStore::punch(CopysetId copyset, const ChunkKey& chunk, uint16_t block, uint16_t mask,
                       Index index) {
  if (mask == 0) return true;
  const PageId id = page_id(copyset, chunk, block);
  if (CURVE_MUTANT("r15_hole_needs_a_page_to_exist") && !has_page(id)) return true;
  const uint32_t number = state_->page_for(id);
  if (number == PageMap::kNone) return false;
  if (state_->skips_change(number, index)) return true;
  clear(copyset, chunk, block, mask, index);
  Page& page = state_->map.page(number);
  const uint32_t slot = block % kBlocksPerPage;
  state_->map.set_holes(page, slot, page.holes_of(slot) | mask);
  return true;
}

void State::empty_page(Page& page) {
  const Entry* entry = page.entries;
  for (uint64_t left = page.present; left != 0; left &= left - 1, ++entry) {
    const auto slot = static_cast<uint32_t>(std::countr_zero(left));
    page.packed >> slot & 1 ? release_places(page, slot) : space.unreference(entry->physical);
  }
  map.clear(page);
  checksums.drop(page);
  cache.drop(page);
}

void State::drop_page(uint32_t number) {
  Page& page = map.page(number);
  empty_page(page);
  if (page.lost) lost.erase(page.id);
  mark_clean(number);
  log.forget(number);
  map.remove(number);
}

uint32_t State::drop_range(const PageId& from, const PageId& to, uint32_t pages_max) {
  uint32_t dropped = 0;
  for (uint32_t number;
       dropped < pages_max && (number = map.first_at_or_after(from)) != PageMap::kNone &&
       map.page(number).id < to;
       ++dropped)
    drop_page(number);
  return dropped;
}

void ChunkStore::drop_chunk(CopysetId copyset, const ChunkKey& chunk) {
  assert(!checkpoint_running());
  state_->drop_range({copyset, chunk, 0}, {copyset, chunk, UINT8_MAX}, kPagesPerChunk);
}

uint32_t ChunkStore::drop_volume(CopysetId copyset, VolumeId volume, uint32_t pages_max) {
  assert(!checkpoint_running());
  return state_->drop_range({copyset, {volume, 0}, 0}, {copyset, {volume, UINT32_MAX}, UINT8_MAX},
                            pages_max);
}

uint32_t ChunkStore::drop_copyset(CopysetId copyset, uint32_t pages_max) {
  assert(!checkpoint_running());
  return state_->drop_range({copyset, {}, 0}, {copyset, {UINT64_MAX, UINT32_MAX}, UINT8_MAX},
                            pages_max);
}

uint32_t ChunkStore::forget_empty_pages(uint32_t from, uint32_t pages_max,
                                        const std::function<bool(const PageId&, Index)>& goes) {
  assert(!checkpoint_running());
  for (uint64_t number; (number = state_->map.next_empty(from)) != BitTree::kNone; --pages_max) {
    from = static_cast<uint32_t>(number);
    if (pages_max == 0) return from;
    const Page& page = std::as_const(state_->map).page(from);
    if (page.busy == 0 && !page.lost && goes(page.id, page.index)) state_->drop_page(from);
    ++from;
  }
  return 0;
}

std::optional<PageId> ChunkStore::next_page(CopysetId copyset, const PageId& after) const {
  const uint32_t number = after.copyset == copyset
                              ? state_->map.first_after(after)
                              : state_->map.first_at_or_after({copyset, {}, 0});
  if (number == PageMap::kNone || state_->map.page(number).id.copyset != copyset)
    return std::nullopt;
  return state_->map.page(number).id;
}

uint64_t ChunkStore::mapped_blocks(CopysetId copyset, VolumeId volume) const {
  return state_->map.volume_blocks(copyset, volume);
}

uint64_t ChunkStore::mapped_blocks(CopysetId copyset) const {
  return state_->map.copyset_use(copyset).space_blocks();
}

uint64_t ChunkStore::pages_of(CopysetId copyset) const {
  return state_->map.copyset_use(copyset).pages;
}

bool ChunkStore::has_pages(CopysetId copyset, VolumeId volume) const {
  return state_->map.has_volume(copyset, volume);
}

uint64_t ChunkStore::mapped_in_page(const PageId& id) const {
  const uint32_t number = state_->map.find(id);
  return number == PageMap::kNone ? 0 : state_->map.page(number).present;
}

uint64_t ChunkStore::packed_in_page(const PageId& id) const {
  const uint32_t number = state_->map.find(id);
  return number == PageMap::kNone ? 0 : state_->map.page(number).packed;
}

uint64_t ChunkStore::covered_in_page(const PageId& id) const {
  const uint32_t number = state_->map.find(id);
  if (number == PageMap::kNone) return 0;
  const Page& page = state_->map.page(number);
  if (page.lost) return (uint64_t{1} << blocks_in_page(id.page)) - 1;
  uint64_t covered = page.present;
  for (uint32_t slot = 0; page.holes && slot < kBlocksPerPage; ++slot)
    covered |= uint64_t{page.holes[slot] != 0} << slot;
  return covered;
}

// --- space

uint32_t ChunkStore::take_block(bool into_reserve) { return state_->space.take(into_reserve); }
void ChunkStore::drop_block(uint32_t physical) { state_->space.give_back(physical); }
bool ChunkStore::retake_block(uint32_t physical) { return state_->space.retake(physical); }
bool ChunkStore::pin_block(uint32_t physical) {
  if (physical == 0 || physical > state_->space.total() || state_->space.is_free(physical))
    return false;
  state_->space.pin(physical);
  return true;
}
void ChunkStore::unpin_block(uint32_t physical) { state_->space.unpin(physical); }
bool ChunkStore::is_taken(uint32_t physical) const { return state_->space.is_taken(physical); }
void ChunkStore::release_block(uint32_t physical) {
  if (state_->space.is_taken(physical)) state_->space.give_back(physical);
  state_->space.unpin(physical);
}

uint64_t ChunkStore::offset_bytes(Cell cell) const { return state_->geometry.cell_offset(cell); }

bool ChunkStore::reserve(uint32_t blocks, uint32_t pages, bool into_reserve) {
  State& s = *state_;
  const uint64_t free_pages =
      pages == 0 ? 0 : s.pages_reserved + pages + (into_reserve ? 0 : s.pages_kept);
  if (!s.extents.reserve(blocks, free_pages, into_reserve)) return false;
  s.pages_reserved += pages;
  return true;
}

void ChunkStore::unreserve(uint32_t blocks, uint32_t pages) {
  state_->space.unreserve(blocks);
  assert(state_->pages_reserved >= pages);
  state_->pages_reserved -= pages;
}

bool ChunkStore::reserve_cells(uint64_t packable, bool into_reserve) {
  return state_->cells.reserve_for(packable, into_reserve);
}

void ChunkStore::unreserve_cells_beyond(uint64_t packable) {
  state_->cells.unreserve_beyond(packable);
}

namespace {
uint64_t left_of(uint64_t free, uint64_t taken) { return free > taken ? free - taken : 0; }
}  // namespace

uint32_t ChunkStore::blocks_available() const {
  const State& s = *state_;
  const uint64_t pages = left_of(s.map.free(), s.pages_reserved + s.pages_kept);
  return static_cast<uint32_t>(s.extents.mappable(s.space.available(), pages));
}

uint32_t ChunkStore::blocks_available_after_flush(uint64_t held_blocks, uint64_t held_pages,
                                                  uint64_t freed) const {
  const State& s = *state_;
  const uint64_t blocks =
      left_of(std::min(s.space.total(), s.space.total() - s.space.mapped() + freed),
              s.extents.promised() + held_blocks + s.space.kept());
  const uint64_t pages = left_of(s.map.free() + s.map.pending() + freed, held_pages + s.pages_kept);
  return static_cast<uint32_t>(s.extents.mappable(blocks, pages));
}

uint64_t ChunkStore::blocks_total() const { return state_->space.total(); }
uint64_t ChunkStore::blocks_mapped() const {
  return state_->space.mapped() - state_->extents.placed() - state_->log.blocks();
}
uint64_t ChunkStore::blocks_with_data() const { return state_->map.blocks(); }
uint64_t ChunkStore::blocks_loose() const { return state_->space.available(); }

uint32_t ChunkStore::blocks_kept() const {
  return static_cast<uint32_t>(state_->extents.mappable(state_->space.kept(), state_->pages_kept));
}

void ChunkStore::start_trimming(std::function<bool()> is_busy) {
  state_->trimmer.enable(std::move(is_busy));
}
void ChunkStore::start_prewriting(std::function<bool()> is_busy) {
  state_->prewriter.enable(std::move(is_busy));
}
void ChunkStore::leave_free_blocks_alone() {
  state_->trimmer.disable();
  state_->prewriter.disable();
}
bool ChunkStore::holds_free_blocks() const {
  return !state_->trimmer.idle() || !state_->prewriter.idle();
}

io::Silence ChunkStore::silence() const { return state_->file.silence(); }
io::Work ChunkStore::work() const { return state_->file.work(); }

// A free block may be read without touching the medium. The blocks in use tend to be the low ones.
void ChunkStore::read_anywhere(io::FileOp* op, uint64_t random) {
  State& s = *state_;
  op->offset_bytes = kSuperblockOffsets[0];
  for (uint64_t range = s.geometry.blocks; range != 0; range /= 2) {
    const auto block = static_cast<uint32_t>(1 + random % range);
    if (s.space.is_free(block)) continue;
    op->offset_bytes = s.geometry.block_offset(block);
    break;
  }
  s.file.read(op);
}

const std::string& ChunkStore::growth_obstacle() const { return state_->growth_obstacle; }

Usage ChunkStore::usage() const {
  const State& s = *state_;
  Usage usage;
  usage.checkpoint_bytes = s.checkpoint.body_bytes;
  usage.blocks_total = s.space.total();
  usage.blocks_free = s.space.free() - s.extents.promised();
  usage.blocks_reserved = s.space.reserved() - s.extents.promised();
  usage.blocks_pending_free = s.space.pending();
  usage.blocks_mapped = blocks_mapped();
  usage.blocks_of_map = s.extents.promised() + s.extents.placed() + s.log.blocks();
  usage.fixed_map = s.geometry.extents_max == 0;
  usage.blocks_taken = s.space.taken();
  usage.pages_total = s.map.capacity();
  usage.pages_max = s.geometry.pages_max();
  usage.pages_free = s.map.free();
  usage.pages_pending_free = s.map.pending();
  usage.pages_reserved = s.pages_reserved;
  usage.pages_empty = s.map.empty_pages();
  usage.read_errors = s.read_errors;
  usage.crc_errors = s.crc_errors;
  usage.blob_bytes = s.blob_bytes;
  usage.blob_bytes_max = s.geometry.blob_bytes;
  usage.memory_bytes = s.map.memory_bytes() + s.cells.memory_bytes() + s.checksums.bytes();
  usage.cache_bytes = s.cache.bytes();
  usage.checksum_hits = s.checksum_hits;
  usage.checksum_misses = s.checksum_misses;
  usage.map_read_bytes = s.map_read_bytes;
  usage.map_written_bytes = s.map_written_bytes;
  usage.log_bytes = s.log.bytes();
  return usage;
}

// --- checks

// Counts one reference for each block that holds cells.
Outcome State::check_cells(std::vector<uint32_t>& counted) const {
  std::vector<uint16_t> named(space.total() + 1);
  for (uint32_t number = 0; number < map.numbers_end(); ++number) {
    const Page& page = map.page(number);
    for (uint64_t left = page.packed; left != 0; left &= left - 1) {
      const auto slot = static_cast<uint32_t>(std::countr_zero(left));
      const Places places = places_of(page, slot, *page.find(slot));
      for (const Cell& cell : std::span(places.cells).first(std::popcount(places.packed))) {
        if (named[cell.block] >> cell.sector & 1)
          return Error{Code::kCorrupt,
                       "a cell of block " + std::to_string(cell.block) + " is mapped twice"};
        named[cell.block] |= 1u << cell.sector;
      }
    }
  }
  for (uint32_t block = 1; block <= space.total(); ++block) {
    const uint16_t held = cells.held(block);
    if ((named[block] & ~held) != 0 || (named[block] != held && writes_running == 0))
      return Error{Code::kCorrupt, "block " + std::to_string(block) + " has the cells " +
                                       hex(named[block]) + " mapped and " + hex(held) + " in use"};
    counted[block] += held != 0;
  }
  return {};
}

Outcome ChunkStore::check() const {
  const State& s = *state_;
  if (s.checksums.differences() != 0)
    return Error{Code::kCorrupt, "a checksum differed from the full copy of the map"};
  std::vector<uint32_t> counted(s.space.total() + 1);
  if (Outcome cells = s.check_cells(counted); !cells) return cells;
  uint64_t mapped = s.cells.blocks();
  for (uint32_t number = 0; number < s.map.numbers_end(); ++number) {
    const Page& page = s.map.page(number);
    if (!page.live) continue;
    for (const NewerField& field : std::span(page.newer, page.lost ? 0 : page.newer_count)) {
      const BlockState block = State::state_of(&page, field.position / kSectorsPerBlock);
      const uint16_t fields = block.written | (block.packed ? cell_fields(block.packed) : 0);
      if (!(fields >> field.position % kSectorsPerBlock & 1))
        return Error{Code::kCorrupt, "a sector that is not written has a newer checksum"};
    }
    for (uint32_t slot = 0; slot < kBlocksPerPage; ++slot)
      if (const Entry* entry = page.find(slot); entry && !(page.packed >> slot & 1))
        mapped += counted[entry->physical]++ == 0;
  }
  for (const uint32_t block : s.extents.table())
    if (block != 0 && counted[block]++ != 0)
      return Error{Code::kCorrupt, "block " + std::to_string(block) + " is an extent and in use"};
  for (const LogSegment& segment : s.log.table()) {
    for (const uint32_t block : segment.blocks)
      if (block != 0 && counted[block]++ != 0)
        return Error{Code::kCorrupt,
                     "block " + std::to_string(block) + " is in the delta log and in use"};
  }
  for (uint32_t block = 1; block <= s.space.total(); ++block) {
    if (counted[block] != s.space.references(block))
      return Error{Code::kCorrupt, "block " + std::to_string(block) + " is in " +
                                       std::to_string(counted[block]) + " maps and has " +
                                       std::to_string(s.space.references(block)) + " references"};
    if (counted[block] && s.space.is_free(block))
      return Error{Code::kCorrupt, "block " + std::to_string(block) + " is mapped and free"};
  }
  const Usage usage = this->usage();
  if (mapped != usage.blocks_mapped ||
      usage.blocks_total != usage.blocks_free + usage.blocks_pending_free + usage.blocks_mapped +
                                usage.blocks_taken + usage.blocks_of_map)
    return Error{Code::kCorrupt, "blocks are lost: " + std::to_string(usage.blocks_total) +
                                     " in all, " + std::to_string(usage.blocks_free) + " free, " +
                                     std::to_string(usage.blocks_pending_free) + " freed, " +
                                     std::to_string(mapped) + " mapped, " +
                                     std::to_string(usage.blocks_taken) + " taken"};
  return {};
}

}  // namespace curve::chunkstore
