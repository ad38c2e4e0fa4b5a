// Heads of log entries of a copyset (docs/formats/wal.md, "Entries of a copyset"). Logical: no
// place on any disk (R4). Fixed structs, little-endian; a head that does not decode is damage. Any
// thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <optional>
#include <span>
#include <vector>

#include "native/base/bytes.h"
#include "native/base/types.h"

namespace curve::copyset {

enum class CommandType : uint8_t {
  kWrite = 1,
  kZero = 2,
  kFence = 3,
  kDeleteVolume = 4,
  kDigest = 5,  // changes nothing: every replica says what the chunk holds at this index (scrub/)
  // These need kFeatureLayers.
  kLayerWrite = 6,  // the long forms of kWrite and kZero, which decode_range() returns as those
  kLayerZero = 7,
  kHole = 8,
  kCut = 9,  // this one and the following change the table of layers (layers.h)
  kBranch = 10,
  kJoinDown = 11,
  kJoinUp = 12,
  kDetach = 13,
  kLoad = 14,  // needs kFeatureLoading too
  // These need kFeaturePruning, and have an IdCommand.
  kEnroll = 15,  // the live ids get a record, so that they are not closed (fences.h)
  kRetire = 16,  // deletes the dead ids, and leaves tombstones
  kSweep = 17,   // likewise, but leaves a tombstone only in place of a fence
  kPrune = 18,   // enrolls the live ids, and drops the tombstones of all but the dead ids
};

// A layer is what ChunkKey::volume names. Its id is the id of the volume that began with it, or a
// serial of the metaserver with this bit set.
using LayerId = uint64_t;
inline constexpr LayerId kNewLayerBit = LayerId{1} << 63;

// The sectors of a range that lie in one block of their chunk.
inline uint16_t mask_in_block(uint32_t first, uint32_t sectors, uint32_t block) {
  const uint32_t begin = std::max(first, block * kSectorsPerBlock);
  const uint32_t end = std::min(first + sectors, (block + 1) * kSectorsPerBlock);
  if (begin >= end) return 0;
  return static_cast<uint16_t>(((1u << (end - begin)) - 1) << (begin % kSectorsPerBlock));
}

// kWrite: `sectors` sectors of payload from `first_sector` on. kZero: the layer forgets the range,
// and space may be given back. kHole: likewise, and the range hides the layers below.
struct RangeCommand {
  CommandType type = CommandType::kWrite;
  // 1: the leader writes what the copyset holds already, to mend a replica or to move it to another
  // layer. No attachment sent it, so `volume` names the layer, and only a dropped layer refuses it.
  uint8_t restores = 0;
  uint8_t reserved[2] = {};
  uint32_t chunk = 0;
  VolumeId volume = 0;
  Epoch epoch = 0;            // R12: checked again when applied
  uint32_t first_sector = 0;  // in the chunk
  uint32_t sectors = 0;
  // The short form ends here.
  LayerId layer = 0;  // 0: the layer that has the volume's id
  LayerId upper = 0;  // not 0: this child of the layer forgets the range in the same step

  ChunkKey chunk_key() const { return {layer ? layer : volume, chunk}; }
  ChunkKey upper_key() const { return {upper, chunk}; }
  bool changes(const ChunkKey& key) const {
    return key == chunk_key() || (upper != 0 && key == upper_key());
  }
  uint16_t mask_in(uint32_t block) const { return mask_in_block(first_sector, sectors, block); }
  uint32_t first_block() const { return first_sector / kSectorsPerBlock; }
  uint32_t last_block() const { return (first_sector + sectors - 1) / kSectorsPerBlock; }
};
static_assert(sizeof(RangeCommand) == 48);
inline constexpr size_t kShortRangeBytes = 32;

inline size_t payload_bytes(const RangeCommand& range) {
  return range.type == CommandType::kWrite ? range.sectors * size_t{kSectorBytes} : 0;
}

// kFence: then `revoked` x u64. kDeleteVolume: floor and ceiling at infinity, nothing revoked.
struct FenceCommand {
  CommandType type = CommandType::kFence;
  uint8_t reserved[3] = {};
  uint32_t revoked = 0;
  VolumeId volume = 0;
  Epoch floor = 0;
  Epoch ceiling = 0;
};
static_assert(sizeof(FenceCommand) == 32);

struct DigestCommand {
  CommandType type = CommandType::kDigest;
  uint8_t verify = 0;        // 1: and reads it from its device
  uint8_t counts_empty = 0;  // 1: an answer about an empty chunk may end with their number (u32)
  uint8_t reserved = 0;
  uint32_t chunk = 0;
  VolumeId volume = 0;
  uint64_t id = 0;  // of the comparison, at the store that asks
  StoreId asker;
};
static_assert(sizeof(DigestCommand) == 40);

// kCut: one or more of these. kBranch: one, where `snapshot` may be 0. kLoad: one, where
// `snapshot` is the hidden volume that writes the base.
struct NameCommand {
  CommandType type = CommandType::kCut;
  uint8_t reserved[3] = {};
  uint32_t base_chunks = 0;  // of kLoad
  VolumeId volume = 0;
  VolumeId snapshot = 0;
  uint64_t serial = 0;  // of the volume's new head
};
static_assert(sizeof(NameCommand) == 32);

// kJoinDown: the child is empty, and the parent takes its place. kJoinUp: the parent is empty, and
// leaves the chain. kDetach: the child has all that it read through its parent.
struct ChainCommand {
  CommandType type = CommandType::kJoinDown;
  uint8_t reserved[7] = {};
  LayerId child = 0, parent = 0;
};
static_assert(sizeof(ChainCommand) == 24);

// Followed by `live` ids, and then by dead ids up to the end of the head. The metaservers' state of
// `version` has the former, and has deleted the latter.
struct IdCommand {
  CommandType type = CommandType::kEnroll;
  uint8_t reserved[3] = {};
  uint32_t live = 0;
  uint64_t version = 0;
  VolumeId listed_through = 0;  // of kPrune; see Horizon
};
static_assert(sizeof(IdCommand) == 24);

template <class T>
std::optional<T> decode_command(std::span<const std::byte> head) {
  if (head.size() < sizeof(T)) return std::nullopt;
  T out;
  std::memcpy(&out, head.data(), sizeof(T));
  return out;
}

inline std::optional<CommandType> command_type(std::span<const std::byte> head) {
  if (head.empty()) return std::nullopt;
  const auto type = static_cast<CommandType>(head[0]);
  if (type < CommandType::kWrite || type > CommandType::kPrune) return std::nullopt;
  return type;
}

inline bool needs_pruning(CommandType type) { return type >= CommandType::kEnroll; }
inline bool needs_layers(CommandType type) {
  return type >= CommandType::kLayerWrite && !needs_pruning(type);
}
inline bool is_deletion(CommandType type) {
  return type == CommandType::kDeleteVolume || type == CommandType::kRetire ||
         type == CommandType::kSweep;
}

// Volumes without snapshots keep the short form, which every release reads.
inline void encode_range(RangeCommand command, std::vector<std::byte>& head) {
  const bool is_long = command.type == CommandType::kHole || command.layer != 0 ||
                       command.upper != 0 || (command.restores && (command.volume & kNewLayerBit));
  if (is_long && command.type == CommandType::kWrite) command.type = CommandType::kLayerWrite;
  if (is_long && command.type == CommandType::kZero) command.type = CommandType::kLayerZero;
  const auto bytes = std::as_bytes(std::span(&command, 1));
  head.assign(bytes.begin(), is_long ? bytes.end() : bytes.begin() + kShortRangeBytes);
}

// A kWrite, kZero or kHole whose range lies in its chunk. Nothing for any other head.
inline std::optional<RangeCommand> decode_range(std::span<const std::byte> head) {
  const auto type = command_type(head);
  const bool is_short = type == CommandType::kWrite || type == CommandType::kZero;
  const bool is_long = type >= CommandType::kLayerWrite && type <= CommandType::kHole;
  if (!(is_short && head.size() >= kShortRangeBytes) &&
      !(is_long && head.size() == sizeof(RangeCommand)))
    return std::nullopt;
  RangeCommand command;
  std::memcpy(static_cast<void*>(&command), head.data(), is_long ? head.size() : kShortRangeBytes);
  if (type == CommandType::kLayerWrite) command.type = CommandType::kWrite;
  if (type == CommandType::kLayerZero) command.type = CommandType::kZero;
  if (command.sectors == 0 || command.first_sector >= kSectorsPerChunk ||
      command.sectors > kSectorsPerChunk - command.first_sector) {
    return std::nullopt;
  }
  return command;
}

struct FenceChange {
  FenceCommand command;
  std::vector<Epoch> revoked = {};
};

// Of a kFence or kDeleteVolume.
inline std::optional<FenceChange> decode_fence(std::span<const std::byte> head) {
  base::Reader reader(head);
  FenceChange change{reader.get<FenceCommand>()};
  if (!reader.ok() || reader.left() != change.command.revoked * sizeof(Epoch)) return std::nullopt;
  while (reader.left() != 0) change.revoked.push_back(reader.get<Epoch>());
  if (change.command.type == CommandType::kDeleteVolume) change.command.floor = UINT64_MAX;
  return change;
}

struct IdChange {
  IdCommand command;
  std::vector<VolumeId> live = {}, dead = {};
};

inline std::vector<std::byte> encode_ids(IdChange change) {
  std::vector<std::byte> head;
  base::Writer writer(head);
  change.command.live = static_cast<uint32_t>(change.live.size());
  writer.put(change.command);
  for (const VolumeId id : change.live) writer.put(id);
  for (const VolumeId id : change.dead) writer.put(id);
  return head;
}

inline std::optional<IdChange> decode_ids(std::span<const std::byte> head) {
  base::Reader reader(head);
  IdChange change{reader.get<IdCommand>()};
  while (reader.left() != 0) {
    const auto id = reader.get<VolumeId>();
    if (id == 0 || id >= kNewLayerBit) return std::nullopt;
    (change.live.size() < change.command.live ? change.live : change.dead).push_back(id);
  }
  if (change.command.version == 0 || change.live.size() != change.command.live) return std::nullopt;
  return change;
}

}  // namespace curve::copyset
