#include "native/wal/group_log.h"

#include <algorithm>
#include <cstring>

#include "native/base/mutant.h"

namespace curve::wal {

GroupLog::GroupLog(Index base, Term base_term, Index commit)
    : base_(base), base_term_(base_term), checkpoint_commit_(commit) {}

void GroupLog::add(const RecoveredRecord& record) {
  switch (record.type) {
    case RecordType::kEntry:
      settle();
      void_from(entries_.lower_bound(record.index));
      healed_through = std::min(healed_through, record.index);
      // R3: a single voter goes on behind damage, with other entries than it had committed.
      if (record.index != 0) commit_ = std::min(commit_, record.index - 1);
      put(record);
      return;
    case RecordType::kEntryCopy:
      return put_copy(record);
    case RecordType::kTruncate:  // relies on none of those that stay
      void_from(entries_.upper_bound(record.index));
      if (kept_) kept_->through = std::min(kept_->through, record.index);
      healed_through = std::min(healed_through, record.index);
      if (record.entry_type == kCutTorn) {
        checkpoint_commit_ = std::min(checkpoint_commit_, record.index);
        commit_ = std::min(commit_, record.index);
        known_commit_ = std::min(known_commit_, record.index);
        if (kept_) kept_->commit = std::min(kept_->commit, record.index);
      }
      return;
    case RecordType::kHardState:
      if (record.entry_type == kHealed) {
        settle();
        healed_place = record.place;
        healed_through = record.index;
        lost = false;
      }
      lost |= record.entry_type == kLost;
      if (record.term < term) return;  // a term never falls
      if (record.term > term) vote = {};
      term = record.term;
      if (record.head.size() == sizeof(vote.bytes)) {
        StoreId given;
        std::memcpy(given.bytes.data(), record.head.data(), sizeof(given.bytes));
        if (!given.is_none()) vote = given;  // within a term a vote is never taken back
      }
      return;
    case RecordType::kCommit:
      settle();
      commit_ = std::max(commit_, record.index);
      known_commit_ = std::max(known_commit_, record.index);
      return;
    case RecordType::kGroup:
    case RecordType::kRemoved:
      *this = GroupLog(base_, base_term_, 0);
      return;
    case RecordType::kLocal:
      return;
    case RecordType::kKept:
      return keep(record);
  }
}

GroupLog::Entries::iterator GroupLog::make_void(Entries::iterator entry) {
  if (entry->first > base_)
    voided_.insert_or_assign({entry->first, entry->second.term}, std::move(entry->second));
  return entries_.erase(entry);
}

void GroupLog::void_from(Entries::iterator first) {
  while (first != entries_.end()) first = make_void(first);
}

// Something relies on the entries that are here.
void GroupLog::settle() {
  if (kept_ && !CURVE_MUTANT("r3_replaced_comes_back")) go_on_with_kept();
  if (gap_ && !CURVE_MUTANT("r3_trust_before_gap"))
    void_from(entries_.upper_bound(std::max(commit_, copied_)));
  gap_ = lost_ = false;
}

const LoggedEntry* GroupLog::last_of(uint8_t entry_type) const {
  for (auto it = entries_.rbegin(); it != entries_.rend() && it->first > base_; ++it)
    if (it->second.entry_type == entry_type) return &it->second;
  return nullptr;
}

// R3: what a start went on with that could not read all of the log.
void GroupLog::keep(const RecoveredRecord& record) {
  if (!kept_ || !(record.entry_type & kKeptMore)) {
    kept_ = Kept{.runs = {}, .through = 0, .commit = record.term};
    gap_ = false;
    lost_ |= (record.entry_type & kKeptCounts) != 0;
    if (record.entry_type & kKeptDamaged && !CURVE_MUTANT("r3_cut_off_refill_heals"))
      healed_place = 0;
  }
  for (size_t at = 0; at + sizeof(TermRun) <= record.head.size(); at += sizeof(TermRun)) {
    TermRun run;
    std::memcpy(&run, record.head.data() + at, sizeof run);
    kept_->runs[run.from] = run.term;
  }
  kept_->through = record.index;
}

bool GroupLog::Kept::has(Index index, Term term) const {
  const auto next = runs.upper_bound(index);
  return index <= through && next != runs.begin() && std::prev(next)->second == term;
}

void GroupLog::go_on_with_kept() {
  const Kept kept = std::move(*kept_);
  kept_.reset();
  for (auto it = entries_.begin(); it != entries_.end();)
    it = kept.has(it->first, it->second.term) ? std::next(it) : make_void(it);
  for (auto it = voided_.begin(); it != voided_.end();) {
    const auto [index, of] = it->first;
    if (kept.has(index, of) && entries_.try_emplace(index, std::move(it->second)).second) {
      it = voided_.erase(it);
    } else {
      ++it;
    }
  }
  commit_ = known_commit_ = kept.commit;
}

// The same entry may have been copied: the copy outlives the segment of the original (R7). What is
// copied while it is open which entries count is one of those that were gone on with.
void GroupLog::put_copy(const RecoveredRecord& record) {
  if (CURVE_MUTANT("r7_wal_copy_truncates")) void_from(entries_.lower_bound(record.index));
  auto known = entries_.find(record.index);
  if (known != entries_.end() && known->second.term == record.term) {
    const bool promised = known->second.promised || record.promised;
    put(record).promised = promised;
    if (gap_) copied_ = std::max(copied_, record.index);
    return;
  }
  if (gap_) settle();
  known = entries_.find(record.index);
  if (kept_) {
    if (record.index > base_) voided_.insert_or_assign({record.index, record.term}, read(record));
  } else if (known == entries_.end() || known->second.term < record.term) {
    put(record);  // the original went with damage; assemble() sees what no longer fits behind it
  }
}

LoggedEntry GroupLog::read(const RecoveredRecord& record) const {
  LoggedEntry entry;
  entry.index = record.index;
  entry.term = record.term;
  entry.entry_type = record.entry_type;
  entry.promised = record.promised;
  entry.place = record.place;
  entry.payload_position = record.payload_position;
  entry.payload_bytes = record.payload_bytes;
  if (record.index > base_) {  // the others are for lagging followers, who get them by read_record
    entry.head.assign(record.head.begin(), record.head.end());
    entry.annotation.assign(record.annotation.begin(), record.annotation.end());
    entry.sector_crcs.assign(record.sector_crcs.begin(), record.sector_crcs.end());
  }
  return entry;
}

LoggedEntry& GroupLog::put(const RecoveredRecord& record) {
  LoggedEntry& entry = entries_[record.index] = read(record);
  // R5: what is before an external one is not retained. After large writes that is nearly all.
  if (record.index <= base_ && entry.is_external())
    entries_.erase(entries_.begin(), entries_.find(record.index));
  return entry;
}

// Whether what is here may be what the log was before a start could not read all of it, and more
// than that one went on with.
bool GroupLog::has_more() const {
  Index next = base_ + 1;
  bool more = false;
  for (auto it = entries_.upper_bound(base_); it != entries_.end(); ++it) {
    if (it->first != next++) return false;
    more |= !kept_->has(it->first, it->second.term);
  }
  return more;
}

GroupLog::Assembled GroupLog::assemble(bool damaged) {
  Assembled out;
  counts_ = kept_ && gap_;  // what is lost behind it may have relied on it
  if (kept_ && (lost_ || !has_more())) go_on_with_kept();
  const bool known = !damaged || CURVE_MUTANT("r3_checkpoint_commits_what_is_left");
  out.commit = std::max({base_, commit_, known ? checkpoint_commit_ : 0});
  if (kept_) {
    // Whoever leads will say whether what was gone on with counts, or what is here. Until then none
    // is committed that was not then, and none is retained for others.
    out.commit = std::max(base_, kept_->commit);
    entries_.erase(entries_.begin(), entries_.lower_bound(base_));
  }
  out.before = base_;
  out.before_term = base_term_;
  const auto at_base = entries_.find(base_);
  const bool base_known = at_base != entries_.end();
  // Another entry where the checkpoint's is: what follows belongs to a log that was replaced. Never
  // a guess (R4).
  const bool replaced = base_known && at_base->second.term != base_term_;

  // Back from base, as far as indexes are contiguous and terms do not rise. The last one found only
  // says (index, term).
  if (base_known && !replaced && base_ > 0) {
    auto first = at_base;
    while (first != entries_.begin() && !first->second.is_external()) {
      auto before = std::prev(first);
      if (before->first + 1 != first->first || before->second.term > first->second.term) break;
      first = before;
    }
    out.before = first->first;
    out.before_term = first->second.term;
    for (auto it = std::next(first); it != std::next(at_base); ++it)
      out.entries.push_back(it->second);
  }

  Index next = base_ + 1;
  Term term_before = base_term_;
  for (auto it = entries_.upper_bound(base_); it != entries_.end(); ++it) {
    const LoggedEntry& entry = it->second;
    if (entry.term < base_term_) break;  // cannot follow base: void
    if (replaced || entry.index != next || entry.term < term_before) {
      out.hole = true;
      break;
    }
    out.entries.push_back(entry);
    // R4: what does not count may name blocks that are others' by now.
    if ((kept_ || gap_) && entry.index > out.commit) out.entries.back().promised = false;
    term_before = entry.term;
    ++next;
  }
  out.replaced = replaced;
  return out;
}

}  // namespace curve::wal
