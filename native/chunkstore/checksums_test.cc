// R25: what a store reads, keeps and refuses when its cache holds the checksums of a few pages.
#include <gtest/gtest.h>

#include <cstring>

#include "native/chunkstore/testing/store_test.h"
#include "native/sim/disk.h"
#include "native/sim/world.h"

namespace curve::chunkstore {
namespace {

struct CachedChecksumsTest : testing::Test {
  static constexpr uint32_t kPages = 200;  // each has one block, in a chunk of its own
  static constexpr uint64_t kCacheBytes = 4096;
  struct Owner : sim::Process {
    TestStore store;
  };

  void SetUp() override {
    start();
    for (uint32_t page = 0; page < kPages; ++page) ASSERT_EQ(write(page, UINT16_MAX, 1), 0);
    ASSERT_EQ(store().checkpoint({}), 0);
    restart();
  }
  void start() {
    world.start(node, [this](io::Loop& loop) {
      auto owner = std::make_unique<Owner>();
      owner->store.loop = &loop;
      owner->store.path = "/data";
      owner->store.run = [this](const std::function<bool()>& done) {
        world.run_until(done, sim::kSecond);
      };
      owner->store.checksums = options;
      owner->store.compact = {.pages_min = 1};
      FormatOptions format;
      format.store.bytes = {1};
      format.bytes = 256 << 20;
      (void)ChunkStore::format(loop, "/data", format);  // the second time it is there
      owner->store.open();
      return owner;
    });
  }
  void restart() {
    world.crash(node, sim::CrashKind::kPower);
    start();
  }
  TestStore& store() { return static_cast<Owner*>(node.process.get())->store; }
  static ChunkKey chunk(uint32_t page) { return {7, page}; }
  int32_t write(uint32_t page, uint16_t mask, int value) {
    return store().write(1, chunk(page), 0, mask, value, ++index);
  }
  int read(uint32_t page, uint8_t sector = 0) {
    return store().read(1, chunk(page), 0, sector, 1)[0];
  }
  void read_others() {
    for (uint32_t page = 0; page < kPages / 2; ++page) ASSERT_EQ(read(page), 1);
  }
  uint64_t slots_read() { return store()->usage().map_read_bytes / kStructBytes; }
  int32_t scrub(uint32_t page) {
    scrubbed.id = {1, chunk(page), 0};
    return store().wait(&scrubbed, [&] { store()->check_page(&scrubbed); });
  }
  void scrub_others() {
    for (uint32_t page = 0; page < kPages / 2; ++page) ASSERT_EQ(scrub(page), 0);
  }
  // A checksum in the slot of kLast, whose own checksums are not in memory afterwards.
  void corrupt_slot() {
    ASSERT_EQ(scrub(kLast), 0);
    const uint64_t slot = scrubbed.offset_bytes / kStructBytes;
    scrub_others();
    node.disk->find("/data")->page(slot)[offsetof(PageSlot, crcs)] ^= std::byte{1};
  }
  void TearDown() override { EXPECT_TRUE(store()->check().ok()); }

  static constexpr uint32_t kLast = kPages - 1;
  ChecksumOptions options{.cache_bytes = kCacheBytes, .full_copy = true};
  sim::World world{1};
  sim::Node& node = world.add_node("node");
  Index index = 0;
  CheckPageOp scrubbed;
};

TEST_F(CachedChecksumsTest, ReadsOfOnePageShareAFetchAndLaterOnesNeedNone) {
  PendingRead first(store(), 1, chunk(kLast), 0, 0, 1), second(store(), 1, chunk(kLast), 0, 1, 1);
  EXPECT_EQ(first.wait(), 0);
  EXPECT_EQ(second.wait(), 0);
  EXPECT_EQ(read(kLast, 2), 1);
  EXPECT_EQ(slots_read(), 1u);
  EXPECT_EQ(store()->usage().checksum_misses, 2u);
  EXPECT_EQ(store()->usage().checksum_hits, 1u);
  read_others();
  EXPECT_LE(store()->usage().cache_bytes, kCacheBytes);
  EXPECT_FALSE(store()->checksum(1, chunk(kLast), 0));
}

TEST_F(CachedChecksumsTest, WritesDiscardsAndDeltasReadNothing) {
  ASSERT_EQ(write(kLast, 0b10, 2), 0);
  store()->clear(1, chunk(kLast), 0, 0b100, ++index);
  ASSERT_EQ(store().checkpoint({}), 0);
  restart();
  EXPECT_EQ(read(kLast, 1), 2);
  EXPECT_EQ(read(kLast, 2), 0);
  EXPECT_EQ(slots_read(), 0u);
  EXPECT_EQ(read(kLast, 3), 1);
}

TEST_F(CachedChecksumsTest, AWholePageIsItsSlotWithAllNewerChecksums) {
  ASSERT_EQ(write(kLast, 0b10, 2), 0);
  ASSERT_EQ(store().checkpoint({}), 0);
  read_others();
  const uint64_t before = slots_read();
  for (uint16_t block = 1; block < 6; ++block)  // too many for a delta
    ASSERT_EQ(store().write(1, chunk(kLast), block, UINT16_MAX, 3, ++index), 0);
  ASSERT_EQ(store().checkpoint({}), 0);
  EXPECT_GT(slots_read(), before);
  restart();
  EXPECT_EQ(store().read(1, chunk(kLast), 0, 0, 3), Content({1, 2, 1}));
  EXPECT_EQ(store().read(1, chunk(kLast), 5), Content(kSectorsPerBlock, 3));
}

TEST_F(CachedChecksumsTest, ManyUnsavedOnesAskForACheckpoint) {
  for (uint32_t count = 0; !store()->needs_checkpoint(); ++count) {
    ASSERT_LT(count, 1000u);
    ASSERT_EQ(store().write(1, chunk(count), 1, UINT16_MAX, 3, ++index), 0);
  }
  const uint64_t bytes = store()->usage().memory_bytes;
  ASSERT_EQ(store().checkpoint({}), 0);
  EXPECT_FALSE(store()->needs_checkpoint());
  EXPECT_LT(store()->usage().memory_bytes, bytes);
}

TEST_F(CachedChecksumsTest, ABadSlotFailsOnlyTheReadsOfItsPage) {
  corrupt_slot();
  const uint64_t before = slots_read();
  EXPECT_EQ(read(kLast), -EILSEQ);
  EXPECT_EQ(slots_read() - before, 3u);
  EXPECT_FALSE(store()->failed());
  read_others();
  restart();
  EXPECT_EQ(store()->lost_pages(), std::set({PageId{1, chunk(kLast), 0}}));
}

// The slot is good again, but the page has skipped a write since.
TEST_F(CachedChecksumsTest, APageStaysLostUntilItsRefillIsInACheckpoint) {
  const PageId id{1, chunk(kLast), 0};
  corrupt_slot();
  EXPECT_EQ(scrub(kLast), -EILSEQ);
  node.disk->find("/data")->page(scrubbed.offset_bytes / kStructBytes)[offsetof(PageSlot, crcs)] ^=
      std::byte{1};
  ASSERT_EQ(write(kLast, UINT16_MAX, 2), 0);
  EXPECT_EQ(store()->page_index(id), index);
  ASSERT_EQ(store().checkpoint({}), 0);
  for (const bool is_saved : {false, true}) {
    restart();
    EXPECT_EQ(read(kLast), -EILSEQ);
    ASSERT_TRUE(store()->begin_refill(id));
    store()->end_refill(id, std::array<uint16_t, kBlocksPerPage>{0b10}, index);
    if (is_saved) {
      ASSERT_EQ(store().checkpoint({}), 0);
    }
  }
  restart();
  EXPECT_EQ(store()->pages_lost(), 0u);
  EXPECT_EQ(store()->coverage(1, chunk(kLast), 0).holes, 0b10);
}

TEST_F(CachedChecksumsTest, ASlotThatCannotBeReadFailsTheStoreAndLosesNothing) {
  node.disk->refuse_reads(1, 3);
  EXPECT_EQ(read(kLast), -EIO);
  EXPECT_TRUE(store()->failed());
  restart();
  EXPECT_EQ(read(kLast), 1);
}

TEST_F(CachedChecksumsTest, AStartNamesManyErasedPagesOrSaysThatItCannot) {
  ASSERT_EQ(store().checkpoint({{1, {}}}), 0);
  std::vector<uint64_t> slots;
  for (uint32_t page = 0; page < kPages; ++page) {
    ASSERT_EQ(scrub(page), 0);
    slots.push_back(scrubbed.offset_bytes / kStructBytes);
  }
  const auto erase = [&](uint32_t page) {
    std::memset(node.disk->find("/data")->page(slots[page]), 0, kStructBytes);
  };
  std::set<PageId> erased;
  for (uint32_t page = 0; page < kPages; ++page) {
    if (page >= 50 && page % 5 != 0) continue;
    erase(page);
    erased.insert({1, chunk(page), 0});
  }
  restart();
  EXPECT_EQ(store()->lost_pages(), erased);
  EXPECT_FALSE(store()->group_blobs()[0].pages_lost);
  for (uint32_t page = 0; page < kPages; ++page) erase(page);
  restart();
  EXPECT_TRUE(store()->group_blobs()[0].pages_lost);
}

TEST_F(CachedChecksumsTest, ACheckpointCarriesNothingOverFromABadSlot) {
  corrupt_slot();
  for (uint16_t block = 1; block < 6; ++block)
    ASSERT_EQ(store().write(1, chunk(kLast), block, UINT16_MAX, 3, ++index), 0);
  EXPECT_EQ(store().checkpoint({}), 0);
  restart();
  EXPECT_EQ(store()->lost_pages(), std::set({PageId{1, chunk(kLast), 0}}));
}

TEST_F(CachedChecksumsTest, AReadErrorThatPassesDoesNoHarm) {
  node.disk->refuse_reads(1, 2);
  EXPECT_EQ(read(kLast), 1);
  EXPECT_EQ(slots_read(), 3u);
  EXPECT_FALSE(store()->failed());
}

TEST_F(CachedChecksumsTest, ABadSlotIsWrittenAgainIfItsChecksumsAreInMemory) {
  ChecksumHold hold;
  hold.page = {1, chunk(kLast), 0};
  ASSERT_EQ(store().wait(&hold, [&] { EXPECT_FALSE(store()->hold_checksums(&hold)); }), 0);
  corrupt_slot();
  EXPECT_EQ(scrub(kLast), -EILSEQ);
  store()->release_checksums(&hold);
  read_others();
  scrub_others();
  ASSERT_EQ(store().checkpoint({}), 0);
  restart();
  EXPECT_EQ(read(kLast), 1);
}

TEST_F(CachedChecksumsTest, AReplicaWithoutPeersKeepsAllUntilItHasOne) {
  options.alone = [](std::span<const GroupBlob>) { return std::vector<CopysetId>{1}; };
  restart();
  for (uint32_t page = 0; page < kPages; ++page) ASSERT_EQ(read(page), 1);
  EXPECT_EQ(slots_read(), 0u);
  store()->set_alone(1, false);
  for (uint32_t page = 0; page < kPages; ++page) {
    ASSERT_EQ(store().write(2, chunk(page), 0, 1, 1, 1), 0);
  }
  ASSERT_EQ(store().checkpoint({}), 0);
  read_others();
  EXPECT_LE(store()->usage().cache_bytes, kCacheBytes);
}

TEST_F(CachedChecksumsTest, ScrubLeavesThePagesOfClients) {
  for (uint32_t page = kLast - 8; page <= kLast; ++page) ASSERT_EQ(read(page), 1);
  scrub_others();
  const uint64_t before = slots_read();
  for (uint32_t page = kLast - 8; page <= kLast; ++page) ASSERT_EQ(read(page), 1);
  EXPECT_EQ(slots_read(), before);
}

TEST_F(CachedChecksumsTest, ThoseOfAMomentIgnoreLaterChanges) {
  ChecksumsOp op;
  op.page = {1, chunk(kLast), 0};
  const int32_t result = store().wait(&op, [&] {
    EXPECT_FALSE(store()->read_checksums(&op));
    BlockChecksums newer{};
    EXPECT_TRUE(store()->map_block(1, chunk(kLast), 0, store()->take_block(), newer, ++index));
  });
  ASSERT_EQ(result, 0);
  EXPECT_EQ(op.crcs[0][5], sector_crc(1));
}

TEST_F(CachedChecksumsTest, ADamagedSectorOfABackfillDoesNotReplaceAGoodOne) {
  AlignedBlock garbage;
  WriteOp op;
  op.copyset = 1;
  op.chunk = chunk(kLast);
  op.from = garbage.span();
  op.mask = op.damaged = 0b11;
  op.crc = {sector_crc(1), sector_crc(2)};
  ASSERT_EQ(store().wait(&op, [&] { store()->write(&op); }), 0);
  EXPECT_EQ(read(kLast, 0), 1);
  EXPECT_EQ(read(kLast, 1), -EILSEQ);
}

}  // namespace
}  // namespace curve::chunkstore
