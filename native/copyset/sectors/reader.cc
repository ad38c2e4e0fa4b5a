#include "native/copyset/sectors/reader.h"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "native/base/crc32c.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"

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
    const OverlaySector now = read.copyset->overlay.find(read.chunk, piece.sector + i);
    if (now.physical != physical || now.crc != read.crcs[piece.slot + i]) return true;
  }
  return false;
}

}  // namespace

void SectorReader::begin(SectorRead& read, uint32_t slots) {
  read.buffer = store_.pool.take(slots * size_t{kSectorBytes});
  read.crcs.assign(slots, 0);
  read.code = Code::kOk;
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
  for (uint32_t i = 0; i < sectors;) {
    const uint32_t sector = first_sector + i;
    const OverlaySector found = CURVE_MUTANT("r6_store_before_overlay")
                                    ? OverlaySector{}
                                    : read.copyset->overlay.find(read.chunk, sector);
    if (!found.present) {
      i += add_from_store(read, sector, sectors - i, slot + i);
    } else if (found.zero) {
      std::memset(read.slot(slot + i), 0, kSectorBytes);
      read.crcs[slot + i++] = base::crc32c_zero_sector();
    } else if (found.physical != 0) {
      i += add_from_payload_block(read, sector, sectors - i, slot + i, found.physical);
    } else {
      i += add_from_wal(read, sector, sectors - i, slot + i, found);
    }
  }
}

uint32_t SectorReader::add_from_store(SectorRead& read, uint32_t sector, uint32_t sectors_max,
                                      uint32_t slot) {
  const uint32_t most = std::min(sectors_max, kSectorsPerBlock - sector % kSectorsPerBlock);
  uint32_t run = 1;
  while (run < most && !read.copyset->overlay.find(read.chunk, sector + run).present) ++run;
  ReadPiece* piece = take_piece(read, ReadPiece::From::kStore, sector, run, slot);
  chunkstore::ReadOp& op = piece->store_op;
  op.copyset = read.copyset->id;
  op.chunk = read.chunk;
  op.block = static_cast<uint16_t>(sector / kSectorsPerBlock);
  op.first_sector = static_cast<uint8_t>(sector % kSectorsPerBlock);
  op.sectors = static_cast<uint8_t>(run);
  op.into = piece->bytes();
  op.crcs = &read.crcs[slot];
  store_.chunks.read(&op);
  return run;
}

uint32_t SectorReader::add_from_wal(SectorRead& read, uint32_t sector, uint32_t sectors_max,
                                    uint32_t slot, const OverlaySector& first) {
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
    const OverlaySector next = read.copyset->overlay.find(read.chunk, sector + run);
    if (!next.present || next.zero || next.physical != 0 ||
        next.wal_sector != first.wal_sector + run ||
        store_.replica.pending_payload(wal_position(store_.wal, next.wal_sector), &offset))
      break;
    read.crcs[slot + run] = next.crc;
  }
  ReadPiece* piece = take_piece(read, ReadPiece::From::kWal, sector, run, slot);
  piece->wal_op.position = position;
  piece->wal_op.into = piece->bytes();
  store_.wal.read(&piece->wal_op);
  return run;
}

uint32_t SectorReader::add_from_payload_block(SectorRead& read, uint32_t sector,
                                              uint32_t sectors_max, uint32_t slot,
                                              uint32_t physical) {
  uint32_t run = 0;
  for (; run < sectors_max; ++run) {
    const OverlaySector next = read.copyset->overlay.find(read.chunk, sector + run);
    if (next.physical != physical) break;
    read.crcs[slot + run] = next.crc;
  }
  const uint32_t within = sector % kSectorsPerBlock;
  const size_t bytes = run * size_t{kSectorBytes};
  if (const std::byte* content = direct_writes_.pending(physical, within)) {
    std::memcpy(read.slot(slot), content, bytes);
    return run;
  }
  ReadPiece* piece = take_piece(read, ReadPiece::From::kPayloadBlock, sector, run, slot);
  if (!store_.chunks.pin_block(physical)) std::abort();  // the log holds the block (R5)
  piece->pinned_block = physical;
  piece->block_iov = {read.slot(slot), bytes};
  piece->block_op.iov = {&piece->block_iov, 1};
  piece->block_op.offset_bytes = within * uint64_t{kSectorBytes};
  store_.chunks.read_block(&piece->block_op, physical);
  return run;
}

ReadPiece* SectorReader::take_piece(SectorRead& read, ReadPiece::From from, uint32_t sector,
                                    uint32_t sectors, uint32_t slot) {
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
  piece->sector = sector;
  piece->sectors = sectors;
  piece->slot = slot;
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
  if (result == -EILSEQ && physical != 0 && has_left_block(*piece, physical)) {
    add(read, piece->sector, piece->sectors, piece->slot);
  } else if (result < 0) {
    if (!read.copyset->fences.deleted(read.chunk.volume)) ++store_.counters.corrupt_reads;
    if (read.repairer) return read.repairer->repair_piece(piece);
    read.bad_slots |= static_cast<uint16_t>(1u << piece->slot);
  }
  end_piece(piece);
}

void SectorReader::end_piece(ReadPiece* piece) {
  SectorRead& read = *piece->read;
  free_pieces_.push_back(piece);
  if (submit(read)) read.done(&read);
}

void SectorReader::fail_reads(const Copyset& copyset) {
  for (SectorRead* read = reads_.front(); read; read = reads_.next(read))
    if (read->copyset == &copyset) read->code = Code::kNoCopyset;
}

}  // namespace curve::copyset
