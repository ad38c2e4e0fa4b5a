// Puts a group's log together from recovered records: what a kEntry voids, what a copy may fill in,
// what is missing (R3, R7). Used by native/replica at start-up and by its tests as a naive twin.
// Any thread; allocates.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "native/wal/wal.h"

namespace curve::wal {

struct LoggedEntry {
  Index index = 0;
  Term term = 0;
  uint8_t entry_type = 0;
  bool promised = false;
  uint64_t place = 0, payload_position = 0;
  uint32_t payload_bytes = 0;
  std::vector<std::byte> head, annotation;
  std::vector<uint32_t> sector_crcs;
  // R4: its payload is not in the WAL; the annotation says where.
  bool is_external() const { return payload_bytes != 0 && payload_position == 0; }
};

// `entry_type` of a kTruncate that a recovery wrote: the payload of the entry behind its index was
// torn (R4). Commit indexes beyond it, which nobody was promised, are void, too.
inline constexpr uint8_t kCutTorn = 1;
// `entry_type` of a kHardState that says more (R3): whatever damage before it took from this
// replica, it has again; its log goes through `index`.
inline constexpr uint8_t kHealed = 1;
// And: its leader found that it lacks what it had acknowledged, of which nothing else here tells.
inline constexpr uint8_t kLost = 2;

// Head of a kKept: from an index on, entries are of that term, until the next run or the record's
// index. Its `term` is the commit index. One `entry_type` of which goes on with the list of the one
// before it, in the same append.
struct TermRun {
  Index from = 0;
  Term term = 0;
};
static_assert(sizeof(TermRun) == 16);
inline constexpr uint8_t kKeptMore = 1;
// The other one: what was read then had been relied on, whatever can be read later.
inline constexpr uint8_t kKeptCounts = 2;
// And: the replica lacked what it may have acknowledged, also if it had been whole again before.
inline constexpr uint8_t kKeptDamaged = 4;

class GroupLog {
 public:
  // From the checkpoint: entries <= base are in the state machine's checkpoint (base_term belongs
  // to base), commits through `commit` were known. A replica that was filled by sync has written
  // kGroup or kTruncate into its log before: an entry at base of another term, with others behind
  // it, is a hole.
  GroupLog(Index base, Term base_term, Index commit);
  // Records of this group in log order. kGroup and kRemoved forget everything; kLocal is not looked
  // at.
  void add(const RecoveredRecord& record);
  // R3: a piece of the log is lost here. An entry before it may have been replaced by what is lost,
  // unless a record before it says that it was committed, or a start behind it went on with that
  // entry (kKept), or no record of this group follows.
  void gap() {
    gap_ = lost_ = true;
    copied_ = 0;
  }
  const LoggedEntry* last_of(uint8_t entry_type) const;  // > base; null: none
  // After assemble(): this start must say (kKept) what it goes on with, since an earlier one had;
  // with kKeptCounts?
  bool in_doubt() const { return kept_.has_value(); }
  bool counts() const { return counts_; }
  Index commit() const { return std::max(checkpoint_commit_, known_commit_); }  // that was known
  Term term = 0;
  StoreId vote;
  uint64_t healed_place = 0;  // of the last kHealed; 0: none
  Index healed_through = 0;   // the log ends no earlier, unless more was lost since then
  bool lost = false;          // kLost, and no kHealed since
  // R5: what blocks hold belongs to the log only until the checkpoint: an external entry <= base,
  // and what is before it, is not retained.
  // Entries <= base come without head, annotation and CRCs: a log holds millions of them.
  // Contiguous entries from the first retained one that connects with base (may be <= base: kept
  // for lagging followers) on. `hole`: an entry > base is missing though later ones exist: the
  // group needs sync (R4), entries end before the hole.
  struct Assembled {
    std::vector<LoggedEntry> entries;
    Index before = 0;  // index and term of the entry before entries.front()
    Term before_term = 0;
    Index commit = 0;  // R6: these entries are committed through here
    bool hole = false;
    // The log on disk is one that sync had replaced, by a power cut not yet voided there: void it
    // before anything is appended.
    bool replaced = false;
  };
  // `damaged`: the log has damage, readable again or not. Then only a record says that an entry is
  // committed: the one that the checkpoint means may be lost, and what it replaced be here.
  Assembled assemble(bool damaged);

 private:
  using Entries = std::map<Index, LoggedEntry>;
  // What the newest start with a damaged log went on with, while nothing shows that anybody relied
  // on it. If all can be read again, `entries_` are what stood there before, perhaps acknowledged.
  struct Kept {
    std::map<Index, Term> runs;
    Index through = 0, commit = 0;
    bool has(Index index, Term term) const;
  };
  LoggedEntry read(const RecoveredRecord& record) const;
  LoggedEntry& put(const RecoveredRecord& record);
  void put_copy(const RecoveredRecord& record);
  Entries::iterator make_void(Entries::iterator entry);
  void void_from(Entries::iterator first);
  void keep(const RecoveredRecord& record);
  void go_on_with_kept();
  void settle();
  bool has_more() const;

  Index base_;
  Term base_term_;
  Index checkpoint_commit_;
  Index commit_ = 0;        // by a record: of the entries that are here
  Index known_commit_ = 0;  // and of those that damage has taken (R3: who lacks them is damaged)
  Entries entries_;
  std::map<std::pair<Index, Term>, LoggedEntry> voided_;  // > base
  std::optional<Kept> kept_;
  bool gap_ = false;   // a piece is lost, and no record of this group relied on what is here since
  Index copied_ = 0;   // since then: copies say that the entries through here are the log's
  bool lost_ = false;  // a piece, since it was certain what counts
  bool counts_ = false;
};

}  // namespace curve::wal
