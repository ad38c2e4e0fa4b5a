#include "native/copyset/sectors/reader.h"

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "native/base/crc32c.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/view.h"

namespace curve::copyset {

namespace {

bool matches_checksums(const ReadPiece& piece) {
  bool good = true;
  for (uint32_t slot = piece.slot; slot < piece.slot + piece.sectors; ++slot) {
    const uint32_t crc = base::crc32c({piece.read->slot(slot), kSectorBytes});
    if (CURVE_MUTANT("r11_serve_unverified")) piece.read->crcs[slot] = crc;
    good &= crc == piece.read->crcs[slot];
  }
  return good;
}

// A payload block can pass from the log to the chunk store, and be changed there, while it is read.
// A checksum mismatch is no corruption then.
bool has_left_block(const ReadPiece& piece, uint32_t physical) {
  const SectorRead& read = *piece.read;
  for (uint32_t i = 0; i < piece.sectors; ++i) {
    const OverlaySector now = read.copyset->overlay.find(piece.chunk, piece.sector + i);
    if (now.physical != physical || now.crc != read.crcs[piece.slot + i]) return true;
  }
  return false;
}

void fill_with_zeros(SectorRead& read, uint32_t slot) {
  std::memset(read.slot(slot), 0, kSectorBytes);
  read.crcs[slot] = base::crc32c_zero_sector();
}

}  // namespace

void SectorReader::begin(SectorRead& read, uint32_t slots) {
  read.buffer = store_.pool.take(slots * size_t{kSectorBytes});
  read.crcs.assign(slots, 0);
  read.code = Code::kOk;
  read.lost = false;
  read.bad_slots = 0;
  read.pieces_left = 1;  // until submit()
  reads_.push_back(&read);
}

bool SectorReader::submit(SectorRead& read) {
  if (--read.pieces_left != 0) return false;
  read.unlink();
  return true;
}

void SectorReader::add(SectorRead& read, uint32_t first_sector, uint32_t sectors, uint32_t slot) {
  if (const Layer* top = read.of_view ? read.copyset->layers.named(read.chunk.volume) : nullptr)
    return add_view(read, *top, first_sector, sectors, slot);
  add_from_layer(read, read.chunk.volume, first_sector, sectors, slot);
}

void SectorReader::add_view(SectorRead& read, const Layer& top, uint32_t first_sector,
                            uint32_t sectors, uint32_t slot) {
  const uint32_t slot_shift = slot - first_sector;
  for (uint32_t block = first_sector / kSectorsPerBlock;
       block * kSectorsPerBlock < first_sector + sectors; ++block)
    add_block_of_view(read, top, block, mask_in_block(first_sector, sectors, block), slot_shift);
  add_stored_parts(read, slot_shift);
}

// Adds the zeros and what the overlay has, and leaves the rest in `stored_parts_`.
void SectorReader::add_block_of_view(SectorRead& read, const Layer& top, uint32_t block,
                                     uint16_t wanted, uint32_t slot_shift) {
  const uint32_t start = block * kSectorsPerBlock;
  const BlockView view = view_through(store_, *read.copyset, &top, read.chunk.chunk, block, wanted);
  for (uint32_t zeros = wanted & ~view.data; zeros != 0; zeros &= zeros - 1)
    fill_with_zeros(read, start + std::countr_zero(zeros) + slot_shift);
  const size_t parts_before = stored_parts_.size();
  for (uint16_t left = view.data; left != 0;) {
    const LayerId layer = view.layers[std::countr_zero(left)];
    const uint16_t mask = view.sectors_of(layer);
    left &= ~mask;
    const uint16_t logged =
        mask & read.copyset->overlay.cover({layer, read.chunk.chunk}, block, {}).data;
    each_run(logged, [&](uint32_t first, uint32_t count) {
      add_from_layer(read, layer, start + first, count, start + first + slot_shift);
      return true;
    });
    if (const uint16_t stored = mask & ~logged) stored_parts_.push_back({layer, block, stored});
  }
  const auto parts = std::span(stored_parts_).subspan(parts_before);
  if (parts.empty()) return;
  StoredPart& largest = *std::ranges::max_element(
      parts, {}, [](const StoredPart& part) { return std::popcount(part.mask); });
  const chunkstore::BlockState state = store_.chunks.block_state(
      read.copyset->id, {largest.layer, read.chunk.chunk}, static_cast<uint16_t>(block));
  if (state.packed == 0) largest.physical = state.physical;
}

void SectorReader::add_stored_parts(SectorRead& read, uint32_t slot_shift) {
  std::ranges::sort(stored_parts_, {},
                    [](const StoredPart& part) { return std::pair(part.layer, part.block); });
  for (size_t i = 0; i < stored_parts_.size(); ++i) {
    const StoredPart& part = stored_parts_[i];
    uint16_t span = part.mask;
    if (part.physical != 0) {
      const bool joins_previous = i > 0 && stored_parts_[i - 1].lies_before(part);
      const bool joins_next =
          i + 1 < stored_parts_.size() && part.lies_before(stored_parts_[i + 1]);
      const uint32_t first = joins_previous ? 0 : std::countr_zero(part.mask);
      const uint32_t end = joins_next ? kSectorsPerBlock : std::bit_width(part.mask);
      span = mask_in_block(first, end - first, 0);
    }
    each_run(span, [&](uint32_t first, uint32_t count) {
      const uint32_t sector = part.block * kSectorsPerBlock + first;
      read_store(read, {part.layer, read.chunk.chunk}, sector, count, sector + slot_shift,
                 span & ~part.mask);
      return true;
    });
  }
  stored_parts_.clear();
}

// Looks up the piece's sectors anew. Each run is added alone, so the skipped sectors are not read.
void SectorReader::add_again(const ReadPiece& piece) {
  if (piece.skipped == 0) return add(*piece.read, piece.sector, piece.sectors, piece.slot);
  const uint32_t block = piece.sector / kSectorsPerBlock;
  const uint16_t used = mask_in_block(piece.sector, piece.sectors, block) & ~piece.skipped;
  each_run(used, [&](uint32_t first, uint32_t count) {
    const uint32_t sector = block * kSectorsPerBlock + first;
    add(*piece.read, sector, count, piece.slot + sector - piece.sector);
    return true;
  });
}

void SectorReader::add_from_layer(SectorRead& read, LayerId layer, uint32_t first_sector,
                                  uint32_t sectors, uint32_t slot) {
  const ChunkKey chunk{layer, read.chunk.chunk};
  for (uint32_t i = 0; i < sectors;) {
    const uint32_t sector = first_sector + i;
    const OverlaySector found = CURVE_MUTANT("r6_store_before_overlay")
                                    ? OverlaySector{}
                                    : read.copyset->overlay.find(chunk, sector);
    if (!found.present) {
      i += add_from_store(read, chunk, sector, sectors - i, slot + i);
    } else if (found.zero) {
      fill_with_zeros(read, slot + i++);
    } else if (found.physical != 0) {
      i += add_from_payload_block(read, chunk, sector, sectors - i, slot + i, found.physical);
    } else {
      i += add_from_wal(read, chunk, sector, sectors - i, slot + i, found);
    }
  }
}

uint32_t SectorReader::add_from_store(SectorRead& read, const ChunkKey& chunk, uint32_t sector,
                                      uint32_t sectors_max, uint32_t slot) {
  const uint32_t most = std::min(sectors_max, kSectorsPerBlock - sector % kSectorsPerBlock);
  uint32_t run = 1;
  while (run < most && !read.copyset->overlay.find(chunk, sector + run).present) ++run;
  read_store(read, chunk, sector, run, slot);
  return run;
}

void SectorReader::read_store(SectorRead& read, const ChunkKey& chunk, uint32_t sector,
                              uint32_t sectors, uint32_t slot, uint16_t skipped) {
  ReadPiece* piece = take_piece(read, ReadPiece::From::kStore, chunk, sector, sectors, slot);
  piece->skipped = skipped;
  chunkstore::ReadOp& op = piece->store_op;
  op.copyset = read.copyset->id;
  op.chunk = chunk;
  op.block = static_cast<uint16_t>(sector / kSectorsPerBlock);
  op.first_sector = static_cast<uint8_t>(sector % kSectorsPerBlock);
  op.sectors = static_cast<uint8_t>(sectors);
  op.skipped = skipped;
  op.into = piece->bytes();
  op.crcs = &read.crcs[slot];
  op.background = read.background;
  store_.chunks.read(&op);
}

uint32_t SectorReader::add_from_wal(SectorRead& read, const ChunkKey& chunk, uint32_t sector,
                                    uint32_t sectors_max, uint32_t slot,
                                    const OverlaySector& first) {
  read.crcs[slot] = first.crc;
  const uint64_t position = wal_position(store_.wal, first.wal_sector);
  uint32_t offset = 0;
  // An entry can be applied before it is durable here. Its payload is still in memory then (R6).
  if (const base::Buffer* pending = store_.replica.pending_payload(position, &offset)) {
    std::memcpy(read.slot(slot), pending->data() + offset, kSectorBytes);
    return 1;
  }
  uint32_t run = 1;
  for (; run < sectors_max; ++run) {
    const OverlaySector next = read.copyset->overlay.find(chunk, sector + run);
    if (!next.present || next.zero || next.physical != 0 ||
        next.wal_sector != first.wal_sector + run ||
        store_.replica.pending_payload(wal_position(store_.wal, next.wal_sector), &offset))
      break;
    read.crcs[slot + run] = next.crc;
  }
  ReadPiece* piece = take_piece(read, ReadPiece::From::kWal, chunk, sector, run, slot);
  piece->wal_op.position = position;
  piece->wal_op.into = piece->bytes();
  store_.wal.read(&piece->wal_op);
  return run;
}

uint32_t SectorReader::add_from_payload_block(SectorRead& read, const ChunkKey& chunk,
                                              uint32_t sector, uint32_t sectors_max, uint32_t slot,
                                              uint32_t physical) {
  uint32_t run = 0;
  for (; run < sectors_max; ++run) {
    const OverlaySector next = read.copyset->overlay.find(chunk, sector + run);
    if (next.physical != physical) break;
    read.crcs[slot + run] = next.crc;
  }
  const uint32_t within = sector % kSectorsPerBlock;
  const size_t bytes = run * size_t{kSectorBytes};
  if (const std::byte* content = direct_writes_.pending(physical, within)) {
    std::memcpy(read.slot(slot), content, bytes);
    return run;
  }
  ReadPiece* piece = take_piece(read, ReadPiece::From::kPayloadBlock, chunk, sector, run, slot);
  if (!store_.chunks.pin_block(physical)) std::abort();  // the log holds the block (R5)
  piece->pinned_block = physical;
  piece->block_iov = {read.slot(slot), bytes};
  piece->block_op.iov = {&piece->block_iov, 1};
  piece->block_op.offset_bytes = within * uint64_t{kSectorBytes};
  store_.chunks.read_block(&piece->block_op, physical);
  return run;
}

ReadPiece* SectorReader::take_piece(SectorRead& read, ReadPiece::From from, const ChunkKey& chunk,
                                    uint32_t sector, uint32_t sectors, uint32_t slot) {
  if (free_pieces_.empty()) {
    ReadPiece* piece = pieces_.emplace_back(std::make_unique<ReadPiece>()).get();
    piece->reader = this;
    piece->store_op.owner = piece->wal_op.owner = piece->block_op.owner = piece;
    piece->store_op.done = piece->wal_op.done = piece->block_op.done = [](io::Op* op) {
      auto* ended = static_cast<ReadPiece*>(op->owner);
      ended->reader->piece_done(ended, op->result);
    };
    free_pieces_.push_back(piece);
  }
  ReadPiece* piece = free_pieces_.back();
  free_pieces_.pop_back();
  piece->read = &read;
  piece->from = from;
  piece->chunk = chunk;
  piece->layer_moves = read.copyset->layer_moves;
  piece->sector = sector;
  piece->sectors = sectors;
  piece->slot = slot;
  piece->skipped = 0;
  ++read.pieces_left;
  return piece;
}

void SectorReader::piece_done(ReadPiece* piece, int32_t result) {
  SectorRead& read = *piece->read;
  const uint32_t physical = std::exchange(piece->pinned_block, 0);
  if (physical != 0) store_.chunks.unpin_block(physical);
  // The chunk store verifies its own reads.
  if (result >= 0 && piece->from != ReadPiece::From::kStore && !matches_checksums(*piece))
    result = -EILSEQ;
  // The error may lie in a skipped sector. If it does not, the second read finds it for the repair.
  if (result < 0 && piece->skipped != 0) {
    if (read.code != Code::kNoCopyset) add_again(*piece);
    return release_piece(piece);
  }
  if (result < 0 && may_have_moved(*piece) && has_left_layer(*piece)) return end_piece(piece);
  if (result == -EILSEQ && physical != 0 && has_left_block(*piece, physical)) {
    if (read.of_view)
      add(read, piece->sector, piece->sectors, piece->slot);
    else
      add_from_layer(read, piece->chunk.volume, piece->sector, piece->sectors, piece->slot);
    return release_piece(piece);
  }
  if (result < 0) {
    if (!read.copyset->is_dropped(piece->chunk.volume)) ++store_.counters.corrupt_reads;
    if (read.repairer) return read.repairer->repair_piece(piece);
    read.bad_slots |= static_cast<uint16_t>(1u << piece->slot);
  }
  end_piece(piece);
}

bool SectorReader::may_have_moved(const ReadPiece& piece) const {
  const SectorRead& read = *piece.read;
  return read.of_view && read.code == Code::kOk && piece.layer_moves != read.copyset->layer_moves &&
         !CURVE_MUTANT("r15_read_misses_a_move");
}

bool SectorReader::has_left_layer(const ReadPiece& piece) const {
  const SectorRead& read = *piece.read;
  for (uint32_t sector = piece.sector; sector < piece.sector + piece.sectors; ++sector) {
    if (piece.skips(sector)) continue;
    const uint32_t within = sector % kSectorsPerBlock;
    const BlockView view = view_of(store_, *read.copyset, read.chunk, sector / kSectorsPerBlock,
                                   static_cast<uint16_t>(1u << within));
    if (view.layers[within] != piece.chunk.volume) return true;
  }
  return false;
}

// A sector may also have left its layer and come back. Without its checksum, it is read again.
bool SectorReader::is_current(const ReadPiece& piece) const {
  const SectorRead& read = *piece.read;
  for (uint32_t i = 0; i < piece.sectors; ++i) {
    if (piece.skips(piece.sector + i)) continue;
    const SectorState now = sector_state(store_, *read.copyset, piece.chunk, piece.sector + i);
    if (now.crc != read.crcs[piece.slot + i]) return false;
  }
  return !has_left_layer(piece);
}

// The chunk store and Repair both deliver what the layer holds when they last look. That is zeros
// if the sectors have moved to another layer.
void SectorReader::end_piece(ReadPiece* piece) {
  if (may_have_moved(*piece) && !is_current(*piece)) add_again(*piece);
  release_piece(piece);
}

void SectorReader::release_piece(ReadPiece* piece) {
  SectorRead& read = *piece->read;
  free_pieces_.push_back(piece);
  if (submit(read)) read.done(&read);
}

void SectorReader::fail_reads(const Copyset& copyset) {
  for (SectorRead* read = reads_.front(); read; read = reads_.next(read))
    if (read->copyset == &copyset) read->code = Code::kNoCopyset;
}

}  // namespace curve::copyset
