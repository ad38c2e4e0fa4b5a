#include "native/copyset/flush/flusher.h"

#include <algorithm>
#include <bitset>
#include <cerrno>
#include <utility>

#include "native/base/log.h"
#include "native/base/prefetch.h"
#include "native/copyset/sectors/lookup.h"
#include "native/raft/config.h"

namespace curve::copyset {

namespace {

constexpr size_t kBlocksPerTurn = 1024;   // that need no I/O: a third of a millisecond
constexpr uint64_t kIdleNsPerByte = 100;  // of a checkpoint
constexpr uint64_t kYieldAgainNs = 1'000'000;
constexpr uint64_t kKeepWalShare = 4;  // a quarter of the WAL is kept for lagging followers

}  // namespace

Flusher::Flusher(const Store& store, Copysets& copysets, DirectWrites& direct_writes, Space& space,
                 Repair& repair, Hooks hooks)
    : store_(store),
      copysets_(copysets),
      direct_writes_(direct_writes),
      space_(space),
      hooks_(std::move(hooks)),
      backpressure_(store, copysets.overlay_pool(), direct_writes),
      plan_(store, direct_writes),
      window_(store.wal, store.pool),
      writer_(store, window_, direct_writes, space.reservations, repair,
              [this] { write_blocks(); }),
      unmapper_(store, copysets, space.reservations),
      records_(store, copysets, space.fences) {
  bind_timer<&Flusher::on_schedule>(schedule_timer_, this);
  bind_timer<&Flusher::gather>(gather_timer_, this);
  bind_timer<&Flusher::write_blocks>(write_timer_, this);
  bind_timer<&Flusher::drop_frozen>(drop_timer_, this);
  bind_timer<&Flusher::free_pages>(pages_timer_, this);
  bind_completion<&Flusher::checkpointed>(checkpoint_op_, this);
  bind_completion<&Flusher::wal_released>(release_op_, this);
}

// ---- when a cycle begins

void Flusher::recovered(uint64_t features) {
  features_wanted_ = features;
  use_features(features);
  recovered_ = true;
  flushed_head_ = store_.wal.start_position();
  backpressure_.recovered();
}

void Flusher::start() {
  begun_ns_ = store_.now_ns();
  mark_dirty();  // by the replay
  // Elections may have used up even the WAL's reserve, while an older program could write no
  // checkpoint. The first cycle must then not wait behind a new record, which would wait for it
  // (R7).
  if (store_.replica.has_room(0, 0) || !store_.replica.all_is_durable()) return;
  if (may_begin()) begin();
  cut_is_durable_ = true;
}

void Flusher::stop() {
  stopping_ = true;
  writer_.stop();
  store_.loop.disarm(&schedule_timer_);
}

void Flusher::mark_dirty() {
  if (!recovered_) return;
  backpressure_.entry_applied();
  if (!std::exchange(dirty_, true)) {
    dirty_since_ns_ = store_.now_ns();
    if (!running_) schedule();
  }
  if (may_begin() && backpressure_.cycle_is_due(false)) begin();
}

// If nothing was applied or logged since the last cut, the WAL is full of entries that cannot be
// released yet (R7). Another cycle would find the same, so it has to wait a while.
void Flusher::hurry() {
  const bool same = !dirty_ && store_.wal.head_position() == backpressure_.head_at_cut();
  const uint64_t wait_ns = same ? store_.options.checkpoint_idle_ns : 0;
  if (may_begin() && store_.now_ns() >= begun_ns_ + wait_ns) begin();
}

void Flusher::flush_now(std::function<void(Code)> done) {
  if (failed() || stopping_) return done(Code::kShuttingDown);
  requested_.push_back(std::move(done));
  if (!running_) begin();
}

void Flusher::enable_features(uint64_t features, std::function<void(Code)> done) {
  if (features & ~kFeaturesSupported) return done(Code::kVersion);
  if ((features & ~features_) == 0) return done(Code::kOk);
  features_wanted_ |= features;
  flush_now([this, features, done = std::move(done)](Code code) {
    if (code == Code::kOk) use_features(features);
    done(code);
  });
}

void Flusher::use_features(uint64_t features) {
  features_ |= features;
  if (features & kFeatureGuards) store_.chunks.use_compact_formats(store_.options.delta_log);
}

bool Flusher::require_features(uint64_t features) {
  if ((features & ~features_) == 0 || CURVE_MUTANT("r6_layers_without_the_feature")) return true;
  if (!std::exchange(requiring_features_, true))
    enable_features(features, [this](Code) { requiring_features_ = false; });
  return false;
}

uint64_t Flusher::unflushed_bytes() const {
  return copysets_.overlay_pool().used() ? store_.wal.head_position() - flushed_head_ : 0;
}

// A request waits for the end of the cycle, for space in the WAL, or for blocks that it will free.
bool Flusher::is_waited_for() const {
  return !waiting_.empty() || !requested_.empty() || !space_.queue.empty() ||
         space_.local.grant().coming;
}

// The checkpoint of a large store is expensive however little was written, so it waits longer.
uint64_t Flusher::idle_ns() const {
  return std::max(store_.options.checkpoint_idle_ns,
                  store_.chunks.usage().checkpoint_bytes * kIdleNsPerByte);
}

// A flush slows clients down, and what they wrote may be overwritten soon. It therefore waits until
// they pause.
void Flusher::schedule() {
  if (stopping_ || failed()) return;
  const uint64_t interval_ns = store_.options.checkpoint_interval_ns;
  const uint64_t due =
      dirty_ ? std::min(backpressure_.last_applied_ns() + idle_ns(), dirty_since_ns_ + interval_ns)
             : store_.now_ns() + interval_ns;
  store_.loop.arm(&schedule_timer_, due);
}

void Flusher::on_schedule() {
  const uint64_t now = store_.now_ns(), interval_ns = store_.options.checkpoint_interval_ns;
  const bool idle = now >= backpressure_.last_applied_ns() + idle_ns();
  const bool old = now >= dirty_since_ns_ + interval_ns;
  // Votes and commit records take WAL space too, although they apply nothing.
  const bool grown =
      store_.wal.head_position() != backpressure_.head_at_cut() && now >= begun_ns_ + interval_ns;
  if (may_begin() && (dirty_ ? idle || old : grown)) begin();
  if (!running_) schedule();
}

// ---- a cycle

// The cut: this checkpoint gets everything that is applied now, and nothing later.
void Flusher::begin() {
  running_ = true;
  dirty_ = cut_is_durable_ = false;
  begun_ns_ = store_.now_ns();
  waiting_.swap(requested_);
  store_.replica.pass_begins();
  backpressure_.cycle_begins();
  direct_writes_.flush_begins();
  space_.local.flush_begins();
  plan_.reset();
  cut_.clear();
  for (const auto& [id, group] : store_.replica.groups()) {
    Copyset& copyset = copysets_.find_or_add(id);
    cut_[id] = copyset.applied;
    // The last voter of a large pool could not keep all checksums while the other is away (R28).
    const raft::Config& config = group->raft().config();
    const bool awaits_peer = config.count > 1 && store_.replica.host().breaks_ties(id);
    store_.chunks.set_alone(id, raft::voters_in(config) == 1 && !awaits_peer);
    copyset.overlay.freeze();
    copysets_left_.push_back(&copyset);
    for (LayerId layer : copyset.dropped_layers) unmapper_.add_volume(id, layer);
    copyset.dropped_layers.clear();
  }
  for (const auto& [id, copyset] : copysets_) {
    if (copyset->purge != Copyset::Purge::kWanted) continue;
    space_.reservations.release_all(*copyset);
    copyset->purge = Copyset::Purge::kRunning;
    unmapper_.add_replica(id);
  }
  // Records that are not durable yet are not applied, and must be replayed.
  replay_position_ = store_.replica.durable_position();
  records_.cut(features_wanted_, replay_position_, hooks_.write_record_tail);
  next_turn(gather_timer_);
}

// Goes through the overlay's chunks of the last copyset that is left.
std::optional<ChunkKey> Flusher::take_chunk() {
  const auto chunk = copysets_left_.back()->overlay.chunk_after(last_chunk_);
  if (chunk) last_chunk_ = chunk;
  return chunk;
}

void Flusher::next_copyset() {
  copysets_left_.pop_back();
  last_chunk_.reset();
}

// Puts the frozen blocks into the plan, some in each turn.
void Flusher::gather() {
  if (!records_.add_fences() || !unmapper_.drop_volumes_and_replicas(is_waited_for()))
    return next_turn(gather_timer_);
  for (size_t left = kBlocksPerTurn; left != 0;) {
    if (copysets_left_.empty() && cut_is_durable_) return commits_durable(Code::kOk);
    if (copysets_left_.empty())
      return store_.replica.flush_commits([this](Code code) { commits_durable(code); });
    Copyset& copyset = *copysets_left_.back();
    if (const auto chunk = copyset.overlay.has_frozen() ? take_chunk() : std::nullopt) {
      gather_chunk(copyset, *chunk);
      left -= std::min(left, std::max<size_t>(frozen_.size(), 1));
    } else {
      next_copyset();
      --left;
    }
  }
  next_turn(gather_timer_);
}

void Flusher::gather_chunk(Copyset& copyset, const ChunkKey& chunk) {
  frozen_.clear();
  copyset.overlay.frozen_blocks(chunk, frozen_);
  if (frozen_.empty()) return;
  for (const Overlay::FrozenBlock& block : frozen_) base::prefetch(copyset.overlay.block(block.id));
  if (copyset.group) hooks_.flushing(copyset, frozen_);
  bool has_discards = false;
  std::bitset<chunkstore::kPagesPerChunk> pages;
  for (const Overlay::FrozenBlock& block : frozen_) {
    if (copyset.overlay.block(block.id).data() == 0) {
      has_discards = true;
      continue;
    }
    backpressure_.blocks_planned(plan_.add(copyset, block));
    pages.set(page_of(block.block));
  }
  backpressure_.pages_planned(pages.count());
  if (has_discards) unmapper_.add_discards(copyset, chunk);
}

void Flusher::commits_durable(Code code) {
  if (code != Code::kOk) return finish(code);
  direct_writes_.commits_durable();
  write_blocks();
}

void Flusher::write_blocks() {
  const bool waited_for = is_waited_for();
  if (write_timer_.armed()) store_.loop.disarm(&write_timer_);
  if (backpressure_.yields_to_appends(waited_for))
    return store_.loop.arm(&write_timer_, store_.now_ns() + kYieldAgainNs);
  const uint32_t most = backpressure_.blocks_in_flight_max(waited_for);
  size_t left = kBlocksPerTurn;
  while (plan_.window_has_work() && writer_.in_flight() < most && !failed()) {
    const FlushWork work = plan_.take_work();
    backpressure_.block_started();
    if (!writer_.write(work, cut_.at(work.copyset->id)) && --left == 0)
      return next_turn(write_timer_);
  }
  if (writer_.in_flight() == 0 && !loading_window_) next_window();
}

// Some discards are cleared with each window, so that neither they nor the writes wait for the
// other.
void Flusher::next_window() {
  window_.drop();
  const bool cleared = !failed() && unmapper_.clear_discarded_blocks(cut_, is_waited_for());
  if (failed()) return finish(Code::kIo);
  if (!plan_.next_window()) {
    if (!cleared) return next_turn(write_timer_);
    backpressure_.checkpoint_begins();
    return store_.chunks.checkpoint(&checkpoint_op_, records_.take());
  }
  plan_.list_positions(positions_);
  loading_window_ = window_.load(positions_, [this] {
    loading_window_ = false;
    write_blocks();
  });
  if (!loading_window_) write_blocks();
}

// ENOSPC means that the fences did not fit, although FenceSpace should prevent that. The last
// checkpoint then stays valid, the WAL is kept, and the store goes on.
void Flusher::checkpointed(int32_t result) {
  if (result < 0 && result != -ENOSPC) return finish(Code::kIo);
  for (const auto& [id, copyset] : copysets_) copysets_left_.push_back(copyset.get());
  std::sort(copysets_left_.begin(), copysets_left_.end(),
            [](const Copyset* a, const Copyset* b) { return a->id > b->id; });
  drop_frozen();
}

// A copyset releases its unused reservations only after it has dropped its frozen sectors (R8). The
// WAL and the payload blocks, to which frozen sectors point, are released after all have done so.
void Flusher::drop_frozen() {
  for (size_t left = store_.options.background_step_max; !copysets_left_.empty();) {
    if (left == 0) return next_turn(drop_timer_);
    Copyset& copyset = *copysets_left_.back();
    if (const auto chunk = take_chunk()) {
      copyset.overlay.drop_frozen(*chunk);
      --left;
      continue;
    }
    if (copyset.group && !space_.reservations.release_some_unused(copyset, left)) continue;
    next_copyset();
    left -= left != 0;
  }
  frozen_dropped();
}

void Flusher::frozen_dropped() {
  if (checkpoint_op_.result == -ENOSPC) {
    mark_dirty();  // the next cycle tries again
    base::log(base::LogLevel::kError, "checkpoint_has_no_room_for_fences",
              {{"blob_bytes", space_.fences.used_bytes()},
               {"blob_bytes_max", store_.chunks.usage().blob_bytes_max}});
    return finish(Code::kNoSpace);
  }
  ++store_.counters.checkpoints;
  flushed_head_ = backpressure_.head_at_cut();
  store_.replica.checkpointed(cut_);
  for (const auto& [id, copyset] : copysets_) {
    if (copyset->purge == Copyset::Purge::kRunning) copyset->purge = Copyset::Purge::kNone;
  }
  free_pages();
}

void Flusher::free_pages() {
  unmapper_.free_empty_pages(cut_, is_waited_for()) ? release_wal() : next_turn(pages_timer_);
}

// Unapplied entries in the part to be released first move to the head of the WAL (R7). The WAL's
// anchor records the checkpoint on which the release relies.
void Flusher::release_wal() {
  wal::Wal& wal = store_.wal;
  const uint64_t head = wal.head_position(), keep = backpressure_.wal_bytes() / kKeepWalShare;
  if (head <= keep) return finish(Code::kOk);
  const uint64_t wanted = wal.segment_start(std::min(head - keep, replay_position_));
  if (wanted <= wal.start_position()) return finish(Code::kOk);
  store_.replica.relocate_before(wanted, [this](Code code, uint64_t position) {
    if (code != Code::kOk || position <= store_.wal.start_position()) return finish(code);
    std::vector<std::byte> anchor;
    base::Writer(anchor).put(store_.chunks.checkpoint_version());
    store_.wal.release_before(position, anchor, &release_op_);
  });
}

void Flusher::wal_released(int32_t result) { finish(result < 0 ? Code::kIo : Code::kOk); }

void Flusher::finish(Code code) {
  running_ = false;
  backpressure_.cycle_ends();
  space_.local.flush_ends();
  store_.replica.pass_ends();
  for (const auto& done : std::exchange(waiting_, {})) done(code);
  if (stopping_) return;
  if (code == Code::kIo || code == Code::kCorrupt) {
    failed_ = true;
    return store_.service.fail(code);
  }
  if (!requested_.empty() || backpressure_.cycle_is_due(true)) return begin();
  schedule();
}

}  // namespace curve::copyset
