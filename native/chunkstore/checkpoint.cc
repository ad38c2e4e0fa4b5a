// A checkpoint: everything that is applied becomes durable as one new root. See
// docs/formats/store.md.
//
// kDrain   writes in flight end (nothing new is applied while a checkpoint runs);
// kPlan    small changes become deltas, and the sweep adds pages to be written (delta_log.h);
// kStream  the deltas go to the log, dirty pages to the slots that the durable root does NOT name,
//          and the body of the new root to the root slot that is not in use; at most kWritersMax
//          writes in flight. A page whose checksums are not in memory is read from its old slot;
// kFlush   one sync makes data, pages and body durable;
// kRoot    the header, durable by itself: from here on the new root is the one;
// kFree    what was freed before is free, some blocks and pages in each turn of the loop.
// R5, order data -> pages -> root: nothing on disk refers to the new pages and body before the
// header does, so one sync between them and the header keeps the order. Until the header is durable
// the old root and all it names are untouched: old pages (other slots), old body (other root slot),
// old blocks (freed ones are not used again before finish_checkpoint).
#include <algorithm>
#include <cassert>
#include <cerrno>
#include <cstring>

#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/chunkstore/store_state.h"

namespace curve::chunkstore {

using State = ChunkStore::State;
using Phase = Checkpoint::Phase;

namespace {

constexpr size_t kFreedAtOnce = 16'384;  // a fifth of a millisecond
constexpr size_t kPlannedAtOnce = 1024;
constexpr size_t kFixedPieces = 3;  // of a root's body, before its blobs

}  // namespace

void ChunkStore::checkpoint(io::Op* op, std::vector<GroupBlob> blobs) {
  state_->begin_checkpoint(op, std::move(blobs));
}
bool ChunkStore::checkpoint_running() const { return state_->checkpoint.phase != Phase::kIdle; }
double ChunkStore::checkpoint_progress() const {
  const Checkpoint& c = state_->checkpoint;
  if (c.phase == Phase::kDrain || c.phase == Phase::kPlan) return 0;
  if (c.phase != Phase::kStream || c.pages_to_write == 0) return 1;
  return 1 - static_cast<double>(state_->dirty_count) / static_cast<double>(c.pages_to_write);
}
double ChunkStore::sectors_per_dirty_page() const { return state_->sectors_per_dirty_page; }
uint64_t ChunkStore::dirty_pages() const { return state_->dirty_count; }
std::span<const GroupBlob> ChunkStore::group_blobs() const { return state_->blobs; }

void State::begin_checkpoint(io::Op* op, std::vector<GroupBlob> blobs_in) {
  assert(checkpoint.phase == Phase::kIdle);
  if (failed) return complete_later(op, -EIO);
  uint64_t bytes = 0;
  for (const GroupBlob& blob : blobs_in) bytes += sizeof(BlobHead) + blob.bytes.size();
  const bool large = bytes > geometry.blob_bytes / 2;
  if (large && (!blobs_large || bytes > geometry.blob_bytes))
    base::log(base::LogLevel::kWarning, "store_blobs_large",
              {{"path", path}, {"bytes", bytes}, {"bytes_max", geometry.blob_bytes}});
  blobs_large = large;
  if (bytes > geometry.blob_bytes) return complete_later(op, -ENOSPC);
  checkpoint.op = op;
  checkpoint.blobs = std::move(blobs_in);
  checkpoint.blob_bytes = bytes;
  checkpoint.error = 0;
  checkpoint.phase = Phase::kDrain;
  if (writes_running == 0) start_plan();
}

void State::start_plan() {
  Checkpoint& c = checkpoint;
  if (failed) {  // a write that was waited for
    c.error = -EIO;
    return finish_checkpoint();
  }
  c.phase = Phase::kPlan;
  c.pages = map.numbers_end();
  c.extents = extents.table();
  c.body_bytes = uint64_t{c.pages} * sizeof(PageName) + c.extents.size_bytes() + c.blob_bytes;
  c.pages_changed = dirty_count;
  c.pages_read = 0;
  checksums.checkpoint_begins();
  c.next_page = 0;
  const uint64_t spare_bytes = geometry.root_bytes - kRootHeaderBytes - c.body_bytes;
  log.begin(version + 1, dirty_count, spare_bytes / sizeof(LogSegment)) ? plan() : start_stream();
}

// The pages that are still dirty afterwards are written whole.
void State::plan() {
  Checkpoint& c = checkpoint;
  for (size_t left = kPlannedAtOnce; left != 0; --left) {
    if (const uint32_t swept = c.next_page == 0 ? log.next_swept() : PageMap::kNone;
        swept != PageMap::kNone) {
      mark_whole(swept);
      continue;
    }
    const uint64_t next = dirty.next(c.next_page);
    if (next == BitTree::kNone) {
      log.end();
      return start_stream();
    }
    c.next_page = next + 1;
    const auto number = static_cast<uint32_t>(next);
    log.append(number) ? mark_clean(number) : log.forget(number);
  }
  c.step_timer.owner = this;
  c.step_timer.fire = [](io::Timer* timer) { static_cast<State*>(timer->owner)->plan(); };
  loop.arm(&c.step_timer, loop.now_ns() + 1);
}

void State::start_stream() {
  Checkpoint& c = checkpoint;
  c.phase = Phase::kStream;
  cells.begin_checkpoint();
  space.begin_checkpoint();
  map.begin_checkpoint();
  c.pages_to_write = dirty_count;
  uint64_t sectors = dirty_count;
  for (const DeltaLog::Piece& piece : log.pieces()) sectors += piece.sectors * piece.places.size();
  sectors_per_dirty_page = sectors >= c.pages_changed ? 1
                                                      : static_cast<double>(sectors) /
                                                            static_cast<double>(c.pages_changed);
  c.heads.clear();
  for (const GroupBlob& blob : c.blobs)
    c.heads.push_back({blob.copyset, static_cast<uint32_t>(blob.bytes.size()),
                       static_cast<uint32_t>(map.copyset_use(blob.copyset).pages + 1)});
  c.body_bytes += log.table().size_bytes();
  c.body_at = 0;
  c.body_crc = 0;
  c.pass = 0;
  c.next_page = 0;
  c.log_writes = c.piece = c.piece_at = 0;
  c.running = 1;  // of this function
  fill_writers();
  if (--c.running == 0) flush();  // there was nothing to write
}

void State::fill_writers() {
  for (Checkpoint::Writer& writer : checkpoint.writers) {
    writer.op.owner = this;
    if (!writer.busy && !fill_writer(writer)) break;
  }
}

Checkpoint::Writer& State::writer_of(const io::Op* file_op) {
  Checkpoint::Writer* writer = checkpoint.writers.data();
  while (&writer->op != file_op) ++writer;
  return *writer;
}

bool State::fill_writer(Checkpoint::Writer& writer) {
  return fill_log_writer(writer) || fill_page_writer(writer) || fill_body_writer(writer);
}

void State::submit(Checkpoint::Writer& writer, size_t bytes, uint64_t offset_bytes) {
  writer.iov = {writer.buffer.data(), bytes};
  writer.op.offset_bytes = offset_bytes;
  writer.op.iov = {&writer.iov, 1};
  writer.op.durable = false;
  writer.op.done = on_checkpoint_write;
  writer.busy = true;
  map_written_bytes += bytes;
  ++checkpoint.running;
  file.write(&writer.op);
}

bool State::fill_log_writer(Checkpoint::Writer& writer) {
  Checkpoint& c = checkpoint;
  if (c.log_writes == 2 * log.pieces().size()) return false;
  const DeltaLog::Piece& piece = log.pieces()[c.log_writes / 2];
  const size_t copy = c.log_writes++ % 2;
  writer.buffer = piece.buffer;
  submit(writer, size_t{piece.sectors} * kSectorBytes,
         geometry.cell_offset(piece.places[CURVE_MUTANT("r5_delta_log_has_one_copy") ? 0 : copy]));
  return true;
}

void State::flush() {
  checkpoint.phase = Phase::kFlush;
  checkpoint.file_op.done = on_checkpoint_step;
  checkpoint.file_op.owner = this;
  file.sync(&checkpoint.file_op);
}

// If the page's checksums were not in memory, `out` has its old slot.
void State::serialize_page(uint32_t number, uint32_t slot, PageSlot& out) {
  Page& page = map.page(number);
  if (page.lost) return void(out = {});  // since its run began; no root names this slot
  checksums.merge(page, out.crcs);
  std::memset(&out, 0, offsetof(PageSlot, crcs));
  out.holes = {};
  out.spare = {};
  out.magic = kPageMagic;
  out.version = version + 1;
  out.incarnation = superblock.incarnation;
  out.copyset = page.id.copyset;
  out.volume = page.id.chunk.volume;
  out.chunk = page.id.chunk.chunk;
  out.index = page.index;
  out.number = number;
  out.page = page.id.page;
  out.slot = static_cast<uint8_t>(slot);
  out.format_version = kFormatVersion;
  const Entry* entry = page.entries;
  for (uint64_t left = page.present; left; left &= left - 1, ++entry) {
    const auto at = static_cast<uint32_t>(std::countr_zero(left));
    out.physical[at] = entry->physical;
    out.written[at] = entry->written;
  }
  if (page.holes) std::copy_n(page.holes, kBlocksPerPage, out.holes.begin());
  out.packed = page.packed;
  out.crc = seal_of(out);
  names[number] = PageName::of(base::crc32c(std::as_bytes(std::span(&out, 1))), slot, version + 1);
  cache.install(page, out, false);
  mark_clean(number);
}

// The next run of dirty pages that lie side by side. False: no dirty page is left.
bool State::fill_page_writer(Checkpoint::Writer& writer) {
  Checkpoint& c = checkpoint;
  const auto target = [&](uint64_t number) {
    return names[number].used() ? 1 - names[number].slot() : 0;
  };
  while (c.pass < 2) {
    const uint64_t first = dirty.next(c.next_page);
    if (first == BitTree::kNone) {
      ++c.pass;
      c.next_page = 0;
      continue;
    }
    if (target(first) != c.pass) {
      c.next_page = first + 1;
      continue;
    }
    writer.buffer = pool.take(Checkpoint::kWriterBytes);
    writer.first_page = static_cast<uint32_t>(first);
    writer.slot = c.pass;
    writer.unread = writer.attempts = 0;
    extents.place(writer.first_page);
    // The run ends with the pool, or with the extent.
    const uint64_t end = first < geometry.pages
                             ? geometry.pages
                             : first + kPagesPerExtent - (first - geometry.pages) % kPagesPerExtent;
    for (c.next_page = first;
         writer.pages < Checkpoint::kWriterBytes / kStructBytes && c.next_page < end &&
         dirty.test(c.next_page) && target(c.next_page) == c.pass;
         ++writer.pages) {
      const Page& page = map.page(static_cast<uint32_t>(c.next_page++));
      // R25: until the new slot is written, the array is the only copy of the page's checksums.
      cache.pin(page.id);
      writer.unread |= uint32_t{must_fetch(page)} << writer.pages;
    }
    if (writer.unread == 0) {
      write_pages(writer);
      return true;
    }
    c.pages_read += static_cast<uint64_t>(std::popcount(writer.unread));
    ++c.reading;
    ++c.running;
    writer.busy = true;
    read_old_slots(writer);
    return true;
  }
  return false;
}

// Into the writer's own buffer. After a failure it reads one at a time, because a slot between
// those that it needs may be the bad one.
void State::read_old_slots(Checkpoint::Writer& writer) {
  const auto first = static_cast<uint32_t>(std::countr_zero(writer.unread));
  const auto end =
      writer.attempts == 0 ? static_cast<uint32_t>(std::bit_width(writer.unread)) : first + 1;
  writer.iov = {writer.buffer.data() + size_t{first} * kStructBytes,
                size_t{end - first} * kStructBytes};
  writer.op.iov = {&writer.iov, 1};
  writer.op.offset_bytes = extents.page_offset(writer.first_page + first, 1 - writer.slot);
  writer.op.done = on_old_slots_read;
  map_read_bytes += writer.iov.iov_len;
  file.read(&writer.op);
}

void State::on_old_slots_read(io::Op* file_op) {
  auto& self = *static_cast<State*>(file_op->owner);
  Checkpoint& c = self.checkpoint;
  Checkpoint::Writer& writer = self.writer_of(file_op);
  const auto* slots = reinterpret_cast<const PageSlot*>(writer.buffer.data());
  const auto first = static_cast<uint32_t>(std::countr_zero(writer.unread));
  for (uint32_t at = first; at < first + writer.iov.iov_len / kStructBytes; ++at) {
    if (file_op->result >= 0 && is_named(self.names[writer.first_page + at], slots[at]))
      writer.unread &= ~(1u << at);
  }
  writer.attempts = writer.unread >> first & 1 ? writer.attempts + 1 : 1;
  if (writer.attempts > kSlotReadAttempts) {
    self.lose_slot(writer.first_page + first, file_op->result);
    if (file_op->result >= 0) {
      writer.unread &= ~(1u << first);
      writer.attempts = 1;
    }
  }
  if (writer.unread != 0 && writer.attempts <= kSlotReadAttempts)
    return self.read_old_slots(writer);
  --c.reading;
  if (CURVE_MUTANT("r25_checkpoint_needs_space_in_the_cache") && self.cache.is_full())
    return self.end_writer(writer, -ENOSPC);
  if (writer.unread != 0 || c.error != 0) return self.end_writer(writer, c.error ? c.error : -EIO);
  self.write_pages(writer);
  --c.running;
  if (c.reading == 0) self.fill_writers();
}

void State::write_pages(Checkpoint::Writer& writer) {
  auto* out = reinterpret_cast<PageSlot*>(writer.buffer.data());
  for (uint32_t at = 0; at < writer.pages; ++at)
    serialize_page(writer.first_page + at, writer.slot, out[at]);
  submit(writer, size_t{writer.pages} * kStructBytes,
         extents.page_offset(writer.first_page, writer.slot));
  if (!CURVE_MUTANT("r25_array_goes_before_its_slot_is_written")) return;
  while (writer.pages != 0) cache.unpin(map.page(writer.first_page + --writer.pages).id);
}

// The next part of the body: page names, extents, segments, then head and bytes of each blob.
// False: it is all written or on its way.
bool State::fill_body_writer(Checkpoint::Writer& writer) {
  Checkpoint& c = checkpoint;
  // The names are known once every page is on its way.
  if (c.body_at == c.body_bytes || c.reading != 0) return false;
  writer.buffer = pool.take(Checkpoint::kWriterBytes);
  std::span<std::byte> room = writer.buffer.span();
  while (!room.empty() && c.piece < kFixedPieces + 2 * c.blobs.size()) {
    std::span<const std::byte> piece;
    if (c.piece == 0) {  // a part at a time: there are very many pages
      const size_t from = c.piece_at / sizeof(PageName);
      const size_t end = std::min<size_t>(c.pages, from + room.size() / sizeof(PageName));
      for (size_t number = from; number < end; ++number)
        if (!map.page(static_cast<uint32_t>(number)).live) names[number] = {};
      piece = std::as_bytes(names.first(c.pages));
    } else if (c.piece == 1) {
      piece = std::as_bytes(c.extents);
    } else if (c.piece == 2) {
      piece = std::as_bytes(log.table());
    } else if (const size_t of_blobs = c.piece - kFixedPieces; of_blobs % 2 == 0) {
      piece = std::as_bytes(std::span(&c.heads[of_blobs / 2], 1));
    } else {
      piece = c.blobs[of_blobs / 2].bytes;
    }
    const auto part = piece.subspan(c.piece_at, std::min(piece.size() - c.piece_at, room.size()));
    if (!part.empty()) std::memcpy(room.data(), part.data(), part.size());
    room = room.subspan(part.size());
    c.piece_at += part.size();
    if (c.piece_at == piece.size()) {
      ++c.piece;
      c.piece_at = 0;
    }
  }
  const size_t bytes = Checkpoint::kWriterBytes - room.size();
  c.body_crc = base::crc32c(writer.buffer.span().first(bytes), c.body_crc);
  const size_t aligned = (bytes + kStructBytes - 1) / kStructBytes * kStructBytes;
  std::memset(writer.buffer.data() + bytes, 0, aligned - bytes);
  submit(writer, aligned, geometry.root_offset(1 - root_slot) + kRootHeaderBytes + c.body_at);
  c.body_at += bytes;
  return true;
}

void State::on_checkpoint_write(io::Op* file_op) {
  auto& self = *static_cast<State*>(file_op->owner);
  self.end_writer(self.writer_of(file_op), file_op->result);
}

// After an error the pages stay pinned, because reads go on in a failed store.
void State::end_writer(Checkpoint::Writer& writer, int32_t result) {
  Checkpoint& c = checkpoint;
  for (uint32_t at = 0; at < writer.pages && result >= 0; ++at)
    cache.unpin(map.page(writer.first_page + at).id);
  writer.pages = 0;
  writer.buffer = {};
  writer.busy = false;
  if (result < 0) c.error = result;
  --c.running;
  if (c.error == 0 && fill_writer(writer)) return;
  if (c.running > 0) return;
  if (c.error) return finish_checkpoint();
  if (CURVE_MUTANT("r5_root_without_sync")) return write_root();
  flush();
}

void State::on_checkpoint_step(io::Op* file_op) {
  auto& self = *static_cast<State*>(file_op->owner);
  if (file_op->result < 0 && self.checkpoint.phase == Phase::kFlush && CURVE_MUTANT("retry_fsync"))
    return self.flush();
  if (file_op->result < 0) {  // never again: what a second sync reports says nothing of the first
    self.checkpoint.error = file_op->result;
    return self.finish_checkpoint();
  }
  if (self.checkpoint.phase == Phase::kFlush) return self.write_root();
  self.finish_checkpoint();
}

void State::write_root() {
  Checkpoint& c = checkpoint;
  c.phase = Phase::kRoot;
  c.header = pool.take(kRootHeaderBytes);
  std::memset(c.header.data(), 0, kRootHeaderBytes);
  auto* copies = reinterpret_cast<RootHeader*>(c.header.data());
  const bool is_compact = !log.table().empty() || cells.blocks() != 0;
  for (uint32_t copy = 0; copy < 2; ++copy) {
    RootHeader& header = copies[copy];
    header.magic = kRootMagic;
    header.format_version = is_compact ? kRootVersionCompact : kFormatVersion;
    header.store = superblock.store;
    header.version = version + 1;
    header.incarnation = superblock.incarnation;
    header.body_bytes = c.body_bytes;
    header.blob_bytes = c.blob_bytes;
    header.pages = c.pages;
    header.extents = static_cast<uint32_t>(c.extents.size());
    header.log_segments = static_cast<uint32_t>(log.table().size());
    header.sweep_page = log.table().empty() ? 0 : log.sweep_page();
    header.blobs = static_cast<uint32_t>(c.blobs.size());
    header.body_crc = c.body_crc;
    header.has_ids = 1;
    header.ids = map.ids();
    header.copy = copy;
    header.crc = seal_of(header);
  }
  c.iov = {c.header.data(), kRootHeaderBytes};
  map_written_bytes += kRootHeaderBytes;
  c.file_op.done = on_checkpoint_step;
  c.file_op.owner = this;
  c.file_op.offset_bytes = geometry.root_offset(1 - root_slot);
  c.file_op.iov = {&c.iov, 1};
  c.file_op.durable = true;
  file.write(&c.file_op);
}

void State::finish_checkpoint() {
  Checkpoint& c = checkpoint;
  c.header = {};
  log.pieces_written();
  if (c.error) {  // never tried again: what the device holds now is not known
    failed = true;
    base::log(base::LogLevel::kError, "store_checkpoint_failed",
              {{"path", path}, {"errno", int64_t{-c.error}}});
  } else {
    ++version;
    if (c.pages_read != 0)
      sectors_per_dirty_page += static_cast<double>(c.pages_read) /
                                static_cast<double>(std::max(c.pages_read, c.pages_changed));
    root_slot = 1 - root_slot;
    root_body_bytes = c.body_bytes;
    blobs = std::move(c.blobs);
    blob_bytes = c.blob_bytes;
    c.phase = Phase::kFree;
    c.step_timer.owner = this;
    c.step_timer.fire = [](io::Timer* timer) { static_cast<State*>(timer->owner)->free_blocks(); };
    return free_blocks();
  }
  end_checkpoint();
}

void State::free_blocks() {
  if (!cells.checkpoint_durable(kFreedAtOnce / 8) || !space.checkpoint_durable(kFreedAtOnce) ||
      !map.checkpoint_durable(kFreedAtOnce) ||
      !extents.shrink(pages_reserved, names.first(names.size()), kFreedAtOnce / kPagesPerExtent))
    return loop.arm(&checkpoint.step_timer, loop.now_ns() + 1);
  trimmer.checkpoint_ended();
  prewriter.checkpoint_ended();
  end_checkpoint();
}

void State::end_checkpoint() {
  checkpoint.phase = Phase::kIdle;
  io::Op* op = checkpoint.op;
  op->result = checkpoint.error;
  op->done(op);
}

}  // namespace curve::chunkstore
