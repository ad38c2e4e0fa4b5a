#include "native/copyset/scrub/restorer.h"

#include <array>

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
  ++reading_;
  repair_.want({.copyset = id,
                .chunk = chunk,
                .block = block,
                .mask = 0xffff,
                .into = content->bytes.data(),
                .crcs = content->crcs.data(),
                .done = [this, id, chunk, block, content](bool ok) {
                  --reading_;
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
    if (const auto type = command_type(entry->head); type && is_deletion(*type)) return true;
    const auto range = decode_range(entry->head);
    if (range && range->changes(chunk) && range->mask_in(block) != 0) return true;
  }
  return false;
}

void Restorer::propose_restore(Copyset& copyset, const ChunkKey& chunk, uint16_t block,
                               std::span<const std::byte> content, std::span<const uint32_t> crcs) {
  if (!copyset.is_led_here()) return;
  // R11, R14: nothing that was appended since may be overtaken; Reconciler tries again.
  if (merges_.is_locked(copyset, chunk) || change_is_coming(copyset, chunk, block)) return;
  const uint32_t first = block * kSectorsPerBlock;
  for (uint32_t s = 0; s < kSectorsPerBlock; ++s)
    if (sector_state(store_, copyset, chunk, first + s).crc != crcs[s])
      return;  // changed meanwhile
  const auto restore = [&](CommandType type, uint16_t mask) {
    return each_run(mask, [&](uint32_t s, uint32_t count) {
      const RangeCommand command{.type = type,
                                 .restores = 1,
                                 .chunk = chunk.chunk,
                                 .volume = chunk.volume,
                                 .first_sector = first + s,
                                 .sectors = count};
      const size_t bytes = payload_bytes(command);
      uint32_t new_blocks = 0;
      if (store_.replica.may_propose(*copyset.group, bytes, sizeof command) != Code::kOk ||
          reservations_.reserve_as_leader(copyset, command, new_blocks) != SpaceVerdict::kOk)
        return false;
      reservations_.append(copyset, command, new_blocks,
                           copy_of(store_.pool, content.subspan(s * size_t{kSectorBytes}, bytes)),
                           crcs.subspan(s, count), nullptr);
      return true;
    });
  };
  // A sector that the layer does not cover must not become a hole, which would hide the parent.
  const chunkstore::Coverage has = coverage_of(store_, copyset, chunk, block);
  const bool hides = CURVE_MUTANT("r15_restore_hides_the_parent");
  if (!restore(CommandType::kWrite, has.data) || !restore(CommandType::kHole, has.holes) ||
      !restore(hides ? CommandType::kHole : CommandType::kZero, static_cast<uint16_t>(~has.all())))
    return;
  ++store_.counters.blocks_restored;
  base::log(base::LogLevel::kWarning, "block_restored",
            {{"copyset", copyset.id},
             {"volume", chunk.volume},
             {"chunk", uint64_t{chunk.chunk}},
             {"block", uint64_t{block}}});
}

}  // namespace curve::copyset
