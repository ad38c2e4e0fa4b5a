// The annex: the end of each root slot, which the store lends to its owner for as long as no root
// needs it (docs/formats/store.md, "Annex"). It takes no block, so a full store has it too.
//
// Invariant (R5): a write to the annex never touches the body of the durable root, or of the one
// that is being written. A root may overwrite the annex, so the owner verifies what it reads there.
// Thread: the loop's.
#include <cerrno>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/chunkstore/store_state.h"

namespace curve::chunkstore {

using State = ChunkStore::State;
using Phase = Checkpoint::Phase;

uint64_t ChunkStore::annex_bytes() const { return state_->geometry.annex_bytes(); }
bool ChunkStore::annex_running() const { return state_->annex_ops != 0; }

void ChunkStore::access_annex(AnnexOp* op) {
  State& s = *state_;
  const uint64_t bytes = op->bytes.size();
  if (op->slot > 1 || bytes == 0 || (op->offset_bytes | bytes) % kSectorBytes != 0 ||
      op->offset_bytes > annex_bytes() || bytes > annex_bytes() - op->offset_bytes)
    return s.complete_later(op, -EINVAL);
  if (const int32_t obstacle = op->is_write ? s.annex_obstacle() : 0)
    return s.complete_later(op, obstacle);
  op->store = this;
  op->iov = {op->bytes.data(), bytes};
  op->file_op.done = State::on_annex;
  op->file_op.owner = op;
  op->file_op.offset_bytes = s.geometry.annex_offset(op->slot) + op->offset_bytes;
  op->file_op.iov = {&op->iov, 1};
  op->file_op.durable = op->is_write;
  ++s.annex_ops;
  if (!op->is_write) return s.file.read(&op->file_op);
  ++s.writes_running;  // so that the next checkpoint waits for it
  s.file.write(&op->file_op);
}

int32_t State::annex_obstacle() const {
  if (failed || read_only) return -EIO;
  if (checkpoint.phase == Phase::kPlan) return -EAGAIN;  // the size of its body is not known yet
  const uint64_t body_bytes = std::max(root_body_bytes, checkpoint.body_bytes);
  const bool is_needed =
      kRootHeaderBytes + body_bytes > geometry.root_bytes - geometry.annex_bytes();
  return is_needed && !CURVE_MUTANT("r5_annex_overwrites_root") ? -ENOSPC : 0;
}

void State::on_annex(io::Op* file_op) {
  auto* op = static_cast<AnnexOp*>(file_op->owner);
  State& s = *op->store->state_;
  op->result = std::min(file_op->result, 0);
  --s.annex_ops;
  if (op->is_write) {
    if (op->result < 0) {
      s.failed = true;
      base::log(base::LogLevel::kError, "store_annex_failed",
                {{"path", s.path}, {"errno", int64_t{-op->result}}});
    }
    if (--s.writes_running == 0 && s.checkpoint.phase == Phase::kDrain) s.start_plan();
  }
  op->done(op);
}

}  // namespace curve::chunkstore
