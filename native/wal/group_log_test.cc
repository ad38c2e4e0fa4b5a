// GroupLog: each rule by itself, then random histories of a group, with reclaimed segments and
// copies (R7), against a twin that simply keeps the log.
#include "native/wal/group_log.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <optional>

#include "native/sim/random.h"
#include "native/wal/testing/test_log.h"

namespace curve::wal {
namespace {

RecoveredRecord record_of(RecordType type, Index index, Term term, uint8_t entry_type,
                          std::span<const std::byte> head, uint64_t place) {
  return {.type = type,
          .entry_type = entry_type,
          .group = 1,
          .index = index,
          .term = term,
          .head = head,
          .annotation = {},
          .sector_crcs = {},
          .payload_bytes = 0,
          .place = place,
          .payload_position = 0,
          .promised = true};
}

// "3@1" is entry 3 of term 1.
struct Script {
  explicit Script(Index base = 0, Term base_term = 0, Index commit = 0)
      : log(base, base_term, commit) {}
  Script& add(RecordType type, Index index, Term term, bool promised = true,
              uint32_t payload_bytes = 0, uint8_t entry_type = 2) {
    place += kSectorBytes;
    RecoveredRecord record = record_of(type, index, term, entry_type, {}, place + 1);
    record.promised = promised;
    record.payload_bytes = payload_bytes;
    log.add(record);
    return *this;
  }
  Script& entry(Index index, Term term) { return add(RecordType::kEntry, index, term); }
  Script& copy(Index index, Term term) { return add(RecordType::kEntryCopy, index, term); }
  // Its payload is not in the WAL (R4).
  Script& external(Index index, Term term) {
    return add(RecordType::kEntry, index, term, true, kBlockBytes);
  }
  Script& cut_torn(Index after) { return add(RecordType::kTruncate, after, 0, true, 0, kCutTorn); }
  Script& truncate(Index after) { return add(RecordType::kTruncate, after, 0); }
  Script& commit(Index index) { return add(RecordType::kCommit, index, 0); }
  Script& gap() {
    log.gap();
    return *this;
  }
  // What a start with a damaged log goes on with.
  Script& kept(const std::vector<TermRun>& runs, Index through, Index commit = 0,
               uint8_t more = 0) {
    place += kSectorBytes;
    log.add(record_of(RecordType::kKept, through, commit, more, std::as_bytes(std::span(runs)),
                      place + 1));
    return *this;
  }
  std::string shown() const {
    auto a = GroupLog(log).assemble(true);
    std::string out = std::to_string(a.before) + "@" + std::to_string(a.before_term) + ":";
    for (const LoggedEntry& e : a.entries)
      out += " " + std::to_string(e.index) + "@" + std::to_string(e.term);
    return out + (a.hole ? " hole" : "") + (a.replaced ? " replaced" : "");
  }
  Index committed(bool damaged = true) const { return GroupLog(log).assemble(damaged).commit; }
  GroupLog log;
  uint64_t place = 0;
};

TEST(GroupLog, EntriesInOrder) {
  EXPECT_EQ(Script().entry(1, 1).entry(2, 1).entry(3, 2).shown(), "0@0: 1@1 2@1 3@2");
}
TEST(GroupLog, ACommitDoesNotOutliveTheEntriesThatItWasOf) {
  Script s;
  s.entry(1, 1).entry(3, 1).commit(3).entry(2, 2).entry(3, 2);
  EXPECT_EQ(s.committed(), 1u);
  EXPECT_EQ(s.committed(false), 1u);
  EXPECT_EQ(s.log.commit(), 3u);
}
// R5: what blocks hold is the log's only until the checkpoint.
TEST(GroupLog, AnExternalEntryInTheCheckpointIsNotRetained) {
  EXPECT_EQ(Script(3, 1).entry(1, 1).external(2, 1).entry(3, 1).entry(4, 1).shown(),
            "2@1: 3@1 4@1");
  EXPECT_EQ(Script(3, 1).entry(2, 1).external(3, 1).external(4, 1).shown(), "3@1: 4@1");
}
// R4: the commit index beyond a torn payload was known here and promised by nobody here.
TEST(GroupLog, ACutBeforeATornPayloadForgetsTheCommitsBehindIt) {
  Script s;
  s.entry(1, 1).external(2, 1).commit(2).cut_torn(1);
  EXPECT_EQ(s.shown(), "0@0: 1@1");
  EXPECT_EQ(s.log.commit(), 1u);
  s.entry(2, 1).add(RecordType::kCommit, 2, 0);
  EXPECT_EQ(s.log.commit(), 2u);
  EXPECT_EQ(s.shown(), "0@0: 1@1 2@1");
}
TEST(GroupLog, NothingAtAll) { EXPECT_EQ(Script(7, 3).shown(), "7@3:"); }
TEST(GroupLog, AnEntryVoidsWhatIsBehindIt) {
  EXPECT_EQ(Script().entry(1, 1).entry(2, 1).entry(3, 1).entry(2, 2).shown(), "0@0: 1@1 2@2");
}
// R3: entry 2 of term 2 went with damage, and those of term 1 are not what entry 3 came behind.
TEST(GroupLog, WhatMayHaveBeenReplacedInAGapIsVoid) {
  Script s;
  s.entry(1, 1).commit(1).entry(2, 1).entry(3, 1).gap();
  EXPECT_EQ(s.shown(), "0@0: 1@1 2@1 3@1") << "nothing relied on what is lost";
  EXPECT_EQ(s.entry(3, 2).shown(), "0@0: 1@1 hole");
  Script committed;
  committed.entry(1, 1).entry(2, 1).commit(2).gap().entry(3, 2);
  EXPECT_EQ(committed.shown(), "0@0: 1@1 2@1 3@2");
}
// R3: 2@2 and 3@2 had replaced 2@1 and 3@1 when a start could not read them. It went on with those
// of term 1, and so did its peers. Now everything can be read.
struct ReadAgain : testing::Test {
  static Script start(Index committed = 1) {
    Script s;
    s.entry(1, 1).commit(1).entry(2, 1).entry(3, 1).entry(2, 2).entry(3, 2).commit(committed);
    return s.kept({{1, 1}}, 3, 1);
  }
};
TEST_F(ReadAgain, WhatReliedOnTheOthersDecides) {
  const std::string others = "0@0: 1@1 2@1 3@1";
  EXPECT_EQ(start().entry(4, 3).shown(), others + " 4@3");
  EXPECT_EQ(start().entry(2, 3).shown(), "0@0: 1@1 2@3");
  EXPECT_EQ(start().commit(3).shown(), others);
  EXPECT_EQ(start().add(RecordType::kHardState, 3, 3, true, 0, kHealed).shown(), others);
  EXPECT_EQ(start().copy(2, 1).entry(4, 3).shown(), others + " 4@3");
  EXPECT_EQ(start(3).entry(4, 3).shown(), others + " 4@3") << "lost by all who had them";
  EXPECT_EQ(start(3).entry(4, 3).committed(), 1u);
}
TEST_F(ReadAgain, WhatMayHaveBeenAcknowledgedStaysUntilThen) {
  EXPECT_EQ(start().shown(), "0@0: 1@1 2@2 3@2");
  EXPECT_EQ(start().copy(2, 1).copy(3, 1).shown(), "0@0: 1@1 2@2 3@2") << "all or none";
  EXPECT_EQ(start(3).committed(), 1u) << "others may have gone on without them";
}
TEST_F(ReadAgain, APartOfItIsNothing) {
  Script later;  // 4@2 without those before it
  later.entry(1, 1).commit(1).entry(2, 1).entry(3, 1).gap().entry(4, 2).kept({{1, 1}}, 3, 1);
  EXPECT_EQ(later.shown(), "0@0: 1@1 2@1 3@1");
  Script commit;  // of 2@2 and 3@2
  commit.entry(1, 1).commit(1).entry(2, 1).entry(3, 1).gap().commit(3).kept({{1, 1}}, 3, 1);
  EXPECT_EQ(commit.shown(), "0@0: 1@1 2@1 3@1");
  EXPECT_EQ(commit.committed(), 1u);
  Script third;
  third.entry(1, 1).commit(1).entry(2, 1).entry(3, 1).gap().entry(3, 2).kept({{1, 1}}, 3, 1);
  EXPECT_EQ(third.entry(3, 3).shown(), "0@0: 1@1 2@1 3@3");
}
TEST_F(ReadAgain, WhatWasMovedCounts) {  // R7
  Script s;                              // 1@1 to 3@1 are behind, their first places were given up
  s.entry(2, 2).entry(3, 2).kept({{1, 1}}, 3, 1).copy(1, 1).copy(2, 1).copy(3, 1);
  EXPECT_EQ(s.shown(), "0@0: 1@1 2@1 3@1");
  EXPECT_EQ(s.entry(4, 3).copy(2, 1).shown(), "0@0: 1@1 2@1 3@1 4@3");
}
// The originals and all that was lost were given up. What there is is what was gone on with.
TEST_F(ReadAgain, WhatWasMovedIsAllThereIs) {
  Script s(1, 1);
  EXPECT_EQ(s.kept({{1, 1}}, 3, 1).copy(2, 1).copy(3, 1).shown(), "1@1: 2@1 3@1");
}
TEST_F(ReadAgain, WhatWasLostAtTheEndIsLost) {
  EXPECT_EQ(start().gap().shown(), "0@0: 1@1 2@1 3@1");
  Script again;  // what is lost, after an older damage that nobody was hurt by
  again.entry(1, 1).gap().kept({{1, 1}}, 1, 1).entry(2, 1).entry(3, 1).kept({{1, 1}}, 2, 1);
  EXPECT_EQ(again.shown(), "0@0: 1@1 2@1 3@1");
}
// What had relied on the others is lost, and the start that saw that wrote over its place.
TEST_F(ReadAgain, WhatWasReliedOnCountsForGood) {
  Script s = start().gap();
  EXPECT_TRUE(s.log.assemble(true).entries.size() == 3 && s.log.counts());
  EXPECT_EQ(start().kept({{1, 1}}, 3, 1, kKeptCounts).shown(), "0@0: 1@1 2@1 3@1");
}
// A start that goes on with what is in doubt must say so, or a later one takes the others.
TEST_F(ReadAgain, WhoGoesOnInDoubtSaysSo) {
  Script s = start();
  (void)s.log.assemble(true);
  EXPECT_TRUE(s.log.in_doubt());
  EXPECT_EQ(start().kept({{1, 1}, {2, 2}}, 3, 1).entry(4, 3).shown(), "0@0: 1@1 2@2 3@2 4@3");
}
// R4: whoever is in doubt takes no block that may be another's by now.
TEST_F(ReadAgain, ItsPayloadsAreLookedAt) {
  const auto entries = start().log.assemble(true).entries;
  ASSERT_EQ(entries.size(), 3u);
  for (const LoggedEntry& entry : entries) EXPECT_EQ(entry.promised, entry.index == 1);
}
TEST_F(ReadAgain, TheCheckpointMayBeNewer) {
  Script s(3, 1);
  s.entry(2, 1).entry(3, 1).entry(2, 2).entry(3, 2).kept({{2, 1}}, 3, 1).entry(4, 3);
  EXPECT_EQ(s.shown(), "3@1: 4@3");
  Script retained(3, 2);  // 1@1 and 2@1 were replaced by a sync, and what said so is lost
  retained.entry(1, 1).entry(2, 1).kept({}, 2, 2).entry(3, 2).entry(4, 2);
  EXPECT_EQ(retained.shown(), "3@2: 4@2");
}
// R7: entries that were moved behind the gap are the log's, and so is what is before them.
TEST(GroupLog, CopiesBehindAGapSayWhatCounts) {
  Script s;
  s.entry(1, 1).entry(2, 1).entry(3, 1).gap().copy(1, 1).copy(2, 1);
  EXPECT_EQ(s.shown(), "0@0: 1@1 2@1 3@1");
  EXPECT_EQ(s.entry(4, 2).shown(), "0@0: 1@1 2@1 hole");
  Script next;
  next.entry(1, 1).gap().copy(1, 1).copy(2, 1);
  EXPECT_EQ(next.shown(), "0@0: 1@1 2@1");
}
// R3: the piece is still lost. What was promised of it after a power cut of all replicas stays.
TEST(GroupLog, WhatADamagedStartHadIsThereForTheNextOne) {
  Script s;
  s.entry(1, 1).commit(1).entry(2, 1).entry(3, 1).gap().kept({{1, 1}}, 3, 1);
  EXPECT_EQ(s.shown(), "0@0: 1@1 2@1 3@1");
  EXPECT_EQ(s.entry(4, 2).shown(), "0@0: 1@1 2@1 3@1 4@2");
  s.gap().kept({{1, 1}, {4, 2}}, 4, 1);  // another one
  EXPECT_EQ(s.entry(5, 3).shown(), "0@0: 1@1 2@1 3@1 4@2 5@3");
}
TEST(GroupLog, WhatWasGoneOnWithAndIsLostNowIsAHole) {
  Script s;
  EXPECT_EQ(s.entry(1, 1).entry(3, 1).kept({{1, 1}}, 3).entry(4, 2).shown(), "0@0: 1@1 hole");
}
// A head has no room for as many elections.
TEST(GroupLog, WhatWasKeptMayTakeSeveralRecords) {
  for (const Index other : {Index{1}, Index{5}, Index{6}, Index{10}}) {
    Script s;
    std::vector<TermRun> runs;
    std::string expected = "0@0:";
    for (Index i = 1; i <= 10; ++i) {
      s.entry(i, 2 * i);
      runs.push_back({i, 2 * i + (i == other ? 1 : 0)});
      if (i < other) expected += " " + std::to_string(i) + "@" + std::to_string(2 * i);
    }
    s.kept({runs.begin(), runs.begin() + 5}, 5);
    s.kept({runs.begin() + 5, runs.end()}, 10, 0, kKeptMore);
    EXPECT_EQ(s.entry(11, 30).shown(), expected + " hole");
  }
}
// R6: 3@1 was committed when the checkpoint was made, and went with the end of the log. What it had
// replaced is here.
TEST(GroupLog, OfADamagedLogOnlyARecordSaysWhatIsCommitted) {
  Script s(0, 0, 3);
  s.entry(1, 1).commit(1).entry(2, 1).entry(3, 1);
  EXPECT_EQ(s.committed(), 1u);
  EXPECT_EQ(s.committed(false), 3u);
}
TEST(GroupLog, ATruncationVoidsWhatIsBehindIt) {
  EXPECT_EQ(Script().entry(1, 1).entry(2, 1).entry(3, 1).truncate(1).shown(), "0@0: 1@1");
}
TEST(GroupLog, ACopyFillsInAndVoidsNothing) {  // R7
  EXPECT_EQ(Script(4, 1).entry(7, 2).entry(8, 2).copy(5, 1).copy(6, 2).shown(),
            "4@1: 5@1 6@2 7@2 8@2");
  EXPECT_EQ(Script().entry(1, 1).entry(2, 1).entry(3, 1).copy(2, 1).shown(), "0@0: 1@1 2@1 3@1");
}
TEST(GroupLog, ACopyOfTheSameEntryMovesItsPlace) {
  Script script;
  script.entry(1, 1).entry(2, 1);
  const uint64_t before = script.log.assemble(true).entries[0].place;
  script.add(RecordType::kEntryCopy, 1, 1, false);
  EXPECT_GT(script.log.assemble(true).entries[0].place, before);
  EXPECT_TRUE(script.log.assemble(true).entries[0].promised);  // the original was
}
TEST(GroupLog, ACopyOfAnOlderTermLoses) {
  EXPECT_EQ(Script().entry(1, 1).entry(2, 3).copy(2, 2).shown(), "0@0: 1@1 2@3");
}
TEST(GroupLog, AMissingEntryIsAHole) {
  EXPECT_EQ(Script().entry(1, 1).entry(2, 1).entry(4, 1).shown(), "0@0: 1@1 2@1 hole");
  EXPECT_EQ(Script(5, 1).entry(7, 1).shown(), "5@1: hole");
}
TEST(GroupLog, ATermThatFallsIsAHole) {
  EXPECT_EQ(Script().entry(1, 3).copy(2, 2).shown(), "0@0: 1@3 hole");
}
TEST(GroupLog, EntriesBelowBaseAreKeptForLaggards) {
  EXPECT_EQ(Script(3, 2).entry(1, 1).entry(2, 1).entry(3, 2).entry(4, 2).shown(),
            "1@1: 2@1 3@2 4@2");
  EXPECT_EQ(Script(4, 2).entry(1, 1).entry(3, 2).entry(4, 2).entry(5, 2).shown(), "3@2: 4@2 5@2");
}
TEST(GroupLog, EntriesBelowBaseThatDoNotReachItAreDropped) {
  EXPECT_EQ(Script(9, 2).entry(1, 1).entry(2, 1).shown(), "9@2:");
}
TEST(GroupLog, AnotherEntryAtBaseIsNeverTrusted) {  // R4
  EXPECT_EQ(Script(3, 2).entry(2, 1).entry(3, 1).shown(), "3@2: replaced");
  EXPECT_EQ(Script(3, 2).entry(2, 3).entry(3, 3).entry(4, 3).shown(), "3@2: hole replaced");
  EXPECT_EQ(Script(3, 2).entry(3, 1).entry(4, 1).shown(), "3@2: replaced")
      << "4@1 cannot follow 3@2";
}
// R10: 2@1 and 3@1 were replaced by a sync to 3@2. They fit before 4@3, so that only the record
// that voids them keeps them from coming back once base has moved on.
TEST(GroupLog, WhatSyncReplacedDoesNotComeBack) {
  EXPECT_EQ(Script(3, 2).entry(2, 1).entry(3, 1).truncate(0).entry(4, 3).shown(), "3@2: 4@3");
  EXPECT_EQ(Script(4, 3).entry(2, 1).entry(3, 1).truncate(0).entry(4, 3).shown(), "4@3:");
}
// R3: it is being filled once more when the power fails: its log is whole as far as it goes, and
// ends before what it had acknowledged.
TEST(GroupLog, WhatWasHealedAndIsLostLaterIsHealedNoMore) {
  Script s;
  for (Index index = 1; index <= 6; ++index) s.entry(index, 1);
  s.add(RecordType::kHardState, 6, 1, true, 0, kHealed);
  ASSERT_NE(s.log.healed_place, 0u);
  Script whole = s;
  whole.kept({{1, 1}}, 6, 3).entry(7, 1);
  EXPECT_NE(whole.log.healed_place, 0u);
  s.kept({{1, 1}}, 3, 3, kKeptDamaged).entry(4, 1);
  EXPECT_EQ(s.log.healed_place, 0u);
  s.add(RecordType::kHardState, 6, 1, true, 0, kHealed);
  EXPECT_NE(s.log.healed_place, 0u);
}

TEST(GroupLog, WhatItsLeaderFoundLostIsLostUntilItIsHealed) {  // R3
  Script s;
  s.entry(1, 1).add(RecordType::kHardState, 0, 1, true, 0, kLost);
  s.add(RecordType::kHardState, 0, 2).entry(2, 2);
  EXPECT_TRUE(s.log.lost);
  s.add(RecordType::kHardState, 2, 2, true, 0, kHealed);
  EXPECT_FALSE(s.log.lost);
}

TEST(GroupLog, HardStateAndCommitOnlyRise) {
  Script s;
  s.add(RecordType::kHardState, 0, 4)
      .add(RecordType::kHardState, 0, 3)
      .add(RecordType::kCommit, 9, 0)
      .add(RecordType::kCommit, 5, 0);
  EXPECT_EQ(s.log.term, 4u);
  EXPECT_EQ(s.log.commit(), 9u);
  std::vector<std::byte> vote(16, std::byte{7});
  s.log.add({.type = RecordType::kHardState,
             .entry_type = 0,
             .group = 1,
             .index = 0,
             .term = 4,
             .head = vote,
             .annotation = {},
             .sector_crcs = {},
             .payload_bytes = 0,
             .place = 1,
             .payload_position = 0,
             .promised = true});
  EXPECT_EQ(s.log.vote.bytes[0], 7);
  s.add(RecordType::kHardState, 0, 4);
  EXPECT_EQ(s.log.vote.bytes[0], 7) << "a vote is not taken back within its term";
  s.add(RecordType::kHardState, 0, 5);
  EXPECT_TRUE(s.log.vote.is_none());
}
TEST(GroupLog, AReplacedGroupStartsAnew) {
  Script s;
  s.entry(1, 1).add(RecordType::kHardState, 0, 4).add(RecordType::kGroup, 0, 0);
  EXPECT_EQ(s.shown(), "0@0:");
  EXPECT_EQ(s.log.term, 0u);
}

// --- random histories ---

struct Written {
  RecordType type;
  Index index;
  Term term;
  uint64_t place;
  std::vector<std::byte> head = {};
  bool unsure = false;  // a start could not read it; another one may
};

// A group as its owner runs it: a log, a checkpoint (base), a WAL of records whose front is
// reclaimed.
struct History {
  explicit History(uint64_t seed) : random(seed) {}
  void write(RecordType type, Index index, Term of) {
    wal.push_back({type, index, of, ++places});
    if (type == RecordType::kEntry || type == RecordType::kEntryCopy) place[index] = places;
  }
  Index last() const { return terms.size() - 1; }
  void step() {
    const uint64_t what = random.below(20);
    if (what < 10) {
      terms.push_back(term);
      write(RecordType::kEntry, last(), term);
    } else if (what < 12 && last() > applied) {  // a new leader overwrites what was not committed
      const Index from = random.between(applied + 1, last());
      terms.resize(from);
      terms.push_back(++term);
      write(RecordType::kEntry, from, term);
    } else if (what == 12 && last() > applied) {
      const Index after = random.between(applied, last());
      terms.resize(after + 1);
      write(RecordType::kTruncate, after, 0);
      ++term;  // no leader writes an entry twice
    } else if (what < 15) {
      applied = random.between(applied, last());
    } else if (what == 15) {
      ++term;
      write(RecordType::kHardState, 0, term);
    } else if (what < 18) {
      base = applied;  // checkpoint
    } else {
      reclaim();
    }
  }
  // What is live in the front is copied to the head; then the front may go (or the crash comes
  // first).
  void reclaim() {
    if (wal.empty()) return;
    const uint64_t before = wal[random.below(wal.size())].place;
    for (Index i = base + 1; i <= last(); ++i)
      if (place[i] < before) write(RecordType::kEntryCopy, i, terms[i]);
    write(RecordType::kHardState, 0, term);
    if (random.chance(0.7)) std::erase_if(wal, [&](const Written& w) { return w.place < before; });
  }
  // Of what is unsure some can be read now: all, nothing, or any part of it.
  std::vector<Written> readable() {
    const uint64_t chance = random.below(3);
    std::vector<Written> out;
    for (const Written& w : wal) {
      const bool lost = w.unsure && (chance == 0 || (chance == 1 && random.chance(0.5)));
      if (!lost) out.push_back(w);
      if (lost && (out.empty() || out.back().type != RecordType::kLocal))
        out.push_back({RecordType::kLocal, 0, 0, 0});  // stands for the gap
    }
    return out;
  }
  GroupLog replay() const { return replay(wal); }
  GroupLog replay(const std::vector<Written>& records) const {
    GroupLog log(base, terms[base], 0);
    for (const Written& w : records) {
      if (w.type == RecordType::kLocal) log.gap();
      log.add(
          record_of(w.type, w.index, w.term, w.type == RecordType::kKept ? 0 : 2, w.head, w.place));
    }
    return log;
  }
  // R3: the end of the log cannot be read, and some of what could not be read before can. The owner
  // goes on with that.
  void damaged_start() {
    for (size_t lost = random.below(std::min<size_t>(wal.size(), 12) + 1); lost > 0; --lost)
      wal[wal.size() - lost].unsure = true;
    const std::vector<Written> records = readable();
    for (const Written& w : records)
      if (w.type != RecordType::kLocal) by_place(w.place).unsure = false;
    const auto a = replay(records).assemble(true);
    std::vector<TermRun> runs;
    terms.resize(base + 1);
    for (const LoggedEntry& entry : a.entries) {
      runs.push_back({entry.index, entry.term});
      if (entry.index <= base) continue;
      terms.push_back(entry.term);
      place[entry.index] = entry.place;
    }
    write(RecordType::kKept, last(), std::min(a.commit, last()));
    const auto head = std::as_bytes(std::span(runs));
    wal.back().head.assign(head.begin(), head.end());
    logs.push_back(terms);
    if (random.chance(0.5)) reclaim();  // of others' log, too
  }
  Written& by_place(uint64_t at) {
    return *std::find_if(wal.begin(), wal.end(), [&](const Written& w) { return w.place == at; });
  }
  // A leader has all that was committed, and an entry of its own. Where all stores lost it, nobody
  // has it any more.
  void heal(const std::vector<Term>& committed) {
    Index same = base;
    while (same < last() &&
           (same + 1 >= committed.size() || committed[same + 1] == terms[same + 1]))
      ++same;
    if (same < last()) terms.resize(same + 1);
    for (Index i = same + 1; i < committed.size(); ++i) {
      terms.push_back(committed[i]);
      write(RecordType::kEntry, i, committed[i]);
    }
    terms.push_back(++term);
    write(RecordType::kEntry, last(), term);
  }
  bool was_once(const std::vector<LoggedEntry>& entries) const {
    return std::any_of(logs.begin(), logs.end(), [&](const std::vector<Term>& log) {
      const Index end = entries.empty() ? base : std::max(base, entries.back().index);
      return log.size() == end + 1 &&
             std::all_of(entries.begin(), entries.end(),
                         [&](const auto& e) { return log[e.index] == e.term; });
    });
  }
  sim::Random random;
  std::vector<Term> terms{0};           // by index; the twin
  std::vector<std::vector<Term>> logs;  // as it was
  std::map<Index, uint64_t> place;
  std::vector<Written> wal;
  Index applied = 0, base = 0;
  Term term = 1;
  uint64_t places = 0;
};

TEST(GroupLogHistories, ReplayGivesTheLog) {
  for (uint64_t seed = 1; seed <= seeds(400); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    History h(seed);
    for (int step = 0; step < 120; ++step) {
      h.step();
      GroupLog log = h.replay();
      auto a = log.assemble(true);
      ASSERT_FALSE(a.hole);
      ASSERT_LE(a.before, h.base);
      ASSERT_EQ(a.before_term, h.terms[a.before]);
      ASSERT_EQ(a.before + a.entries.size(), h.last());
      Index index = a.before;
      for (const LoggedEntry& e : a.entries) {
        ASSERT_EQ(e.index, ++index);
        ASSERT_EQ(e.term, h.terms[index]) << "entry " << index;
        ASSERT_TRUE(index <= h.base || e.place == h.place.at(index))
            << "entry " << index << " is not where it was moved to";
      }
    }
  }
}

TEST(GroupLogHistories, ADamagedStartIsGoneOnWithWhateverCanBeReadLater) {
  for (uint64_t seed = 1; seed <= seeds(2000); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    History h(seed + 9000);
    bool all_lost = false;  // who forgets that, too, cannot know
    for (int step = 0; step < 80; ++step) {
      SCOPED_TRACE("step " + std::to_string(step));
      h.step();
      h.logs.push_back(h.terms);
      if (h.random.chance(0.1)) h.write(RecordType::kCommit, h.applied, 0);
      if (!all_lost && h.random.chance(0.05)) {
        std::vector<Term> committed(h.terms.begin(),
                                    h.terms.begin() + static_cast<std::ptrdiff_t>(h.applied) + 1);
        do {
          h.damaged_start();
          all_lost = h.random.chance(0.2);
          if (all_lost) {
            Index both = h.base;
            while (both < h.last() && both + 1 < committed.size() &&
                   committed[both + 1] == h.terms[both + 1])
              ++both;
            committed.resize(both + 1);
            h.applied = both;
          }
          const auto a = h.replay(h.readable()).assemble(true);
          ASSERT_FALSE(a.hole);
          ASSERT_TRUE(h.was_once(a.entries));
          for (const LoggedEntry& e : a.entries) {
            if (e.index > std::max(a.commit, h.base)) break;
            ASSERT_LT(e.index, committed.size());
            ASSERT_EQ(e.term, committed[e.index]) << "entry " << e.index;
          }
        } while (!all_lost && h.random.chance(0.3));
        h.heal(committed);
        h.logs.push_back(h.terms);
      }
      const auto a = h.replay(h.readable()).assemble(true);
      ASSERT_FALSE(a.hole);
      ASSERT_EQ(a.before + a.entries.size(), h.last());
      ASSERT_LE(a.commit, std::max(h.applied, h.base));
      for (const LoggedEntry& e : a.entries)
        ASSERT_EQ(e.term, h.terms[e.index]) << "entry " << e.index;
    }
  }
}

TEST(GroupLogHistories, LostRecordsNeverMakeALogThatIsNotOne) {
  uint64_t holes = 0;
  for (uint64_t seed = 1; seed <= seeds(300); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    History h(seed + 5000);
    for (int step = 0; step < 80; ++step) h.step();
    std::erase_if(h.wal, [&](const Written&) { return h.random.chance(0.1); });
    GroupLog log = h.replay();
    auto a = log.assemble(true);
    holes += a.hole;
    Index index = a.before;
    Term term = a.before_term;
    for (const LoggedEntry& e : a.entries) {
      ASSERT_EQ(e.index, ++index);
      ASSERT_GE(e.term, term);
      term = e.term;
    }
  }
  EXPECT_GT(holes, 20u);
}

}  // namespace
}  // namespace curve::wal
