// Bits, blocks and pages in memory, each against a naive twin.
#include "native/chunkstore/block_space.h"

#include <gtest/gtest.h>
#include <malloc.h>

#include <algorithm>
#include <map>
#include <numeric>
#include <random>
#include <set>

#include "native/chunkstore/bit_tree.h"
#include "native/chunkstore/page_map.h"

namespace curve::chunkstore {
namespace {

TEST(BitTree, AgreesWithASet) {
  std::mt19937 random(1);
  for (uint64_t size : {1u, 63u, 64u, 65u, 4096u, 4097u, 300'000u}) {
    BitTree tree(size);
    std::set<uint64_t> naive;
    for (int round = 0; round < 3000; ++round) {
      const uint64_t bit = random() % size;
      if (random() % 2) {
        tree.set(bit);
        naive.insert(bit);
      } else {
        tree.reset(bit);
        naive.erase(bit);
      }
      const uint64_t from = random() % (size + 2);
      const auto it = naive.lower_bound(from);
      ASSERT_EQ(tree.next(from), it == naive.end() ? BitTree::kNone : *it) << size << " " << from;
      ASSERT_EQ(tree.test(bit), naive.contains(bit));
    }
  }
}

TEST(BitTree, SetAllSetsNothingBeyondItsSize) {
  for (uint64_t size : {0u, 1u, 64u, 65u, 4096u, 4097u, 300'000u}) {
    BitTree tree(size);
    tree.set_all();
    for (uint64_t bit = 0; bit < size; ++bit) {
      ASSERT_EQ(tree.next(0), bit);
      tree.reset(bit);
    }
    EXPECT_EQ(tree.next(0), BitTree::kNone);
  }
}

TEST(BitTree, AnEmptyOneHasNothing) { EXPECT_EQ(BitTree(0).next(0), BitTree::kNone); }

// The rules of block_space.h, written down the slow way.
struct NaiveSpace {
  std::set<uint32_t> free, taken;
  std::map<uint32_t, int> references, pins;
  std::set<uint32_t> freed, covered, waiting;
  void release(uint32_t block) {
    if (pins[block] > 0) {
      waiting.insert(block);
    } else {
      free.insert(block);
    }
  }
};

TEST(BlockSpace, NoBlockIsAllocatedWhileItIsTrimmed) {
  BlockSpace space(100, 0);
  const BlockSpace::Run run = space.hold_untrimmed(10);
  ASSERT_EQ(run.count, 10u);
  while (const uint32_t block = space.take(true))
    EXPECT_TRUE(block < run.first || block >= run.first + run.count);
  space.release_trimmed(run);
  EXPECT_EQ(space.free(), 10u);
  EXPECT_EQ(space.hold_untrimmed(10).count, 0u);
}

TEST(BlockSpace, OnlyFreeBlocksOfARangeAreHeld) {
  BlockSpace space(100, 0);
  for (const uint32_t block : {10, 11, 15}) ASSERT_TRUE(space.retake(block));
  const BlockSpace::Run run = space.hold_free({10, 20}, 16);
  EXPECT_EQ(run.first, 12u);
  EXPECT_EQ(run.count, 3u);
  EXPECT_FALSE(space.retake(13));
  EXPECT_EQ(space.hold_free({10, 6}, 16).count, 0u);
  EXPECT_EQ(space.hold_free({16, 2}, 16).count, 2u);
}

TEST(BlockSpace, TrimmingLeavesReservedBlocksAlone) {
  BlockSpace space(100, 10);
  ASSERT_TRUE(space.reserve(80, false));
  EXPECT_EQ(space.hold_untrimmed(100).count, 5u);
  EXPECT_EQ(space.pending(), 5u);
}

TEST(BlockSpace, AFreedBlockIsTrimmedOnceAndOnlyAfterItsCheckpoint) {
  BlockSpace space(100, 0);
  const auto trim_all = [&] {
    uint32_t blocks = 0;
    for (BlockSpace::Run run; (run = space.hold_untrimmed(8)).count != 0; blocks += run.count)
      space.release_trimmed(run);
    return blocks;
  };
  const uint32_t block = space.take(false);
  space.reference(block);
  space.unreference(block);
  space.begin_checkpoint();
  EXPECT_EQ(trim_all(), 99u);
  space.checkpoint_durable();
  EXPECT_EQ(trim_all(), 1u);
  EXPECT_EQ(trim_all(), 0u);
}

TEST(BlockSpace, AnyNumberOfReadsPinABlock) {
  constexpr int kReads = 100'000;
  BlockSpace space(10, 0);
  const uint32_t block = space.take(false);
  space.reference(block);
  for (int i = 0; i < kReads; ++i) space.pin(block);
  space.unreference(block);
  space.begin_checkpoint();
  space.checkpoint_durable();
  for (int i = 1; i < kReads; ++i) space.unpin(block);
  EXPECT_EQ(space.free(), 9u);
  space.unpin(block);
  EXPECT_EQ(space.free(), 10u);
}

TEST(BlockSpace, AgreesWithTheRules) {
  for (uint32_t seed = 1; seed <= 6; ++seed) {
    std::mt19937 random(seed);
    const uint32_t blocks = 50 + random() % 400;
    BlockSpace space(blocks, 0);
    NaiveSpace naive;
    for (uint32_t block = 1; block <= blocks; ++block) naive.free.insert(block);
    const auto any = [&](const auto& from) {
      auto it = from.begin();
      std::advance(it, random() % from.size());
      return *it;
    };
    bool checkpoint = false;
    for (int round = 0; round < 6000; ++round) {
      switch (random() % 10) {
        case 0:
        case 1:
        case 2: {
          const uint32_t block = random() % 2
                                     ? space.allocate(random() % (blocks + 2), random() % 256)
                                     : space.take(false);
          ASSERT_EQ(block == 0, naive.free.empty());
          if (block == 0) break;
          ASSERT_TRUE(naive.free.erase(block)) << "in use: " << block;
          naive.taken.insert(block);
          break;
        }
        case 3:
          if (naive.taken.empty()) break;
          if (const uint32_t block = any(naive.taken); random() % 4) {
            space.reference(block);
            naive.taken.erase(block);
            naive.references[block] = 1;
          } else {
            space.give_back(block);
            naive.taken.erase(block);
            naive.release(block);
          }
          break;
        case 4:
          if (naive.references.empty()) break;
          if (const uint32_t block = any(naive.references).first;
              random() % 3 == 0 && naive.references[block] < int{BlockSpace::kReferencesMax}) {
            space.reference(block);
            ++naive.references[block];
          } else {
            space.unreference(block);
            if (--naive.references[block] == 0) {
              naive.references.erase(block);
              naive.freed.insert(block);
            }
          }
          break;
        case 5:
          if (const uint32_t block = 1 + random() % blocks;
              !naive.free.contains(block) && random() % 2) {
            space.pin(block);
            ++naive.pins[block];
          }
          break;
        case 6:
        case 7:
          if (const uint32_t block = 1 + random() % blocks; naive.pins[block] > 0) {
            space.unpin(block);
            if (--naive.pins[block] == 0 && naive.waiting.erase(block)) naive.free.insert(block);
          }
          break;
        case 8:
          if (const uint32_t block = random() % (blocks + 2); random() % 4 == 0) {
            ASSERT_EQ(space.retake(block), naive.free.contains(block));
            if (naive.free.erase(block)) naive.taken.insert(block);
          }
          break;
        default:
          if (random() % 8) break;
          if (checkpoint) {
            while (!space.checkpoint_durable(2)) continue;
            for (uint32_t block : naive.covered) naive.release(block);
            naive.covered.clear();
          } else {
            space.begin_checkpoint();
            naive.covered.swap(naive.freed);
          }
          checkpoint = !checkpoint;
      }
      ASSERT_EQ(space.free(), naive.free.size());
      ASSERT_EQ(space.pending(), naive.freed.size() + naive.covered.size() + naive.waiting.size());
      ASSERT_EQ(space.mapped(), naive.references.size());
      ASSERT_EQ(space.taken(), naive.taken.size());
    }
    for (uint32_t block = 1; block <= blocks; ++block)
      ASSERT_EQ(space.is_free(block), naive.free.contains(block));
  }
}

TEST(PageMap, AgreesWithAnOrderedMap) {
  std::mt19937 random(3);
  constexpr uint32_t kPages = 200;
  PageMap map(kPages);
  std::map<PageId, std::map<uint32_t, uint32_t>> naive;
  std::set<uint32_t> removed, covered;  // numbers that wait for a checkpoint
  const auto any_id = [&] {
    return PageId{random() % 3,
                  {1 + random() % 3, static_cast<uint32_t>(random() % 10)},
                  static_cast<uint8_t>(random() % 5)};
  };
  uint32_t next_value = 1;
  for (int round = 0; round < 60'000; ++round) {
    const PageId id = any_id();
    uint32_t number = map.find(id);
    ASSERT_EQ(number != PageMap::kNone, naive.contains(id));
    if (number == PageMap::kNone) {
      const size_t free = kPages - naive.size() - removed.size() - covered.size();
      ASSERT_EQ(map.free(), free);
      number = map.create(id);
      ASSERT_EQ(number == PageMap::kNone, free == 0);
      ASSERT_FALSE(removed.contains(number) || covered.contains(number));
      if (number == PageMap::kNone) continue;
      naive[id];
    }
    Page& page = map.page(number);
    auto& twin = naive[id];
    const uint32_t slot = random() % blocks_in_page(id.page);
    if (Entry* entry = page.find(slot)) {
      ASSERT_EQ(entry->physical, twin.at(slot));
      map.erase(page, slot);
      twin.erase(slot);
    } else {
      ASSERT_FALSE(twin.contains(slot));
      map.insert(page, slot).physical = next_value;
      twin[slot] = next_value++;
    }
    if (random() % 40 == 0) {
      map.clear(page);
      map.remove(number);
      naive.erase(id);
      removed.insert(number);
    }
    if (random() % 100 == 0) {
      if (covered.empty()) {
        map.begin_checkpoint();
        covered.swap(removed);
      } else {
        while (!map.checkpoint_durable(1)) continue;
        covered.clear();
      }
    }
    if (round % 500 != 0) continue;
    uint64_t empty = 0;
    uint32_t walked = map.first_at_or_after({0, {}, 0});
    for (const auto& [expected, entries] : naive) {
      ASSERT_NE(walked, PageMap::kNone);
      ASSERT_EQ(map.page(walked).id, expected);
      empty += entries.empty();
      for (const auto& [at, value] : entries) ASSERT_EQ(map.page(walked).find(at)->physical, value);
      walked = map.first_after(expected);
    }
    ASSERT_EQ(walked, PageMap::kNone);
    ASSERT_EQ(map.live(), naive.size());
    ASSERT_EQ(map.empty_pages(), empty);
    for (uint64_t at = map.next_empty(0); at != BitTree::kNone; at = map.next_empty(at + 1)) {
      ASSERT_TRUE(naive.at(map.page(static_cast<uint32_t>(at)).id).empty());
      --empty;
    }
    ASSERT_EQ(empty, 0u);
    for (CopysetId copyset = 0; copyset < 3; ++copyset) {
      uint64_t all = 0;
      for (VolumeId volume = 1; volume < 4; ++volume) {
        uint64_t blocks = 0;
        for (const auto& [at, entries] : naive)
          if (at.copyset == copyset && at.chunk.volume == volume) blocks += entries.size();
        ASSERT_EQ(map.volume_blocks(copyset, volume), blocks);
        all += blocks;
      }
      ASSERT_EQ(map.copyset_use(copyset).blocks, all);
      ASSERT_EQ(map.copyset_use(copyset).pages,
                std::count_if(naive.begin(), naive.end(),
                              [&](const auto& page) { return page.first.copyset == copyset; }));
    }
  }
}

TEST(PageMap, AFullyMappedTebibyteFitsTheBudget) {  // without the checksums
  constexpr uint64_t kChunks = 4096;                // 64 GiB: a 16th
  PageMap map(kChunks * kPagesPerChunk);
  for (uint32_t chunk = 0; chunk < kChunks; ++chunk)
    for (uint8_t part = 0; part < kPagesPerChunk; ++part) {
      Page& page = map.page(map.create({1, {1, chunk}, part}));
      for (uint32_t slot = 0; slot < blocks_in_page(part); ++slot) map.insert(page, slot);
    }
  EXPECT_LT(map.memory_bytes() * 16, 170ull << 20);
}

// As random writes do. What the heap has taken from the system counts, used or not.
TEST(PageMap, PagesThatGrowSideBySideLeaveLittleUnused) {
#ifdef CURVE_SANITIZED
  GTEST_SKIP() << "sanitizers have a heap of their own";
#endif
  const auto heap_bytes = [] { return mallinfo2().arena + mallinfo2().hblkhd; };
  constexpr uint64_t kChunks = 4096;  // 64 GiB: a 16th
  std::vector<uint32_t> blocks(kChunks * kBlocksPerChunk);
  std::iota(blocks.begin(), blocks.end(), 0);
  std::shuffle(blocks.begin(), blocks.end(), std::mt19937(1));
  const uint64_t before = heap_bytes();
  PageMap map(kChunks * kPagesPerChunk);
  for (const uint32_t number : blocks) {
    const uint32_t block = number % kBlocksPerChunk;
    const PageId id{1, {1, number / kBlocksPerChunk}, static_cast<uint8_t>(block / kBlocksPerPage)};
    const uint32_t found = map.find(id);
    map.insert(map.page(found == PageMap::kNone ? map.create(id) : found), block % kBlocksPerPage);
  }
  EXPECT_LT((heap_bytes() - before) * 16 >> 20, 200u);  // MiB per TiB
}

}  // namespace
}  // namespace curve::chunkstore
