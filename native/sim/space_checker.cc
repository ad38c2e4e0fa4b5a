#include "native/sim/space_checker.h"

#include <algorithm>
#include <map>
#include <set>

#include "native/raft/config.h"
#include "native/raft/quorum.h"

namespace curve::sim {

namespace {

constexpr uint64_t kSpaceLookNs = 5 * kMillisecond;
// A store whose data does not fit is believed to stay so for this long.
constexpr uint64_t kOverfullNs = 100 * kMillisecond;
constexpr uint64_t kRoundsPerPackingLook = 50;
// A leader may act on what a follower has reported so long ago.
constexpr uint64_t kReportAgeNs = kSecond;
// The largest write with its cells and its pages, and the rounding of those.
constexpr uint64_t kWriteBlocksMax = kIoBytesMax / kBlockBytes + 6;

uint64_t reserve_of(uint64_t all, uint32_t percent) {
  return percent == 0 ? 0 : std::max(all * percent / 100, all / 16);
}

}  // namespace

SpaceChecker::Data SpaceChecker::data_of(size_t number) {
  struct Block {
    int sectors = 0;
    bool is_whole = false, is_unflushed = false;
  };
  Data data;
  std::set<uint64_t> with_cells;
  uint64_t loose_sectors = 0;
  for (size_t index = 0; index < stores_.copysets().size(); ++index) {
    std::map<std::pair<ChunkKey, uint32_t>, Block> blocks;
    // A backfill brings layers that the replica's table does not know yet.
    replica::ReplicaGroup* group = stores_.replica(number, index);
    const bool knows_layers = !group || !group->raft().syncing();
    stores_.running(number)->server().visit_sectors(
        stores_.copyset_id(index),
        [&](const ChunkKey& chunk, uint32_t sector, copyset::StoreServer::SectorView view) {
          if (view.dropped && knows_layers) return;
          Block& block = blocks[{chunk, sector / kSectorsPerBlock}];
          ++block.sectors;
          if (view.packed)
            with_cells.insert(view.data_offset_bytes / kBlockBytes);
          else
            (view.data_offset_bytes != 0 ? block.is_whole : block.is_unflushed) = true;
        });
    for (const auto& [where, block] : blocks) {
      if (!block.is_whole && !block.is_unflushed) continue;
      // In other runs, a block's past decides whether it can be packed.
      const bool packs = plan_.load.scatters && block.sectors <= chunkstore::kCellsMax;
      data.blocks += !packs;
      data.unpacked += packs && block.is_whole;
      loose_sectors += packs ? static_cast<uint64_t>(block.sectors) : 0;
    }
  }
  data.blocks += with_cells.size() + loose_sectors / kSectorsPerBlock;
  return data;
}

void SpaceChecker::look_at(size_t number, uint64_t now_ns) {
  Looks& looks = looks_[number];
  if (!stores_.running(number) || now_ns < looks.overfull_until_ns) return;
  const copyset::ServerStatus status = stores_.running(number)->server().status(false);
  const uint32_t percent = stores_.reserve_percent(number);
  const uint64_t pages = status.pages_total - status.pages_free - status.pages_pending_free;
  if (StoreNodes::has_fixed_map(number) &&
      pages + reserve_of(status.pages_total, percent) + kWriteBlocksMax > status.pages_total)
    looks.overfull_until_ns = now_ns + kOverfullNs;
  const uint64_t overhead = reserve_of(status.blocks_total, percent) + status.blocks_headroom +
                            status.blocks_of_map + kWriteBlocksMax;
  const bool looks_at_packing = plan_.load.scatters && rounds_ % kRoundsPerPackingLook == 0;
  // A count is expensive, and pointless while the store has even that much free.
  if (status.blocks_used + overhead <= status.blocks_total && !looks_at_packing) return;
  const Data data = data_of(number);
  if (data.unpacked != 0) {
    verdict_.fail("R8 packing", "store " + std::to_string(number) + " spends a whole block on " +
                                    std::to_string(data.unpacked) + " blocks with few sectors");
  }
  looks.needed_blocks = data.blocks + overhead;
  looks.total_blocks = status.blocks_total;
  if (looks.needed_blocks > looks.total_blocks) looks.overfull_until_ns = now_ns + kOverfullNs;
}

void SpaceChecker::watch() {
  World& world = verdict_.world();
  ++rounds_;
  for (size_t number = 0; number < stores_.count(); ++number) look_at(number, world.now_ns());
  world.after(kSpaceLookNs, [this] { watch(); });
}

// A forced reconfiguration leaves fewer than the pool has replicas.
size_t SpaceChecker::fewest_voters() {
  size_t fewest = plan_.replicas;
  for (size_t number = 0; number < stores_.count(); ++number) {
    for (size_t index = 0; index < stores_.copysets().size(); ++index) {
      replica::ReplicaGroup* group = stores_.replica(number, index);
      if (group && group->is_leader())
        fewest = std::min<size_t>(fewest, raft::voters_in(group->raft().config()));
    }
  }
  return fewest;
}

// A write fails at once only if no majority could store it. After a wait it may also fail because a
// full store has to stand in for one that is away.
void SpaceChecker::refused(const std::string& client, uint64_t begin_ns) {
  const uint64_t now = verdict_.world().now_ns();
  const uint64_t age_ns = kReportAgeNs + (plan_.faults.stops_clocks ? plan_.faults.down_ns_max : 0);
  size_t overfull = 0;
  std::string needs;
  for (size_t number = 0; number < stores_.count(); ++number) {
    look_at(number, now);
    const Looks& looks = looks_[number];
    overfull += looks.overfull_until_ns != 0 && looks.overfull_until_ns + age_ns >= begin_ns;
    needs += ", store " + std::to_string(number) + " needs " + std::to_string(looks.needed_blocks) +
             " of " + std::to_string(looks.total_blocks) + " blocks";
  }
  const bool has_waited = now - begin_ns >= plan_.client.space_wait_ns / 32;
  const size_t voters = fewest_voters();
  if (overfull > (has_waited ? 0 : voters - raft::quorum_of(voters))) return;
  verdict_.fail("R8 ENOSPC", client + " got ENOSPC after " +
                                 std::to_string((now - begin_ns) / kMillisecond) +
                                 " ms, although the data fits" + needs);
}

}  // namespace curve::sim
