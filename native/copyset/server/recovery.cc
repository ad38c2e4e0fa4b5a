// Start-up: rebuilds the replicas from the last checkpoint and the WAL behind it.
#include <cstring>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"
#include "native/copyset/server/parts.h"
#include "native/raft/config.h"

namespace curve::copyset {

namespace {

// Which pages are lost is unknown. The replica's log and votes are whole, so it may vote. It does
// not stand for election, acknowledge or serve until a backfill has fetched what the lost pages
// mapped (R10).
void mark_pages_lost(Checkpoint::Record& record, const wire::Identity& identity) {
  record.group.syncing = true;
  const bool alone =
      raft::is_voter(record.group.config, identity.id) && raft::voters_in(record.group.config) == 1;
  base::log(base::LogLevel::kError, "copyset_pages_lost",
            {{"copyset", record.copyset},
             {"remedy", std::string(alone ? "nobody else has them: it serves nothing any more, "
                                            "restore its volumes from a copy"
                                          : "it is filled from its peers")}});
}

}  // namespace

Outcome StoreServer::Parts::recover() {
  auto checkpoint = read_checkpoint(*chunks);
  if (!checkpoint) return checkpoint.error();
  base::Reader tail(checkpoint->tail);
  scrubber.decode(tail);
  repair.unreadable().decode(tail);
  std::map<CopysetId, replica::GroupBlob> groups;
  for (Checkpoint::Record& record : checkpoint->copysets) {
    if (record.pages_lost && !record.group.removed) mark_pages_lost(record, identity);
    groups[record.copyset] = record.group;
    if (record.group.removed) continue;
    Copyset& copyset = copysets.find_or_add(record.copyset);
    copyset.applied = copyset.dropped_through = record.group.applied;
    if (!CURVE_MUTANT("r10_changes_outlive_a_restart"))
      copyset.changes_known_since = copyset.applied;
    (void)decode_fences_and_layers(record.fences, copyset.fences, copyset.layers);
  }
  auto report = replica.recover(groups, checkpoint->replay_position);
  if (!report) return report.error();
  if (met_unknown_entry_) return Error{Code::kVersion, identity.id.text() + ": " + failure};
  if (int error = direct_writes.sync_recovered(); error < 0) {
    return Error{Code::kIo, "store " + identity.id.text() +
                                ": cannot make its data durable: " + std::strerror(-error)};
  }
  if (report->anchor_blob.size() >= 8) {
    base::Reader anchor(report->anchor_blob);
    const auto promised = anchor.get<uint64_t>();
    if (chunks->checkpoint_version() < promised) {  // R5: the WAL was released for a newer root
      return Error{Code::kCorrupt, "checkpoint root of " + identity.id.text() + ": found version " +
                                       std::to_string(chunks->checkpoint_version()) +
                                       ", the WAL relies on version " + std::to_string(promised) +
                                       "; the data is older than the log"};
    }
  }
  // R19: the two devices of a store may be reverted separately. The last append before the
  // checkpoint's cut may have been the last one of its segment.
  if (!report->damaged && checkpoint->replay_position >
                              wal->segment_start(wal->head_position()) + wal->segment_bytes()) {
    return Error{Code::kCorrupt, "the WAL of " + identity.id.text() +
                                     " ends before its checkpoint; the log is older than the data"};
  }
  recovery = std::move(*report);
  for (const auto& [id, group] : replica.groups()) {
    Copyset& copyset = copysets.find_or_add(id);
    copyset.group = group;
    space.reservations.reserve_recovered(copyset);
    space.fences.reserve_recovered(copyset);
  }
  space.headroom.recovered();
  space.reservations.reserve_recovered_cells();
  for (const auto& [id, removed] : replica.removed()) {
    Copyset& copyset = copysets.find_or_add(id);
    membership.forget(copyset);
    // A later replica must not inherit the pages, index or fences of the removed one (R1).
    const bool in_checkpoint =
        groups.contains(id) && !groups[id].removed && !CURVE_MUTANT("r1_empty_life_stays");
    if (!in_checkpoint && !chunks->next_page(id, before_first_page(id)))
      copyset.purge = Copyset::Purge::kNone;
  }
  flusher.recovered(checkpoint->features);
  base::log(base::LogLevel::kInfo, "store_recovered",
            {{"store", identity.id.text()},
             {"incarnation", identity.incarnation},
             {"wal_appends", recovery.appends},
             {"wal_records", recovery.records},
             {"torn_tail", uint64_t{recovery.torn_tail}},
             {"copysets", uint64_t{copysets.size()}}});
  if (chunks->pages_lost()) {
    base::log(base::LogLevel::kError, "store_pages_lost",
              {{"store", identity.id.text()}, {"pages", uint64_t{chunks->pages_lost()}}});
  }
  if (recovery.damaged) {
    base::log(base::LogLevel::kError, "wal_damaged",
              {{"store", identity.id.text()}, {"damage", recovery.damage}});
  }
  return {};
}

}  // namespace curve::copyset
