#include "native/copyset/repair/unreadable.h"

#include <algorithm>
#include <deque>

#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"

namespace curve::copyset {

namespace {

constexpr size_t kUnreadableBlocksMax = 1024;
constexpr size_t kRememberedBlocksMax = 12;  // they fit into the store's own checkpoint record
constexpr size_t kDueBlocksMax = 16;
constexpr uint64_t kExamineOpenNs = 4'000'000'000, kExamineLostNs = 60'000'000'000;
constexpr uint64_t kStillAwaitedNs = 10'000'000'000;
constexpr uint64_t kReportedAfterNs = 3'000'000'000;  // an ordinary repair has ended by then
constexpr size_t kReportedRangesMax = 64, kRangesOfReaderMax = 4, kNamedReadersMax = 8;
constexpr size_t kLayerVisitsMax = 20'000;  // for one report

// The volumes, and then the snapshots, that read the sector from this layer.
std::vector<VolumeId> readers_of(const Store& store, const Copyset& copyset,
                                 const BlockPlace& place, uint32_t sector, size_t& visits) {
  const Layer* holder = copyset.layers.find(place.chunk.volume);
  if (!holder) return {place.chunk.volume};
  std::vector<VolumeId> volumes, snapshots;
  for (std::deque<const Layer*> left{holder}; !left.empty(); left.pop_front(), ++visits) {
    const Layer& layer = *left.front();
    if (layer.name != 0) (layer.is_head() ? volumes : snapshots).push_back(layer.name);
    for (const LayerId child : layer.children) {
      const auto has = coverage_of(store, copyset, {child, place.chunk.chunk}, place.block);
      if (!(has.all() >> sector & 1)) left.push_back(copyset.layers.find(child));
    }
  }
  volumes.insert(volumes.end(), snapshots.begin(), snapshots.end());
  volumes.resize(std::min(volumes.size(), kNamedReadersMax));
  return volumes;
}

// Whether the range awaits a replica that no earlier range of its copyset names.
bool awaits_another(const std::vector<UnreadableRange>& ranges, const UnreadableRange& range) {
  return std::ranges::any_of(range.awaited, [&](const StoreId& store) {
    return std::ranges::none_of(ranges, [&](const UnreadableRange& each) {
      return each.copyset == range.copyset && std::ranges::count(each.awaited, store) != 0;
    });
  });
}

// The metaservers keep only the replicas that a range names, so no limit may hide one (R21).
void add_range(std::vector<UnreadableRange>& ranges, const UnreadableRange& range) {
  if (awaits_another(ranges, range)) return ranges.push_back(range);
  size_t of_reader = 0;
  for (UnreadableRange& each : ranges) {
    if (each.volume != range.volume || each.lost != range.lost || each.inherited != range.inherited)
      continue;
    if (each.chunk == range.chunk && each.offset_bytes + each.bytes == range.offset_bytes) {
      each.bytes += range.bytes;
      return;
    }
    ++of_reader;
  }
  if (of_reader < kRangesOfReaderMax && ranges.size() < kReportedRangesMax) ranges.push_back(range);
}

}  // namespace

bool UnreadableSectors::Failures::have_lasted() const {
  return last_ns - first_ns >= kLastingNs || CURVE_MUTANT("r11_passing_error_is_a_loss");
}

// Null if the block's content is no longer this replica's to judge.
const Copyset* UnreadableSectors::owner_of(const BlockPlace& place) const {
  const Copyset* copyset = copysets_.find_replica(place.copyset);
  if (!copyset || copyset->backfill || copyset->is_dropped(place.chunk.volume)) return nullptr;
  return copyset;
}

// A read must get its answer also when scrub has filled the table.
bool UnreadableSectors::make_room(bool is_awaited) {
  if (blocks_.size() < kUnreadableBlocksMax) return true;
  has_untracked_ = true;
  if (!is_awaited) return false;
  const auto idle = std::ranges::find_if(blocks_, [&](const auto& each) {
    return each.second.awaited_ns == 0 ||
           store_.now_ns() - each.second.awaited_ns >= kStillAwaitedNs;
  });
  if (idle == blocks_.end()) return false;
  blocks_.erase(idle);
  return true;
}

void UnreadableSectors::note_failure(Sector& sector, const StoreId& replica) {
  const uint64_t now = store_.now_ns();
  sector.failures.try_emplace(replica, Failures{now, now}).first->second.last_ns = now;
}

bool UnreadableSectors::failed_here(const BlockPlace& place, uint32_t number, bool is_awaited) {
  const Copyset* copyset = owner_of(place);
  if (!copyset || (!blocks_.contains(place) && !make_room(is_awaited))) return true;
  Block& block = blocks_[place];
  block.examined_ns = store_.now_ns();
  if (is_awaited) block.awaited_ns = store_.now_ns();
  const auto [at, is_new] = block.sectors.try_emplace(number);
  Sector& sector = at->second;
  if (is_new || sector.index < copyset->backfilled_at)
    sector = {.index = copyset->applied, .found_ns = store_.now_ns(), .failures = {}};
  note_failure(sector, store_.id);
  return is_new;
}

void UnreadableSectors::peer_answered(const BlockPlace& place, const StoreId& peer, Index index,
                                      uint16_t failed, uint16_t read) {
  const auto block = blocks_.find(place);
  if (block == blocks_.end()) return;
  for (auto& [number, sector] : block->second.sectors) {
    if (index < sector.index) continue;  // the answer may be about older content
    if (failed >> number & 1) note_failure(sector, peer);
    if (read >> number & 1) sector.failures.erase(peer);
  }
}

// The time for which a peer is away says nothing about its disk.
void UnreadableSectors::peer_closed(const StoreId& peer) {
  for (auto& [place, block] : blocks_) {
    for (auto& [number, sector] : block.sectors) {
      const auto found = sector.failures.find(peer);
      if (found != sector.failures.end() && !found->second.have_lasted())
        sector.failures.erase(found);
    }
  }
}

void UnreadableSectors::forget(const BlockPlace& place, uint16_t mask) {
  const auto block = blocks_.find(place);
  if (block == blocks_.end()) return;
  std::erase_if(block->second.sectors, [&](const auto& each) { return mask >> each.first & 1; });
  if (block->second.sectors.empty()) blocks_.erase(block);
}

void UnreadableSectors::overwritten(CopysetId copyset, const RangeCommand& range) {
  for (uint32_t block = range.first_block(); block <= range.last_block(); ++block) {
    const auto number = static_cast<uint16_t>(block);
    forget({copyset, range.chunk_key(), number}, range.mask_in(block));
    if (range.upper != 0) forget({copyset, range.upper_key(), number}, range.mask_in(block));
  }
}

uint16_t UnreadableSectors::give_up(const BlockPlace& place, uint16_t mask) {
  const auto first_time = static_cast<uint16_t>(mask & ~given_up(place));
  if (const auto block = blocks_.find(place); block != blocks_.end()) {
    for (auto& [number, sector] : block->second.sectors) sector.given_up |= mask >> number & 1;
  }
  return first_time;
}

// ---- the verdict

// The members that may have the sector, and have not answered.
std::vector<StoreId> UnreadableSectors::awaited(const Copyset& copyset,
                                                const Sector& sector) const {
  std::vector<StoreId> stores;
  const raft::Config& config = copyset.raft().config();
  for (uint8_t i = 0; i < config.count; ++i) {
    const StoreId& member = config.members[i].store;
    if (!sector.failures.contains(member) && !store_.replica.is_taken_out(member))
      stores.push_back(member);
  }
  return stores;
}

bool UnreadableSectors::is_lost(const Copyset& copyset, const Sector& sector) const {
  const raft::Group& raft = copyset.raft();
  if (CURVE_MUTANT("liveness_lost_sector_is_awaited")) return false;
  // The removal of a member may be undone until it is committed.
  if (raft.config_index() > raft.commit() || sector.index < copyset.backfilled_at) return false;
  if (!awaited(copyset, sector).empty() && !CURVE_MUTANT("r11_absent_replica_has_nothing"))
    return false;
  const raft::Config& config = raft.config();
  return std::all_of(config.members.begin(), config.members.begin() + config.count,
                     [&](const raft::Member& member) {
                       const auto found = sector.failures.find(member.store);
                       return found == sector.failures.end() || found->second.have_lasted();
                     });
}

template <class Predicate>
uint16_t UnreadableSectors::mask_where(const BlockPlace& place, Predicate predicate) const {
  const auto block = blocks_.find(place);
  if (block == blocks_.end()) return 0;
  uint16_t mask = 0;
  for (const auto& [number, sector] : block->second.sectors)
    if (predicate(sector)) mask |= static_cast<uint16_t>(1u << number);
  return mask;
}

uint16_t UnreadableSectors::known(const BlockPlace& place) const {
  return mask_where(place, [](const Sector&) { return true; });
}

uint16_t UnreadableSectors::given_up(const BlockPlace& place) const {
  return mask_where(place, [](const Sector& sector) { return sector.given_up; });
}

uint16_t UnreadableSectors::lost(const BlockPlace& place) const {
  const Copyset* copyset = owner_of(place);
  if (!copyset) return 0;
  return mask_where(place, [&](const Sector& sector) { return is_lost(*copyset, sector); });
}

UnreadableSectors::Blocks UnreadableSectors::take_due() {
  std::erase_if(blocks_, [&](const auto& each) { return !owner_of(each.first); });
  const uint64_t now = store_.now_ns();
  std::multimap<uint64_t, BlockPlace> overdue;
  for (const auto& [place, block] : blocks_) {
    const uint64_t due_ns =
        block.examined_ns + (lost(place) == known(place) ? kExamineLostNs : kExamineOpenNs);
    if (due_ns <= now) overdue.emplace(due_ns, place);
  }
  Blocks due = std::exchange(remembered_, {});
  for (const auto& [due_ns, place] : overdue) {
    if (due.size() >= kDueBlocksMax) break;
    Block& block = blocks_[place];
    block.examined_ns = now;
    wants_checkpoint_ |= !std::exchange(block.is_saved, true);
    due.emplace_back(place, known(place));
  }
  return due;
}

// Every replica keeps its own table, so a new leader reports at once what the old one did.
UnreadableStatus UnreadableSectors::status() const {
  UnreadableStatus status;
  status.has_untracked = has_untracked_;
  size_t visits = 0;
  for (const auto& [place, block] : blocks_) {
    const Copyset* copyset = owner_of(place);
    if (!copyset) continue;
    for (const auto& [number, sector] : block.sectors) {
      if (!sector.given_up && store_.now_ns() - sector.found_ns < kReportedAfterNs) continue;
      ++status.sectors;
      if (!copyset->is_led_here() && !copyset->raft().leader().is_none()) continue;
      UnreadableRange range{
          .copyset = copyset->id,
          .chunk = place.chunk.chunk,
          .offset_bytes = (place.block * kSectorsPerBlock + number) * kSectorBytes,
          .bytes = kSectorBytes,
          .lost = is_lost(*copyset, sector),
          .awaited = awaited(*copyset, sector)};
      // Without a leader, a replica reports only whom it awaits.
      const bool is_wanted = copyset->is_led_here() && visits < kLayerVisitsMax;
      if (!is_wanted && !awaits_another(status.ranges, range)) continue;
      for (const VolumeId reader : readers_of(store_, *copyset, place, number, visits)) {
        const Layer* top = copyset->layers.named(reader);
        const Layer* holder = copyset->layers.find(place.chunk.volume);
        range.volume = reader;
        range.inherited = top && holder && top->owner != holder->owner;
        add_range(status.ranges, range);
      }
    }
  }
  return status;
}

// ---- checkpoints

void UnreadableSectors::encode(base::Writer& writer) const {
  Blocks blocks = remembered_;
  for (const auto& [place, block] : blocks_) {
    if (blocks.size() >= kRememberedBlocksMax) break;
    blocks.emplace_back(place, known(place));
  }
  for (const auto& [place, mask] : blocks) {
    writer.put(place.copyset);
    writer.put(place.chunk.volume);
    writer.put(place.chunk.chunk);
    writer.put(place.block);
    writer.put(mask);
  }
}

void UnreadableSectors::decode(base::Reader& reader) {
  while (reader.ok() && reader.left() != 0 && remembered_.size() < kRememberedBlocksMax) {
    BlockPlace place;
    place.copyset = reader.get<CopysetId>();
    place.chunk.volume = reader.get<VolumeId>();
    place.chunk.chunk = reader.get<uint32_t>();
    place.block = reader.get<uint16_t>();
    const auto mask = reader.get<uint16_t>();
    if (reader.ok() && place.block < kBlocksPerChunk) remembered_.emplace_back(place, mask);
  }
}

}  // namespace curve::copyset
