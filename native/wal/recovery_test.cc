// R3: the recovery table row by row, footers and anchors.
#include "native/wal/recovery.h"

#include <gtest/gtest.h>

#include "native/wal/testing/test_log.h"

namespace curve::wal {
namespace {

// --- the table, row by row; one test per cell that can be reached from outside ---

// Appends 1..count, each published by the next but the last.
struct Chain : TestLog {
  explicit Chain(uint64_t count,
                 Shape shape = {.segment_bytes = 1 << 20, .idle_publish_ns = ~0ull >> 1})
      : TestLog(99, shape) {
    for (uint64_t id = 1; id <= count; ++id) append_and_settle(id);
    for (const Known& k : model()) at.push_back(k);
  }
  void harm_header(uint64_t id) { flip_header(at[id - 1]); }
  void zero(uint64_t id) {
    for (uint64_t p = at[id - 1].position; p < at[id - 1].position + at[id - 1].bytes;
         p += kSectorBytes)
      file().drop_page(file_offset(p) / sim::kPageBytes);
  }
  // Flips a bit of the first inline payload; false: it has none.
  bool harm_payload(uint64_t id) {
    const Known& k = at[id - 1];
    if (k.bytes <= k.header_bytes) return false;
    flip_payload(k);
    return true;
  }
  uint64_t with_payload(uint64_t from) const {
    for (uint64_t id = from; id <= at.size(); ++id)
      if (at[id - 1].bytes > at[id - 1].header_bytes) return id;
    return 0;
  }
  std::vector<Known> at;
};
std::vector<uint64_t> ids(uint64_t from, uint64_t to, std::vector<uint64_t> without = {}) {
  std::vector<uint64_t> out;
  for (uint64_t id = from; id <= to; ++id)
    if (std::find(without.begin(), without.end(), id) == without.end()) out.push_back(id);
  return out;
}

TEST(RecoveryTable, IsTotalAndNeverCutsWhatWasPromised) {
  for (int found = 0; found < kFoundCount; ++found) {
    EXPECT_NE(kRecoveryTable[found][static_cast<int>(Promise::kWatermark)], Action::kEnd);
    EXPECT_NE(kRecoveryTable[found][static_cast<int>(Promise::kAnchor)], Action::kEnd);
  }
  EXPECT_EQ(recovery_action(Found::kNext, Promise::kNone), Action::kTake);
}

TEST(RecoveryTable, UnreadableAndNotPromisedIsCut) {
  Chain log(5);
  log.crash(sim::CrashKind::kKill);
  log.harm_header(5);
  ASSERT_TRUE(log.start());
  EXPECT_EQ(log.seen_ids(), ids(1, 4));
  EXPECT_TRUE(log.report().torn_tail);
  EXPECT_EQ(log.report().torn_position, log.at[4].position);
  EXPECT_FALSE(log.report().damaged);
  log.restart();
  EXPECT_EQ(log.seen_ids(), ids(1, 4));
}

TEST(RecoveryTable, UnreadableAndPromisedIsDamageAndTheRestIsKept) {
  for (uint64_t harmed : {1, 2, 4, 6, 9}) {
    Chain log(10);
    log.crash(sim::CrashKind::kKill);
    log.harm_header(harmed);
    ASSERT_TRUE(log.start());
    log.check({harmed});
    EXPECT_EQ(log.seen_ids(), ids(1, 10, {harmed}));
    EXPECT_TRUE(log.report().damaged);
    EXPECT_NE(log.report().damage.find(
                  "offset " + std::to_string(log.file_offset(log.at[harmed - 1].position))),
              std::string::npos)
        << log.report().damage;
    EXPECT_EQ(log.report().damage_position, log.at[harmed].position);
    EXPECT_FALSE(log.report().torn_tail);
    // It goes on, and the damage is not forgotten.
    log.append_and_settle(11);
    log.restart();
    EXPECT_TRUE(log.report().damaged);
    EXPECT_EQ(log.report().damage_position, log.at[harmed].position);
    EXPECT_EQ(log.seen_ids(), ids(1, 11, {harmed}));
  }
}

// What is held back until a watermark covers it is before the lost piece all the same.
TEST(RecoveryTable, TheGapLiesWhereThePieceIsLost) {
  for (uint64_t harmed : {2, 6, 9}) {
    Chain log(10);
    log.crash(sim::CrashKind::kKill);
    log.harm_header(harmed);
    ASSERT_TRUE(log.start());
    for (const Seen& seen : log.seen()) EXPECT_EQ(seen.gaps, seen.id > harmed) << seen.id;
  }
}

TEST(RecoveryTable, ZerosWherePromisedAreDamage) {  // a lost write
  Chain log(8);
  log.crash(sim::CrashKind::kKill);
  log.zero(3);
  log.zero(4);
  ASSERT_TRUE(log.start());
  EXPECT_TRUE(log.report().damaged);
  EXPECT_EQ(log.seen_ids(), ids(1, 8, {3, 4}));
}

TEST(RecoveryTable, WhatAnEarlierRecoveryTookIsPromisedByTheAnchor) {
  Chain log(5);
  log.restart();
  EXPECT_EQ(log.seen_ids(), ids(1, 5));
  log.crash(sim::CrashKind::kKill);
  log.harm_header(5);
  ASSERT_TRUE(log.start());
  EXPECT_TRUE(log.report().damaged);
  EXPECT_FALSE(log.report().torn_tail);
  EXPECT_EQ(log.seen_ids(), ids(1, 4));
  // Said again by the next one, though the log was written on meanwhile.
  log.append_and_settle(6);
  log.restart();
  EXPECT_TRUE(log.report().damaged);
  EXPECT_EQ(log.seen_ids(), (std::vector<uint64_t>{1, 2, 3, 4, 6}));
  EXPECT_LE(log.report().damage_position, log.known(6).position);
}

TEST(RecoveryTable, ATornPayloadEndsTheLogWhereNothingWasPromised) {
  Chain log(12);
  const uint64_t id = 12;
  ASSERT_TRUE(log.with_payload(id) == id) << "choose another seed";
  log.crash(sim::CrashKind::kKill);
  ASSERT_TRUE(log.harm_payload(id));
  ASSERT_TRUE(log.start());
  EXPECT_EQ(log.seen_ids(), ids(1, 11));
  EXPECT_TRUE(log.report().torn_tail);
  EXPECT_EQ(log.report().torn_position, log.at[id - 1].position);
}

TEST(RecoveryTable, ADamagedPayloadThatAnEarlierRecoveryTookIsDamageButItsRecordStays) {
  Chain log(12);
  log.restart();
  log.crash(sim::CrashKind::kKill);
  ASSERT_TRUE(log.harm_payload(12));
  ASSERT_TRUE(log.start());
  EXPECT_EQ(log.seen_ids(), ids(1, 12));
  EXPECT_TRUE(log.report().damaged);
  EXPECT_FALSE(log.report().torn_tail);
}

TEST(RecoveryTable, ADamagedPayloadOfAPromisedAppendIsLeftToItsReader) {
  Chain log(12);
  const uint64_t id = log.with_payload(3);
  log.crash(sim::CrashKind::kKill);
  ASSERT_TRUE(log.harm_payload(id));
  ASSERT_TRUE(log.start());
  EXPECT_EQ(log.seen_ids(), ids(1, 12));
  EXPECT_FALSE(log.report().damaged);
}

TEST(RecoveryTable, AWholeAppendBehindATornOneIsCutWithItAndStaysDead) {
  // Two in flight: the first is torn, the second is whole on disk. Nobody was told of either.
  TestLog log(3, {.segment_bytes = 1 << 20, .idle_publish_ns = ~0ull >> 1});
  for (uint64_t id = 1; id <= 3; ++id) log.append_and_settle(id);
  ASSERT_TRUE(log.append(4));
  ASSERT_TRUE(log.append(5));
  log.settle();
  const uint64_t fourth = log.known(4).position;
  log.crash(sim::CrashKind::kKill);
  log.flip_at(fourth + 20);
  ASSERT_TRUE(log.start());
  EXPECT_EQ(log.seen_ids(), ids(1, 3));
  EXPECT_TRUE(log.report().torn_tail);
  EXPECT_FALSE(log.report().damaged);
  log.flip_at(fourth + 20);  // the sector can be read again: too late
  log.restart();
  EXPECT_EQ(log.seen_ids(), ids(1, 3));
  EXPECT_FALSE(log.report().damaged);
  // The place of the torn one is written again with something of the same size: its old follower
  // must not join.
  log.check({4, 5});
  log.append_and_settle(4);
  log.restart();
  EXPECT_EQ(log.seen_ids(), ids(1, 4));
}

// The next id from `from` on whose append is one short record with that many sectors of inline
// payload.
uint64_t id_with_sectors(uint64_t from, uint64_t sectors) {
  for (;; ++from) {
    const auto items = Content::of(from).items;
    if (items.size() == 1 && items[0].head.size() < 100 && !items[0].external &&
        items[0].crcs.size() == sectors)
      return from;
  }
}

// A life ends with a torn payload of that append, and the next one begins; in which segment it was.
uint64_t tear(TestLog& log, uint64_t id) {
  log.append_and_settle(id);
  const Known torn = log.known(id);
  log.crash(sim::CrashKind::kKill);
  log.flip_payload(torn);
  EXPECT_TRUE(log.start());
  return torn.position / log.wal().segment_bytes();
}

// Three lives write the same sequence number: the first at the end of a segment, the others, which
// need more room, at the start of the next. The first two are torn.
TEST(RecoveryTable, WhatWasCutStaysDeadWhenTheNextCutIsInTheNextSegment) {
  int straddled = 0;
  for (uint64_t count = 1; count <= 20; ++count) {
    Chain log(count, {.idle_publish_ns = ~0ull >> 1});
    const uint64_t first_segment = tear(log, id_with_sectors(100, 1));
    straddled += tear(log, id_with_sectors(1000, 4)) != first_segment;
    const uint64_t acknowledged = id_with_sectors(2000, 4);
    log.append_and_settle(acknowledged);
    log.restart();
    std::vector<uint64_t> wanted = ids(1, count);
    wanted.push_back(acknowledged);
    EXPECT_EQ(log.seen_ids(), wanted);
    EXPECT_FALSE(log.report().damaged) << log.report().damage;
  }
  EXPECT_GT(straddled, 0);
}

// The anchor has lost the boundary to later ones, and the segment its footer. What was cut cannot
// be read until then, so it is not erased.
TEST(RecoveryTable, WhatWasCutStaysDeadBeforeTheOldestBoundary) {
  int straddled = 0;
  for (uint64_t count = 1; count <= 10; ++count) {
    Chain log(count, {.segments = 16, .idle_publish_ns = ~0ull >> 1});
    const uint64_t torn = id_with_sectors(100, 1);
    const uint64_t segment_end = (tear(log, torn) + 1) * log.wal().segment_bytes();
    const uint64_t torn_offset = log.file_offset(log.known(torn).position);
    std::vector<uint64_t> wanted = ids(1, count);
    wanted.push_back(id_with_sectors(1000, 4));
    log.append_and_settle(wanted.back());
    if (log.known(wanted.back()).position != segment_end) continue;
    ++straddled;
    log.node().disk->refuse_until(~0ull, TestLog::kPath, torn_offset, torn_offset + kSectorBytes);
    for (uint64_t life = 0; life < kBoundariesMax; ++life) {
      wanted.push_back(id_with_sectors(wanted.back() + 1, 1));
      log.append_and_settle(wanted.back());
      log.restart();
    }
    log.crash(sim::CrashKind::kKill);
    log.node().disk->refuse_until(0, {}, 0, 0);
    log.flip_footer(segment_end);
    ASSERT_TRUE(log.start());
    EXPECT_EQ(log.seen_ids(), wanted);
    EXPECT_FALSE(log.report().damaged) << log.report().damage;
  }
  EXPECT_GT(straddled, 0);
}

// Only the append behind the torn one says that the one before was acknowledged.
TEST(RecoveryTable, TheWatermarkOfAnAppendThatIsCutCounts) {
  int staggered = 0;
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    TestLog log(seed, {.segment_bytes = 1 << 20, .idle_publish_ns = ~0ull >> 1});
    const uint64_t acknowledged = id_with_sectors(100, 1);
    ASSERT_TRUE(log.append(acknowledged) && log.append(1));
    log.settle_externals();
    log.world().run_until([&] { return log.known(acknowledged).done; }, sim::kSecond);
    if (log.known(1).done) continue;
    ++staggered;
    log.append_and_settle(2);
    log.crash(sim::CrashKind::kKill);
    log.flip_header(log.known(1));
    log.flip_payload(log.known(acknowledged));
    for (int start = 0; start < 2; ++start) {
      ASSERT_TRUE(log.start());
      ASSERT_EQ(log.seen_ids(), std::vector{acknowledged});
      EXPECT_TRUE(log.seen()[0].promised);
      log.crash(sim::CrashKind::kKill);
    }
  }
  EXPECT_GT(staggered, 0);
}

// Of a far segment, the look behind the first damage sees the first append only. That was in flight
// with the one before it, which is the second damage.
TEST(RecoveryTable, DamageFarBehindDamageIsNotTakenForTheEnd) {
  int straddled = 0;
  for (uint64_t pairs = 8; pairs <= 24; ++pairs) {
    TestLog log(pairs, {.segments = 32, .idle_publish_ns = ~0ull >> 1});
    for (uint64_t id = 1; id <= 2 * pairs; id += 2) {
      ASSERT_TRUE(log.append(id) && log.append(id + 1));
      log.settle();
    }
    const uint64_t segment_bytes = log.wal().segment_bytes();
    const uint64_t last_segment = log.wal().segment_start(log.known(2 * pairs).position);
    uint64_t before = 2 * pairs;
    while (log.known(before).position >= last_segment) --before;
    if (before % 2 == 0 || before + 1 == 2 * pairs) continue;
    ++straddled;
    log.crash(sim::CrashKind::kKill);
    for (uint64_t end = 2 * segment_bytes; end <= last_segment; end += segment_bytes)
      log.flip_footer(end);
    for (uint64_t id : {uint64_t{1}, before}) log.flip_header(log.known(id));
    ASSERT_TRUE(log.start());
    EXPECT_EQ(log.seen_ids(), ids(1, 2 * pairs, {1, before}));
    EXPECT_EQ(log.report().damage_position, last_segment);
  }
  EXPECT_GT(straddled, 0);
}

TEST(RecoveryTable, AnUnreadableRegionIsJumpedOver) {
  Chain log(60);
  log.crash(sim::CrashKind::kKill);
  std::vector<uint64_t> lost;
  for (uint64_t id = 20; id <= 40; ++id) {
    for (uint64_t p = 0; p < log.at[id - 1].bytes; p += 512)
      log.flip_at(log.at[id - 1].position + p + 9);
    lost.push_back(id);
  }
  ASSERT_TRUE(log.start());
  log.check(lost);
  EXPECT_EQ(log.seen_ids(), ids(1, 60, lost));
}

TEST(RecoveryTable, AWholeSegmentCanBeLostAndTheRestIsFound) {
  Chain log(60, {.segment_bytes = 64 * 1024, .segments = 32, .idle_publish_ns = ~0ull >> 1});
  log.crash(sim::CrashKind::kKill);
  const uint64_t segment = log.at[0].position + 2 * 64 * 1024;
  std::vector<uint64_t> lost;
  for (const Known& k : log.at)
    if (k.position >= segment && k.position < segment + 64 * 1024) lost.push_back(k.id);
  ASSERT_GT(lost.size(), 2u);
  for (uint64_t p = segment; p < segment + 64 * 1024; p += kSectorBytes)
    log.file().drop_page(log.file_offset(p) / sim::kPageBytes);
  ASSERT_TRUE(log.start());
  log.check(lost);
  EXPECT_EQ(log.seen_ids(), ids(1, 60, lost));
}

TEST(RecoveryTable, DamageIsForgottenOnlyWhenItsSegmentIsReleased) {
  Chain log(60, {.segment_bytes = 64 * 1024, .segments = 32, .idle_publish_ns = ~0ull >> 1});
  log.crash(sim::CrashKind::kKill);
  const uint64_t segment = log.at[0].position + 64 * 1024;
  for (uint64_t p = segment; p < segment + 64 * 1024; p += kSectorBytes)
    log.file().drop_page(log.file_offset(p) / sim::kPageBytes);
  ASSERT_TRUE(log.start());
  ASSERT_TRUE(log.report().damaged);
  for (uint64_t position : {segment - 1, segment, segment + 5000}) {
    log.release(position);
    log.restart();
    EXPECT_TRUE(log.report().damaged) << position - segment;
  }
  log.release(segment + 64 * 1024);
  log.restart();
  EXPECT_FALSE(log.report().damaged) << log.report().damage;
  EXPECT_EQ(log.seen_ids().back(), 60u);
}

// --- footers ---

TEST(Footer, SealedSegmentsAreReadFromTheirFooters) {
  Chain log(100, {.segment_bytes = 256 * 1024, .segments = 16, .idle_publish_ns = ~0ull >> 1});
  log.crash(sim::CrashKind::kKill);
  // All headers of the first segment are harmed: only the footer knows what it held.
  std::vector<uint64_t> harmed;
  for (const Known& k : log.at) {
    if (k.position / (256 * 1024) != 1) continue;
    log.flip_at(k.position + 30);
    harmed.push_back(k.id);
  }
  ASSERT_GT(harmed.size(), 5u);
  ASSERT_TRUE(log.start());
  log.check();
  EXPECT_EQ(log.seen_ids(), ids(1, 100));
}

TEST(Footer, ADamagedFooterIsNoDamage) {
  for (uint64_t offset :
       {uint64_t{4096}, uint64_t{4096 - 30}, uint64_t{2 * 4096}, uint64_t{3 * 4096 - 700}}) {
    Chain log(100, {.segment_bytes = 256 * 1024, .segments = 16, .idle_publish_ns = ~0ull >> 1});
    log.crash(sim::CrashKind::kKill);
    for (uint64_t segment : {1, 2}) log.flip_at((segment + 1) * 256 * 1024 - offset);
    ASSERT_TRUE(log.start());
    log.check();
    EXPECT_EQ(log.seen_ids(), ids(1, 100));
  }
}

TEST(Footer, AFooterIsNotBelievedOnceItsSegmentWasCutAndWrittenOn) {
  // The first append of the next segment is torn, and the last one before it: recovery goes back
  // into the sealed segment.
  Chain log(100, {.segment_bytes = 256 * 1024, .segments = 16, .idle_publish_ns = ~0ull >> 1});
  uint64_t last = 0;  // in the segment that was sealed last
  const uint64_t head_segment = log.at.back().position / (256 * 1024);
  for (const Known& k : log.at)
    if (k.position / (256 * 1024) < head_segment) last = k.id;
  log.crash(sim::CrashKind::kKill);
  for (const Known& k : log.at)
    if (k.id > last) log.zero(k.id);
  const uint64_t footer_end = log.at[last - 1].position / (256 * 1024) * 256 * 1024 + 256 * 1024;
  log.flip_at(footer_end - 4096);  // unreadable this time
  ASSERT_TRUE(log.start());
  log.check(ids(last + 1, 100));
  log.flip_at(footer_end - 4096);  // and readable again
  uint64_t id = 1000;
  for (int i = 0; i < 3; ++i) {
    log.append_and_settle(++id);
    log.restart();
    log.check();
    EXPECT_EQ(log.seen_ids().back(), id);
  }
}

// A segment is sealed and the first append of the next one torn. The start behind that cannot read
// the footer, and writes a small append before it. The footer that lists this one is never written.
TEST(Footer, AnOldOneStaysDeadBeforeTheOldestBoundary) {
  TestLog log(1, {.segments = 32, .idle_publish_ns = ~0ull >> 1});
  std::vector<uint64_t> wanted;
  uint64_t id = 0;
  const auto append = [&](uint64_t sectors) {
    wanted.push_back(id = id_with_sectors(id + 1, sectors));
    log.append_and_settle(id);
    return log.known(id).position;
  };
  for (int i = 0; i < 10; ++i) append(0);
  const uint64_t segment_end = append(4);
  ASSERT_EQ(segment_end, 2 * log.wal().segment_bytes());
  log.run_for(sim::kSecond);  // the footer
  log.crash(sim::CrashKind::kKill);
  const uint64_t footer_offset = log.file_offset(segment_end - 2 * kSectorBytes);
  sim::PageBytes footer[2];
  for (uint64_t i : {0, 1}) log.file().read(footer_offset + i * kSectorBytes, footer[i]);
  log.flip_footer(segment_end);
  log.flip_header(log.known(id));
  wanted.pop_back();
  ASSERT_TRUE(log.start());
  ASSERT_LT(append(0), segment_end);
  append(4);
  log.restart();
  for (uint64_t i : {0, 1}) log.file().put(footer_offset + i * kSectorBytes, footer[i]);
  for (uint64_t life = 0; life < kBoundariesMax; ++life) {
    append(0);
    log.restart();
  }
  EXPECT_EQ(log.seen_ids(), wanted);
  EXPECT_FALSE(log.report().damaged) << log.report().damage;
}

// --- anchors ---

TEST(Anchor, EitherSlotIsEnough) {
  for (uint64_t offset : kAnchorOffsets) {
    Chain log(10);
    log.release(log.at[9].position);
    log.crash(sim::CrashKind::kKill);
    log.flip(offset + 24);
    ASSERT_TRUE(log.start());
    log.check();
    EXPECT_EQ(log.seen_ids(), ids(1, 10));
    log.restart();  // both slots were written again
    EXPECT_EQ(log.seen_ids(), ids(1, 10));
  }
}

// R3: damage that is remembered takes a vote; what a device refuses once is not damage yet.
TEST(Recovery, WhatTheDeviceRefusesOnceIsNoDamage) {
  Chain log(6);
  for (int round = 0; round < 30; ++round) {
    log.crash(sim::CrashKind::kKill);
    log.node().disk->faults.read_error_chance = 0.1;
    while (!log.start()) {  // the anchors are read as well
    }
    ASSERT_FALSE(log.report().damaged) << log.report().damage;
  }
}

// Nor is what it refuses while it gives nothing at all, be that for long or for a moment.
TEST(Recovery, WhileTheDeviceIsSilentNothingIsDamage) {
  Chain log(6);
  for (uint64_t after = 2; after < 24; ++after) {
    for (uint64_t count : {5, 20, 100, 100'000}) {
      log.crash(sim::CrashKind::kKill);
      log.node().disk->refuse_reads(after, count);
      if (!log.start()) {
        log.node().disk->refuse_reads(0, 0);
        ASSERT_TRUE(log.start()) << log.refusal();
      }
      log.node().disk->refuse_reads(0, 0);
      ASSERT_FALSE(log.report().damaged) << after << ", " << count << ": " << log.report().damage;
      ASSERT_EQ(log.seen_ids(), ids(1, 6)) << after << ", " << count;
    }
  }
}

TEST(Anchor, NoneIsRefusedWithASentence) {
  Chain log(3);
  log.crash(sim::CrashKind::kKill);
  for (uint64_t offset : kAnchorOffsets) log.flip(offset + 24);
  EXPECT_FALSE(log.start());
  EXPECT_NE(log.refusal().find("no readable anchor (offset 0: CRC does not match; offset 65536"),
            std::string::npos)
      << log.refusal();
}

TEST(Anchor, AnAnchorOlderThanTheLogIsRefused) {  // the device lost the writes of both slots
  Chain log(3);
  log.crash(sim::CrashKind::kKill);
  sim::PageBytes before[2];
  for (int i = 0; i < 2; ++i) log.file().read(kAnchorOffsets[i], before[i]);
  ASSERT_TRUE(log.start());
  log.append_and_settle(4);
  log.crash(sim::CrashKind::kKill);
  for (int i = 0; i < 2; ++i) log.file().put(kAnchorOffsets[i], before[i]);
  EXPECT_FALSE(log.start());
  EXPECT_NE(log.refusal().find("lost writes of both anchors"), std::string::npos) << log.refusal();
}

TEST(Anchor, CodecKeepsEverythingAndRefusesNonsense) {
  Anchor a;
  a.store = kTestStore;
  a.log_id = 7;
  a.anchor_sequence = 9;
  a.segment_bytes = 1 << 20;
  a.segment_count = 12;
  a.generation = 5;
  a.start_position = 3 << 20;
  a.start_sequence = 44;
  a.start_link = 0xabcd;
  a.watermark = 50;
  a.damage_position = 5 << 20;
  a.boundaries = {{1, 1 << 20, 1, 0, 0}, {5, 4 << 20, 60, 77, 0}};
  a.blob.resize(kBlobBytesMax, std::byte{9});
  std::vector<std::byte> bytes(kAnchorBytes);
  encode_anchor(a, bytes);
  auto back = decode_anchor(bytes);
  ASSERT_TRUE(back.ok()) << back.error().message;
  EXPECT_EQ(*back, a);
  auto refused = [&](auto change) {
    Anchor bad = a;
    change(bad);
    encode_anchor(bad, bytes);
    return !decode_anchor(bytes).ok();
  };
  EXPECT_TRUE(refused([](Anchor& x) { x.segment_bytes = 0; }));
  EXPECT_TRUE(refused([](Anchor& x) { x.segment_count = 0; }));
  EXPECT_TRUE(refused([](Anchor& x) { x.segment_count = ~0ull; }));
  EXPECT_TRUE(refused([](Anchor& x) { x.start_position = 5; }));
  EXPECT_TRUE(refused([](Anchor& x) { x.boundaries.clear(); }));
  EXPECT_TRUE(refused([](Anchor& x) { x.generation = 6; }));
  EXPECT_TRUE(refused([](Anchor& x) { std::swap(x.boundaries[0], x.boundaries[1]); }));
  EXPECT_TRUE(refused([](Anchor& x) { x.boundaries[0].position = ~0ull; }));
}

TEST(Anchor, ManyGenerationsWithinTheRetainedLog) {
  TestLog log(5, {.segment_bytes = 1 << 20});
  for (uint64_t id = 1; id <= 3 * kBoundariesMax; ++id) {
    log.append_and_settle(id);
    log.restart();
    log.check();
    ASSERT_EQ(log.seen().size(), id);
  }
}

}  // namespace
}  // namespace curve::wal
