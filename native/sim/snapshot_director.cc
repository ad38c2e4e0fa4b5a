#include "native/sim/snapshot_director.h"

#include <algorithm>

#include "native/base/placement.h"
#include "native/sim/cut_attempt.h"

namespace curve::sim {

using copyset::LayerStep;
using State = Snapshot::State;

namespace {

constexpr uint32_t kCutTries = 3;
constexpr uint32_t kClonesMax = 2;  // beyond the plan's volumes
constexpr Epoch kSnapshotEpoch = 1;
constexpr uint64_t kVisitLookNs = 10 * kMillisecond;
// An order is at most 3 s late, and a leader flattens for 10 s after it.
constexpr uint64_t kFlattenEndsNs = 14 * kSecond;

}  // namespace

SnapshotDirector::SnapshotDirector(World& world, Verdict& verdict, const Plan& plan,
                                   const ClusterShape& shape, StoreNodes& stores,
                                   Director& director, Random random)
    : world_(world),
      verdict_(verdict),
      plan_(plan),
      shape_(shape),
      stores_(stores),
      director_(director),
      random_(random),
      checker_(verdict),
      loads_(world, verdict, shape, stores, director, random.split("loads")) {
  for (const uint32_t node : shape.readers) visits_.push_back({node});
}

void SnapshotDirector::start() {
  running_ = true;
  act();
  for (Visit& visit : visits_) look_after(visit);
}

// Full stores may never have the space for a flattened clone.
void SnapshotDirector::stop() {
  running_ = false;
  loads_.hurry([this](VolumeId placement_id) { return give_up_family(placement_id); });
  if (!plan_.load.small_stores || flattenings_.empty()) return;
  for (const uint64_t job : flattenings_) director_.cancel_job(job);
  flattening_until_ns_ = world_.now_ns() + kFlattenEndsNs;
}

std::vector<Snapshot*> SnapshotDirector::snapshots_in(State first, State last) const {
  std::vector<Snapshot*> found;
  for (const auto& snapshot : checker_.all())
    if (snapshot->state >= first && snapshot->state <= last) found.push_back(snapshot.get());
  return found;
}

std::set<CopysetId> SnapshotDirector::reached(VolumeId placement_id, uint64_t size_bytes) const {
  const uint64_t columns = shape_.layout.stripe_count;
  const uint64_t chunks = (size_bytes / kChunkBytes + columns - 1) / columns * columns;
  std::set<CopysetId> copysets;
  for (uint32_t chunk = 0; chunk < chunks; ++chunk) {
    copysets.insert(
        stores_.copyset_id(base::copyset_index(placement_id, base::region_of(shape_.layout, chunk),
                                               static_cast<uint32_t>(shape_.copysets.size()))));
  }
  return copysets;
}

// Only small stores may become full, so elsewhere no layer is added to stores that are half full.
bool SnapshotDirector::has_space() const {
  for (size_t number = 0; number < stores_.count() && !plan_.load.small_stores; ++number) {
    StoreNode* store = stores_.running(number);
    if (!store) continue;
    const copyset::ServerStatus status = store->server().status(false);
    if (2 * (status.blocks_used + status.blocks_reserved) > status.blocks_total) return false;
  }
  return true;
}

// The real metaserver waits for leaders too, but what it has heard may be out of date.
bool SnapshotDirector::may_succeed() {
  for (size_t index = 0; index < shape_.copysets.size(); ++index) {
    bool is_led = false;
    for (size_t number = 0; number < stores_.count(); ++number) {
      const replica::ReplicaGroup* group = stores_.replica(number, index);
      is_led |= group && group->is_leader();
    }
    if (!is_led) return random_.chance(0.2);
  }
  return true;
}

void SnapshotDirector::act() {
  if (!running_) return;
  const SnapshotPlan& plan = plan_.snapshots;
  world_.after(random_.below(plan.interval_ns_max), [this] { act(); });
  if (plan.loads && loads_.idle() && random_.chance(0.5) && has_space()) return load();
  std::vector<Volume*> volumes = director_.live_volumes();
  const std::vector<Snapshot*> snapshots = snapshots_in(State::kTaken, State::kAttached);
  Snapshot* snapshot = pick(snapshots);
  Volume* volume = pick(volumes);
  const uint64_t dice = random_.below(100);
  if (dice < 40 && snapshots.size() < plan.snapshots_max && has_space()) {
    std::erase_if(volumes, [&](const Volume* each) {
      return each->changes_layers || (each != volume && random_.chance(0.4));
    });
    if (!volumes.empty() && may_succeed()) take(std::move(volumes), kCutTries);
  } else if (dice < 62) {
    if (snapshot && snapshot->branching == 0 && !plan_.load.scatters) remove(*snapshot);
  } else if (!plan.branches || !has_space()) {
    return;
  } else if (dice < 76) {
    if (snapshot && snapshot->is_known() && volumes.size() < plan_.director.volumes + kClonesMax)
      clone(*snapshot);
  } else if (dice < 84) {
    if (snapshot && snapshot->is_known()) roll_back(*snapshot);
  } else if (dice < 92) {
    if (volume && volume->id != volume->placement_id && !volume->changes_layers) flatten(*volume);
  } else if (volumes.size() > plan_.director.volumes && !volume->busy) {
    director_.remove(*volume, false);
  }
}

// ---- snapshots

void SnapshotDirector::take(std::vector<Volume*> group, uint32_t tries) {
  std::vector<Snapshot*> snapshots;
  std::vector<copyset::LayerItem> items;
  const uint64_t number = serial_ + 1;
  for (Volume* volume : group) {
    volume->changes_layers = true;
    Snapshot& snapshot = checker_.add({.id = director_.new_id(),
                                       .placement_id = volume->placement_id,
                                       .size_bytes = volume->size_bytes,
                                       .serial = ++serial_,
                                       .group = number,
                                       .source = volume->history,
                                       .requested_ns = world_.now_ns(),
                                       .windows = volume->history->windows,
                                       .parts = {}});
    snapshots.push_back(&snapshot);
    for (const CopysetId copyset : reached(snapshot.placement_id, snapshot.size_bytes))
      items.push_back({copyset, volume->id, snapshot.id, snapshot.serial});
    tell("volume " + std::to_string(volume->id) + ": snapshot " + std::to_string(snapshot.id) +
         " begins, with serial " + std::to_string(snapshot.serial));
  }
  ++attempts_;
  const auto ended = [this, group, snapshots, tries](bool taken) mutable {
    --attempts_;
    cut_ended(snapshots, taken);
    for (Volume* volume : group) volume->changes_layers = false;
    std::erase_if(group, [this](const Volume* each) { return director_.is_doomed(each->id); });
    if (!taken && tries > 1 && running_ && !group.empty() && may_succeed()) take(group, tries - 1);
  };
  std::make_shared<CutAttempt>(world_, stores_, Random(random_.next()), std::move(items),
                               director_.version(), ended)
      ->start();
}

void SnapshotDirector::cut_ended(const std::vector<Snapshot*>& snapshots, bool taken) {
  verdict_.counts[taken ? "snapshots" : "snapshots_failed"] += snapshots.size();
  verdict_.counts["snapshot_groups"] += taken && snapshots.size() > 1;
  for (Snapshot* snapshot : snapshots) {
    tell("snapshot " + std::to_string(snapshot->id) + (taken ? " is taken" : " has failed"));
    if (!taken) {
      remove(*snapshot);
      continue;
    }
    snapshot->taken_ns = world_.now_ns();
    snapshot->state = State::kTaken;
    snapshot->source->has_snapshot = true;
    director_.begin_job(
        {.volume = snapshot->id,
         .floor = kSnapshotEpoch,
         .ceiling = kSnapshotEpoch,
         .done = [snapshot] { snapshot->state = std::max(snapshot->state, State::kAttached); }});
  }
}

void SnapshotDirector::remove(Snapshot& snapshot) {
  snapshot.state = State::kDoomed;
  std::erase(unread_, &snapshot);
  tell("snapshot " + std::to_string(snapshot.id) + " is to be deleted");
  director_.begin_job({.volume = snapshot.id, .remove = true, .done = [] {}});
}

void SnapshotDirector::give_up_snapshots() {
  for (Snapshot* snapshot : snapshots_in(State::kTaken, State::kAttached))
    if (snapshot->branching == 0) remove(*snapshot);
}

// A forced reconfiguration may have lost deletions, so those of snapshots are all repeated then.
void SnapshotDirector::delete_everything() {
  const auto later = [this](std::function<void()> run) {
    ++attempts_;
    world_.after(random_.below(300 * kMillisecond), [this, run = std::move(run)] {
      --attempts_;
      run();
    });
  };
  for (Volume* volume : director_.live_volumes())
    later([this, volume] { director_.remove(*volume, false); });
  for (Snapshot* snapshot :
       snapshots_in(State::kTaken, is_believed() ? State::kAttached : State::kDoomed))
    later([this, snapshot] { remove(*snapshot); });
}

// ---- clones and rollbacks

void SnapshotDirector::clone(Snapshot& snapshot) {
  Volume& volume = director_.add_volume(snapshot.placement_id, snapshot.size_bytes);
  volume.history->windows = snapshot.windows;
  if (random_.chance(0.3)) director_.resize(volume);
  volume.busy = volume.changes_layers = true;
  ++snapshot.branching;
  ++verdict_.counts["clones"];
  branch(volume, snapshot);
}

void SnapshotDirector::roll_back(Snapshot& snapshot) {
  const std::vector<Volume*> volumes = director_.live_volumes();
  const auto found = std::ranges::find(volumes, snapshot.source->volume, &Volume::id);
  if (found == volumes.end() || (*found)->busy || (*found)->changes_layers) return;
  Volume& volume = **found;
  volume.changes_layers = true;
  ++snapshot.branching;
  ++verdict_.counts["rollbacks"];
  director_.end_history(volume, [this, &volume, &snapshot] { branch(volume, snapshot); });
}

// Where the volume has grown beyond the snapshot, it branches from nothing.
void SnapshotDirector::branch(Volume& volume, Snapshot& snapshot) {
  copyset::LayerOrder order{.step = LayerStep::kBranch, .items = {}};
  const std::set<CopysetId> with_snapshot = reached(snapshot.placement_id, snapshot.size_bytes);
  ++serial_;
  for (const CopysetId id : reached(volume.placement_id, volume.size_bytes))
    order.items.push_back({id, volume.id, with_snapshot.contains(id) ? snapshot.id : 0, serial_});
  tell("volume " + std::to_string(volume.id) + ": branches from snapshot " +
       std::to_string(snapshot.id) + ", with serial " + std::to_string(serial_));
  for (const Snapshot::Part& part : snapshot.parts)
    volume.history->checker.inherit(part.range.first, part.stamps, world_.now_ns());
  director_.begin_job({.layers = std::move(order), .done = [this, &volume, &snapshot] {
                         --snapshot.branching;
                         volume.busy = volume.changes_layers = false;
                         director_.attach_soon(volume);
                       }});
}

void SnapshotDirector::flatten(const Volume& volume) {
  copyset::LayerOrder order{.step = LayerStep::kFlatten, .items = {}};
  for (const CopysetId id : reached(volume.placement_id, volume.size_bytes))
    order.items.push_back({id, volume.id});
  tell("volume " + std::to_string(volume.id) + ": is to be flattened");
  const auto job = std::make_shared<uint64_t>();
  *job = director_.begin_job({.layers = std::move(order), .done = [this, job] {
                                flattenings_.erase(*job);
                                ++verdict_.counts["flattenings"];
                              }});
  flattenings_.insert(*job);
}

// ---- loads

// The new volume takes the place of another one, so that it finds a free client.
void SnapshotDirector::load() {
  const std::vector<Volume*> volumes = director_.live_volumes();
  if (volumes.size() > plan_.director.volumes) {
    Volume& old = *pick(volumes);
    if (old.busy) return;
    director_.remove(old, false);
  }
  Volume& volume = director_.add_volume_with_windows();
  loads_.begin(volume, reached(volume.placement_id, volume.size_bytes), ++serial_);
}

// Returns true once the family's volumes and snapshots are all deleted.
bool SnapshotDirector::give_up_family(VolumeId placement_id) {
  if (attempts_ != 0 || !director_.idle()) return false;
  for (Volume* volume : director_.live_volumes())
    if (volume->placement_id == placement_id) director_.remove(*volume, false);
  for (Snapshot* snapshot : snapshots_in(State::kTaken, State::kAttached))
    if (snapshot->placement_id == placement_id) remove(*snapshot);
  return director_.idle();
}

// ---- readers

void SnapshotDirector::read_all() { unread_ = snapshots_in(State::kTaken, State::kAttached); }

Snapshot* SnapshotDirector::next_to_read() {
  if (!running_) return pick(unread_);
  std::vector<Snapshot*> snapshots = snapshots_in(State::kAttached, State::kAttached);
  if (!std::ranges::all_of(snapshots, &Snapshot::is_known))
    std::erase_if(snapshots, [](const Snapshot* each) { return each->is_known(); });
  return pick(snapshots);
}

// A reader gets no new maps. It is replaced by another one after a short time.
void SnapshotDirector::look_after(Visit& visit) {
  world_.after(kVisitLookNs, [this, &visit] { look_after(visit); });
  Node& node = world_.node(visit.node);
  if (visit.snapshot) {
    const bool is_last = visit.until_ns == kForever;
    if (is_last && static_cast<SnapshotReader&>(*node.process).has_swept())
      std::erase(unread_, visit.snapshot);
    const bool goes_on = is_last ? std::ranges::find(unread_, visit.snapshot) != unread_.end()
                                 : world_.now_ns() < visit.until_ns;
    if (goes_on && is_believed()) return;
    world_.crash(node, CrashKind::kKill);
  }
  visit.snapshot = is_believed() ? next_to_read() : nullptr;
  if (!visit.snapshot) return;
  Snapshot& snapshot = *visit.snapshot;
  visit.until_ns = running_ ? world_.now_ns() + random_.between(50, 600) * kMillisecond : kForever;
  const SnapshotReader::Options options{.reads_everything = !running_ || random_.chance(0.1),
                                        .think_ns_max = random_.between(2, 60) * kMillisecond,
                                        .client = {},
                                        .is_believed = [this] { return is_believed(); }};
  const client::VolumeMap map =
      director_.map_of(snapshot.id, snapshot.placement_id, snapshot.size_bytes, kSnapshotEpoch);
  world_.start(node, [this, &snapshot, map, options](io::Loop& loop) {
    return std::make_unique<SnapshotReader>(verdict_, checker_, loop, snapshot, map, shape_.secret,
                                            options);
  });
}

}  // namespace curve::sim
