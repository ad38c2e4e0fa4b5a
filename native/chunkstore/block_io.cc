// Reads and writes of blocks. See chunkstore.h for what they promise.
//
// Invariants: a block that is read is pinned (R5); a read that meets a checksum that does not fit
// looks at the map again before it calls that damage; the map changes when all of a write is done.
// A read whose checksums are not in memory fetches them beside the data. Never blocks.
#include <algorithm>
#include <bit>
#include <cassert>
#include <cerrno>
#include <cstring>

#include "native/base/crc32c.h"
#include "native/base/mutant.h"
#include "native/chunkstore/store_state.h"
#include "native/io/patient_read.h"

namespace curve::chunkstore {

using State = ChunkStore::State;

namespace {

constexpr int kStartReadAttempts = 3;
constexpr uint8_t kReadAttemptsMax = 64;  // each needs a write to the same block meanwhile

constexpr uint16_t sector_mask(uint32_t first, uint32_t count) {
  return static_cast<uint16_t>(((1u << count) - 1) << first);
}

// The sectors of a read that must come from the device.
uint16_t wanted_of(const ReadOp& op) {
  return op.seen.written & sector_mask(op.first_sector, op.sectors) & ~op.skipped;
}

// Lays out the memory for so many sectors from `first` on. Each skipped sector gets memory of its
// own, because Btrfs and dm-integrity verify what they have read in place.
std::span<const iovec> scatter(ReadOp& op, uint32_t first, uint32_t count) {
  size_t parts = 0, discarded_bytes = 0;
  for (uint32_t sector = first; sector < first + count;) {
    const uint32_t ahead = uint32_t{op.skipped} >> sector;
    const bool skips = ahead & 1;
    const auto alike = static_cast<uint32_t>(std::countr_zero(skips ? ~ahead : ahead));
    const uint32_t run = std::min(alike, first + count - sector);
    const size_t bytes = size_t{run} * kSectorBytes;
    if (skips) {
      op.iov[parts++] = {op.discarded.data() + discarded_bytes, bytes};
      discarded_bytes += bytes;
    } else {
      op.iov[parts++] = {op.into.data() + size_t{sector - op.first_sector} * kSectorBytes, bytes};
    }
    sector += run;
  }
  return std::span(op.iov).first(parts);
}

}  // namespace

// --- reads

void ChunkStore::read(ReadOp* op) {
  assert(op->sectors > 0 && op->first_sector + op->sectors <= kSectorsPerBlock);
  assert(op->into.size() == size_t{op->sectors} * kSectorBytes && op->block < kBlocksPerChunk);
  assert((op->skipped & ~sector_mask(op->first_sector, op->sectors)) == 0);
  op->store = this;
  op->attempts = 0;
  op->hold.page = page_id(op->copyset, op->chunk, op->block);
  state_->start_read(op);
}

void State::start_read(ReadOp* op) {
  const Page* page = find_page(op->hold.page);
  const uint32_t slot = op->block % kBlocksPerPage;
  if (page && page->lost && !CURVE_MUTANT("r25_lost_page_reads_as_zeros")) {
    store->release_checksums(&op->hold);
    return complete_later(op, -EILSEQ);
  }
  op->seen = state_of(page, slot);
  const uint16_t wanted = wanted_of(*op);
  if (wanted == 0) {
    check_read(op);  // it only fills in zeros
    store->release_checksums(&op->hold);
    return complete_later(op, 0);
  }
  op->left = wanted;
  op->fetches = checksums.get(*page, slot, wanted, op->expected) != 0;
  op->running = 1;
  if (!op->background) {
    if (page->cached) page->cached->used = true;
    ++(op->fetches ? checksum_misses : checksum_hits);
  }
  pin(op->seen);
  read_run(op);
  if (!op->fetches) return;
  op->hold.background = op->background;
  op->hold.owner = op;
  op->hold.done = [](io::Op* hold) {
    auto* read = static_cast<ReadOp*>(hold->owner);
    read->store->state_->end_read(read);
  };
  op->running += !store->hold_checksums(&op->hold);
}

// A whole block takes one operation, from the first to the last written sector: what lies between
// belongs to the block anyway. Cells that lie apart are read one after the other. Skipped sectors
// at the edges are read too, so that the kernel can join the operation with that of the next block.
void State::read_run(ReadOp* op) {
  if (op->skipped != 0 && op->seen.packed == 0) {
    op->left |= op->skipped;
    op->discarded = pool.take(static_cast<size_t>(std::popcount(op->skipped)) * kSectorBytes);
  }
  const auto first = static_cast<uint32_t>(std::countr_zero(op->left));
  const uint32_t count = op->seen.packed ? op->seen.run_length(op->left)
                                         : static_cast<uint32_t>(std::bit_width(op->left)) - first;
  op->left &= ~sector_mask(first, count);
  op->file_op.done = on_read;
  op->file_op.owner = op;
  op->file_op.offset_bytes = geometry.cell_offset(op->seen.of(first));
  op->file_op.iov = scatter(*op, first, count);
  file.read(&op->file_op);
}

void State::pin(const Places& places) {
  if (places.packed == 0) return space.pin(places.physical);
  for (int rank = 0; rank < std::popcount(places.packed); ++rank)
    space.pin(places.cells[rank].block);
}

void State::unpin(const Places& places) {
  if (places.packed == 0) return space.unpin(places.physical);
  for (int rank = 0; rank < std::popcount(places.packed); ++rank)
    space.unpin(places.cells[rank].block);
}

void State::on_read(io::Op* file_op) {
  auto* op = static_cast<ReadOp*>(file_op->owner);
  State& self = *op->store->state_;
  if (file_op->result >= 0 && op->left != 0) return self.read_run(op);
  self.end_read(op);
}

// Runs when the data has come, and when the checksums have.
void State::end_read(ReadOp* op) {
  if (--op->running != 0) return;
  unpin(op->seen);
  op->discarded = {};
  if (op->file_op.result < 0) {
    ++read_errors;
    return finish_read(op, op->file_op.result);
  }
  if (op->fetches && op->hold.result < 0) return finish_read(op, op->hold.result);
  if (op->fetches && lost.contains(op->hold.page) &&
      CURVE_MUTANT("r25_lost_checksum_is_not_needed"))
    return finish_read(op, 0);
  // Fetched checksums may be newer than the data. The second attempt has them from its start.
  if (op->fetches)
    return expect_current(op, op->expected) && check_read(op) ? finish_read(op, 0) : start_read(op);
  if (check_read(op)) return finish_read(op, 0);
  if (retry_read(op)) return;
  ++crc_errors;
  finish_read(op, -EILSEQ);
}

// False: the block is not as the read has seen it, or its checksums are not in memory.
bool State::expect_current(ReadOp* op, BlockChecksums& out) {
  const Page* page = find_page(op->hold.page);
  const uint32_t slot = op->block % kBlocksPerPage;
  return state_of(page, slot) == op->seen && checksums.get(*page, slot, wanted_of(*op), out) == 0;
}

void State::finish_read(ReadOp* op, int32_t result) {
  store->release_checksums(&op->hold);
  op->result = result;
  op->done(op);
}

// Zeroes what is not written, checks the rest.
bool State::check_read(ReadOp* op) {
  for (uint8_t i = 0; i < op->sectors; ++i) {
    const uint8_t sector = op->first_sector + i;
    if (op->skipped >> sector & 1) continue;
    auto bytes = op->into.subspan(size_t{i} * kSectorBytes, kSectorBytes);
    if (!(op->seen.written >> sector & 1)) {
      std::memset(bytes.data(), 0, bytes.size());
      if (op->crcs) op->crcs[i] = base::crc32c_zero_sector();
      continue;
    }
    if (base::crc32c(bytes) != op->expected[sector] && !CURVE_MUTANT("r11_serve_unverified")) {
      op->bad_sector = sector;
      return false;
    }
    if (op->crcs)
      op->crcs[i] =
          CURVE_MUTANT("r11_serve_unverified") ? base::crc32c(bytes) : op->expected[sector];
  }
  return true;
}

// A mismatch is damage only if nothing was written to the block while it was read. True: the read
// goes on.
bool State::retry_read(ReadOp* op) {
  if (++op->attempts >= kReadAttemptsMax) return false;
  for (WriteOp* write = writes.front(); write; write = writes.next(write)) {
    if (block_of(*write) != block_of(*op)) continue;
    waiting_reads.push_back(op);  // finish_write starts it again
    return true;
  }
  if (repairing(block_of(*op))) {
    waiting_reads.push_back(op);  // finish_repair starts it again
    return true;
  }
  BlockChecksums now{};
  if (expect_current(op, now) && now[op->bad_sector] == op->expected[op->bad_sector]) return false;
  start_read(op);
  return true;
}

// --- writes

// Beside the nearest mapped block of the page, at the distance that the two have in the chunk.
uint32_t State::choose_block(const Page& page, uint16_t block) {
  const uint32_t slot = block % kBlocksPerPage;
  const uint64_t whole = page.present & ~page.packed;
  const uint64_t below = whole & ((uint64_t{1} << slot) - 1), above = whole >> slot;
  int64_t hint = 0;
  if (below) {
    const auto neighbour = static_cast<uint32_t>(std::bit_width(below)) - 1;
    hint = static_cast<int64_t>(page.find(neighbour)->physical) + (slot - neighbour);
  } else if (above) {
    const auto neighbour = slot + static_cast<uint32_t>(std::countr_zero(above));
    hint = static_cast<int64_t>(page.find(neighbour)->physical) - (neighbour - slot);
  }
  const bool usable = hint > 0 && hint <= static_cast<int64_t>(space.total());
  return space.allocate(usable ? static_cast<uint32_t>(hint) : 0, block);
}

void ChunkStore::write(WriteOp* op) {
  assert(!checkpoint_running() && op->mask != 0 && op->from.size() == kBlockBytes);
  op->store = this;
  op->error = 0;
  state_->start_write(op);
}

void State::start_write(WriteOp* op) {
  State& s = *this;
  if (s.failed) return s.complete_later(op, -EIO);
  assert(op->block < kBlocksPerChunk);
  const PageId id = page_id(op->copyset, op->chunk, op->block);
  if (op->refills && !lost.contains(id)) return s.complete_later(op, 0);
  op->page = s.page_for(id);
  if (op->page == PageMap::kNone) return s.complete_later(op, -ENOSPC);
  if (!op->refills && skips_change(op->page, op->index)) return s.complete_later(op, 0);
  Page& page = s.map.page(op->page);
  const uint32_t slot = op->block % kBlocksPerPage;
  const Entry* entry = page.find(slot);
  assert(!(page.busy >> slot & 1));
  const Places before = entry ? places_of(page, slot, *entry) : Places{};
  op->in_place = entry && before.packed == 0;
  if (op->in_place && (op->fresh || s.space.references(entry->physical) > 1)) {
    assert((entry->written & ~op->mask) == 0);  // else sectors would be lost
    op->in_place = false;
  }
  if (entry && s.repairing(block_of(*op))) {  // R11: the newer content is written last
    ++s.writes_running;
    s.waiting_writes.push_back(op);
    return;
  }
  op->new_cells = op->carried = op->bad = 0;
  BlockChecksums mapped{};
  if (const auto spared = static_cast<uint16_t>(entry ? op->damaged & entry->written : 0)) {
    if (awaits_checksums(op, spared, mapped)) return;
    for (uint16_t left = spared; left != 0; left &= left - 1)
      if (mapped[std::countr_zero(left)] == op->crc[std::countr_zero(left)])
        op->mask &= ~(left & -left);
    if (op->mask == 0) return s.complete_later(op, 0);
  }
  const bool packs = entry ? before.packed != 0 : op->may_pack && s.packs_more();
  if (op->in_place) {
    op->to = before;
  } else if (!packs || !choose_cells(op, before)) {
    op->carried = before.packed & ~op->mask;
    if (op->carried != 0 && awaits_checksums(op, op->carried, mapped)) return;
    op->to = {.physical = s.choose_block(page, op->block)};
    if (op->to.physical == 0) return s.complete_later(op, -ENOSPC);
  }
  page.busy |= uint64_t{1} << slot;
  op->page_life = page.life;
  s.writes.push_back(op);
  ++s.writes_running;
  if (op->carried != 0) return read_carried(op, before, mapped);
  write_runs(op, op->mask, op->from.data(), on_write, false);
}

// True: the write starts again when they have come. It counts as running meanwhile.
bool State::awaits_checksums(WriteOp* op, uint16_t mask, BlockChecksums& out) {
  const Page& page = map.page(op->page);
  if (checksums.get(page, op->block % kBlocksPerPage, mask, out) == 0) return false;
  ++writes_running;
  op->page_life = page.life;
  op->hold.page = page.id;
  op->hold.background = true;
  op->hold.owner = op;
  op->hold.done = on_write_may_start;
  return !store->hold_checksums(&op->hold);
}

void State::on_write_may_start(io::Op* hold) {
  auto* op = static_cast<WriteOp*>(hold->owner);
  State& self = *op->store->state_;
  --self.writes_running;
  const Page& page = self.map.page(op->page);
  const bool alive = page.live && page.life == op->page_life;
  alive && hold->result == 0 ? self.start_write(op) : self.complete_later(op, hold->result);
  op->store->release_checksums(&op->hold);
  if (self.checkpoint.phase == Checkpoint::Phase::kDrain && self.writes_running == 0)
    self.start_plan();
}

void State::on_write(io::Op* file_op) {
  auto* op = static_cast<WriteOp*>(file_op->owner);
  if (file_op->result < 0) op->error = file_op->result;
  if (--op->running == 0) op->store->state_->finish_write(op);
}

void State::finish_write(WriteOp* op) {
  op->unlink();
  --writes_running;
  Page& page = map.page(op->page);
  const uint32_t slot = op->block % kBlocksPerPage;
  const bool alive = page.live && page.life == op->page_life;
  if (alive) page.busy &= ~(uint64_t{1} << slot);
  op->moving = {};
  const bool refused = (op->bad & ~op->unverified) != 0;
  if (op->error) {
    failed = true;  // the block stays taken: nothing is known about it
  } else if (!alive || refused) {
    // A dropped block that was written in place waits among the freed ones. A new one is in no map.
    release_cells(op->to, op->new_cells);
    if (!op->in_place && op->to.packed == 0) space.give_back(op->to.physical);
    if (alive) op->error = -EILSEQ;
  } else {
    map_written(*op);
  }
  restart_reads(block_of(*op));
  if (checkpoint.phase == Checkpoint::Phase::kDrain && writes_running == 0) start_plan();
  op->result = op->error;
  op->done(op);
}

void State::map_written(const WriteOp& op) {
  Page& page = map.page(op.page);
  const uint32_t slot = op.block % kBlocksPerPage;
  const uint16_t mask = op.mask | op.carried;
  Entry* entry = page.find(slot);
  if (op.to.packed == 0 && !op.in_place) {
    entry = &remap(page, slot, op.to.physical);
  } else if (entry == nullptr) {
    entry = &map.insert(page, slot);
  }
  checksums.set(page, slot, mask, op.crc);
  if (op.to.packed != 0) {
    map.count_cells(page, slot, std::popcount(entry->written), std::popcount(op.to.packed));
    put_cells(page, slot, op.to);
  }
  entry->written |= mask;
  map.set_holes(page, slot, page.holes_of(slot) & ~mask);
  set_index(page, op.index);
  mark_changed(op.page, slot);
}

// What was read while the block was written is read again.
void State::restart_reads(const BlockId& block) {
  for (ReadOp *read = waiting_reads.front(), *next; read; read = next) {
    next = waiting_reads.next(read);
    if (block_of(*read) != block) continue;
    read->unlink();
    start_read(read);
  }
}

void ChunkStore::write_block(io::FileOp* op, uint32_t physical) {
  op->offset_bytes += state_->geometry.block_offset(physical);
  state_->file.write(op);
}

void ChunkStore::read_block(io::FileOp* op, uint32_t physical) {
  op->offset_bytes += state_->geometry.block_offset(physical);
  state_->file.read(op);
}

int ChunkStore::read_block_sync(uint32_t physical, std::span<std::byte> into) {
  return io::read_patiently(state_->file, state_->geometry.block_offset(physical), into,
                            kStartReadAttempts);
}

int ChunkStore::sync_sync() { return state_->file.sync_sync(); }

}  // namespace curve::chunkstore
