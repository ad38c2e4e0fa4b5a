#include "native/copyset/background.h"

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "native/base/bytes.h"
#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/external.h"
#include "native/copyset/repair.h"
#include "native/copyset/sync.h"

namespace curve::copyset {

namespace {

// Of what the WAL can hold: a pass begins when kPassShare came since the last cut, so that nobody
// who writes for a moment waits behind it; right behind another pass, which had to begin because
// much came, it begins earlier, so that the next one goes as evenly. How fast it then goes:
// background_pace.cc. The log is let go at its end only; kKeepShare stays for followers that lag.
constexpr double kPassShare = 3.0 / 8, kNextPassShare = 1.0 / 4;
constexpr uint64_t kIdleNsPerByte = 100;
constexpr uint64_t kKeepShare = 4;
constexpr uint64_t kWindows = 16;  // of the log, if they are not too large for memory

}  // namespace

// One block on its way from the WAL to its place.
struct Background::Job {
  Background* owner = nullptr;
  Work work{};
  base::Buffer buffer;  // one block
  struct Run {
    Job* job;
    wal::ReadOp op;
  };
  std::array<Run, kSectorsPerBlock> runs;
  base::Buffer block;  // one block: what stands in the store already (R4)
  io::FileOp block_op;
  iovec block_iov{};
  uint32_t physical = 0;
  uint16_t wanted = 0;  // of it
  uint16_t copied = 0;  // sectors of the map's block, which is the log's, too, that move with them
  bool from_map = false;
  uint32_t reads_left = 0;
  uint16_t unread = 0;  // sectors that the device would not give
  uint16_t bad = 0;     // R11: and those whose checksum does not fit, until a peer has sent them
  std::array<uint32_t, kSectorsPerBlock> repaired{};  // checksums of what came from a peer
  chunkstore::WriteOp write;
};

Background::Background(StoreServer::State& server)
    : server_(server),
      window_(*server.wal, server.pool),
      window_bytes_(std::min(LogWindow::kBytesMax, server.wal->capacity_bytes() / kWindows)) {
  timer_.owner = this;
  timer_.fire = [](io::Timer* timer) { static_cast<Background*>(timer->owner)->on_timer(); };
  resume_.owner = step_.owner = settle_.owner = forget_.owner = this;
  resume_.fire = [](io::Timer* timer) { static_cast<Background*>(timer->owner)->next_blocks(); };
  step_.fire = [](io::Timer* timer) { static_cast<Background*>(timer->owner)->gather(); };
  settle_.fire = [](io::Timer* timer) {
    static_cast<Background*>(timer->owner)->settle_copysets();
  };
  forget_.fire = [](io::Timer* timer) { static_cast<Background*>(timer->owner)->forget_pages(); };
  checkpoint_op_.owner = release_op_.owner = this;
  checkpoint_op_.done = [](io::Op* op) {
    static_cast<Background*>(op->owner)->checkpointed(op->result);
  };
  release_op_.done = [](io::Op* op) {
    static_cast<Background*>(op->owner)->finish(op->result < 0 ? Code::kIo : Code::kOk);
  };
  drained_head_ = server_.wal->start_position();
  last_cut_head_ = CURVE_MUTANT("liveness_log_of_before_is_not_counted")
                       ? server_.wal->head_position()
                       : drained_head_;
}

Background::~Background() = default;

void Background::start() {
  begun_ns_ = server_.loop.now_ns();
  applied();  // what recovery replayed
}

void Background::stop() {
  stopping_ = true;
  server_.loop.disarm(&timer_);
}

void Background::applied() {
  applied_ns_ = server_.loop.now_ns();
  if (!std::exchange(dirty_, true)) {
    dirty_since_ns_ = applied_ns_;
    if (!running_) arm();
  }
  // R7: what is not applied stays in the log, and would only be moved to its head. (After a restart
  // that is nearly all.)
  if (may_begin() && much_came(kPassShare) && !server_.replica->much_unapplied()) begin();
}

// Where nothing was applied or logged since the last cut, the log is full of what cannot be let go
// yet (R7): another pass would find the same, and is tried after a while only.
void Background::pressed() {
  const bool same = !dirty_ && server_.wal->head_position() == last_cut_head_;
  const uint64_t wait_ns = same ? server_.options.checkpoint_idle_ns : 0;
  if (may_begin() && server_.loop.now_ns() >= begun_ns_ + wait_ns) begin();
}

uint64_t Background::undrained_bytes() const {
  return server_.overlay_pool.used() ? server_.wal->head_position() - drained_head_ : 0;
}

void Background::run_now(std::function<void(Code)> done) {
  if (failed_ || stopping_) return done(Code::kShuttingDown);
  requested_.push_back(std::move(done));
  if (!running_) begin();
}

// A large store's checkpoint costs a lot, however little was written.
uint64_t Background::idle_ns() const {
  return std::max(server_.options.checkpoint_idle_ns,
                  server_.store->usage().checkpoint_bytes * kIdleNsPerByte);
}

// What was written lately may be written again, and costs those who write now: it waits until they
// pause. What votes and commits leave in the log has no hurry at all.
void Background::arm() {
  if (stopping_ || failed_) return;
  const ServerOptions& options = server_.options;
  const uint64_t due =
      dirty_ ? std::min(applied_ns_ + idle_ns(), dirty_since_ns_ + options.checkpoint_interval_ns)
             : server_.loop.now_ns() + options.checkpoint_interval_ns;
  server_.loop.arm(&timer_, due);
}

void Background::on_timer() {
  const uint64_t now = server_.loop.now_ns();
  const ServerOptions& options = server_.options;
  const bool idle = now >= applied_ns_ + idle_ns();
  const bool old = now >= dirty_since_ns_ + options.checkpoint_interval_ns;
  const bool grown = server_.wal->head_position() != last_cut_head_ &&
                     now >= begun_ns_ + options.checkpoint_interval_ns;
  if (may_begin() && (dirty_ ? idle || old : grown)) begin();
  if (!running_) arm();
}

// The cut: everything applied now goes into this checkpoint, nothing later.
void Background::begin() {
  running_ = true;
  dirty_ = false;
  begun_ns_ = server_.loop.now_ns();
  waiting_.swap(requested_);
  last_cut_head_ = server_.wal->head_position();
  server_.replica->pass_begins();
  cut_room_ = server_.replica->room_bytes();
  last_cut_placed_ = server_.external->placed_bytes();
  last_cut_taken_ = server_.overlay_pool.taken();
  last_cut_moved_ = server_.replica->moved_bytes();
  led_ = server_.replica->led_bytes();
  open_ = owed_ = 0;
  server_.external->pass_begins();
  cut_applied_.clear();
  server_.giving_back |= std::exchange(server_.gives_back, false);
  first_window_ = server_.wal->start_position() / window_bytes_;
  windows_.resize(server_.wal->head_position() / window_bytes_ - first_window_ + 1);
  window_at_ = next_work_ = planned_ = started_ = 0;
  for (const auto& [id, group] : server_.replica->groups()) {
    Copyset& copyset = server_.copyset_of(id);
    cut_applied_[id] = copyset.applied;
    copyset.overlay.freeze();
    ungathered_.push_back(&copyset);
    for (VolumeId volume : copyset.dropped_volumes) dropping_.push_back({id, volume});
    copyset.dropped_volumes.clear();
  }
  for (auto& [id, copyset] : server_.copysets) {
    if (copyset->drop != Copyset::Drop::kWanted) continue;
    server_.drop_reservations(*copyset);
    copyset->drop = Copyset::Drop::kRunning;
    dropping_.push_back({id, std::nullopt});
  }
  // Local records placed but not yet durable are not applied: they must be replayed.
  cut_position_ = server_.replica->durable_position();
  blobs_ = server_.make_blobs(cut_position_);
  fences_at_ = 0;
  server_.loop.arm(&step_, begun_ns_ + 1);
}

// What the pass has to do: some blocks in each turn, since whoever writes waits for the end of it.
// Nothing frozen is placed or let go meanwhile.
void Background::gather() {
  if (!add_fences() || !drop_pages()) return server_.loop.arm(&step_, server_.loop.now_ns() + 1);
  for (size_t left = kBlocksAtOnce; left != 0;) {
    if (ungathered_chunks_.empty()) {
      if (ungathered_.empty())
        return server_.replica->flush_commits([this](Code code) { after_commits(code); });
      gathering_ = ungathered_.back();
      ungathered_.pop_back();
      gathering_->overlay.frozen_chunks(ungathered_chunks_);
      --left;
      continue;
    }
    const ChunkKey chunk = ungathered_chunks_.back();
    ungathered_chunks_.pop_back();
    scratch_.clear();
    gathering_->overlay.frozen_blocks(chunk, scratch_);
    if (gathering_->group) server_.sync_source->moving(*gathering_, scratch_);
    bool clears = false;
    for (const Overlay::FrozenBlock& block : scratch_) {
      const bool data = gathering_->overlay.block(block.id).data() != 0;
      data ? add_work(*gathering_, block) : void(clears = true);
    }
    if (clears) clearing_.emplace_back(gathering_, chunk);
    left -= std::min(left, scratch_.size());
  }
  server_.loop.arm(&step_, server_.loop.now_ns() + 1);
}

void Background::plan(const Work& work, uint64_t window) {
  windows_[window - first_window_].push_back(work);
  ++planned_;
}

// Window by window, so that the log is read in large pieces. A block whose sectors stand in several
// windows is placed in as many parts, the last of them in the last one; but not where blocks of the
// log are in it or in its place (R4), for then it moves.
void Background::add_work(Copyset& copyset, const Overlay::FrozenBlock& frozen) {
  const OverlayBlock& block = copyset.overlay.block(frozen.id);
  const auto window_of = [&](uint16_t sectors) {
    return server_.wal_position(block.sectors[std::countr_zero(sectors)].wal_sector) /
           window_bytes_;
  };
  const uint16_t logged = block.logged();
  const uint64_t first = logged ? window_of(logged) : first_window_;
  const auto part_in = [&](uint64_t window) {
    uint16_t part = 0;
    for (uint16_t left = logged; left; left &= left - 1)
      if (window_of(left) == window) part |= left & -left;
    return part;
  };
  if (std::popcount(logged) < 2 || part_in(first) == logged || logged != block.data() ||
      server_.external->holds(
          server_.store->block_state(copyset.id, frozen.chunk, frozen.block).physical)) {
    return plan({&copyset, frozen, block.data(), true}, first);
  }
  uint64_t last = 0;
  for (uint16_t left = logged; left; left &= left - 1) last = std::max(last, window_of(left));
  for (uint16_t left = logged; left;) {
    const uint64_t window = window_of(left);
    const uint16_t part = part_in(window);
    const bool all = CURVE_MUTANT("r6_part_of_a_block_is_all");
    plan({&copyset, frozen, part, all || window == last}, window);
    left = all ? 0 : left & ~part;
  }
}

// R6: from here on every commit index that this pass relies on is durable here.
void Background::after_commits(Code code) {
  if (code != Code::kOk) return finish(code);
  server_.external->commits_durable();
  next_blocks();
}

void Background::next_blocks() {
  if (gives_way()) return;
  const uint32_t most = blocks_at_a_time();
  size_t at_once = kBlocksAtOnce;  // that need no I/O
  while (next_work_ < loaded_.size() && jobs_running_ < most && !failed_) {
    if (free_jobs_.empty()) {
      jobs_.push_back(std::make_unique<Job>());
      Job* job = jobs_.back().get();
      job->owner = this;
      for (Job::Run& run : job->runs) {
        run.job = job;
        run.op.owner = &run;
        run.op.done = [](io::Op* op) {
          auto* run = static_cast<Job::Run*>(op->owner);
          Job* job = run->job;
          const size_t first = (run->op.into.data() - job->buffer.data()) / kSectorBytes;
          const size_t count = run->op.into.size() / kSectorBytes;
          if (op->result < 0) job->unread |= ((1u << count) - 1) << first;
          job->owner->job_read_done(job);
        };
      }
      job->block_op.owner = job;
      job->block_op.done = [](io::Op* op) {
        Job* job = static_cast<Job*>(op->owner);
        job->owner->block_read_done(job);
      };
      job->write.owner = job;
      job->write.done = [](io::Op* op) {
        Job* job = static_cast<Job*>(op->owner);
        job->owner->job_done(job, op->result);
      };
      free_jobs_.push_back(job);
    }
    Job* job = free_jobs_.back();
    free_jobs_.pop_back();
    job->work = loaded_[next_work_++];
    ++started_;
    ++jobs_running_;
    if (int32_t result = 0; !start_job(job, &result)) {
      end_job(job, result);
      if (--at_once == 0) return server_.loop.arm(&resume_, server_.loop.now_ns() + 1);
    }
  }
  if (jobs_running_ == 0 && !loading_) next_window();
}

void Background::next_window() {
  window_.drop();
  if (failed_) return finish(Code::kIo);
  const bool cleared = clear_blocks();
  loaded_.clear();
  next_work_ = 0;
  // No window keeps memory: in time each would have that of the largest.
  while (window_at_ < windows_.size() && loaded_.empty())
    loaded_ = std::exchange(windows_[window_at_++], {});
  if (loaded_.empty())
    return cleared ? checkpoint() : server_.loop.arm(&resume_, server_.loop.now_ns() + 1);
  std::stable_sort(loaded_.begin(), loaded_.end(),
                   [](const Work& a, const Work& b) { return a.block.chunk < b.block.chunk; });
  positions_.clear();
  const uint64_t window = first_window_ + window_at_ - 1;
  for (const Work& work : loaded_) {
    const OverlayBlock& block = work.copyset->overlay.block(work.block.id);
    for (uint16_t logged = block.logged() & work.data; logged; logged &= logged - 1) {
      const uint64_t position =
          server_.wal_position(block.sectors[std::countr_zero(logged)].wal_sector);
      if (position / window_bytes_ == window) positions_.push_back(position);
    }
  }
  loading_ = window_.load(positions_, [this] {
    loading_ = false;
    next_blocks();
  });
  if (!loading_) next_blocks();
}

// False: nothing to wait for.
bool Background::start_job(Job* job, int32_t* result) {
  const Work& work = job->work;
  const OverlayBlock& block = work.copyset->overlay.block(work.block.id);
  ++server_.counters.background_blocks;
  const uint16_t data = block.logged() & work.data;
  // R4: it is in its place already. What is set aside for it stays until the checkpoint is durable
  // (sweep_reservations): before that a restart takes the block with the log again, and what was
  // written to a part of it since needs another one (R8).
  if (block.external == 0xffff && block.data() == 0xffff) {
    std::array<uint32_t, kSectorsPerBlock> crcs{};
    for (uint32_t sector = 0; sector < kSectorsPerBlock; ++sector)
      crcs[sector] = block.sectors[sector].crc;
    const bool mapped =
        server_.store->map_block(work.copyset->id, work.block.chunk, work.block.block,
                                 block.physical, crcs, cut_applied_[work.copyset->id]);
    if (!mapped) *result = -ENOSPC;
    server_.giving_back = true;
    if (CURVE_MUTANT("r8_settle_before_checkpoint"))
      server_.settle_block(*work.copyset, work.block.chunk, work.block.block);
    return false;
  }
  if (!job->buffer) job->buffer = server_.pool.take(kBlockBytes);
  job->unread = 0;
  job->reads_left = 1;
  uint32_t runs = 0;
  for (uint32_t sector = 0; sector < kSectorsPerBlock;) {
    if (!(data >> sector & 1)) {
      ++sector;
      continue;
    }
    uint32_t end = sector + 1;
    while (end < kSectorsPerBlock && (data >> end & 1) &&
           block.sectors[end].wal_sector == block.sectors[end - 1].wal_sector + 1)
      ++end;
    const uint64_t position = server_.wal_position(block.sectors[sector].wal_sector);
    std::byte* into = job->buffer.data() + sector * kSectorBytes;
    const std::span<std::byte> part(into, (end - sector) * size_t{kSectorBytes});
    sector = end;
    if (window_.copy(position, part)) continue;
    wal::ReadOp& op = job->runs[runs++].op;
    op.position = position;
    op.into = part;
    ++job->reads_left;
    server_.wal->read(&op);
  }
  read_blocks(job);
  job_read_done(job);  // completions come later, never from inside read()
  return true;
}

// What stands in blocks of the log (R4) and is to be written elsewhere: of one that was written to
// in part since; and what the map has of this block, if that is the log's, too, and may not be
// changed.
void Background::read_blocks(Job* job) {
  const Work& work = job->work;
  const OverlayBlock& block = work.copyset->overlay.block(work.block.id);
  chunkstore::ChunkStore& store = *server_.store;
  job->copied = 0;
  job->write.fresh = false;
  const auto state = store.block_state(work.copyset->id, work.block.chunk, work.block.block);
  if (state.physical != 0 && server_.external->holds(state.physical)) {
    job->write.fresh = store.reserve(1, 0);  // R8: or else followers that lag are filled
    if (!job->write.fresh) (void)server_.external->let_go(state.physical);
    if (job->write.fresh) job->copied = static_cast<uint16_t>(state.written & ~block.data());
  }
  // A block that was placed whole leaves nothing of the map's to be read.
  const auto external = static_cast<uint16_t>(block.data() & block.external);
  job->from_map = external == 0;
  job->wanted = job->from_map ? static_cast<uint16_t>(job->copied & ~block.present) : external;
  job->physical = job->from_map ? state.physical : block.physical;
  for (uint16_t left = job->copied; left; left &= left - 1) {
    const auto sector = static_cast<uint32_t>(std::countr_zero(left));
    const bool zero = block.present >> sector & 1;  // and cleared when the rest is in its place
    job->write.crc[sector] = zero ? base::crc32c_zero_sector() : state.crc[sector];
    if (zero) std::memset(job->buffer.data() + sector * size_t{kSectorBytes}, 0, kSectorBytes);
  }
  if (job->wanted == 0) return;
  if (!job->block) job->block = server_.pool.take(kBlockBytes);
  if (!store.pin_block(job->physical)) std::abort();  // R5: the log uses it
  job->block_iov = {job->block.data(), kBlockBytes};
  job->block_op.iov = {&job->block_iov, 1};
  job->block_op.offset_bytes = 0;
  ++job->reads_left;
  store.read_block(&job->block_op, job->physical);
}

void Background::block_read_done(Job* job) {
  server_.store->unpin_block(job->physical);
  const bool failed = job->block_op.result < 0;
  bool bad_copy = failed;
  for (uint16_t left = job->wanted; left; left &= left - 1) {
    const auto sector = static_cast<uint32_t>(std::countr_zero(left));
    const size_t at = sector * size_t{kSectorBytes};
    std::memcpy(job->buffer.data() + at, job->block.data() + at, kSectorBytes);
    bad_copy |=
        base::crc32c(job->block.bytes().subspan(at, kSectorBytes)) != job->write.crc[sector];
  }
  if (!job->from_map) {
    if (failed) job->unread |= job->wanted;
  } else if (bad_copy) {  // damage is copied nowhere (R11 mends it in its place)
    job->copied = 0;
    end_fresh(job);
    (void)server_.external->let_go(job->physical);
  }
  job_read_done(job);
}

void Background::end_fresh(Job* job) {
  if (std::exchange(job->write.fresh, false)) server_.store->unreserve(1, 0);
}

// R11: what is damaged in the WAL comes from a peer, if one has it soon.
void Background::job_read_done(Job* job) {
  if (--job->reads_left) return;
  const Work& work = job->work;
  const OverlayBlock& block = work.copyset->overlay.block(work.block.id);
  const uint16_t data = block.data() & work.data;
  job->bad = job->unread;
  for (uint32_t sector = 0; sector < kSectorsPerBlock; ++sector) {
    if (!((data & ~job->unread) >> sector & 1)) continue;
    const auto bytes = job->buffer.bytes().subspan(sector * kSectorBytes, kSectorBytes);
    if (base::crc32c(bytes) != block.sectors[sector].crc) job->bad |= 1u << sector;
  }
  if (job->bad == 0) return write_job(job);
  ++server_.counters.corrupt_reads;
  job->repaired = {};
  server_.repair->want({.copyset = work.copyset->id,
                        .chunk = work.block.chunk,
                        .block = work.block.block,
                        .mask = job->bad,
                        .into = job->buffer.data(),
                        .crcs = job->repaired.data(),
                        .patience_ns = server_.repair->patience_of_a_pass_ns(*work.copyset),
                        .done = [this, job](bool) { write_job(job); }});
}

void Background::write_job(Job* job) {
  const Work& work = job->work;
  const OverlayBlock& block = work.copyset->overlay.block(work.block.id);
  const uint16_t data = block.data() & work.data;
  for (uint32_t sector = 0; sector < kSectorsPerBlock; ++sector) {
    if (!(data >> sector & 1)) continue;
    job->write.crc[sector] = block.sectors[sector].crc;
    if (!(job->bad >> sector & 1) || job->repaired[sector] == block.sectors[sector].crc) continue;
    failed_ |= stopping_;  // the log stays as it is, and is read again after the next start
    if (failed_) return job_done(job, 0);
    if (CURVE_MUTANT("r4_guess_damaged_payload")) {
      const auto bytes = job->buffer.bytes().subspan(sector * kSectorBytes, kSectorBytes);
      job->write.crc[sector] = base::crc32c(bytes);
    }
    // R4: never a guess. The sector keeps its checksum, so whoever reads it sees the damage, and
    // has it repaired. (Or it was written again meanwhile: then the overlay hides this one.)
    base::log(base::LogLevel::kError, "wal_payload_damaged",
              {{"copyset", work.copyset->id},
               {"volume", work.block.chunk.volume},
               {"chunk", uint64_t{work.block.chunk.chunk}},
               {"block", uint64_t{work.block.block}},
               {"sector", uint64_t{sector}},
               {"position", server_.wal_position(block.sectors[sector].wal_sector)}});
  }
  job->write.copyset = work.copyset->id;
  job->write.chunk = work.block.chunk;
  job->write.block = work.block.block;
  job->write.mask = data | job->copied;
  job->write.from = job->buffer.bytes();
  job->write.index = cut_applied_[work.copyset->id];
  server_.store->write(&job->write);
}

void Background::job_done(Job* job, int32_t result) {
  const Work work = job->work;
  end_fresh(job);
  end_job(job, result);
  // Also behind a first part: the block has its place then, and is not to be counted twice (R8).
  server_.settle_block(*work.copyset, work.block.chunk, work.block.block);
  next_blocks();
}

void Background::end_job(Job* job, int32_t result) {
  const Work& work = job->work;
  const OverlayBlock& overlay = work.copyset->overlay.block(work.block.id);
  if (result < 0) {
    failed_ = true;
    base::log(base::LogLevel::kError, "background_write_failed", {{"result", int64_t{result}}});
  } else if (const uint16_t zero = overlay.present & overlay.zero; zero && work.last) {
    // Data first, then what is cleared: a block that keeps data is never unmapped meanwhile (R8).
    server_.store->clear(work.copyset->id, work.block.chunk, work.block.block, zero,
                         cut_applied_[work.copyset->id]);
  }
  free_jobs_.push_back(job);
  --jobs_running_;
}

void Background::checkpoint() { server_.store->checkpoint(&checkpoint_op_, std::move(blobs_)); }

void Background::checkpointed(int32_t result) {
  // Fences that do not fit are refused before the log (space.cc); should it come to this all the
  // same, the last checkpoint stays the valid one, the log is kept, and the store goes on.
  if (result < 0 && result != -ENOSPC) return finish(Code::kIo);
  for (auto& [id, copyset] : server_.copysets) unsettled_.push_back(copyset.get());
  std::sort(unsettled_.begin(), unsettled_.end(),
            [](const Copyset* a, const Copyset* b) { return a->id > b->id; });
  settle_copysets();
}

void Background::settled() {
  if (checkpoint_op_.result == -ENOSPC) {
    applied();  // the next pass tries again, once this has rested
    base::log(base::LogLevel::kError, "checkpoint_has_no_room_for_fences",
              {{"blob_bytes", server_.blob_bytes()},
               {"blob_bytes_max", server_.store->usage().blob_bytes_max}});
    return finish(Code::kNoSpace);
  }
  ++server_.counters.checkpoints;
  drained_head_ = last_cut_head_;
  server_.replica->checkpointed(cut_applied_);
  for (auto& [id, copyset] : server_.copysets) {
    if (copyset->drop == Copyset::Drop::kRunning) copyset->drop = Copyset::Drop::kNone;
  }
  forget_pages();
}

// A share of the WAL is kept for followers that lag; what lies before goes, as far as the
// checkpoint has it. R7: unapplied entries in it move to the head first.
void Background::release_wal() {
  const uint64_t head = server_.wal->head_position(),
                 keep = static_cast<uint64_t>(log_bytes()) / kKeepShare;
  const uint64_t wanted =
      server_.wal->segment_start(std::min(head > keep ? head - keep : 0, cut_position_));
  if (head <= keep || wanted <= server_.wal->start_position()) return finish(Code::kOk);
  server_.replica->relocate_before(wanted, [this](Code code, uint64_t to) {
    if (code != Code::kOk || to <= server_.wal->start_position()) return finish(code);
    std::vector<std::byte> blob;
    base::Writer writer(blob);
    writer.put(server_.store->checkpoint_version());
    server_.wal->release_before(to, blob, &release_op_);
  });
}

void Background::finish(Code code) {
  running_ = server_.giving_back = false;
  server_.replica->pass_ends();
  std::vector<std::function<void(Code)>> done;
  done.swap(waiting_);
  for (auto& callback : done) callback(code);
  if (stopping_) return;  // check_stopped() looks again
  if (code == Code::kIo || code == Code::kCorrupt) {
    failed_ = true;
    return server_.failed(code);
  }
  const bool more = much_came(kNextPassShare) && !server_.replica->much_unapplied();
  if (!requested_.empty() || more) return begin();
  arm();
}

}  // namespace curve::copyset
