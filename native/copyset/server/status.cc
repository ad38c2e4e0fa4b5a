// The calls of StoreServer that only report: its status, and the consistency checks for tests.
#include <array>
#include <bit>
#include <set>

#include "native/copyset/layers/census.h"
#include "native/copyset/layers/description.h"
#include "native/copyset/layers/usage.h"
#include "native/copyset/sectors/lookup.h"
#include "native/copyset/server/parts.h"
#include "native/raft/config.h"

namespace curve::copyset {

namespace {

// Counts whatever runs out first: blocks or pages. A map that can grow runs out first only if its
// pages hold little more than a packed block each.
uint64_t space_of(uint64_t blocks, uint64_t pages, const chunkstore::Usage& usage) {
  const bool pages_count = usage.fixed_map || pages > usage.pages_max / 16;
  if (!pages_count || CURVE_MUTANT("r8_pages_do_not_count")) return blocks;
  return std::max(blocks, pages * usage.blocks_total / usage.pages_max);
}

// The blocks for which the chunk store or the overlay has anything.
std::set<std::pair<ChunkKey, uint32_t>> known_blocks(const Store& store, const Copyset& copyset) {
  std::set<std::pair<ChunkKey, uint32_t>> blocks;
  chunkstore::PageId at = before_first_page(copyset.id);
  while (auto next = store.chunks.next_page(copyset.id, at)) {
    at = *next;
    for (uint64_t left = store.chunks.covered_in_page(at); left != 0; left &= left - 1)
      blocks.emplace(at.chunk, at.page * chunkstore::kBlocksPerPage +
                                   static_cast<uint32_t>(std::countr_zero(left)));
  }
  copyset.overlay.visit_blocks(
      [&](const ChunkKey& chunk, uint32_t block) { blocks.emplace(chunk, block); });
  return blocks;
}

}  // namespace

uint64_t StoreServer::mapped_blocks(VolumeId volume, bool with_unflushed) const {
  uint64_t blocks = 0;
  for (const auto& [id, copyset] : parts_->copysets)
    blocks += blocks_of(parts_->store, *copyset, volume, with_unflushed);
  return blocks;
}

bool StoreServer::count_space(CopysetId id, SpaceCensus& census) const {
  const Copyset* copyset = parts_->copysets.find(id);
  if (!copyset) return false;
  census.step(parts_->store, *copyset);
  const chunkstore::ChunkStore& chunks = *parts_->chunks;
  census.used_blocks = space_of(chunks.mapped_blocks(id), chunks.pages_of(id), chunks.usage()) +
                       parts_->space.reservations.reserved_blocks(*copyset);
  return true;
}

std::optional<std::vector<LayerName>> StoreServer::layer_names(CopysetId id) const {
  const Copyset* copyset = parts_->layer_orders.find_current(id);
  if (!copyset) return std::nullopt;
  std::vector<LayerName> names;
  for (const auto& [layer_id, layer] : copyset->layers.all())
    if (layer.name != 0) names.push_back({layer.name, layer.is_snapshot(), layer.serial});
  return names;
}

std::optional<FreedSpace> StoreServer::freed_space(CopysetId id, VolumeId snapshot,
                                                   uint32_t from_chunk) const {
  const Copyset* copyset = parts_->layer_orders.find_current(id);
  if (!copyset) return std::nullopt;
  return freed_by_deleting(parts_->store, *copyset, snapshot, from_chunk);
}

std::optional<CopysetDescription> StoreServer::describe(CopysetId id, uint64_t from_id) const {
  const Copyset* copyset = parts_->layer_orders.find_current(id);
  if (!copyset) return std::nullopt;
  return describe_copyset(parts_->store, *copyset, from_id);
}

ServerStatus StoreServer::status(bool with_copysets) const {
  const Parts& parts = *parts_;
  ServerStatus out;
  out.store = parts.identity.id;
  out.cluster = parts.chunks->cluster_id();
  out.incarnation = parts.identity.incarnation;
  out.reverted_at_ns = parts.replica.witness().reverted_at_ns();
  const chunkstore::Usage usage = parts.chunks->usage();
  out.direct_io = parts.chunks->direct_io();
  out.io_path = parts.chunks->io_path();
  out.pages_lost = parts.chunks->pages_lost();
  out.scrub = parts.scrubber.status();
  out.unreadable = parts.repair.unreadable().status();
  out.blocks_total = usage.blocks_total;
  out.blocks_free = usage.blocks_free;
  out.blocks_reserved = usage.blocks_reserved - parts.space.headroom.blocks();
  out.blocks_pending_free = usage.blocks_pending_free + parts.direct_writes.unmapped_blocks();
  out.pages_total = usage.pages_total;
  out.pages_free = usage.pages_free;
  out.pages_pending_free = usage.pages_pending_free;
  out.blocks_of_map = usage.blocks_of_map;
  out.blocks_headroom = parts.space.headroom.blocks();
  out.blocks_used = space_of(out.blocks_total - out.blocks_free - out.blocks_pending_free,
                             out.pages_total - out.pages_free - out.pages_pending_free, usage);
  out.full = parts.space.local.lacks_space();
  out.wal_capacity_bytes = parts.wal->capacity_bytes();
  out.wal_used_bytes = parts.wal->used_bytes();
  out.wal_undrained_bytes = parts.flusher.unflushed_bytes();
  out.overlay_blocks = parts.copysets.overlay_pool().used();
  out.fence_bytes = parts.space.fences.used_bytes();
  out.fence_bytes_max = parts.space.fences.bytes_max();
  out.annex_bytes = parts.chunks->annex_bytes();
  out.map_written_bytes = usage.map_written_bytes;
  out.map_read_bytes = usage.map_read_bytes;
  out.checksum_cache_used_bytes = usage.cache_bytes;
  out.checksum_hits = usage.checksum_hits;
  out.checksum_misses = usage.checksum_misses;
  out.delta_log_bytes = usage.log_bytes;
  out.longest_turn_ns = parts.turn_meter.longest_ns();
  out.polled_ns = parts.store.loop.polled_ns();
  out.features = parts.flusher.features();
  out.load_waits = parts_->frontend.load_waits().size();
  for (const auto& [id, copyset] : parts.copysets) {
    out.layers += copyset->layers.all().size();
    out.layers_to_merge += copyset->layers.mergeable().size();
  }
  out.wal_start_position = parts.wal->start_position();
  out.wal_head_position = parts.wal->head_position();
  out.wal_sequence = parts.wal->last_sequence();
  out.wal_torn_tail = parts.recovery.torn_tail;
  out.wal_damaged = parts.recovery.damaged;
  out.sessions = static_cast<uint32_t>(parts.frontend.sessions().size());
  out.counters = parts.counters;
  out.latency = parts.frontend.latency();
  out.latency.wal_append = parts.replica.append_latency();
  out.counters.wal_appends = parts.replica.appends();
  out.failure = parts.failure;
  out.unfitness = parts.fitness.status();
  out.growth_obstacle = parts.chunks->growth_obstacle();
  out.peers = parts.replica.peers();
  if (!with_copysets) return out;
  for (const auto& [id, group] : parts.replica.groups()) {
    raft::Group& raft = group->raft();
    CopysetStatus status{};
    status.copyset = id;
    status.role = raft.role();
    status.term = raft.term();
    status.leader = raft.leader();
    status.preferred = raft.config().preferred;
    status.first = raft.first_index();
    status.last = raft.last_index();
    status.commit = raft.commit();
    status.applied = raft.applied();
    status.damaged = raft.damaged();
    status.syncing = raft.syncing();
    status.contradicted = raft.contradicted();
    status.learner = !raft::is_voter(raft.config(), parts.identity.id);
    status.config_index = raft.config_index();
    status.config_settled = raft.config_settled();
    status.used_blocks =
        space_of(parts.chunks->mapped_blocks(id), parts.chunks->pages_of(id), usage);
    if (const Copyset* copyset = parts.copysets.find(id)) {
      status.used_blocks += parts.space.reservations.reserved_blocks(*copyset);
      status.blocked_ns = parts.space.full_stores.blocked_ns(*copyset);
      if (const BackfillTarget* target = parts.backfill_targets.find(*copyset)) {
        status.sync_bytes_done = target->bytes_done();
        status.sync_bytes_total = target->bytes_total();
      }
    }
    status.members.assign(raft.config().members.begin(),
                          raft.config().members.begin() + raft.config().count);
    if (group->is_leader()) status.progress = raft.progress();
    out.copysets.push_back(std::move(status));
  }
  return out;
}

Outcome StoreServer::check() const {
  uint64_t fence_bytes = 0;
  for (const auto& [id, copyset] : parts_->copysets)
    fence_bytes += copyset->fences.charged_bytes() + copyset->layers.encoded_bytes();
  if (fence_bytes != parts_->copysets.fence_bytes()) {
    return Error{Code::kCorrupt,
                 "fences take " + std::to_string(fence_bytes) + " bytes of a checkpoint, " +
                     std::to_string(parts_->copysets.fence_bytes()) + " were counted"};
  }
  return parts_->chunks->check();
}

Outcome StoreServer::check_reservations() const {
  for (const auto& [id, copyset] : parts_->copysets)
    if (Outcome checked = parts_->space.reservations.check(*copyset); !checked) return checked;
  return {};
}

bool StoreServer::has_lost_pages(CopysetId id) const { return parts_->chunks->has_lost_pages(id); }

uint64_t StoreServer::syncs_started() const { return parts_->counters.syncs_started; }

void StoreServer::visit_sectors(
    CopysetId id, const std::function<void(const ChunkKey&, uint32_t, SectorView)>& visit) const {
  const Copyset* known = parts_->copysets.find(id);
  if (!known) return;
  const Copyset& copyset = *known;
  for (const auto& [chunk, number] : known_blocks(parts_->store, copyset)) {
    const bool dropped = copyset.is_dropped(chunk.volume);
    const auto block = parts_->chunks->block_state(id, chunk, static_cast<uint16_t>(number));
    for (uint32_t sector = number * kSectorsPerBlock; sector < (number + 1) * kSectorsPerBlock;
         ++sector) {
      const OverlaySector found = copyset.overlay.find(chunk, sector);
      SectorView view{.dropped = dropped};
      if (found.present) {
        view.written = !found.zero;
        view.crc = found.crc;
      } else {
        view.written = block.physical && (block.written >> (sector % kSectorsPerBlock) & 1);
        view.crc = view.written ? parts_->chunks->checksum_for_checks(id, chunk, sector) : 0;
        view.packed = block.packed != 0;
        if (view.written)
          view.data_offset_bytes =
              parts_->chunks->offset_bytes(block.of(sector % kSectorsPerBlock));
      }
      if (view.written) visit(chunk, sector, view);
    }
  }
}

std::vector<std::byte> StoreServer::encode_fences(CopysetId id) const {
  std::vector<std::byte> bytes;
  base::Writer writer(bytes);
  if (const Copyset* copyset = parts_->copysets.find(id)) copyset->fences.encode(writer);
  return bytes;
}

std::vector<std::byte> StoreServer::encode_layers(CopysetId id) const {
  std::vector<std::byte> bytes;
  const Copyset* copyset = parts_->copysets.find(id);
  if (!copyset) return bytes;
  base::Writer writer(bytes);
  copyset->layers.encode(writer);
  for (const auto& [chunk, block] : known_blocks(parts_->store, *copyset)) {
    const uint16_t holes = coverage_of(parts_->store, *copyset, chunk, block).holes;
    if (holes != 0 && !copyset->is_dropped(chunk.volume))
      writer.put(std::array<uint64_t, 4>{chunk.volume, chunk.chunk, block, holes});
  }
  return bytes;
}

}  // namespace curve::copyset
