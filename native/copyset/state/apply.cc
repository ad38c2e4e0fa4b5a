#include "native/copyset/state/apply.h"

#include <cstring>
#include <vector>

#include "native/base/mutant.h"
#include "native/copyset/state/payload_blocks.h"

namespace curve::copyset {

namespace {

void apply_write(Copyset& copyset, const replica::Entry& entry, const RangeCommand& range) {
  const ChunkKey chunk = range.chunk_key();
  if (!entry.is_external()) {
    return copyset.overlay.write(chunk, range.first_sector, entry.sector_crcs,
                                 entry.payload_position, entry.index,
                                 copyset.layers.is_layered(chunk.volume));
  }
  const auto blocks = decode_payload_blocks(entry.annotation);
  for (uint32_t i = 0; blocks && i < blocks->count; ++i) {
    copyset.overlay.place(
        chunk, range.first_block() + i,
        std::span(entry.sector_crcs).subspan(i * size_t{kSectorsPerBlock}, kSectorsPerBlock),
        blocks->blocks[i], entry.index);
  }
}

Applied apply_range(Copyset& copyset, const replica::Entry& entry) {
  const auto range = decode_range(entry.head);
  if (!range) return {Code::kInvalid};
  const bool write = range->type == CommandType::kWrite;
  if (write && entry.sector_crcs.size() != range->sectors) return {Code::kInvalid};
  // The leader checked the epoch when it accepted the write, but a fence may have entered the log
  // before it. Nothing that is ordered behind a fence may change the volume (R12).
  Code fenced = Code::kOk;
  if (!range->restores)
    fenced = copyset.fences.check(range->volume, range->epoch);
  else if (copyset.is_dropped(range->chunk_key().volume))
    fenced = Code::kFenced;
  if (fenced != Code::kOk && !CURVE_MUTANT("r12_fence_at_acceptance_only")) return {fenced};
  // Likewise, nothing that is ordered behind a cut may change the snapshot (R15).
  if (const Code code = range->restores ? Code::kOk : copyset.layers.admits(*range);
      code != Code::kOk)
    return {code};
  if (write) {
    apply_write(copyset, entry, *range);
  } else {
    copyset.overlay.zero(range->chunk_key(), range->first_sector, range->sectors, entry.index,
                         range->type == CommandType::kHole);
  }
  if (range->upper != 0 && !copyset.is_dropped(range->upper))
    copyset.overlay.zero(range->upper_key(), range->first_sector, range->sectors, entry.index);
  copyset.layer_moves += range->upper != 0 || range->restores;
  return {Code::kOk, write && range->upper == 0 ? Applied::Effect::kNone : Applied::Effect::kZeroed,
          write && !range->restores ? range->volume : 0};
}

// Follows each change of the table.
Applied drop_layers(Copyset& copyset, Code code) {
  const std::vector<LayerId> dropped = copyset.layers.take_dropped();
  if (dropped.empty()) return {code};
  ++copyset.layer_moves;
  for (const LayerId layer : dropped) {
    copyset.overlay.drop_volume(layer);
    copyset.dropped_layers.push_back(layer);
  }
  return {code, Applied::Effect::kLayersDropped};
}

Code change_names(Copyset& copyset, std::span<const std::byte> head) {
  if (head.size() % sizeof(NameCommand) != 0) return Code::kInvalid;
  std::vector<NameCommand> commands(head.size() / sizeof(NameCommand));
  std::memcpy(commands.data(), head.data(), head.size());
  if (commands[0].type == CommandType::kCut) return copyset.layers.cut(commands, copyset.fences);
  if (commands.size() != 1) return Code::kInvalid;
  return commands[0].type == CommandType::kLoad
             ? copyset.layers.load(commands[0], copyset.fences)
             : copyset.layers.branch(commands[0], copyset.fences);
}

Applied apply_fence(Copyset& copyset, const replica::Entry& entry) {
  const auto change = decode_fence(entry.head);
  if (!change) return {Code::kInvalid};
  const FenceCommand& fence = change->command;
  const bool deletes = fence.type == CommandType::kDeleteVolume;
  if (!deletes && copyset.is_closed(fence.volume) && !CURVE_MUTANT("r12_fence_of_a_closed_id"))
    return {Code::kBusy};
  copyset.fences.raise(fence.volume, fence.floor, fence.ceiling, change->revoked);
  if (!deletes) return {};
  copyset.layers.remove_name(fence.volume);
  return drop_layers(copyset, Code::kOk);
}

bool is_unknown(const Copyset& copyset, VolumeId id) {
  return !copyset.layers.named(id) && !copyset.fences.has_record(id);
}

Applied apply_ids(Copyset& copyset, const replica::Entry& entry) {
  const auto change = decode_ids(entry.head);
  if (!change) return {Code::kInvalid};
  const IdCommand& command = change->command;
  if (is_deletion(command.type)) {
    for (const VolumeId id : change->dead) {
      copyset.fences.retire(id, command.version, command.type == CommandType::kRetire);
      copyset.layers.remove_name(id);
    }
    return drop_layers(copyset, Code::kOk);
  }
  // An older state may take an id for live that this copyset has deleted since (R12).
  if (command.version < copyset.fences.horizon().version && !CURVE_MUTANT("r12_late_enrollment"))
    return {Code::kBusy};
  for (const VolumeId id : change->live)
    if (is_unknown(copyset, id)) copyset.fences.raise(id, 0, 0, {});
  if (command.type == CommandType::kPrune && !CURVE_MUTANT("r8_tombstones_stay")) {
    copyset.fences.prune(command.version, change->dead, command.listed_through);
    copyset.dropped_through = entry.index;
  }
  return {};
}

}  // namespace

Applied apply_entry(Copyset& copyset, const replica::Entry& entry) {
  if (entry.type != raft::EntryType::kData) return {};
  const auto type = command_type(entry.head);
  if (!type) return {Code::kInvalid, Applied::Effect::kUnknown};
  switch (*type) {
    case CommandType::kWrite:
    case CommandType::kZero:
    case CommandType::kLayerWrite:
    case CommandType::kLayerZero:
    case CommandType::kHole:
      return apply_range(copyset, entry);
    case CommandType::kCut:
    case CommandType::kBranch:
    case CommandType::kLoad:
      return drop_layers(copyset, change_names(copyset, entry.head));
    case CommandType::kJoinDown:
    case CommandType::kJoinUp:
    case CommandType::kDetach:
      if (const auto command = decode_command<ChainCommand>(entry.head))
        return drop_layers(copyset, copyset.layers.change_chain(*command));
      break;
    case CommandType::kFence:
    case CommandType::kDeleteVolume:
      return apply_fence(copyset, entry);
    case CommandType::kEnroll:
    case CommandType::kRetire:
    case CommandType::kSweep:
    case CommandType::kPrune:
      return apply_ids(copyset, entry);
    case CommandType::kDigest:
      if (!decode_command<DigestCommand>(entry.head)) break;
      return {Code::kOk, Applied::Effect::kDigestWanted};
  }
  return {Code::kInvalid};
}

void follow_moved_entry(Copyset& copyset, const replica::Entry& entry) {
  const auto range = decode_range(entry.head);
  if (!range || range->type != CommandType::kWrite || entry.is_external()) return;
  copyset.overlay.moved(range->chunk_key(), range->first_sector, range->sectors,
                        entry.payload_position, entry.index);
}

void raise_fences(Fences& fences, std::span<const std::byte> head) {
  const auto type = command_type(head);
  if (type == CommandType::kFence || type == CommandType::kDeleteVolume) {
    if (const auto change = decode_fence(head)) {
      const FenceCommand& fence = change->command;
      fences.raise(fence.volume, fence.floor, fence.ceiling, change->revoked);
    }
  } else if (const auto change = type && is_deletion(*type) ? decode_ids(head) : std::nullopt) {
    for (const VolumeId id : change->dead) fences.retire(id, change->command.version, true);
  }
}

uint64_t record_growth_bytes(const Copyset& copyset, std::span<const std::byte> head) {
  const auto type = command_type(head);
  const Fences& fences = copyset.fences;
  uint64_t bytes = 0;
  if (type == CommandType::kFence || type == CommandType::kDeleteVolume) {
    if (const auto change = decode_fence(head))
      bytes = fences.growth_bytes(change->command.volume, change->command.floor, change->revoked);
  } else if (type == CommandType::kCut || type == CommandType::kBranch ||
             type == CommandType::kLoad) {
    for (base::Reader reader(head); reader.left() != 0;) {
      const auto command = reader.get<NameCommand>();
      const Layer* present = copyset.layers.named(command.volume);
      if (!present || present->serial < command.serial) bytes += 2 * Layers::kEncodedBytes;
    }
  } else if (const auto change = type && needs_pruning(*type) ? decode_ids(head) : std::nullopt) {
    for (const VolumeId id : change->live)
      if (is_unknown(copyset, id)) bytes += Fences::kChargedBytes;
    if (type == CommandType::kRetire) bytes += change->dead.size() * Tombstones::kIdBytesMax;
  }
  return bytes;
}

}  // namespace curve::copyset
