#include "native/copyset/layers/jobs.h"

#include <algorithm>

#include "native/base/mutant.h"
#include "native/wire/codec.h"

namespace curve::copyset {

namespace {

constexpr size_t kJobsMax = 4;
constexpr uint32_t kJobBlocksPerTurn = 512;  // looked at in memory
constexpr uint64_t kJobPollNs = 2'000'000, kQueuePollNs = 50'000'000;
constexpr uint64_t kJobRestNs = 3'000'000'000;
constexpr uint64_t kFlattenWishNs = 10'000'000'000;

// The volume's lowest layer, if that has a parent, which then belongs to another volume.
const Layer* inheriting_layer(const Copyset& copyset, VolumeId volume) {
  const Layer* layer = copyset.layers.named(volume);
  while (layer && layer->parent && layer->parent->owner == layer->owner) layer = layer->parent;
  return layer && layer->parent ? layer : nullptr;
}

// Flattening would take the sectors that are not loaded yet for zeros (R17).
bool reads_a_loading_base(const Copyset& copyset, VolumeId volume) {
  const Layer* layer = copyset.layers.named(volume);
  return layer && layer->root().is_loading() && !CURVE_MUTANT("r17_flatten_during_the_load");
}

// A lost page seems to cover all its sectors, and a job would move or forget the wrong ones (R25).
bool awaits_pages(const Store& store, const Copyset& copyset) {
  return store.chunks.has_lost_pages(copyset.id) && !CURVE_MUTANT("r25_merge_beside_a_lost_page");
}

// The element after `last`, or else the first. Precondition: there is one.
template <class Ordered>
auto next_in_turn(const Ordered& all, uint64_t last) {
  const auto next = all.upper_bound(last);
  return next != all.end() ? next : all.begin();
}

}  // namespace

LayerJobs::LayerJobs(const Store& store, SectorReader& reader, PieceRepairer& repairer,
                     WaitQueue& queue, Admission& admission, WriteHolds& holds,
                     BackgroundBudget& budget)
    : store_(store),
      holds_(holds),
      budget_(budget),
      pace_(budget),
      mover_(
          store, reader, repairer, queue, admission,
          [this](Copyset& copyset, BlockMover::Outcome outcome) { move_ended(copyset, outcome); }) {
  bind_timer<&LayerJobs::run>(timer_, this);
}

LayerJobs::~LayerJobs() {
  if (timer_.armed()) store_.loop.disarm(&timer_);
}

void LayerJobs::stop() {
  stopped_ = true;
  if (timer_.armed()) store_.loop.disarm(&timer_);
}

// ---- events

bool LayerJobs::flatten(Copyset& copyset, VolumeId volume, uint64_t duration_ns) {
  if (reads_a_loading_base(copyset, volume)) return false;
  if (!inheriting_layer(copyset, volume)) return true;
  if (duration_ns == 0 || duration_ns > kFlattenWishNs) duration_ns = kFlattenWishNs;
  states_[copyset].flatten_until_ns[volume] = store_.now_ns() + duration_ns;
  table_changed(copyset);
  return false;
}

bool LayerJobs::empties(const Copyset& copyset, const Layer& head) const {
  const Job* job = states_[copyset].job;
  if (CURVE_MUTANT("r15_join_of_a_written_head")) return false;
  return job && job->task.kind == LayerTask::Kind::kDown && job->task.child == head.id &&
         head.parent && head.parent->id == job->task.parent;
}

void LayerJobs::client_appended(const Copyset& copyset, const RangeCommand& range) {
  Job* job = states_[copyset].job;
  if (!job) return;
  mover_.client_appended(copyset, range);
  job->pass.found |= job->task.kind == LayerTask::Kind::kDown && range.layer == job->task.child &&
                     !CURVE_MUTANT("r15_join_of_a_written_head");
}

void LayerJobs::applied(Copyset& copyset) {
  table_changed(copyset);
  Job* job = states_[copyset].job;
  while (job && !job->unapplied.empty() && job->unapplied.front() <= copyset.applied) {
    job->unapplied.pop_front();
    run_at(store_.now_ns());
  }
}

void LayerJobs::table_changed(Copyset& copyset) {
  State& state = states_[copyset];
  const bool has_work = !copyset.layers.mergeable().empty() || !state.flatten_until_ns.empty();
  if (!has_work || !copyset.is_led_here() || state.job || state.queued) return;
  state.queued = true;
  queued_.push_back(&copyset);
  run_at(store_.now_ns());
}

void LayerJobs::role_changed(Copyset& copyset) {
  State& state = states_[copyset];
  state.flatten_until_ns.clear();
  state.rests_until_ns = 0;
  if (state.job) end(*state.job);
  table_changed(copyset);
}

void LayerJobs::move_ended(Copyset& copyset, BlockMover::Outcome outcome) {
  Job& job = *states_[copyset].job;
  --job.moves;
  job.pass.appended |= outcome.appended;
  // A move counts as in flight until it is applied, because clients' writes queue behind it.
  if (outcome.appended && copyset.is_led_here() && copyset.applied < copyset.raft().last_index())
    job.unapplied.push_back(copyset.raft().last_index());
  // A flattening frees nothing. The rest of its pass would only delay the merges that do (R24).
  job.pass.visited |= outcome.found_no_space && job.flattened != 0;
  run_at(store_.now_ns());
}

// ---- choosing

void LayerJobs::run_at(uint64_t deadline_ns) {
  if (stopped_ || (timer_.armed() && timer_.deadline_ns <= deadline_ns)) return;
  store_.loop.arm(&timer_, deadline_ns);
}

void LayerJobs::run() {
  if (!store_.service.serving()) return;
  jobs_.remove_if([](const Job& job) { return job.ended && !job.finishing; });
  start_jobs();
  for (Job& job : jobs_)
    if (!job.ended && !job.finishing) advance(job);
  if (!jobs_.empty()) jobs_.splice(jobs_.end(), jobs_, jobs_.begin());  // they share one rate
  if (!jobs_.empty() || !queued_.empty())
    run_at(store_.now_ns() + (jobs_.empty() ? kQueuePollNs : kJobPollNs));
}

void LayerJobs::start_jobs() {
  for (size_t left = queued_.size(); left > 0 && jobs_.size() < kJobsMax; --left) {
    Copyset& copyset = *queued_.front();
    queued_.pop_front();
    State& state = states_[copyset];
    if (copyset.is_led_here() &&
        (store_.now_ns() < state.rests_until_ns || holds_.table_is_changing(copyset) ||
         awaits_pages(store_, copyset))) {
      queued_.push_back(&copyset);
      continue;
    }
    state.queued = false;
    Job job;
    const bool chosen = state.merges_first
                            ? choose_merge(copyset, job) || choose_flatten(copyset, job)
                            : choose_flatten(copyset, job) || choose_merge(copyset, job);
    if (!chosen || !copyset.is_led_here()) continue;
    state.merges_first = job.flattened != 0;
    job.copyset = &copyset;
    job.pass.after = copyset.raft().last_index();
    state.job = &jobs_.emplace_back(std::move(job));
  }
}

bool LayerJobs::choose_flatten(Copyset& copyset, Job& job) {
  State& state = states_[copyset];
  std::erase_if(state.flatten_until_ns, [&](const auto& wish) {
    return wish.second <= store_.now_ns() || !inheriting_layer(copyset, wish.first) ||
           reads_a_loading_base(copyset, wish.first);
  });
  if (state.flatten_until_ns.empty()) return false;
  job.flattened = next_in_turn(state.flatten_until_ns, state.last_flattened)->first;
  state.last_flattened = job.flattened;
  const Layer& layer = *inheriting_layer(copyset, job.flattened);
  job.task = {LayerTask::Kind::kFlatten, layer.id, layer.parent->id};
  return true;
}

bool LayerJobs::choose_merge(Copyset& copyset, Job& job) {
  if (copyset.layers.mergeable().empty()) return false;
  LayerId& parent = states_[copyset].last_merged;
  parent = *next_in_turn(copyset.layers.mergeable(), parent);
  const LayerId child = *copyset.layers.find(parent)->children.begin();
  const bool up = store_.chunks.mapped_blocks(copyset.id, parent) <
                  store_.chunks.mapped_blocks(copyset.id, child);
  job.task = {up ? LayerTask::Kind::kUp : LayerTask::Kind::kDown, child, parent};
  if (copyset.layers.find(parent)->base_chunks != 0) job.task.kind = LayerTask::Kind::kSweep;
  return true;
}

// Only a job changes a layer's parent, and a mergeable layer stays so until its child is dropped.
bool LayerJobs::is_wanted(const Job& job) const {
  const Copyset& copyset = *job.copyset;
  const Layer* child = copyset.layers.find(job.task.child);
  if (!copyset.is_led_here() || !child || !child->parent || child->parent->id != job.task.parent)
    return false;
  if (job.flattened == 0) return true;
  const auto& wishes = states_[copyset].flatten_until_ns;
  const auto wish = wishes.find(job.flattened);
  return wish != wishes.end() && wish->second > store_.now_ns();
}

// ---- a job

void LayerJobs::advance(Job& job) {
  Copyset& copyset = *job.copyset;
  Pass& pass = job.pass;
  if (!is_wanted(job) || awaits_pages(store_, copyset)) return end(job);
  if (copyset.applied < pass.after) return;
  if (!std::exchange(pass.begun, true)) {
    const LayerTask& task = job.task;
    const bool down = task.kind == LayerTask::Kind::kDown;
    const Layer* layer = copyset.layers.find(down ? task.child : task.parent);
    for (; layer; layer = job.flattened != 0 ? layer->parent : nullptr)
      pass.sources.push_back(layer->id);
  }
  const uint64_t now = store_.now_ns();
  for (uint32_t left = kJobBlocksPerTurn; !pass.visited; --left) {
    if (left == 0) return run_at(now + 1);
    if (job.moves + job.unapplied.size() >= budget_.job_blocks_max(now)) return;
    if (now < pace_.resume_ns()) return;
    pass.visited = !next_block(job);
    if (pass.visited) break;
    ++job.moves;  // the move may end within the call
    const auto sectors = mover_.start(copyset, job.task, pass.chunk, pass.block++);
    if (!sectors) {
      --job.moves;
      continue;
    }
    pass.found = true;
    if (CURVE_MUTANT("r15_two_jobs_at_once") && job.task.kind == LayerTask::Kind::kDown) {
      const LayerTask opposite{LayerTask::Kind::kUp, job.task.child, job.task.parent};
      ++job.moves;
      job.moves -= !mover_.start(copyset, opposite, pass.chunk, pass.block - 1);
    }
    const uint64_t bytes = uint64_t{std::max(*sectors, 1u)} * kSectorBytes;
    pace_.spend(bytes, store_.options.layer_bytes_per_second, now);
  }
  if (job.moves == 0) end_pass(job);
}

bool LayerJobs::next_block(Job& job) {
  Pass& pass = job.pass;
  while (pass.block == kBlocksPerChunk) {
    if (const auto chunk = pass.cursor ? pass.cursor->next() : std::nullopt) {
      pass.chunk = *chunk;
      pass.block = 0;
    } else if (pass.sources.empty()) {
      return false;
    } else {
      pass.cursor.emplace(store_, *job.copyset, pass.sources.back());
      pass.sources.pop_back();
    }
  }
  return true;
}

void LayerJobs::end_pass(Job& job) {
  const bool swept = !job.pass.found && job.task.kind == LayerTask::Kind::kSweep;
  if (!job.pass.found && !swept) return finish(job);
  if (swept) job.task.kind = LayerTask::Kind::kDown;
  if (swept || job.pass.appended) {
    job.has_moved |= job.pass.appended;
    job.pass = {};
    job.pass.after = job.copyset->raft().last_index();
    return;
  }
  // The stores are full, or no replica can read a sector. What a merge has moved is free after the
  // next checkpoint.
  const uint64_t rest_ns = job.has_moved ? kJobRestNs / 8 : kJobRestNs;
  states_[*job.copyset].rests_until_ns = store_.now_ns() + rest_ns;
  end(job);
}

void LayerJobs::finish(Job& job) {
  const LayerTask& task = job.task;
  const ChainCommand command{.type = task.kind == LayerTask::Kind::kDown ? CommandType::kJoinDown
                                     : task.kind == LayerTask::Kind::kUp ? CommandType::kJoinUp
                                                                         : CommandType::kDetach,
                             .child = task.child,
                             .parent = task.parent};
  job.finishing = true;
  holds_.change_table(*job.copyset, wire::body_bytes(command), [this, &job](Code code) {
    job.finishing = false;
    store_.counters.layer_jobs += code == Code::kOk;
    if (!job.ended) end(job);
  });
}

// Entries that the job has caused may still be in the log. The next job, and the choice between
// forgetting a range and punching a hole, must see their effect.
void LayerJobs::end(Job& job) {
  Copyset& copyset = *job.copyset;
  job.ended = true;
  states_[copyset].job = nullptr;
  mover_.cancel(copyset);
  if (copyset.is_led_here()) holds_.settle(copyset);
  table_changed(copyset);
  run_at(store_.now_ns());
}

}  // namespace curve::copyset
