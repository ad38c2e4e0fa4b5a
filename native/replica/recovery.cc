// Start-up: from the checkpoint's word on each group and the WAL's records to running groups (R3,
// R6, R7).
#include <algorithm>
#include <utility>

#include "native/base/bytes.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/raft/config.h"
#include "native/replica/internal.h"

namespace curve::replica {

namespace {
constexpr uint8_t kBlobVersion = 1;
constexpr uint8_t kBlobDamaged = 1, kBlobContradicted = 2;  // older programs take both for damage
}  // namespace

std::vector<std::byte> encode_group_blob(const GroupBlob& blob) {
  std::vector<std::byte> out;
  base::Writer writer(out);
  writer.put(kBlobVersion);
  writer.put(static_cast<uint8_t>((blob.damaged ? kBlobDamaged : 0) |
                                  (blob.contradicted ? kBlobContradicted : 0)));
  writer.put(static_cast<uint8_t>(blob.syncing ? 1 : 0));
  writer.put(static_cast<uint8_t>(blob.removed ? 1 : 0));
  writer.put(blob.applied);
  writer.put(blob.applied_term);
  writer.put(blob.hard.term);
  writer.put(blob.hard.vote);
  writer.put(blob.commit);
  writer.put(blob.config_index);
  const auto config = raft::encode_config(blob.config);
  writer.put(static_cast<uint32_t>(config.size()));
  writer.raw(config);
  return out;
}

Result<GroupBlob> decode_group_blob(std::span<const std::byte> bytes) {
  base::Reader reader(bytes);
  GroupBlob blob;
  if (reader.get<uint8_t>() != kBlobVersion) {
    return Error{Code::kVersion,
                 "the group record has an unknown version; use the software that wrote this store"};
  }
  const auto doubts = reader.get<uint8_t>();
  blob.damaged = doubts & ~kBlobContradicted;
  blob.contradicted = doubts & kBlobContradicted;
  blob.syncing = reader.get<uint8_t>() != 0;
  blob.removed = reader.get<uint8_t>() != 0;
  blob.applied = reader.get<uint64_t>();
  blob.applied_term = reader.get<uint64_t>();
  blob.hard.term = reader.get<uint64_t>();
  blob.hard.vote = reader.store_id();
  blob.commit = reader.get<uint64_t>();
  blob.config_index = reader.get<uint64_t>();
  const auto config = reader.raw(reader.get<uint32_t>());
  if (!reader.done()) return Error{Code::kCorrupt, "the group record has a wrong length"};
  auto decoded = raft::decode_config(config);
  if (!decoded) return decoded.error();
  blob.config = *decoded;
  return blob;
}

struct Replica::Recovering {
  GroupBlob blob;
  uint64_t position = 0;  // of the blob: what the log says before that is in it
  std::unique_ptr<wal::GroupLog> log;
  // The replica as it was, while a removal is the last record of the group.
  std::unique_ptr<Recovering> before_removal;

  void begin(const GroupBlob& from) {
    blob = from;
    log = std::make_unique<wal::GroupLog>(blob.applied, blob.applied_term, blob.commit);
    log->term = blob.hard.term;
    log->vote = blob.hard.vote;
  }
  // At a record of type kGroup or kRemoved.
  void begin_anew(wal::RecordType type, GroupBlob from, uint64_t from_position) {
    std::unique_ptr<Recovering> before;
    if (type == wal::RecordType::kRemoved) {
      take_removal_back();
      if (log && !blob.removed) before = std::make_unique<Recovering>(std::move(*this));
    }
    begin(from);
    position = from_position;
    before_removal = std::move(before);
  }
  void add(const wal::RecoveredRecord& record) {
    take_removal_back();
    if (!blob.removed) log->add(record);
  }
  // R3: a removed replica logs nothing. If it does, a start could not read the removal and has gone
  // on with it. It may be a voter again by now, so the removal stays lost.
  void take_removal_back() {
    const auto before = std::move(before_removal);
    if (before && !CURVE_MUTANT("r3_removal_comes_back")) *this = std::move(*before);
  }
  // As far as the log was read.
  raft::Config config() const {
    const auto* entry = log->last_of(static_cast<uint8_t>(raft::EntryType::kConfig));
    if (!entry) return blob.config;
    const auto config = raft::decode_config(entry->head);
    return config ? *config : blob.config;
  }
};

Result<wal::RecoveryReport> Replica::recover(const std::map<CopysetId, GroupBlob>& blobs,
                                             uint64_t cut_position) {
  std::map<CopysetId, Recovering> found;
  for (const auto& [id, blob] : blobs) {
    found[id].begin(blob);
    found[id].position = cut_position;
  }
  std::optional<Error> error;
  uint32_t gaps = 0;
  const auto count_gaps = [&](uint32_t before_this) {
    if (std::exchange(gaps, before_this) == before_this) return;
    for (auto& [id, each] : found) {
      for (Recovering* life : {&each, each.before_removal.get()}) {
        if (life && !is_alone(life->config())) life->log->gap();
      }
    }
  };
  auto report = wal_.recover([&](const wal::RecoveredRecord& record) {
    count_gaps(record.gaps);
    const bool in_checkpoint = wal::Wal::place_position(record.place) < cut_position;
    auto it = found.find(record.group);
    switch (record.type) {
      case wal::RecordType::kGroup:
      case wal::RecordType::kRemoved: {
        // R1: what an earlier replica of this group logged here is none of the next one's.
        if (in_checkpoint && it != found.end()) {
          if (!CURVE_MUTANT("r1_earlier_life_counts"))
            it->second.begin_anew(record.type, it->second.blob, it->second.position);
          return;
        }
        auto blob = decode_group_blob(record.head);
        if (!blob) {
          error = blob.error();
          return;
        }
        found[record.group].begin_anew(record.type, *blob, wal::Wal::place_position(record.place));
        return;
      }
      case wal::RecordType::kLocal:
        if (!witness_.recover(record) && !in_checkpoint)
          machine_.recovered_local(record.group, record);
        return;
      default:
        if (it != found.end()) it->second.add(record);
        return;
    }
  });
  if (!report) return report;
  if (error) return *error;
  witness_.begin_run();
  count_gaps(report->gaps);
  for (auto& [id, group] : found) {
    if (group.blob.removed) {
      removed_[id] = group.blob;
    } else {
      recover_group(id, group, *report);
    }
  }
  // Behind the cuts before torn payloads, which must be in the first append.
  for (auto& [id, group] : found) {
    if (group.blob.removed) continue;
    ReplicaGroup& there = *find(id);
    if (group.log->in_doubt() || (report->damaged && !is_alone(there.raft().config())))
      log_kept(there, group.log->counts());
  }
  if (report->damaged) witness_.found_corruption();
  return report;
}

// Then its entries are replaced by nobody, and nobody else has them.
bool Replica::is_alone(const raft::Config& config) const {
  return raft::voters_in(config) == 1 && raft::is_voter(config, self_.id);
}

void Replica::recover_group(CopysetId id, Recovering& found, const wal::RecoveryReport& report) {
  wal::GroupLog::Assembled assembled = found.log->assemble(report.damaged);
  const bool torn = find_payloads(id, found.blob.applied, assembled);
  raft::GroupInit init;
  init.id = id;
  init.config = found.blob.config;
  init.config_index = found.blob.config_index;
  init.hard = {found.log->term, found.log->vote};
  // R10: it was filled by a leader of a term that it had not heard of, and gave no vote in.
  if (found.blob.applied_term > init.hard.term && !CURVE_MUTANT("r10_filled_beyond_its_term"))
    init.hard = {found.blob.applied_term, {}};
  init.applied = found.blob.applied;
  init.base_index = assembled.entries.empty() ? found.blob.applied : assembled.before;
  init.base_term = assembled.entries.empty() ? found.blob.applied_term : assembled.before_term;
  const Index last =
      assembled.entries.empty() ? found.blob.applied : assembled.entries.back().index;
  init.commit = std::min(assembled.commit, last);
  // R3: the log remembers damage for as long as it keeps the place, a group only until its peers
  // have filled it. What it had then must be there still: there may be more damage since.
  const auto healed_since = [&, &log = *found.log](uint64_t position) {
    if (CURVE_MUTANT("r3_healed_for_ever")) return log.healed_place != 0;
    return log.healed_place != 0 && wal::Wal::place_position(log.healed_place) >= position &&
           last >= log.healed_through;
  };
  const bool log_damaged = report.damaged && !healed_since(report.damage_position);
  const bool damaged_before = found.blob.damaged && !healed_since(found.position);
  init.damaged = log_damaged || damaged_before || assembled.hole || found.log->lost;
  // It knew of commits that it no longer holds. R4: not so where a payload was torn, which others
  // have made durable.
  init.damaged |= found.log->commit() > last && !torn;
  init.syncing = found.blob.syncing;
  init.contradicted = found.blob.contradicted && init.hard.term == found.blob.hard.term;
  for (const wal::LoggedEntry& entry : assembled.entries) {
    raft::LogSlot slot;
    slot.term = entry.term;
    slot.place = entry.place;
    slot.bytes = static_cast<uint32_t>(entry.head.size() + entry.payload_bytes + 64);
    slot.type = static_cast<raft::EntryType>(entry.entry_type);
    init.log.push_back(slot);
    if (entry.term > init.hard.term) init.hard = {entry.term, {}};
    if (slot.type == raft::EntryType::kConfig && entry.index > init.config_index) {
      auto config = raft::decode_config(entry.head);
      if (config) init.later_configs.push_back({entry.index, *config});
    }
  }
  if (init.damaged) {
    base::log(base::LogLevel::kError, "replica_damaged",
              {{"copyset", id},
               {"last_index", last},
               {"applied", found.blob.applied},
               {"applied_term", found.blob.applied_term},
               {"known_commit", found.log->commit()},
               {"hole", uint64_t{assembled.hole}},
               {"damaged_before", uint64_t{damaged_before}},
               {"wal_damaged", uint64_t{log_damaged}},
               {"remedy", std::string("it is filled from its peers")}});
  }
  const Index applied = init.applied;
  const bool syncing = init.syncing;
  ReplicaGroup* group = add_group(std::move(init));
  group->checkpointed_ = applied;
  // finish_sync had not come to it. A hole may be all that says that there is damage.
  if (assembled.replaced && (!assembled.hole || report.damaged)) void_log(*group);
  if (torn) {  // in the first append, before anything is promised
    wal::Record& record = open_batch(0).add(group, id, wal::RecordType::kTruncate);
    record.index = last;
    record.entry_type = wal::kCutTorn;
  }
  std::erase_if(assembled.entries,
                [applied](const wal::LoggedEntry& entry) { return entry.index <= applied; });
  apply_recovered(*group, assembled.entries, syncing ? applied : group->commit_);
}

// R3: what it goes on with of a damaged log, in the first appends, before anybody relies on it.
// Where the log cannot be read now may stand what had replaced some of it, and be readable again
// later.
void Replica::log_kept(ReplicaGroup& group, bool counts) {
  if (CURVE_MUTANT("r3_kept_is_not_logged")) return;
  const raft::Group& raft = group.raft();
  std::vector<wal::TermRun> runs;
  for (Index index = raft.first_index(); index <= raft.last_index(); ++index) {
    const Term term = raft.term_at(index);
    if (runs.empty() || runs.back().term != term) runs.push_back({index, term});
  }
  Batch& batch = open_batch(runs.size() * sizeof(wal::TermRun));  // whole or not at all
  for (std::span<const wal::TermRun> left = runs;;) {
    const auto part = left.first(std::min(left.size(), wal::kHeadBytesMax / sizeof(wal::TermRun)));
    const auto head = std::as_bytes(part);
    wal::Record& record =
        batch.add(&group, group.id(), wal::RecordType::kKept, {head.begin(), head.end()});
    record.entry_type = static_cast<uint8_t>((left.size() == runs.size() ? 0 : wal::kKeptMore) |
                                             (counts ? wal::kKeptCounts : 0) |
                                             (raft.damaged() ? wal::kKeptDamaged : 0));
    left = left.subspan(part.size());
    record.index = left.empty() ? raft.last_index() : left.front().from - 1;
    record.term = raft.commit();
    if (left.empty()) return;
  }
}

// R4: the blocks that entries behind the checkpoint name are the log's again. The log ends before
// an entry whose payload was torn (true), or is gone (a hole: sync).
bool Replica::find_payloads(CopysetId id, Index applied, wal::GroupLog::Assembled& assembled) {
  std::vector<wal::LoggedEntry>& entries = assembled.entries;
  for (auto it = entries.begin(); it != entries.end(); ++it) {
    if (it->index <= applied || !it->is_external()) continue;
    const FoundPayload payload = machine_.recover_payload(id, *it);
    if (payload == FoundPayload::kWhole) continue;
    base::log(base::LogLevel::kWarning, "external_payload",
              {{"copyset", id},
               {"index", it->index},
               {"term", it->term},
               {"found", std::string(payload == FoundPayload::kTorn ? "torn" : "lost")}});
    assembled.hole |= payload == FoundPayload::kLost;
    entries.erase(it, entries.end());
    return payload == FoundPayload::kTorn;
  }
  return false;
}

// Committed ones are applied at once, the rest waits in memory for its commit; payloads stay in the
// WAL.
void Replica::apply_recovered(ReplicaGroup& group, std::vector<wal::LoggedEntry>& logged,
                              Index through) {
  std::vector<EntryRef> batch;
  auto flush = [&] {
    if (batch.empty()) return;
    machine_.apply(group, batch);
    group.applied_ = batch.back()->index;
    group.raft().on_applied(group.applied_);
    batch.clear();
  };
  for (wal::LoggedEntry& from : logged) {
    EntryRef entry = entries_.take();
    entry->group = group.id();
    entry->index = from.index;
    entry->term = from.term;
    entry->type = static_cast<raft::EntryType>(from.entry_type);
    entry->head = std::move(from.head);
    entry->sector_crcs = std::move(from.sector_crcs);
    entry->payload_position = from.payload_position;
    entry->annotation = std::move(from.annotation);
    entry->placed = true;
    if (entry->index <= through) {
      batch.push_back(entry);
      if (batch.size() == 256) flush();
    } else {
      if (group.recent_.empty()) {
        flush();
        group.recent_first_ = entry->index;
      }
      group.recent_.push_back(entry);
      cached_bytes_ += entry->bytes();
      count_unapplied(group, *entry);
    }
  }
  flush();
  if (group.recent_.empty()) group.recent_first_ = group.applied_ + 1;
}

}  // namespace curve::replica
