#include "native/sim/director.h"

#include <algorithm>

namespace curve::sim {

Director::Director(World& world, Verdict& verdict, const Plan& plan, const ClusterShape& shape,
                   StoreNodes& stores, Random random)
    : world_(world),
      verdict_(verdict),
      plan_(plan),
      shape_(shape),
      stores_(stores),
      random_(random),
      pruning_random_(random.split("pruning")) {}

Director::~Director() = default;

void Director::start() {
  running_ = true;
  for (uint32_t i = 0; i < plan_.director.volumes; ++i) make_volume();
  if (plan_.pruning_from_ns != UINT64_MAX) prune_some();
  world_.after(random_.below(plan_.director.interval_ns_max), [this] { act(); });
}

void Director::stop() { running_ = false; }

void Director::act() {
  if (!running_) return;
  const DirectorPlan& plan = plan_.director;
  world_.after(plan.interval_ns_max / 40 + random_.below(plan.interval_ns_max), [this] { act(); });
  // Runs with snapshots delete so many clones that most choices would find a deleted one.
  const std::vector<Volume*> live = live_volumes();
  Volume& volume = plan_.snapshots.interval_ns_max && !live.empty()
                       ? *live[random_.below(live.size())]
                       : *volumes_[random_.below(volumes_.size())];
  uint64_t dice = random_.below(plan.transfer + plan.exclusive + plan.shared + plan.detach +
                                plan.remove + plan.resize + 5);
  auto is = [&dice](uint32_t weight) {
    const bool hit = dice < weight;
    dice -= hit ? 0 : weight;
    return hit;
  };
  if (is(plan.transfer)) return transfer_some();
  if (volume.busy) return;
  if (is(plan.exclusive)) return attach(volume, false);
  if (is(plan.shared)) return attach(volume, true);
  if (is(plan.detach)) return detach(volume);
  if (is(plan.remove) && !deleted_.count(volume.id)) return remove(volume, true);
  if (is(plan.resize) && !volume.changes_layers) return resize(volume);
}

void Director::tell(const Volume& volume, const std::string& what) {
  world_.tell("director", "volume " + std::to_string(volume.id) + ": " + what);
}

// --- commands to the stores ---

uint64_t Director::begin_job(Job job) {
  job.id = next_job_++;
  if (job.layers) {
    for (const copyset::LayerItem& item : job.layers->items) job.left.insert(item.copyset);
  } else {
    for (size_t index = 0; index < shape_.copysets.size(); ++index)
      job.left.insert(stores_.copyset_id(index));
  }
  if (job.remove) {
    removals_.emplace(job.volume, false);
    ++version_;
    if (prunes()) {
      const auto step =
          pruning_random_.chance(0.5) ? copyset::IdStep::kRetire : copyset::IdStep::kSweep;
      job.ids = {.step = step, .version = version_, .dead = {job.volume}};
    }
  } else if (job.volume != 0 && !removals_.contains(job.volume)) {
    old_orders_.emplace_back(job, version_);
  }
  const uint64_t id = job.id;
  jobs_.emplace(id, std::move(job));
  push(id);
  return id;
}

void Director::push(uint64_t id) {
  const auto at = jobs_.find(id);
  if (at == jobs_.end()) return;
  const Job job = at->second;
  const bool is_dead = removals_.contains(job.layers ? job.layers->items[0].volume : job.volume);
  // No copyset confirms a fence or a layer for an id that it has pruned.
  if (is_dead && !job.remove && prunes())
    return world_.after(1, [this, job] { applied(job.id, {job.left.begin(), job.left.end()}); });
  for (size_t number = 0; number < stores_.count(); ++number) {
    if (random_.chance(0.2)) continue;  // lost
    // Now and then a message is late: a newer fence may have overtaken it.
    const uint64_t late =
        random_.chance(0.1) ? random_.below(3 * kSecond) : random_.below(5 * kMillisecond);
    send(job, number, is_dead ? 0 : version_, late);
  }
  world_.after(20 * kMillisecond + random_.below(300 * kMillisecond), [this, id] { push(id); });
}

void Director::send(const Job& job, size_t number, uint64_t version, uint64_t late_ns) {
  world_.after(late_ns, [this, job, number, version] {
    StoreNode* store = stores_.running(number);
    if (!store) return;
    store->call([this, job, version](copyset::StoreServer& server) {
      const std::vector<CopysetId> copysets(job.left.begin(), job.left.end());
      auto done = [this, id = job.id](const copyset::FenceResult& result) {
        const auto open = jobs_.find(id);
        for (const CopysetId copyset : result.refused) {
          if (open != jobs_.end() && open->second.left.contains(copyset))
            verdict_.fail("orders", "copyset " + std::to_string(copyset) + " refuses a valid one");
        }
        applied(id, result.applied);
      };
      if (job.layers) {
        copyset::LayerOrder order = *job.layers;
        std::erase_if(order.items,
                      [&](const auto& item) { return !job.left.contains(item.copyset); });
        order.version = version;
        server.change_layers(order, done);
      } else if (job.ids) {
        copyset::IdOrder order = *job.ids;
        order.copysets = copysets;
        server.change_ids(order, done);
      } else if (job.remove) {
        server.delete_volume(job.volume, copysets, done);
      } else {
        server.fence(job.volume, job.floor, job.ceiling, job.revoked, copysets, done, version);
      }
    });
  });
}

void Director::tell_fences(size_t index, size_t leader, std::function<void()> told) {
  StoreNode* store = stores_.running(leader);
  if (!store) return;
  auto left = std::make_shared<size_t>(volumes_.size());
  for (const auto& volume : volumes_) {
    const auto done = [left, told](const copyset::FenceResult& result) {
      if (!result.applied.empty() && --*left == 0) told();
    };
    store->call([this, index, done, id = volume->id, floor = volume->floor,
                 ceiling = volume->ceiling, revoked = volume->revoked,
                 version = is_doomed(volume->id) && !prunes() ? 0 : version_,
                 retired = prunes() && is_doomed(volume->id),
                 deleted = is_deleted(volume->id)](copyset::StoreServer& server) {
      const std::vector<CopysetId> copyset = {stores_.copyset_id(index)};
      if (retired)
        return server.change_ids({copyset::IdStep::kRetire, version, copyset, {id}}, done);
      if (deleted) return server.delete_volume(id, copyset, done);
      server.fence(id, floor, ceiling, revoked, copyset, done, version);
    });
  }
}

void Director::applied(uint64_t id, const std::vector<CopysetId>& copysets) {
  const auto at = jobs_.find(id);
  if (at == jobs_.end()) return;
  for (CopysetId copyset : copysets) at->second.left.erase(copyset);
  if (!at->second.left.empty()) return;
  if (at->second.remove) removals_[at->second.volume] = true;
  auto done = std::move(at->second.done);
  jobs_.erase(at);
  ++verdict_.counts["fences"];
  // The answer to the client comes with the next event.
  done();
}

const std::vector<size_t>& Director::stores_of(size_t index) const {
  return route ? route(index) : shape_.copysets[index];
}

void Director::transfer_some() {
  const size_t index = random_.below(shape_.copysets.size());
  const std::vector<size_t>& members = stores_of(index);
  const size_t to = members[random_.below(members.size())];
  world_.tell("director",
              "copyset " + std::to_string(index) + ": store" + std::to_string(to) + " is to lead");
  for (size_t number : members) {
    if (StoreNode* store = stores_.running(number)) {
      store->call([this, index, to](copyset::StoreServer& server) {
        if (server.transfer(stores_.copyset_id(index), StoreNodes::store_id(to)) == Code::kOk)
          ++verdict_.counts["transfers"];
      });
    }
  }
}

// --- deleted ids ---

copyset::IdOrder Director::pruning_order() const {
  copyset::IdOrder order{.step = copyset::IdStep::kPrune, .version = version_};
  for (const auto& [id, has_ended] : removals_)
    if (!has_ended) order.dead.push_back(id);
  return order;
}

void Director::prune_some() {
  if (!running_) return;
  Random& random = pruning_random_;
  world_.after(random.below(400 * kMillisecond), [this] { prune_some(); });
  if (!prunes()) return;
  Job job{.ids = pruning_order(), .done = {}};
  if (random.chance(0.5)) {
    // It closes more ids than the real metaserver would, so that many need an enrollment.
    job.ids->listed_through = next_volume_ + random.below(3);
    for (const Volume* volume : live_volumes()) job.ids->live.push_back(volume->id);
  }
  for (size_t index = 0; index < shape_.copysets.size(); ++index)
    if (random.chance(0.5)) job.left.insert(stores_.copyset_id(index));
  for (size_t number = 0; number < stores_.count(); ++number)
    send(job, number, version_, random.skewed(kSecond));
  ++verdict_.counts["prunings"];
  repeat_old_order();
}

// A deposed leader of the metaservers sends a fence of a volume that is deleted by now.
void Director::repeat_old_order() {
  if (old_orders_.empty()) return;
  const auto& [job, version] = old_orders_[pruning_random_.below(old_orders_.size())];
  if (!removals_.contains(job.volume)) return;
  for (size_t number = 0; number < stores_.count(); ++number) send(job, number, version, 1);
  ++verdict_.counts["late_fences"];
}

void Director::check_deleted_ids() {
  for (size_t number = 0; number < stores_.count(); ++number) {
    StoreNode* store = stores_.running(number);
    for (size_t index = 0; store && index < shape_.copysets.size(); ++index) {
      const auto described = store->server().describe(stores_.copyset_id(index), 0);
      if (!described) continue;
      std::set<VolumeId> ids;
      for (const auto& fence : described->fences) ids.insert(fence.volume_id);
      for (const auto& layer : described->layers) ids.insert(layer.name_id);
      for (const auto& [id, has_ended] : removals_) {
        if (has_ended && ids.contains(id))
          verdict_.fail("R12 deletion", "id " + std::to_string(id) + " has returned to copyset " +
                                            std::to_string(index));
      }
    }
  }
}

// --- volumes and attachments ---

std::vector<Director::Volume*> Director::live_volumes() const {
  std::vector<Volume*> live;
  for (const auto& volume : volumes_)
    if (!is_doomed(volume->id)) live.push_back(volume.get());
  return live;
}

Director::Volume& Director::add_volume(VolumeId placement_id, uint64_t size_bytes) {
  Volume& volume = *volumes_.emplace_back(std::make_unique<Volume>());
  volume.id = new_id();
  volume.placement_id = placement_id ? placement_id : volume.id;
  volume.size_bytes = size_bytes;
  begin_history(volume);
  return volume;
}

void Director::begin_history(Volume& volume) {
  auto history = std::make_unique<VolumeHistory>();
  history->volume = volume.id;
  history->checker = RegisterChecker(static_cast<uint32_t>(histories_.size()));
  if (volume.history) history->windows = volume.history->windows;
  tell(volume, "history " + std::to_string(histories_.size()) + " begins");
  volume.history = histories_.emplace_back(std::move(history)).get();
}

void Director::end_history(Volume& volume, std::function<void()> done) {
  volume.busy = true;
  volume.shared = false;
  volume.floor = volume.ceiling = volume.next_epoch++;
  volume.revoked.clear();
  tell(volume, "all epochs are fenced, for a rollback");
  auto all = [](const Attachment&) { return true; };
  fence_others(volume, all, true);
  begin_job({.volume = volume.id,
             .floor = volume.floor,
             .ceiling = volume.ceiling,
             .done = [this, &volume, all, done = std::move(done)] {
               fence_others(volume, all, false);
               begin_history(volume);
               done();
             }});
}

void Director::attach_soon(Volume& volume) {
  if (!running_ || volume.busy) return;
  uint32_t node;
  if (free_node(&node)) return attach(volume, random_.chance(0.5));
  world_.after(100 * kMillisecond, [this, &volume] { attach_soon(volume); });
}

Director::Volume& Director::add_volume_with_windows() {
  add_volume(0, shape_.volume_bytes);
  const uint64_t count = random_.between(plan_.load.windows_min, plan_.load.windows_max);
  for (uint64_t i = 0; i < count; ++i) add_window(*volumes_.back(), 0, shape_.volume_bytes);
  return *volumes_.back();
}

void Director::make_volume() {
  Volume& volume = add_volume_with_windows();
  attach(volume, random_.chance(0.5));
}

void Director::add_window(Volume& volume, uint64_t from_bytes, uint64_t to_bytes) {
  const LoadPlan& load = plan_.load;
  uint64_t size = random_.chance(load.heavy ? 0.9 : 0.2) ? 4096 : random_.between(4, 64) * 16;
  if (load.hot_units) size = load.hot_units;
  const uint64_t from = from_bytes / kUnitBytes, units = (to_bytes - from_bytes) / kUnitBytes;
  uint64_t first = from + random_.below(units - size) / 8 * 8;
  // Some lie across the border of two chunks.
  const uint64_t chunks = (to_bytes - from_bytes) / kChunkBytes;
  if (chunks > 1 && random_.chance(0.3))
    first = from + kChunkBytes / kUnitBytes * random_.between(1, chunks - 1) - size / 16 * 8;
  volume.history->windows.push_back({first, size});
}

// Grows by some chunks, under load; a client hears of it at some time.
void Director::resize(Volume& volume) {
  if (deleted_.count(volume.id) || volume.size_bytes >= 2 * shape_.volume_bytes) return;
  const uint64_t before = volume.size_bytes;
  volume.size_bytes += random_.between(1, 3) * kChunkBytes;
  ++verdict_.counts["resizes"];
  tell(volume, "grows to " + std::to_string(volume.size_bytes / kUnitBytes) + " units");
  add_window(volume, before, volume.size_bytes);
  routes_changed();
}

client::VolumeMap Director::map_of(VolumeId id, VolumeId placement_id, uint64_t size_bytes,
                                   Epoch epoch) const {
  client::VolumeMap map;
  map.version = map_version_;
  map.volume = id;
  map.placement_id = placement_id;
  map.size_bytes = size_bytes;
  map.epoch = epoch;
  map.layout = shape_.layout;
  map.pool = shape_.pool;
  for (size_t number = 0; number < stores_.count(); ++number) {
    map.stores.push_back({StoreNodes::store_id(number), stores_.address(number)});
  }
  // Each attachment has its own distances, and each new map changes them.
  Random places(mix64(id) ^ mix64(epoch << 32 | map_version_));
  for (client::StoreAddress& store : map.stores)
    store.distance = plan_.server.near_reads ? static_cast<uint8_t>(places.below(4)) : 0;
  for (size_t index = 0; index < shape_.copysets.size(); ++index) {
    client::CopysetRoute to;
    for (size_t member : stores_of(index)) to.stores.push_back(static_cast<uint16_t>(member));
    to.preferred = static_cast<uint8_t>(index % to.stores.size());
    map.copysets.push_back(std::move(to));
  }
  return map;
}

void Director::routes_changed() {
  ++map_version_;
  for (const auto& [node, attachment] : attachments_) {
    send_map(node, map_of(*attachment.volume, attachment.epoch));
  }
}

void Director::send_map(uint32_t node, const client::VolumeMap& map) {
  world_.after(random_.below(300 * kMillisecond), [this, node, map] {
    const auto at = attachments_.find(node);
    Workload* load = workload(node);
    if (at == attachments_.end() || at->second.epoch != map.epoch || !load) return;
    if (world_.node(node).state == NodeState::kPaused) return send_map(node, map);
    if (at->second.volume->id == map.volume) load->take_map(map);
  });
}

Workload* Director::workload(uint32_t node) {
  Node& at = world_.node(node);
  return at.process ? static_cast<Workload*>(at.process.get()) : nullptr;
}

bool Director::free_node(uint32_t* node) {
  const size_t count = std::min<size_t>(shape_.clients.size(), plan_.director.clients);
  for (size_t i = 0; i < count; ++i) {
    const uint32_t candidate = shape_.clients[i];
    if (attachments_.count(candidate)) continue;
    *node = candidate;
    return true;
  }
  return false;
}

// Tells the attachments that `which` chooses that their fence has begun, or that it is complete
// (R12).
void Director::fence_others(Volume& volume, const std::function<bool(const Attachment&)>& which,
                            bool begin) {
  std::vector<uint32_t> gone;
  for (auto& [node, attachment] : attachments_) {
    if (attachment.history != volume.history || !which(attachment)) continue;
    Workload* load = workload(node);
    attachment.fencing = true;
    if (load && begin) load->expect_fence();
    if (load && !begin) load->fenced(world_.now_ns());
    if (!begin) {
      for (uint64_t write : volume.history->orphans[attachment.epoch]) {
        volume.history->checker.bound_write(write, world_.now_ns());
      }
      gone.push_back(node);
    }
  }
  // Some stay for long after, and try again and again.
  for (uint32_t node : gone) retire(node, random_.below(3 * kSecond));
}

// A write of a killed client may be on its way until the fence that follows; that is why its node
// is freed only after a fence.
void Director::retire(uint32_t node, uint64_t delay_ns) {
  world_.after(delay_ns, [this, node, boots = world_.node(node).boots] {
    Node& at = world_.node(node);
    if (at.boots != boots) return;
    if (at.state == NodeState::kUp || at.state == NodeState::kPaused)
      world_.crash(at, CrashKind::kKill);
    attachments_.erase(node);
  });
}

void Director::start_client(Volume& volume, Epoch epoch) {
  uint32_t node;
  if (!free_node(&node)) {
    if (!attached_) return;
    unread_.emplace_back(&volume, epoch);
    return read_next();
  }
  attachments_[node] = {epoch, node, false, volume.history, &volume};
  Node& at = world_.node(node);
  WorkloadOptions options;
  options.depth =
      static_cast<uint32_t>(random_.between(plan_.load.depth_min, plan_.load.depth_max));
  options.think_ns_max = random_.between(plan_.load.think_ns_max / 4, plan_.load.think_ns_max);
  options.client = plan_.client;
  // Some hear of a new leader soon, some hold on to the old one.
  if (options.client.request_timeout_ns == 0)
    options.client.request_timeout_ns = random_.chance(0.5) ? 100 * kMillisecond : 2 * kSecond;
  options.halves_percent = volume.shared && !plan_.load.stay_ns && random_.chance(0.5) ? 60 : 0;
  options.parity = static_cast<uint32_t>(epoch % 2);
  options.scatters = plan_.load.scatters;
  options.on_no_space = on_no_space;
  options.loads = plan_.snapshots.loads;
  options.late_reads = plan_.faults.stops_clocks && !volume.shared;
  options.zeroes_percent = plan_.load.zeroes_percent;
  options.large_percent =
      plan_.load.heavy ? plan_.load.large_percent_heavy : plan_.load.large_percent;
  options.blocks_chance = plan_.load.blocks_chance;
  options.short_chance = plan_.load.short_chance;
  options.stay_ns = plan_.load.stay_ns;
  const std::string name =
      at.name + " epoch " + std::to_string(epoch) + " of volume " + std::to_string(volume.id);
  ++verdict_.counts["attachments"];
  tell(volume, "is attached to " + at.name + " with epoch " + std::to_string(epoch) +
                   (volume.shared ? ", shared" : ", exclusively"));
  world_.start(at, [this, history = volume.history, map = map_of(volume, epoch), options,
                    name](io::Loop& loop) {
    return std::make_unique<Workload>(world_, verdict_, loop, *history, map, shape_.secret, options,
                                      name);
  });
  if (attached_) attached_(*workload(node));
}

void Director::attach(Volume& volume, bool shared) {
  uint32_t node;
  if (!free_node(&node)) return;
  volume.busy = true;
  const Epoch epoch = volume.next_epoch++;
  const bool exclusive = !shared || !volume.shared;
  volume.shared = shared;
  if (!shared) volume.exclusive_epochs.insert(epoch);
  if (exclusive) {
    volume.floor = epoch;
    volume.revoked.clear();
  }
  volume.ceiling = epoch;
  const std::string number = std::to_string(epoch);
  tell(volume, "epoch " + number + " begins" +
                   (exclusive ? "; all older ones are fenced" : ", beside the others"));
  auto others = [epoch](const Attachment& attachment) { return attachment.epoch < epoch; };
  if (exclusive) {
    // The usual reason: the old client is dead. Or it only seems so, and goes on.
    for (auto& [at, attachment] : attachments_) {
      if (attachment.history != volume.history || !random_.chance(plan_.director.kill_old_chance))
        continue;
      Node& old = world_.node(at);
      if (old.state == NodeState::kUp || old.state == NodeState::kPaused) {
        workload(at)->expect_fence();
        attachment.fencing = true;
        world_.crash(old, CrashKind::kKill);
      }
    }
    fence_others(volume, others, true);
  }
  Job job;
  job.volume = volume.id;
  job.floor = volume.floor;
  job.ceiling = volume.ceiling;
  job.revoked = volume.revoked;
  job.done = [this, &volume, epoch, exclusive, others] {
    if (exclusive) {
      tell(volume, "the fence of all epochs before " + std::to_string(epoch) + " is complete");
      fence_others(volume, others, false);
      for (const auto& [old, writes] : volume.history->orphans) {
        if (old >= epoch) break;
        for (uint64_t write : writes) volume.history->checker.bound_write(write, world_.now_ns());
      }
    }
    volume.busy = false;
    start_client(volume, epoch);
  };
  begin_job(std::move(job));
}

void Director::detach(Volume& volume) {
  if (!volume.shared) return;
  std::vector<Epoch> attached;
  for (const auto& [node, attachment] : attachments_) {
    if (attachment.history == volume.history && !attachment.fencing)
      attached.push_back(attachment.epoch);
  }
  if (attached.size() < 2) return;
  const Epoch epoch = attached[random_.below(attached.size())];
  volume.busy = true;
  volume.revoked.push_back(epoch);
  tell(volume, "epoch " + std::to_string(epoch) + " is detached, and fenced");
  auto one = [epoch](const Attachment& attachment) { return attachment.epoch == epoch; };
  fence_others(volume, one, true);
  Job job;
  job.volume = volume.id;
  job.floor = volume.floor;
  job.ceiling = volume.ceiling;
  job.revoked = volume.revoked;
  job.done = [this, &volume, one, epoch] {
    tell(volume, "the fence of epoch " + std::to_string(epoch) + " is complete");
    fence_others(volume, one, false);
    volume.busy = false;
  };
  begin_job(std::move(job));
}

void Director::remove(Volume& volume, bool another) {
  volume.busy = true;
  doomed_.insert(volume.id);
  wants_volume_ |= another;
  tell(volume, "is to be deleted");
  auto all = [](const Attachment&) { return true; };
  fence_others(volume, all, true);
  Job job;
  job.volume = volume.id;
  job.remove = true;
  job.done = [this, &volume, all, another] {
    fence_others(volume, all, false);
    deleted_.insert(volume.id);
    tell(volume, "is deleted everywhere");
    ++verdict_.counts["deletions"];
    // volume.busy stays: nothing is done with it any more. Another one takes its place.
    if (!another) return;
    wants_volume_ = false;
    world_.after(1, [this] { make_volume(); });
  };
  begin_job(std::move(job));
}

bool Director::give_up_a_volume() {
  for (auto& volume : volumes_) {
    if (volume->busy || deleted_.count(volume->id)) continue;
    remove(*volume, false);
    return true;
  }
  return false;
}

void Director::attach_all_afresh(std::function<void(Workload&)> attached) {
  attached_ = std::move(attached);
  // Every other client is dead now; the fence comes before the new one all the same.
  for (uint32_t node : shape_.clients) {
    Node& at = world_.node(node);
    if (at.state == NodeState::kUp || at.state == NodeState::kPaused) {
      workload(node)->expect_fence();
      world_.crash(at, CrashKind::kKill);
    }
  }
  attachments_.clear();
  for (auto& volume : volumes_) {
    if (!deleted_.count(volume->id)) attach(*volume, false);
  }
}

void Director::has_read(VolumeId volume) {
  for (auto& [node, attachment] : attachments_) {
    if (attachment.volume->id == volume) attachment.has_read = true;
  }
  read_next();
}

void Director::read_next() {
  for (auto& [node, attachment] : attachments_) {
    if (unread_.empty() || !std::exchange(attachment.has_read, false)) continue;
    retire(node, 1);
    world_.after(2, [this, next = unread_.back()] { start_client(*next.first, next.second); });
    unread_.pop_back();
  }
}

std::vector<Workload*> Director::current() {
  std::vector<Workload*> out;
  for (const auto& [node, attachment] : attachments_) {
    Workload* load = workload(node);
    if (load && !attachment.fencing) out.push_back(load);
  }
  return out;
}

std::vector<Workload*> Director::everybody() {
  std::vector<Workload*> out;
  for (const auto& [node, attachment] : attachments_) {
    if (Workload* load = workload(node)) out.push_back(load);
  }
  return out;
}

}  // namespace curve::sim
