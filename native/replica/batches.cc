// What goes into the log: records are gathered in batches, one append each, which end in order
// (R2).
#include <algorithm>
#include <utility>

#include "native/replica/internal.h"

namespace curve::replica {

void Replica::Batch::clear() {
  append.records.clear();
  append.result = Code::kOk;
  append.external_pending = 0;
  owners.clear();
  persists.clear();
  commits.clear();
  callbacks.clear();
  heads.clear();
  crcs.clear();
  payload_bytes = head_bytes = 0;
  copies = false;
}

wal::Record& Replica::Batch::add(ReplicaGroup* group, CopysetId id, wal::RecordType type) {
  wal::Record& record = append.records.emplace_back();
  record.group = id;
  record.type = type;
  owners.emplace_back().group = group;
  return record;
}

wal::Record& Replica::Batch::add(ReplicaGroup* group, CopysetId id, wal::RecordType type,
                                 std::vector<std::byte> head) {
  wal::Record& record = add(group, id, type);
  record.head = heads.emplace_back(std::move(head));
  head_bytes += record.head.size();
  return record;
}

// The last batch that still has room for `bytes` of payload.
Replica::Batch& Replica::open_batch(uint64_t bytes) {
  witness_.before_append();
  const uint64_t batch_bytes_max = wal_.append_bytes_max() / 2;
  if (!filled_.empty()) {
    Batch& last = *filled_.back();
    if (last.payload_bytes + last.head_bytes + bytes <= batch_bytes_max &&
        last.append.records.size() < wal::kAppendRecordsMax / 2) {
      return last;
    }
  }
  std::unique_ptr<Batch> batch;
  if (free_batches_.empty()) {
    batch = std::make_unique<Batch>();
    batch->replica = this;
    batch->append.owner = batch.get();
    batch->append.done = [](wal::Append* append) {
      Batch* done = static_cast<Batch*>(append->owner);
      done->replica->batch_durable(done);
    };
  } else {
    batch = std::move(free_batches_.back());
    free_batches_.pop_back();
  }
  filled_.push_back(std::move(batch));
  return *filled_.back();
}

wal::Record& Replica::log_hard_state(ReplicaGroup& group, const raft::HardState& hard) {
  Batch& batch = open_batch(0);
  const auto* vote = reinterpret_cast<const std::byte*>(hard.vote.bytes.data());
  wal::Record& record =
      batch.add(&group, group.id(), wal::RecordType::kHardState, {vote, vote + sizeof(StoreId)});
  record.term = hard.term;
  return record;
}

void Replica::persist(ReplicaGroup& group, const raft::Ready& ready) {
  if (ready.hard_changed) {
    log_hard_state(group, ready.hard).entry_type = ready.damage_found ? wal::kLost : 0;
  }
  if (ready.truncated && ready.append_first == 0) {
    Batch& batch = open_batch(0);
    batch.add(&group, group.id(), wal::RecordType::kTruncate).index = ready.truncate_after;
  }
  if (ready.append_first) {
    fill_made(group, ready.append_last);
    for (Index index = ready.append_first; index <= ready.append_last; ++index) {
      Entry* entry = entry_at(group, index);
      if (entry->payload.size() >= kBlockBytes) {
        machine_.place_payload(group, *entry);
        if (entry->is_external() && group.is_leader()) led_bytes_ -= entry->payload.size();
      }
      const base::Buffer payload = entry->is_external() ? base::Buffer{} : entry->payload;
      Batch& batch = open_batch(payload.size());
      wal::Record& record = batch.add(&group, group.id(), wal::RecordType::kEntry);
      record.entry_type = static_cast<uint8_t>(entry->type);
      record.index = entry->index;
      record.term = entry->term;
      record.head = entry->head;
      record.sector_crcs = entry->sector_crcs;
      record.payload = payload;
      record.annotation = entry->annotation;
      batch.owners.back().entry = EntryRef(entry);
      batch.payload_bytes += payload.size();
      batch.head_bytes +=
          entry->head.size() + entry->annotation.size() + entry->sector_crcs.size() * 4 + 64;
    }
  }
  open_batch(0).persists.emplace_back(&group, ready.persist_id);
}

void Replica::add_commit_records(Batch& batch) {
  size_t taken = 0;
  for (; taken < dirty_commits_.size() && batch.append.records.size() < wal::kAppendRecordsMax;
       ++taken) {
    ReplicaGroup* group = dirty_commits_[taken];
    group->commit_dirty_ = false;
    if (group->commit_ <= group->logged_commit_) continue;
    batch.add(group, group->id(), wal::RecordType::kCommit).index = group->commit_;
    batch.commits.emplace_back(group, group->commit_);
    group->logged_commit_ = group->commit_;
    batch.head_bytes += 64;
  }
  dirty_commits_.erase(dirty_commits_.begin(),
                       dirty_commits_.begin() + static_cast<ptrdiff_t>(taken));
}

// What comes while an append is on its way goes with the next one, unless it is enough to be worth
// a flush of its own: small appends side by side only make each other's flushes wait.
void Replica::submit_batches() {
  while (!filled_.empty() && wal_.ready()) {
    Batch& batch = *filled_.front();
    if (!in_flight_.empty() && filled_.size() == 1 && batch.payload_bytes < kSecondAppendBytes)
      return;
    if (filled_.size() == 1 && !batch.append.records.empty()) add_commit_records(batch);
    if (!wal_.has_room(batch.payload_bytes, batch.append.records.size(), batch.head_bytes, 0))
      return;
    batch.submitted_ns = loop_.now_ns();
    wal_.append(&batch.append);
    ++appends_;
    for (size_t i = 0; i < batch.owners.size(); ++i) {
      const wal::Record& record = batch.append.records[i];
      Batch::Owner& owner = batch.owners[i];
      if (owner.local) owner.local->payload_position = record.payload_position;
      if (owner.group != nullptr && owner.group->gone()) continue;
      Index index = owner.copy_of;
      Term term = owner.copy_term;
      if (owner.entry) {
        owner.entry->payload_position = record.payload_position;
        owner.entry->placed = true;
        if (owner.entry->is_external() && !wal_.failed())
          machine_.write_payload(owner.entry, batch.append);
        index = owner.entry->index;
        term = owner.entry->term;
        ReplicaGroup* group = owner.group;
        if (group->commit_ > group->applied_ && !group->apply_queued_) {
          group->apply_queued_ = true;
          apply_queue_.push_back(group);
        }
      }
      if (owner.moved) {
        owner.moved->payload_position = record.payload_position;
        machine_.moved(*owner.group, *owner.moved, owner.old_position);
      }
      if (!index) continue;
      raft::Group& raft = owner.group->raft();
      if (index >= raft.first_index() && index <= raft.last_index() &&
          raft.term_at(index) == term) {
        raft.slot(index).place = record.place;
      }
    }
    in_flight_.push_back(std::move(filled_.front()));
    filled_.pop_front();
  }
}

// R2: called by the WAL in order, with everything before it durable.
void Replica::batch_durable(Batch* batch) {
  const Code code = batch->append.result;
  std::unique_ptr<Batch> mine = std::move(in_flight_.front());
  in_flight_.pop_front();
  if (code != Code::kOk) {
    for (auto& callback : mine->callbacks) callback(code);
    for (Batch::Owner& owner : mine->owners) {
      if (owner.local && owner.local->done) owner.local->done(owner.local, code);
    }
    machine_.failed(code);
    return;
  }
  ending_ = mine.get();  // whoever is told now may take a cut at once
  const uint64_t now = loop_.now_ns();
  append_latency_.record_ns(now - mine->submitted_ns);
  if (usual_append_.is_late(now - mine->submitted_ns)) late_append_ns_ = now;
  usual_append_.note(now, now - mine->submitted_ns);
  if (!mine->persists.empty()) witness_.promised(mine->append.sequence);
  for (auto& [group, id] : mine->persists) {
    if (!group->gone()) group->raft().on_durable(id, now);
  }
  for (auto& [group, index] : mine->commits)
    group->durable_commit_ = std::max(group->durable_commit_, index);
  for (Batch::Owner& owner : mine->owners) {
    if (owner.local && owner.local->done) owner.local->done(owner.local, code);
  }
  for (auto& callback : mine->callbacks) callback(code);
  ending_ = nullptr;
  mine->clear();
  free_batches_.push_back(std::move(mine));
}

uint64_t Replica::append_age_ns() const {
  return in_flight_.empty() ? 0 : loop_.now_ns() - in_flight_.front()->submitted_ns;
}

bool Replica::append_is_late() const {
  return !in_flight_.empty() && usual_append_.is_late(append_age_ns());
}

}  // namespace curve::replica
