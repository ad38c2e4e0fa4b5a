// What a checkpoint needs of the replicas: durable commits before it (R6), what to say of each
// group, from where a restart replays, and getting live entries out of segments that are to be used
// again (R7).
#include <algorithm>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/replica/internal.h"

namespace curve::replica {

bool Replica::all_is_durable() const {
  bool waiting = !filled_.empty() || !in_flight_.empty();
  for (const auto& [id, group] : by_id_) waiting |= group->durable_commit_ < group->commit_;
  return !waiting;
}

void Replica::flush_commits(std::function<void(Code)> done) {
  if (all_is_durable()) return done(Code::kOk);
  do {
    add_commit_records(open_batch(0));
  } while (!dirty_commits_.empty());
  open_batch(0).callbacks.push_back(std::move(done));
}

GroupBlob Replica::blob(ReplicaGroup& group, Index applied) const {
  raft::Group& raft = group.raft();
  GroupBlob blob;
  blob.applied = applied;
  blob.applied_term = raft.term_at(applied);
  blob.hard = raft.hard();
  blob.commit = group.durable_commit_;
  blob.config = raft.committed_config();
  blob.config_index = raft.committed_config_index();
  blob.damaged = raft.damaged();
  blob.syncing = raft.syncing();
  blob.contradicted = raft.contradicted();
  return blob;
}

uint64_t Replica::durable_position() const {
  if (ending_) return ending_->append.position;
  return in_flight_.empty() ? wal_.head_position() : in_flight_.front()->append.position;
}

struct Replica::Relocation {
  uint64_t position = 0;
  std::function<void(Code, uint64_t)> done;
  std::vector<std::pair<ReplicaGroup*, Index>> todo;
  size_t at = 0;
  bool copied = false;
  wal::RecordReadOp read;
  Replica* replica = nullptr;
};

// What a copy takes at the head, at the most: with its part of an append's header and padding.
static uint64_t copied_bytes(const raft::LogSlot& slot) {
  return slot.bytes + slot.bytes / 64 + 128;
}

// R7: a copy that finds no room would wait for the segment that it is to free, and everything else
// behind it. So only what fits is copied, and only segments that nothing is left in are given up;
// the next pass finds more room, or more applied.
uint64_t Replica::movable_before(uint64_t position, const Relocation& job) const {
  std::map<uint64_t, uint64_t> live;  // bytes, by the start of their segment
  for (const auto& [group, index] : job.todo) {
    const raft::LogSlot& slot = group->raft().slot(index);
    live[wal_.segment_start(wal::Wal::place_position(slot.place))] += copied_bytes(slot);
  }
  const uint64_t free = wal_.free_bytes(), taken = kWalReserveBytes / 4 + waiting_bytes();
  uint64_t room = free > taken ? free - taken : 0;
  for (const auto& [segment, bytes] : live) {
    if (bytes > room && !CURVE_MUTANT("r7_copies_without_room")) return segment;
    room -= std::min(bytes, room);
  }
  return position;
}

void Replica::checkpointed(const std::map<CopysetId, Index>& applied) {
  for (const auto& [id, index] : applied) {
    if (ReplicaGroup* group = find(id))
      group->checkpointed_ = std::max(group->checkpointed_, index);
  }
}

void Replica::relocate_before(uint64_t position, std::function<void(Code, uint64_t)> done) {
  auto job = std::make_shared<Relocation>();
  ++relocations_;
  job->replica = this;
  job->position = position;
  job->done = [this, done = std::move(done)](Code code, uint64_t position) {
    --relocations_;
    done(code, position);
  };
  for (const auto& [id, group] : by_id_) {
    raft::Group& raft = group->raft();
    for (Index index = std::max(group->checkpointed_ + 1, raft.first_index());
         index <= raft.last_index(); ++index) {
      const uint64_t place = raft.slot(index).place;
      if (place && wal::Wal::place_position(place) < position &&
          !CURVE_MUTANT("r7_leave_live_entries"))
        job->todo.emplace_back(group, index);
    }
  }
  job->position = movable_before(position, *job);
  // The release waits for these copies only if they are sure to find space without it.
  const bool has_space = wal_.free_bytes() > kWalReserveBytes / 4 + waiting_bytes();
  job->copied = witness_.releasing_before(job->position) && has_space;
  job->read.owner = job.get();
  job->read.done = [](io::Op* op) {
    Relocation* raw = static_cast<Relocation*>(op->owner);
    auto& reading = raw->replica->reading_;
    const auto at = std::find_if(reading.begin(), reading.end(),
                                 [raw](const auto& each) { return each.get() == raw; });
    const std::shared_ptr<Relocation> keep = *at;
    reading.erase(at);
    if (raw->replica->stopped_) return keep->done(Code::kShuttingDown, 0);
    raw->replica->relocate_next(keep);
  };
  relocate_next(job);
}

void Replica::relocate_next(std::shared_ptr<Relocation> job) {
  while (job->at < job->todo.size()) {
    auto [group, index] = job->todo[job->at];
    if (group->gone()) {
      ++job->at;
      continue;
    }
    raft::Group& raft = group->raft();
    const bool still = index >= raft.first_index() && index <= raft.last_index() &&
                       raft.slot(index).place &&
                       wal::Wal::place_position(raft.slot(index).place) < job->position;
    if (!still) {
      ++job->at;
      continue;
    }
    Entry* entry = entry_at(*group, index);
    if (entry && entry->in_memory()) {
      copy_entry(*group, EntryRef(entry), EntryRef(entry));
      job->copied = true;
      ++job->at;
      continue;
    }
    if (job->read.place != raft.slot(index).place) {
      job->read.place = raft.slot(index).place;
      reading_.push_back(job);
      return wal_.read_record(&job->read);
    }
    if (job->read.result < 0) {
      base::log(
          base::LogLevel::kError, "wal_record_unreadable",
          {{"copyset", group->id()}, {"index", index}, {"result", int64_t{job->read.result}}});
      if (CURVE_MUTANT("r7_unreadable_entry_is_fatal")) return job->done(Code::kCorrupt, 0);
      // One damaged record is no reason to leave service. It stays where it is, with what is behind
      // it, until it is not needed: it comes from a peer when it is applied (R11), or goes when its
      // group is filled (R10).
      job->position = wal_.segment_start(wal::Wal::place_position(raft.slot(index).place));
      job->read.place = 0;
      ++job->at;
      continue;
    }
    // Not into the entry that is kept: it would hold its payload until it is applied.
    const EntryRef contents = entries_.take();
    fill_entry(*contents, job->read);
    copy_entry(*group, contents, entry ? EntryRef(entry) : contents);
    job->copied = true;
    job->read.place = 0;
    ++job->at;
  }
  // Durable copies first, then the originals may go: also those of an earlier time that are still
  // on their way. What waits for room waits for this.
  const auto end = [this, job](Code code) {
    if (code == Code::kOk) trim_before(job->position);
    job->done(code, job->position);
  };
  if (!job->copied && in_flight_.empty()) return end(Code::kOk);
  (job->copied ? open_batch(0) : *in_flight_.back()).callbacks.push_back(end);
}

// `kept` is told the new place.
void Replica::copy_entry(ReplicaGroup& group, const EntryRef& entry, const EntryRef& kept) {
  const uint64_t old_position = kept->payload_position;
  if (!entry->is_external()) moved_bytes_ += logged_bytes(*entry);
  // R4: an external payload stays where it is; the copy says so, too.
  const base::Buffer payload = entry->is_external() ? base::Buffer{} : entry->payload;
  Batch& batch = open_batch(payload.size());
  const auto type =
      CURVE_MUTANT("r7_copy_truncates") ? wal::RecordType::kEntry : wal::RecordType::kEntryCopy;
  wal::Record& record = batch.add(&group, group.id(), type);
  record.entry_type = static_cast<uint8_t>(entry->type);
  record.index = entry->index;
  record.term = entry->term;
  batch.heads.push_back(entry->head);
  record.head = batch.heads.back();
  batch.crcs.push_back(entry->sector_crcs);
  record.sector_crcs = batch.crcs.back();
  record.payload = payload;
  batch.heads.push_back(entry->annotation);
  record.annotation = batch.heads.back();
  batch.owners.back().copy_of = entry->index;
  batch.owners.back().copy_term = entry->term;
  batch.owners.back().moved = kept;
  batch.owners.back().old_position = old_position;
  batch.payload_bytes += payload.size();
  batch.head_bytes +=
      entry->head.size() + entry->annotation.size() + entry->sector_crcs.size() * 4 + 64;
}

// R5: what stands in blocks that are to be used otherwise leaves the log: a follower that needs it
// is filled.
void Replica::trim_through(ReplicaGroup& group, Index index) {
  raft::Group& raft = group.raft();
  if (index >= raft.first_index()) raft.trim(std::min(index, group.checkpointed_));
}

void Replica::trim_before(uint64_t position) {
  for (const auto& [id, group] : by_id_) {
    raft::Group& raft = group->raft();
    // From the end, for what stays is the smaller part. (Places need not rise with the index: an
    // entry may have moved to the head.)
    const auto goes = [&](Index index) {
      const uint64_t place = raft.slot(index).place;
      return place && wal::Wal::place_position(place) < position;
    };
    Index through = std::min(group->checkpointed_, raft.last_index());
    while (through >= raft.first_index() && !goes(through)) --through;
    if (through >= raft.first_index()) raft.trim(through);
  }
}

void Replica::void_log(ReplicaGroup& group) {
  if (CURVE_MUTANT("r10_keep_replaced_log")) return;
  open_batch(0).add(&group, group.id(), wal::RecordType::kTruncate).index = 0;
}

void Replica::prepare_finish_sync(ReplicaGroup& group, Index index, Term term,
                                  std::function<void(Code)> done) {
  group.raft().prepare_finish_sync(index, term);
  if (has_entry(group, index, term) || group.raft().last_index() <= index) return done(Code::kOk);
  Batch& batch = open_batch(0);
  batch.add(&group, group.id(), wal::RecordType::kTruncate).index = index;
  batch.callbacks.push_back(std::move(done));
}

// In the log, or the last that is no longer in it.
bool Replica::has_entry(ReplicaGroup& group, Index index, Term term) {
  const raft::Group& raft = group.raft();
  return index + 1 >= raft.first_index() && index <= raft.last_index() &&
         raft.term_at(index) == term;
}

// R3, R10: a log that what was filled in replaces is void on disk as well, before anything is
// appended behind it: recovery walks back from the checkpoint's index, and would find the replaced
// entries where indexes and terms happen to fit, and hand them to others as if they were committed.
void Replica::finish_sync(ReplicaGroup& group, Index index, Term term, const raft::Config& config,
                          Index config_index) {
  const bool keeps = has_entry(group, index, term);
  group.raft().finish_sync(index, term, config, config_index, loop_.now_ns());
  if (!keeps) void_log(group);
  const Index kept_last = group.raft().last_index();
  while (!group.recent_.empty() && group.recent_first_ <= index) {
    cached_bytes_ -= group.recent_.front()->bytes();
    if (group.recent_first_ > group.applied_) count_applied(group, *group.recent_.front());
    group.recent_.pop_front();
    ++group.recent_first_;
  }
  drop_from(group, kept_last + 1);
  group.applied_ = std::max(group.applied_, index);
  group.checkpointed_ = std::max(group.checkpointed_, index);
  group.commit_ = std::max(group.commit_, index);
  group.durable_commit_ = std::max(group.durable_commit_, index);
  group.logged_commit_ = std::max(group.logged_commit_, index);
  if (group.recent_.empty()) group.recent_first_ = group.applied_ + 1;
}

}  // namespace curve::replica
