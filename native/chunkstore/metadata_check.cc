// What scrub reads of a store's own metadata: pages, the delta log, and what a start cannot do
// without: both superblocks and the durable root. See CheckPageOp and CheckRootsOp in chunkstore.h.
//
// Invariants: a superblock that is damaged is written again from memory, one at a time; pages,
// deltas and roots are never written here: the next checkpoint makes others in other places (R5).
// Thread: the loop's.
#include <algorithm>
#include <cerrno>
#include <cstring>

#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/chunkstore/store_state.h"

namespace curve::chunkstore {

using State = ChunkStore::State;

namespace {

constexpr size_t kPieceBytes = 64 * 1024;  // of a root's body

}  // namespace

void ChunkStore::check_page(CheckPageOp* op) {
  State& s = *state_;
  const uint32_t number = s.map.find(op->id);
  op->store = this;
  if (number == PageMap::kNone || !s.names[number].used() || s.names[number].is_lost() ||
      checkpoint_running())
    return s.complete_later(op, -ENOENT);
  op->number = number;
  op->crc = s.names[number].crc;
  op->version = s.version;
  op->buffer = s.pool.take(kStructBytes);
  op->iov = {op->buffer.data(), kStructBytes};
  op->offset_bytes = s.extents.page_offset(number, s.names[number].slot());
  op->file_op.offset_bytes = op->offset_bytes;
  op->file_op.iov = {&op->iov, 1};
  op->file_op.owner = op;
  op->file_op.done = State::on_check_page;
  s.map_read_bytes += kStructBytes;
  s.file.read(&op->file_op);
}

// A checkpoint that began meanwhile may have written to the slot: nothing is said then.
void State::on_check_page(io::Op* file_op) {
  auto* op = static_cast<CheckPageOp*>(file_op->owner);
  State& s = *op->store->state_;
  const bool same = !op->store->checkpoint_running() && s.version == op->version &&
                    s.map.find(op->id) == op->number && !s.names[op->number].is_lost();
  const bool bad =
      file_op->result < 0 || base::crc32c(op->buffer.bytes().first(kStructBytes)) != op->crc;
  Page& page = s.map.page(op->number);
  if (same && !bad && !page.cached)  // scrub reads its blocks next
    s.cache.install(page, *reinterpret_cast<const PageSlot*>(op->buffer.data()), false);
  op->buffer = {};
  op->result = !same ? -ENOENT : bad ? -EILSEQ : 0;
  if (!same || !bad) return op->done(op);
  op->hold.page = op->id;
  op->hold.background = true;
  op->hold.owner = op;
  op->hold.done = [](io::Op* hold) {
    auto* check = static_cast<CheckPageOp*>(hold->owner);
    if (hold->result == 0 && !check->store->is_lost(check->id))
      check->result = 0;  // the error has passed
    check->store->release_checksums(&check->hold);
    check->done(check);
  };
  if (!op->store->hold_checksums(&op->hold)) return;
  op->store->release_checksums(&op->hold);
  s.cache.keep_until_replaced(page);
  s.mark_whole(op->number);
  op->done(op);
}

// A pass ends with the segment that was the last when it began. It leaves out one that the running
// checkpoint appends to.
void ChunkStore::check_log(CheckLogOp* op) {
  State& s = *state_;
  op->store = this;
  if (op->end == 0) op->end = s.log.first_serial() + s.log.table().size();
  for (op->next = std::max(op->next, s.log.first_serial()); op->next < op->end; ++op->next) {
    const LogSegment* segment = s.log.find(op->next);
    if (!segment || segment->version > s.version) continue;
    op->buffer = s.pool.take(size_t{segment->sectors} * kSectorBytes);
    op->crc = segment->crc;
    op->copy = 0;
    return s.read_log_copy(op);
  }
  s.complete_later(op, -ENOENT);
}

void State::read_log_copy(CheckLogOp* op) {
  op->iov = {op->buffer.data(), op->buffer.size()};
  op->file_op.offset_bytes = geometry.block_offset(log.find(op->next)->blocks[op->copy]);
  op->file_op.iov = {&op->iov, 1};
  op->file_op.owner = op;
  op->file_op.done = on_check_log;
  file.read(&op->file_op);
}

// The blocks of a segment that has gone meanwhile may hold anything.
void State::on_check_log(io::Op* file_op) {
  auto* op = static_cast<CheckLogOp*>(file_op->owner);
  State& s = *op->store->state_;
  const bool stands = s.log.find(op->next) != nullptr;
  const bool bad = file_op->result < 0 || base::crc32c(op->buffer.bytes()) != op->crc;
  if (stands && !bad && ++op->copy < 2) return s.read_log_copy(op);
  op->result = stands && bad ? -EILSEQ : 0;
  if (op->result != 0) {
    base::log(base::LogLevel::kError, "store_delta_log_damaged",
              {{"path", s.path}, {"offset", op->file_op.offset_bytes}});
    s.log.mark_damaged(op->next);
  }
  op->buffer = {};
  ++op->next;
  op->done(op);
}

void ChunkStore::check_roots(CheckRootsOp* op) {
  State& s = *state_;
  op->store = this;
  if (s.failed) return s.complete_later(op, -EIO);
  op->buffer = s.pool.take(kPieceBytes);
  op->superblock = 0;
  op->file_op.owner = op;
  s.check_superblock(op);
}

void State::read_part(CheckRootsOp* op, uint64_t offset, size_t bytes, void (*done)(io::Op*)) {
  op->iov = {op->buffer.data(), bytes};
  op->file_op.offset_bytes = offset;
  op->file_op.iov = {&op->iov, 1};
  op->file_op.done = done;
  file.read(&op->file_op);
}

void State::end_check(CheckRootsOp* op, int32_t result) {
  op->buffer = {};
  op->result = result;
  op->done(op);
}

// The next one, or the root when both are whole.
void State::check_superblock(CheckRootsOp* op) {
  if (op->superblock < 2)
    return read_part(op, kSuperblockOffsets[op->superblock], kStructBytes, on_check_superblock);
  op->version = version;
  read_part(op, geometry.root_offset(root_slot), kRootHeaderBytes, on_check_root);
}

void State::on_check_superblock(io::Op* file_op) {
  auto* op = static_cast<CheckRootsOp*>(file_op->owner);
  State& s = *op->store->state_;
  Superblock expected = s.superblock;
  expected.crc = seal_of(expected);
  const bool same =
      file_op->result >= 0 && std::memcmp(op->buffer.data(), &expected, sizeof expected) == 0;
  if (!same) {
    base::log(base::LogLevel::kWarning, "store_superblock_healed",
              {{"path", s.path}, {"offset", op->file_op.offset_bytes}});
    std::memcpy(op->buffer.data(), &expected, sizeof expected);
    op->file_op.done = on_superblock_written;
    op->file_op.durable = true;
    return s.file.write(&op->file_op);
  }
  ++op->superblock;
  s.check_superblock(op);
}

void State::on_superblock_written(io::Op* file_op) {
  auto* op = static_cast<CheckRootsOp*>(file_op->owner);
  State& s = *op->store->state_;
  op->file_op.durable = false;
  if (file_op->result < 0) {  // as any write that fails
    s.failed = true;
    return s.end_check(op, file_op->result);
  }
  ++op->superblock;
  s.check_superblock(op);
}

// Its slot is written to again only after another root has become durable. False: that happened.
bool State::root_stands(CheckRootsOp* op) {
  if (version == op->version) return true;
  end_check(op, -ENOENT);
  return false;
}

void State::damaged_root(CheckRootsOp* op) {
  base::log(base::LogLevel::kError, "store_root_damaged",
            {{"path", path}, {"offset", op->file_op.offset_bytes}});
  end_check(op, -EILSEQ);
}

void State::on_check_root(io::Op* file_op) {
  auto* op = static_cast<CheckRootsOp*>(file_op->owner);
  State& s = *op->store->state_;
  if (!s.root_stands(op)) return;
  const auto* copies = reinterpret_cast<const RootHeader*>(op->buffer.data());
  bool whole = file_op->result >= 0;
  for (uint32_t copy = 0; copy < 2 && whole; ++copy)
    whole =
        flaw_of(copies[copy], s.superblock.store, copy).none() && copies[copy].version == s.version;
  if (!whole) return s.damaged_root(op);
  op->body_left = copies[0].body_bytes;
  op->body_crc = copies[0].body_crc;
  op->crc = 0;
  s.check_body(op, op->file_op.offset_bytes + kRootHeaderBytes);
}

void State::check_body(CheckRootsOp* op, uint64_t offset) {
  if (op->body_left == 0) return op->crc == op->body_crc ? end_check(op, 0) : damaged_root(op);
  const uint64_t aligned = (op->body_left + kStructBytes - 1) / kStructBytes * kStructBytes;
  read_part(op, offset, std::min<uint64_t>(aligned, kPieceBytes), on_check_body);
}

void State::on_check_body(io::Op* file_op) {
  auto* op = static_cast<CheckRootsOp*>(file_op->owner);
  State& s = *op->store->state_;
  if (!s.root_stands(op)) return;
  if (file_op->result < 0) return s.damaged_root(op);
  const size_t bytes = std::min<uint64_t>(op->body_left, op->iov.iov_len);
  op->crc = base::crc32c(op->buffer.bytes().first(bytes), op->crc);
  op->body_left -= bytes;
  s.check_body(op, op->file_op.offset_bytes + op->iov.iov_len);
}

}  // namespace curve::chunkstore
