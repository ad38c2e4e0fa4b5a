// Repair of damaged sectors in place (R11). See RepairOp in chunkstore.h.
//
// Invariants: nothing is written but what has the checksum that the map names at that moment; while
// a repair runs its block is pinned (nobody else gets it) and no write to it is in flight. Thread:
// the loop's.
#include <cassert>
#include <cerrno>

#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/chunkstore/store_state.h"

namespace curve::chunkstore {

using State = ChunkStore::State;

bool State::repairing(const BlockId& block) {
  for (RepairOp* repair = repairs.front(); repair; repair = repairs.next(repair))
    if (block_of(*repair) == block) return true;
  return false;
}

void ChunkStore::repair(RepairOp* op) {
  State& s = *state_;
  assert(op->block < kBlocksPerChunk && op->from.size() == kBlockBytes);
  op->store = this;
  op->error = 0;
  if (s.failed) return s.complete_later(op, -EIO);
  const uint32_t number = s.map.find(page_id(op->copyset, op->chunk, op->block));
  Page* page = number == PageMap::kNone ? nullptr : &s.map.page(number);
  const uint32_t slot = op->block % kBlocksPerPage;
  Entry* entry = page && !page->lost ? page->find(slot) : nullptr;
  const uint16_t asked = op->mask;
  op->mask = 0;
  if (!entry) return s.complete_later(op, 0);
  if ((page->busy >> slot & 1) || s.repairing(block_of(*op))) return s.complete_later(op, -EAGAIN);
  BlockChecksums mapped{};
  if (s.checksums.get(*page, slot, asked & entry->written, mapped) != 0)
    return s.complete_later(op, -EAGAIN);
  for (uint32_t sector = 0; sector < kSectorsPerBlock; ++sector) {
    if (!((asked & entry->written) >> sector & 1)) continue;
    // R11: dropped if the sector changed meanwhile.
    if (mapped[sector] == op->crc[sector]) {
      op->mask |= 1u << sector;
    } else if (CURVE_MUTANT("r11_repair_over_newer_write")) {
      op->mask |= 1u << sector;
      s.checksums.set(*page, slot, static_cast<uint16_t>(1u << sector), op->crc);
      s.mark_whole(number);
    }
  }
  if (op->mask == 0) return s.complete_later(op, 0);
  op->to = places_of(*page, slot, *entry);
  s.pin(op->to);
  s.repairs.push_back(op);
  s.write_runs(op, op->mask, op->from.data(), State::on_repair, true);
}

void State::on_repair(io::Op* file_op) {
  auto* op = static_cast<RepairOp*>(file_op->owner);
  if (file_op->result < 0) op->error = file_op->result;
  if (--op->running == 0) op->store->state_->finish_repair(op);
}

void State::finish_repair(RepairOp* op) {
  op->unlink();
  unpin(op->to);
  if (op->error) {
    failed = true;
    base::log(base::LogLevel::kError, "store_repair_failed",
              {{"path", path}, {"errno", int64_t{-op->error}}});
  }
  restart_reads(block_of(*op));
  for (WriteOp *write = waiting_writes.front(), *next; write; write = next) {
    next = waiting_writes.next(write);
    if (block_of(*write) != block_of(*op)) continue;
    write->unlink();
    --writes_running;
    start_write(write);
  }
  if (checkpoint.phase == Checkpoint::Phase::kDrain && writes_running == 0) start_plan();
  op->result = op->error;
  op->done(op);
}

}  // namespace curve::chunkstore
