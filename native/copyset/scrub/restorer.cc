#include "native/copyset/scrub/restorer.h"

#include <array>
#include <cstring>

#include "native/base/log.h"
#include "native/copyset/sectors/lookup.h"

namespace curve::copyset {

bool Restorer::is_backfilled(CopysetId copyset) const {
  replica::ReplicaGroup* group = store_.replica.find(copyset);
  return group != nullptr && group->raft().syncing();
}

// If the overlay has part of the block, an interrupted flush may have written that part in place,
// with checksums that no page has yet. That is no corruption (R5).
bool Restorer::repair_block(CopysetId copyset, const ChunkKey& chunk, uint16_t block) {
  const uint16_t written = store_.chunks.block_state(copyset, chunk, block).written;
  if (!written || !is_worth_reading(copyset, chunk.volume)) return false;
  repair_.want({.copyset = copyset, .chunk = chunk, .block = block, .mask = written});
  return !copysets_.find(copyset)->overlay.has_block(chunk, block);
}

// Reads the block through Repair, which verifies it, and appends it like any other write.
void Restorer::restore_block(CopysetId id, const ChunkKey& chunk, uint16_t block) {
  struct Content {
    base::Buffer bytes;
    std::array<uint32_t, kSectorsPerBlock> crcs{};
  };
  auto content = std::make_shared<Content>();
  content->bytes = store_.pool.take(kBlockBytes);
  repair_.want({.copyset = id,
                .chunk = chunk,
                .block = block,
                .mask = 0xffff,
                .into = content->bytes.data(),
                .crcs = content->crcs.data(),
                .done = [this, id, chunk, block, content](bool ok) {
                  Copyset* copyset = copysets_.find(id);
                  if (!ok || repair_.stopped() || !copyset) return;
                  propose_restore(*copyset, chunk, block, content->bytes.bytes().first(kBlockBytes),
                                  content->crcs);
                }});
}

// Among the entries that are appended and not yet applied.
bool Restorer::change_is_coming(Copyset& copyset, const ChunkKey& chunk, uint16_t block) const {
  const Index last = copyset.raft().last_index();
  for (Index index = copyset.applied + 1; index <= last; ++index) {
    const replica::Entry* entry = store_.replica.entry_at(*copyset.group, index);
    if (!entry) return true;
    if (entry->type != raft::EntryType::kData) continue;
    const auto type = command_type(entry->head);
    if (type == CommandType::kDeleteVolume) return true;
    if (type != CommandType::kWrite && type != CommandType::kZero) continue;
    const auto range = decode_range(entry->head);
    if (!range || ChunkKey{range->volume, range->chunk} != chunk) continue;
    const uint32_t first = range->first_sector / kSectorsPerBlock;
    const uint32_t end = (range->first_sector + range->sectors - 1) / kSectorsPerBlock;
    if (block >= first && block <= end) return true;
  }
  return false;
}

void Restorer::propose_restore(Copyset& copyset, const ChunkKey& chunk, uint16_t block,
                               std::span<const std::byte> content, std::span<const uint32_t> crcs) {
  if (!copyset.is_led_here()) return;
  // R11, R14: nothing that was appended since may be overtaken; the next pass looks again.
  if (merges_.is_locked(copyset, chunk) || change_is_coming(copyset, chunk, block)) return;
  const uint32_t first = block * kSectorsPerBlock;
  for (uint32_t s = 0; s < kSectorsPerBlock;) {
    const SectorState sector = sector_state(store_, copyset, chunk, first + s);
    if (sector.crc != crcs[s]) return;  // changed meanwhile
    uint32_t end = s + 1;
    while (end < kSectorsPerBlock &&
           sector_state(store_, copyset, chunk, first + end).written == sector.written &&
           sector_state(store_, copyset, chunk, first + end).crc == crcs[end])
      ++end;
    RangeCommand command;
    command.type = sector.written ? CommandType::kWrite : CommandType::kZero;
    command.restores = 1;
    command.volume = chunk.volume;
    command.chunk = chunk.chunk;
    command.first_sector = first + s;
    command.sectors = end - s;
    const uint64_t bytes = sector.written ? (end - s) * uint64_t{kSectorBytes} : 0;
    if (store_.replica.may_propose(*copyset.group, bytes, sizeof(command)) != Code::kOk) return;
    uint32_t new_blocks = 0;
    if (sector.written &&
        reservations_.reserve_as_leader(copyset, command, new_blocks) != SpaceVerdict::kOk) {
      return;
    }
    replica::EntryRef entry = store_.replica.take_entry();
    const auto head = wire::body_bytes(command);
    entry->head.assign(head.begin(), head.end());
    if (sector.written) {
      const auto part = content.subspan(s * static_cast<size_t>(kSectorBytes), bytes);
      entry->payload = store_.pool.take(part.size());
      std::memcpy(entry->payload.data(), part.data(), part.size());
      entry->sector_crcs.assign(crcs.begin() + s, crcs.begin() + end);
    }
    store_.replica.propose(*copyset.group, entry);
    reservations_.proposed(copyset, command, entry->index, new_blocks);
    s = end;
  }
  ++store_.counters.blocks_restored;
  base::log(base::LogLevel::kWarning, "block_restored",
            {{"copyset", copyset.id},
             {"volume", chunk.volume},
             {"chunk", uint64_t{chunk.chunk}},
             {"block", uint64_t{block}}});
}

}  // namespace curve::copyset
