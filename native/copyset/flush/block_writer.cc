#include "native/copyset/flush/block_writer.h"

#include <array>
#include <bit>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/flush/unmapper.h"
#include "native/copyset/sectors/lookup.h"

namespace curve::copyset {

// One block on its way. The 16-bit fields are masks of its sectors.
struct BlockWriter::Job {
  BlockWriter* writer = nullptr;
  FlushWork work;
  Index cut_index = 0;
  base::Buffer content;
  uint32_t reads_left = 0;
  uint16_t unreadable = 0;  // the device failed to read them
  uint16_t bad = 0;         // those, and the ones with a wrong checksum
  std::array<uint32_t, kSectorsPerBlock> repaired_crcs{};
  std::array<wal::ReadOp, kSectorsPerBlock> wal_ops;

  // The read of a block that a direct write filled.
  base::Buffer source;
  io::FileOp source_op;
  iovec source_iov{};
  uint32_t source_block = 0;
  bool source_is_mapped = false;  // false: only the overlay knows it
  uint16_t from_source = 0;
  uint16_t carried = 0;  // unchanged sectors that move along to a new block

  chunkstore::ChecksumHold hold;  // for the sectors that it carries
  chunkstore::WriteOp write;

  std::span<std::byte> sector(uint32_t number) {
    return content.span().subspan(number * size_t{kSectorBytes}, kSectorBytes);
  }
};

BlockWriter::BlockWriter(const Store& store, const LogWindow& window, DirectWrites& direct_writes,
                         Reservations& reservations, Repair& repair,
                         std::function<void()> on_written)
    : store_(store),
      window_(window),
      direct_writes_(direct_writes),
      reservations_(reservations),
      repair_(repair),
      on_written_(std::move(on_written)) {}

BlockWriter::~BlockWriter() = default;

BlockWriter::Job* BlockWriter::take_job() {
  if (!free_jobs_.empty()) {
    Job* job = free_jobs_.back();
    free_jobs_.pop_back();
    return job;
  }
  Job* job = jobs_.emplace_back(std::make_unique<Job>()).get();
  job->writer = this;
  job->content = store_.pool.take(kBlockBytes);
  for (wal::ReadOp& wal_op : job->wal_ops) {
    wal_op.owner = job;
    wal_op.done = [](io::Op* op) {
      Job* ended = static_cast<Job*>(op->owner);
      const std::span<std::byte> into = static_cast<wal::ReadOp*>(op)->into;
      const size_t first = (into.data() - ended->content.data()) / kSectorBytes;
      if (op->result < 0) ended->unreadable |= ((1u << into.size() / kSectorBytes) - 1) << first;
      ended->writer->read_done(ended);
    };
  }
  job->source_op.owner = job->hold.owner = job->write.owner = job;
  job->hold.background = true;
  job->hold.done = [](io::Op* op) {
    Job* held = static_cast<Job*>(op->owner);
    held->writer->read_from_payload_block(held);
    held->writer->read_done(held);
  };
  job->source_op.done = [](io::Op* op) {
    Job* ended = static_cast<Job*>(op->owner);
    ended->writer->payload_block_read(ended);
  };
  job->write.done = [](io::Op* op) {
    Job* ended = static_cast<Job*>(op->owner);
    ended->writer->store_answered(ended, op->result);
  };
  return job;
}

bool BlockWriter::write(const FlushWork& work, Index cut_index) {
  ++store_.counters.background_blocks;
  if (work.overlay().external == UINT16_MAX && work.overlay().data() == UINT16_MAX) {
    map_payload_block(work, cut_index);
    return false;
  }
  Job* job = take_job();
  ++in_flight_;
  job->work = work;
  job->cut_index = cut_index;
  job->unreadable = 0;
  job->reads_left = 1;
  read_from_wal(job);
  read_from_payload_block(job);
  read_done(job);
  return true;
}

// A direct write has put the whole block in its place already. Its reservation stays until the
// checkpoint is durable: before that, a restart gives the block back to the log, and a later write
// to part of it needs another block (R8).
void BlockWriter::map_payload_block(const FlushWork& work, Index cut_index) {
  const OverlayBlock& block = work.overlay();
  std::array<uint32_t, kSectorsPerBlock> crcs{};
  for (uint32_t sector = 0; sector < kSectorsPerBlock; ++sector)
    crcs[sector] = block.sectors[sector].crc;
  const bool mapped = store_.chunks.map_block(work.copyset->id, work.block.chunk, work.block.block,
                                              block.physical, crcs, cut_index);
  if (CURVE_MUTANT("r8_settle_before_checkpoint"))
    reservations_.block_flushed(*work.copyset, work.block.chunk, work.block.block);
  finish(work, cut_index, mapped ? 0 : -ENOSPC);
}

void BlockWriter::read_from_wal(Job* job) {
  const OverlayBlock& block = job->work.overlay();
  const uint16_t logged = block.logged() & job->work.sectors;
  uint32_t ops = 0;
  for (uint32_t first = 0, end = 1; first < kSectorsPerBlock; first = end++) {
    if (!(logged >> first & 1)) continue;
    while (end < kSectorsPerBlock && (logged >> end & 1) &&
           block.sectors[end].wal_sector == block.sectors[end - 1].wal_sector + 1)
      ++end;
    const uint64_t position = wal_position(store_.wal, block.sectors[first].wal_sector);
    const std::span<std::byte> into(job->sector(first).data(),
                                    (end - first) * size_t{kSectorBytes});
    if (window_.copy(position, into)) continue;
    wal::ReadOp& op = job->wal_ops[ops++];
    op.position = position;
    op.into = into;
    ++job->reads_left;
    store_.wal.read(&op);
  }
}

// Sectors come from a block of a direct write in two cases. Either the overlay's block was written
// to in part since, or the map's block is still held by the log and must not be changed in place.
void BlockWriter::read_from_payload_block(Job* job) {
  const FlushWork& work = job->work;
  const OverlayBlock& block = work.overlay();
  const auto mapped =
      store_.chunks.block_state(work.copyset->id, work.block.chunk, work.block.block);
  job->carried = 0;
  job->write.fresh = false;
  if (mapped.physical != 0 && direct_writes_.holds(mapped.physical)) {
    job->hold.page = {work.copyset->id, work.block.chunk, page_of(work.block.block)};
    if (!job->hold.held && !store_.chunks.hold_checksums(&job->hold))
      return void(++job->reads_left);
    job->write.fresh = job->hold.result == 0 && store_.chunks.reserve(1, 0);
    if (job->write.fresh)
      job->carried = static_cast<uint16_t>(mapped.written & ~block.data());
    else
      (void)direct_writes_.let_go(mapped.physical);  // lagging followers need a backfill then (R8)
  }
  // A direct write replaces the whole block, so nothing of the map's block is needed after one.
  const auto external = static_cast<uint16_t>(block.data() & block.external);
  job->source_is_mapped = external == 0;
  job->from_source =
      external != 0 ? external : static_cast<uint16_t>(job->carried & ~block.present);
  job->source_block = external != 0 ? block.physical : mapped.physical;
  for (uint16_t left = job->carried; left; left &= left - 1) {
    const auto sector = static_cast<uint32_t>(std::countr_zero(left));
    const bool discarded = block.present >> sector & 1;  // finish() clears it
    job->write.crc[sector] = discarded ? base::crc32c_zero_sector()
                                       : store_.chunks
                                             .checksum(work.copyset->id, work.block.chunk,
                                                       work.block.block * kSectorsPerBlock + sector)
                                             .value();
    if (discarded) std::memset(job->sector(sector).data(), 0, kSectorBytes);
  }
  store_.chunks.release_checksums(&job->hold);
  if (job->from_source == 0) return;
  if (!job->source) job->source = store_.pool.take(kBlockBytes);
  if (!store_.chunks.pin_block(job->source_block)) std::abort();  // the log holds the block (R5)
  job->source_iov = {job->source.data(), kBlockBytes};
  job->source_op.iov = {&job->source_iov, 1};
  job->source_op.offset_bytes = 0;
  ++job->reads_left;
  store_.chunks.read_block(&job->source_op, job->source_block);
}

void BlockWriter::payload_block_read(Job* job) {
  store_.chunks.unpin_block(job->source_block);
  const bool failed = job->source_op.result < 0;
  bool corrupt = failed;
  for (uint16_t left = job->from_source; left; left &= left - 1) {
    const auto sector = static_cast<uint32_t>(std::countr_zero(left));
    std::memcpy(job->sector(sector).data(), job->source.data() + sector * size_t{kSectorBytes},
                kSectorBytes);
    corrupt |= base::crc32c(job->sector(sector)) != job->write.crc[sector];
  }
  if (!job->source_is_mapped) {
    if (failed) job->unreadable |= job->from_source;
  } else if (corrupt) {  // the block stays where it is, and is repaired there (R11)
    job->carried = 0;
    release_new_block(job);
    (void)direct_writes_.let_go(job->source_block);
  }
  read_done(job);
}

void BlockWriter::release_new_block(Job* job) {
  if (std::exchange(job->write.fresh, false)) store_.chunks.unreserve(1, 0);
}

void BlockWriter::read_done(Job* job) {
  if (--job->reads_left) return;
  const FlushWork& work = job->work;
  const OverlayBlock& block = work.overlay();
  job->bad = job->unreadable;
  for (uint16_t left = block.data() & work.sectors & ~job->unreadable; left; left &= left - 1) {
    const auto sector = static_cast<uint32_t>(std::countr_zero(left));
    if (base::crc32c(job->sector(sector)) != block.sectors[sector].crc) job->bad |= 1u << sector;
  }
  if (job->bad == 0) return write_block(job);
  ++store_.counters.corrupt_reads;
  job->repaired_crcs = {};
  repair_.want({.copyset = work.copyset->id,
                .chunk = work.block.chunk,
                .block = work.block.block,
                .mask = job->bad,
                .into = job->content.data(),
                .crcs = job->repaired_crcs.data(),
                .patience_ns = repair_.flush_patience_ns(*work.copyset),
                .done = [this, job](bool) { write_block(job); }});
}

void BlockWriter::write_block(Job* job) {
  const FlushWork& work = job->work;
  const OverlayBlock& block = work.overlay();
  const uint16_t data = block.data() & work.sectors;
  for (uint16_t left = data; left; left &= left - 1) {
    const auto sector = static_cast<uint32_t>(std::countr_zero(left));
    const uint32_t crc = job->write.crc[sector] = block.sectors[sector].crc;
    if (!(job->bad >> sector & 1) || job->repaired_crcs[sector] == crc) continue;
    failed_ |= stopping_;
    if (failed_) return write_done(job, 0);
    if (CURVE_MUTANT("r4_guess_damaged_payload"))
      job->write.crc[sector] = base::crc32c(job->sector(sector));
    // The sector keeps its true checksum, so the next read finds the corruption and repairs it.
    base::log(base::LogLevel::kError, "wal_payload_damaged",
              {{"copyset", work.copyset->id},
               {"volume", work.block.chunk.volume},
               {"chunk", uint64_t{work.block.chunk.chunk}},
               {"block", uint64_t{work.block.block}},
               {"sector", uint64_t{sector}},
               {"position", wal_position(store_.wal, block.sectors[sector].wal_sector)}});
  }
  job->write.copyset = work.copyset->id;
  job->write.chunk = work.block.chunk;
  job->write.block = work.block.block;
  job->write.mask = data | job->carried;
  job->write.from = job->content.bytes();
  job->write.index = job->cut_index;
  job->write.may_pack = block.layered;
  // A later part overwrites or clears these. After a crash they may not match the map (R5).
  job->write.unverified = block.present;
  store_.chunks.write(&job->write);
}

// A packed block has outgrown its cells, and the store cannot read some of them (R11).
void BlockWriter::store_answered(Job* job, int32_t result) {
  if (result != -EILSEQ) return write_done(job, result);
  const FlushWork& work = job->work;
  job->bad = job->write.bad & ~job->write.unverified;
  job->repaired_crcs = {};
  repair_.want({.copyset = work.copyset->id,
                .chunk = work.block.chunk,
                .block = work.block.block,
                .mask = job->bad,
                .into = job->content.data(),
                .crcs = job->repaired_crcs.data(),
                .patience_ns = repair_.flush_patience_ns(*work.copyset),
                .done = [this, job](bool) { replace_carried(job); }});
}

// A sector that no peer had in time moves as it is, and the next read finds it corrupt.
void BlockWriter::replace_carried(Job* job) {
  chunkstore::WriteOp& write = job->write;
  for (uint16_t left = job->bad; left; left &= left - 1) {
    const auto sector = static_cast<uint32_t>(std::countr_zero(left));
    const bool repaired = base::crc32c(job->sector(sector)) == write.crc[sector] &&
                          job->repaired_crcs[sector] == write.crc[sector];
    (repaired ? write.mask : write.unverified) |= 1u << sector;
    failed_ |= stopping_ && !repaired;
  }
  failed_ ? write_done(job, 0) : store_.chunks.write(&write);
}

void BlockWriter::write_done(Job* job, int32_t result) {
  const FlushWork& work = job->work;
  release_new_block(job);
  finish(work, job->cut_index, result);
  // The block is mapped after its first part already, and must not be counted twice (R8).
  reservations_.block_flushed(*work.copyset, work.block.chunk, work.block.block);
  free_jobs_.push_back(job);
  --in_flight_;
  on_written_();
}

// Discarded sectors are cleared after the data is written, so that a block that keeps data is never
// unmapped in between (R8).
void BlockWriter::finish(const FlushWork& work, Index cut_index, int32_t result) {
  const uint16_t discarded = work.overlay().present & work.overlay().zero;
  if (result >= 0 && discarded && work.last &&
      !apply_discards(store_, work.copyset->id, work.block, work.overlay(), cut_index))
    result = -ENOSPC;
  if (result < 0) {
    failed_ = true;
    base::log(base::LogLevel::kError, "background_write_failed", {{"result", int64_t{result}}});
  }
}

}  // namespace curve::copyset
