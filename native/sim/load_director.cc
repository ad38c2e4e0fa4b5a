#include "native/sim/load_director.h"

namespace curve::sim {

namespace {

constexpr Epoch kLoaderEpoch = 1;
constexpr uint64_t kLoadLookNs = 20 * kMillisecond;
constexpr uint64_t kSourceUnitsPerSector = kSectorBytes / kUnitBytes;
constexpr size_t kWantedMax = 64;

// The inverse of base::locate().
uint64_t volume_offset_of(const base::Layout& layout, const copyset::Miss& miss) {
  const uint64_t unit_bytes = layout.stripe_unit_bytes, columns = layout.stripe_count;
  const uint64_t row = (miss.chunk / columns * kChunkBytes + miss.offset_bytes) / unit_bytes;
  return (row * columns + miss.chunk % columns) * unit_bytes + miss.offset_bytes % unit_bytes;
}

}  // namespace

LoadDirector::LoadDirector(World& world, Verdict& verdict, const ClusterShape& shape,
                           StoreNodes& stores, Director& director, Random random)
    : world_(world),
      verdict_(verdict),
      shape_(shape),
      stores_(stores),
      director_(director),
      random_(random) {
  stores_.on_miss([this](size_t store, const copyset::Miss& miss) {
    if (random_.chance(0.05)) return;  // lost
    world_.after(random_.below(miss_delay_ns_max_), [=, this] { missed(store, miss); });
  });
}

void LoadDirector::begin(Director::Volume& volume, const std::set<CopysetId>& copysets,
                         uint64_t serial) {
  const uint64_t columns = shape_.layout.stripe_count;
  const uint64_t rows = (volume.size_bytes / kChunkBytes + columns - 1) / columns;
  const auto chunks = static_cast<uint32_t>((rows - random_.below(2)) * columns);
  Load& load = load_.emplace();
  load.base = director_.new_id();
  load.placement_id = volume.placement_id;
  load.size_bytes = uint64_t{chunks} * kChunkBytes;
  load.stamp = uint64_t{1} << 62 | load.base;  // no history has such a number
  load.background_from_ns = world_.now_ns() + random_.below(6 * kSecond);
  miss_delay_ns_max_ = kMillisecond << random_.below(9);
  make_source(*volume.history);
  world_.tell("director", "volume " + std::to_string(volume.id) + ": is loaded through volume " +
                              std::to_string(load.base));
  copyset::LayerOrder order{.step = copyset::LayerStep::kLoad, .items = {}};
  for (const CopysetId id : copysets)
    order.items.push_back({id, volume.id, load.base, serial, chunks});
  volume.busy = volume.changes_layers = true;
  const auto created = [this, &volume] {
    volume.busy = volume.changes_layers = false;
    director_.attach_soon(volume);
    director_.begin_job(
        {.volume = load_->base, .floor = kLoaderEpoch, .ceiling = kLoaderEpoch, .done = [this] {
           look_after();
         }});
  };
  director_.begin_job({.layers = std::move(order), .done = created});
}

// Runs of data and of zeros take turns in the volume's windows.
void LoadDirector::make_source(VolumeHistory& history) {
  const uint64_t run_sectors = 1u << random_.between(1, 5);
  for (const Window& window : history.windows) {
    const uint64_t end = std::min(window.first + window.count, load_->size_bytes / kUnitBytes);
    for (uint64_t unit = window.first; unit < end; unit += kSourceUnitsPerSector) {
      const uint64_t sector = unit / kSourceUnitsPerSector;
      if (mix64(sector / run_sectors) % 4 != 0) load_->data.insert(sector);
    }
  }
  load_->unloaded = load_->data;
  const std::vector<uint64_t> stamps(kSourceUnitsPerSector, load_->stamp);
  for (const uint64_t sector : load_->data)
    history.checker.inherit(sector * kSourceUnitsPerSector, stamps, world_.now_ns());
}

void LoadDirector::hurry(std::function<bool(VolumeId)> give_up) {
  give_up_ = std::move(give_up);
  if (load_) load_->background_from_ns = 0;
}

// A loader gets no new maps. It is replaced by another one after a short time.
void LoadDirector::look_after() {
  Node& node = world_.node(shape_.loader);
  const bool ends =
      load_->unloaded.empty() || (load_->lacked_space && give_up_ && give_up_(load_->placement_id));
  if (node.process && (ends || world_.now_ns() >= loader_until_ns_))
    world_.crash(node, CrashKind::kKill);
  if (ends) {
    world_.tell("director", "the load through volume " + std::to_string(load_->base) + " ends");
    ++verdict_.counts[load_->unloaded.empty() ? "loads" : "loads_given_up"];
    director_.begin_job({.volume = load_->base, .remove = true, .done = [] {}});
    return load_.reset();
  }
  world_.after(kLoadLookNs, [this] { look_after(); });
  if (node.process) return;
  loader_until_ns_ = world_.now_ns() + random_.between(100, 2000) * kMillisecond;
  const client::VolumeMap map =
      director_.map_of(load_->base, load_->placement_id, load_->size_bytes, kLoaderEpoch);
  world_.start(node, [this, map](io::Loop& loop) {
    return std::make_unique<Loader>(verdict_, loop, *load_, map, shape_.secret);
  });
}

void LoadDirector::missed(size_t store, const copyset::Miss& miss) {
  if (!load_ || load_->base != miss.base) return;
  if (StoreNode* node = stores_.running(store); node && !give_up_ && random_.chance(0.02))
    return node->call([miss](copyset::StoreServer& server) { server.fail_load_waits(miss.base); });
  if (load_->wanted.size() == kWantedMax) return;
  load_->wanted.push_back(
      {volume_offset_of(shape_.layout, miss) / kSectorBytes, miss.bytes / kSectorBytes});
}

}  // namespace curve::sim
