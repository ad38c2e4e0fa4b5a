#include "native/copyset/flush/checkpoint_records.h"

#include <algorithm>

#include "native/base/mutant.h"
#include "native/raft/config.h"

namespace curve::copyset {

namespace {

// Version 1 has no ranges of deleted volumes.
constexpr uint8_t kRecordVersion = 2, kRecordVersionMin = 1;
// The store's own record has this version once it has features. Older programs then refuse the
// whole checkpoint, so the records of copysets need no new version for their layers.
constexpr uint8_t kRecordVersionWithFeatures = 3;
// The records of copysets have this version while the tombstones fit only if they are packed. That
// needs no feature, because an older program would soon fail to write any checkpoint of the store.
constexpr uint8_t kRecordVersionPacked = 4;
constexpr CopysetId kStoreRecord = 0;  // no copyset has this id, because pool 0 is reserved

std::vector<std::byte> no_fences() {
  std::vector<std::byte> bytes;
  base::Writer writer(bytes);
  Fences().encode(writer);
  return bytes;
}

std::vector<std::byte> with_packed_tombstones(std::span<const std::byte> fences_and_layers) {
  base::Reader reader(fences_and_layers);
  Fences fences;
  fences.merge(reader);
  std::vector<std::byte> bytes;
  base::Writer writer(bytes);
  fences.encode(writer, Fences::Form::kPacked);
  writer.raw(reader.raw(reader.left()));
  return bytes;
}

}  // namespace

void CheckpointRecords::cut(uint64_t features, uint64_t replay_position,
                            const std::function<void(base::Writer&)>& write_tail) {
  records_.clear();
  without_fences_ = 0;
  packs_ = space_.needs_packing();
  chunkstore::GroupBlob& own = records_.emplace_back();
  own.copyset = kStoreRecord;
  base::Writer writer(own.bytes);
  writer.put(features != 0 ? kRecordVersionWithFeatures : kRecordVersion);
  if (features != 0) writer.put(features);
  writer.put(replay_position);
  write_tail(writer);
  for (const auto& [id, group] : store_.replica.groups()) add_copyset(copysets_.find_or_add(id));
  for (const auto& [id, removed] : store_.replica.removed()) add(id, removed, no_fences());
}

void CheckpointRecords::add_copyset(Copyset& copyset) {
  replica::GroupBlob group = store_.replica.blob(*copyset.group, copyset.applied);
  group.commit = std::max(group.commit, copyset.applied);
  if (copyset.is_finishing_backfill()) {
    const BackfillState& backfill = *copyset.backfill;
    group.applied = backfill.index;
    group.applied_term = backfill.term;
    group.commit = std::max(group.commit, backfill.index);
    group.config = backfill.config;
    group.config_index = backfill.config_index;
    group.syncing = false;  // `damaged` stays, because Raft decides when the log is whole (R3)
    return add(copyset.id, group,
               packs_ ? with_packed_tombstones(backfill.fences) : backfill.fences);
  }
  if (CURVE_MUTANT("r12_checkpoint_without_fences")) return add(copyset.id, group, no_fences());
  copyset.fences.cut();
  copyset.layers.mark_for_checkpoint();
  add(copyset.id, group, {});
}

void CheckpointRecords::add(CopysetId id, const replica::GroupBlob& group,
                            std::span<const std::byte> fences) {
  const auto group_bytes = replica::encode_group_blob(group);
  chunkstore::GroupBlob& record = records_.emplace_back();
  record.copyset = id;
  record.bytes.reserve(sizeof(kRecordVersion) + sizeof(uint32_t) + group_bytes.size() +
                       fences.size());
  base::Writer writer(record.bytes);
  writer.put(packs_ ? kRecordVersionPacked : kRecordVersion);
  writer.put(static_cast<uint32_t>(group_bytes.size()));
  writer.raw(group_bytes);
  writer.raw(fences);
}

bool CheckpointRecords::add_fences() {
  for (size_t left = store_.options.background_step_max; without_fences_ < records_.size();
       ++without_fences_) {
    if (left == 0) return false;
    chunkstore::GroupBlob& record = records_[without_fences_];
    Copyset* copyset = copysets_.find(record.copyset);
    if (!copyset) continue;  // the store's own record
    std::vector<std::byte> fences =
        copyset->fences.take_cut(packs_ ? Fences::Form::kPacked : Fences::Form::kRanges);
    base::Writer(fences).raw(copyset->layers.take_for_checkpoint());
    record.bytes.insert(record.bytes.end(), fences.begin(), fences.end());
    store_.counters.checkpoint_fence_bytes += fences.size();
    left -= std::min(left, 1 + std::max(fences.size() / Fences::kEncodedBytes,
                                        copyset->fences.all_deleted().size()));
  }
  return true;
}

uint64_t features_of(std::span<const chunkstore::GroupBlob> records) {
  const auto own = std::ranges::find(records, kStoreRecord, &chunkstore::GroupBlob::copyset);
  if (own == records.end()) return 0;
  base::Reader reader(own->bytes);
  return reader.get<uint8_t>() == kRecordVersionWithFeatures ? reader.get<uint64_t>() : 0;
}

std::vector<CopysetId> lone_replicas(std::span<const chunkstore::GroupBlob> records) {
  std::vector<CopysetId> lone;
  for (const chunkstore::GroupBlob& record : records) {
    if (record.copyset == kStoreRecord) continue;
    base::Reader reader(record.bytes);
    reader.get<uint8_t>();  // read_checkpoint() checks the version
    const auto group = replica::decode_group_blob(reader.raw(reader.get<uint32_t>()));
    if (group && group->config.count == 1) lone.push_back(record.copyset);
  }
  return lone;
}

Result<Checkpoint> read_checkpoint(const chunkstore::ChunkStore& chunks) {
  const std::string where = "checkpoint of store " + chunks.store_id().text();
  Checkpoint checkpoint;
  for (const chunkstore::GroupBlob& record : chunks.group_blobs()) {
    base::Reader reader(record.bytes);
    const auto version = reader.get<uint8_t>();
    const bool has_features =
        record.copyset == kStoreRecord && version == kRecordVersionWithFeatures;
    if (has_features) checkpoint.features = reader.get<uint64_t>();
    if (checkpoint.features & ~kFeaturesSupported) {
      return Error{Code::kVersion, where +
                                       ": the store uses features that this program does not "
                                       "know; use the version that enabled them"};
    }
    const bool is_packed = record.copyset != kStoreRecord && version == kRecordVersionPacked;
    if (version < kRecordVersionMin || (version > kRecordVersion && !has_features && !is_packed)) {
      return Error{Code::kVersion,
                   where + ": copyset " + std::to_string(record.copyset) +
                       " has a record of an unknown version; use the software that wrote it"};
    }
    if (record.copyset == kStoreRecord) {
      checkpoint.replay_position = reader.get<uint64_t>();
      checkpoint.tail = reader.raw(reader.left());
      continue;
    }
    const auto group = replica::decode_group_blob(reader.raw(reader.get<uint32_t>()));
    const auto fences = reader.raw(reader.left());
    Fences checked_fences;
    Layers checked_layers;
    if (!group || !decode_fences_and_layers(fences, checked_fences, checked_layers)) {
      return Error{Code::kCorrupt, where + ": the record of copyset " +
                                       std::to_string(record.copyset) + " is malformed"};
    }
    checkpoint.copysets.push_back({record.copyset, *group, fences, record.pages_lost});
  }
  return checkpoint;
}

}  // namespace curve::copyset
