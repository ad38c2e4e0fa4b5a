// Records that are read back share reads of the device, and are as exact as without that.
#include "native/wal/read_cache.h"

#include <algorithm>
#include <cerrno>
#include <deque>

#include "native/wal/testing/test_log.h"

namespace curve::wal {
namespace {

struct CachedReads : testing::Test {
  static constexpr uint64_t kSegmentBytes = 8u << 20;

  // Appends until the log has grown by so many bytes.
  void fill(uint64_t bytes) {
    const uint64_t end = log.wal().head_position() + bytes;
    while (log.wal().head_position() < end) log.append_and_settle(++last_id);
  }
  // Reads the first record of the append, and compares it with what was written.
  int32_t read(const Known& known) {
    RecordReadOp op;
    if (const int32_t result = log.read_record(place_of(known.position, 0), &op); result < 0)
      return result;
    EXPECT_EQ(op.group, known.id);
    EXPECT_EQ(op.head, known.content.items[0].head);
    if (has_payload(known)) {
      EXPECT_TRUE(std::ranges::equal(op.payload.bytes(), known.content.items[0].payload));
    }
    return 0;
  }
  void read_all() {
    for (const Known& known : log.model()) ASSERT_EQ(read(known), 0) << "append " << known.id;
  }
  static bool has_payload(const Known& known) {
    return !known.content.items[0].external && !known.content.items[0].payload.empty();
  }
  const Known& first_with_payload() { return *std::ranges::find_if(log.model(), has_payload); }
  // A read of the device counts 1, and a whole piece counts 2.
  uint64_t read_units() { return log.wal().work().read_units; }

  TestLog log{1, {.segment_bytes = kSegmentBytes, .segments = 4}};
  uint64_t last_id = 0;
};

TEST_F(CachedReads, NeighboursShareOneRead) {
  fill(16 * ReadCache::kPieceBytes);
  const uint64_t before = read_units();
  read_all();
  EXPECT_GT(log.model().size(), 300u);
  // Each piece, and a payload that crosses its end.
  EXPECT_LE(read_units() - before, 17 * (2 + 1));
}

TEST_F(CachedReads, RequestsAtTheSameTimeWaitForOneRead) {
  fill(ReadCache::kPieceBytes / 2);
  const uint64_t before = read_units();
  std::deque<RecordReadOp> ops;
  size_t ended = 0;
  for (const Known& known : log.model()) {
    RecordReadOp& op = ops.emplace_back();
    op.place = place_of(known.position, 0);
    op.owner = &ended;
    op.done = [](io::Op* each) { ++*static_cast<size_t*>(each->owner); };
    log.wal().read_record(&op);
  }
  ASSERT_TRUE(log.world().run_until([&] { return ended == ops.size(); }, sim::kSecond));
  for (size_t i = 0; i < ops.size(); ++i) EXPECT_EQ(ops[i].group, log.model()[i].id);
  EXPECT_EQ(read_units() - before, 1u);
}

TEST_F(CachedReads, ScatteredRecordsAreReadOneByOne) {
  fill(80 * ReadCache::kPieceBytes);
  const uint64_t before = log.process().pool.used_bytes();
  uint64_t next = 0;
  for (const Known& known : log.model()) {
    if (known.position < next) continue;
    ASSERT_EQ(read(known), 0);
    next = known.position + ReadCache::kPieceBytes;
  }
  EXPECT_LE(log.process().pool.used_bytes() - before, 24 * ReadCache::kPieceBytes);
}

TEST_F(CachedReads, MemoryIsBoundedAndGivenBack) {
  fill((ReadCache::kPiecesMax + 16) * ReadCache::kPieceBytes);
  log.run_for(sim::kSecond);
  const uint64_t before = log.process().pool.used_bytes();
  read_all();
  const uint64_t held = log.process().pool.used_bytes() - before;
  EXPECT_GT(held, ReadCache::kPiecesMax * ReadCache::kPieceBytes / 2);
  EXPECT_LE(held, ReadCache::kPiecesMax * ReadCache::kPieceBytes);
  log.run_for(2 * ReadCache::kIdleNs);
  EXPECT_EQ(log.process().pool.used_bytes(), before);
}

// A piece that was read beside a running append must not answer for that append later.
TEST_F(CachedReads, APieceHoldsOnlyAppendsThatWereDone) {
  fill(kSectorBytes);
  log.run_for(sim::kSecond);
  log.node().disk->stall_until(log.world().now_ns() + 10 * sim::kMillisecond);
  ASSERT_TRUE(log.append(++last_id));
  ASSERT_EQ(read(log.model().front()), 0);
  log.settle();
  fill(ReadCache::kPieceBytes / 4);
  const uint64_t before = read_units();
  read_all();
  EXPECT_EQ(read_units() - before, 1u);
}

TEST_F(CachedReads, AReusedSegmentGivesOnlyItsNewRecords) {
  fill(4 * kSectorBytes);
  const Known old = log.model().front();
  const uint64_t lap_end = old.position + log.wal().capacity_bytes();
  while (log.wal().head_position() < lap_end - ReadCache::kPieceBytes) {
    ASSERT_EQ(read(old), 0);  // keeps its piece in the cache
    fill(ReadCache::kPieceBytes / 2);
    log.release(log.wal().head_position());
  }
  log.model().clear();
  fill(2 * ReadCache::kPieceBytes);
  EXPECT_EQ(read(old), -ENODATA);
  read_all();
}

TEST_F(CachedReads, DamageIsReportedUntilTheDeviceIsRepaired) {
  fill(ReadCache::kPieceBytes / 2);
  const Known& hit = first_with_payload();
  for (const auto flip : {&TestLog::flip_payload, &TestLog::flip_header}) {
    log.run_for(2 * ReadCache::kIdleNs);
    (log.*flip)(hit);
    EXPECT_EQ(read(hit), -EILSEQ);
    EXPECT_EQ(read(log.model().back()), 0);
    (log.*flip)(hit);
    EXPECT_EQ(read(hit), 0);
  }
}

TEST_F(CachedReads, AnUnreadableSectorDoesNotTakeItsNeighbours) {
  fill(ReadCache::kPieceBytes / 2);
  const uint64_t offset = log.file_offset(log.model().back().position);
  log.node().disk->refuse_until(log.world().now_ns() + 60 * sim::kSecond, TestLog::kPath, offset,
                                offset + kSectorBytes);
  EXPECT_EQ(read(log.model().front()), 0);
  EXPECT_EQ(read(log.model().back()), -EIO);
}

}  // namespace
}  // namespace curve::wal
