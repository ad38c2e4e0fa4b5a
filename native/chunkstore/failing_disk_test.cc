// A device that fails (R2, R5): a write or sync that returned an error is never tried again and
// nothing is promised on it; an error of a read is no reason to stop.
#include <gtest/gtest.h>

#include "native/chunkstore/testing/store_test.h"
#include "native/sim/disk.h"
#include "native/sim/world.h"

namespace curve::chunkstore {
namespace {

struct FailingDisk : testing::Test {
  struct Process : sim::Process {
    TestStore store;
  };
  sim::World world{1};
  sim::Node& node = world.add_node("node");
  TestStore* store = nullptr;
  bool formatted = false;

  FailingDisk() { start(); }
  void start() {
    world.start(node, [this](io::Loop& loop) -> std::unique_ptr<sim::Process> {
      auto process = std::make_unique<Process>();
      store = &process->store;
      store->loop = &loop;
      store->path = "/data";
      store->run = [this](const std::function<bool()>& done) {
        world.run_until(done, 60 * sim::kSecond);
      };
      if (!formatted) {
        FormatOptions options;
        options.store.bytes = {1};
        options.bytes = kStoreBytesMin;
        EXPECT_TRUE(ChunkStore::format(loop, store->path, options).ok());
        formatted = true;
      }
      store->open();
      return process;
    });
  }
  void expect_out_of_service() {
    node.disk->faults = {};  // it works again: too late
    EXPECT_TRUE((*store)->failed());
    EXPECT_EQ(store->write(1, kChunk, 9, 1, 50, 20), -EIO);
    EXPECT_EQ(store->checkpoint({}), -EIO);
    EXPECT_EQ((*store)->checkpoint_version(), 2u);
  }
  // The last checkpoint is what there is.
  void expect_first_checkpoint() {
    world.crash(node, sim::CrashKind::kPower);
    start();
    EXPECT_EQ(store->read(1, kChunk, 5), Content(kSectorsPerBlock, 41));
    EXPECT_FALSE((*store)->is_mapped(1, kChunk, 6));
  }
};

TEST_F(FailingDisk, AWriteThatFailsTakesTheStoreOutOfService) {
  ASSERT_EQ(store->write(1, kChunk, 5, 0xffff, 41, 9), 0);
  ASSERT_EQ(store->checkpoint({}), 0);
  node.disk->faults.write_error_chance = 1;
  EXPECT_EQ(store->write(1, kChunk, 6, 0xffff, 42, 10), -EIO);
  expect_out_of_service();
  expect_first_checkpoint();
}

TEST_F(FailingDisk, ZerosAreWrittenOnceFreeBlocksAreNoLongerReserved) {
  const auto writes_after_checkpoint = [&] {
    EXPECT_EQ(store->checkpoint({}), 0);
    const uint64_t before = node.disk->writes();
    world.run_until([] { return false; }, 10 * sim::kSecond);
    return node.disk->writes() - before;
  };
  const auto all = static_cast<uint32_t>((*store)->blocks_loose());
  ASSERT_TRUE((*store)->reserve(all, 0, false));
  (*store)->start_prewriting([] { return false; });
  EXPECT_EQ(writes_after_checkpoint(), 0u);
  (*store)->unreserve(all, 0);
  EXPECT_GT(writes_after_checkpoint(), 0u);
  EXPECT_EQ(writes_after_checkpoint(), 0u);
}

TEST_F(FailingDisk, ACheckpointThatFailsIsNone) {
  ASSERT_EQ(store->write(1, kChunk, 5, 0xffff, 41, 9), 0);
  ASSERT_EQ(store->checkpoint({}), 0);
  ASSERT_EQ(store->write(1, kChunk, 6, 0xffff, 42, 10), 0);
  node.disk->faults.write_error_chance = 1;
  EXPECT_EQ(store->checkpoint({}), -EIO);
  expect_out_of_service();
  expect_first_checkpoint();
}

TEST_F(FailingDisk, ARepairThatFailsTakesTheStoreOutOfService) {
  ASSERT_EQ(store->write(1, kChunk, 5, 0xffff, 41, 9), 0);
  ASSERT_EQ(store->checkpoint({}), 0);
  node.disk->faults.write_error_chance = 1;
  Pending<RepairOp> repair(*store);
  repair.op.copyset = 1;
  repair.op.chunk = kChunk;
  repair.op.block = 5;
  repair.op.mask = 1;
  fill_sector(repair.bytes.data, 41);
  repair.op.crc[0] = sector_crc(41);
  repair.op.from = repair.bytes.span();
  (*store)->repair(&repair.op);
  EXPECT_EQ(repair.wait(), -EIO);
  expect_out_of_service();
}

// Superblocks and headers of roots are there twice. (What is refused is the last that was written.)
TEST_F(FailingDisk, OneUnreadableCopyIsNoReasonNotToStart) {
  ASSERT_EQ(store->write(1, kChunk, 5, 0xffff, 41, 9), 0);
  ASSERT_EQ(store->checkpoint({}), 0);
  const auto refuse_last = [&] { node.disk->refuse_last_until(~0ull, store->path, 0); };
  const std::function<void()> cases[] = {[&] { refuse_last(); },  // header of the newest root
                                         [&] { refuse_last(); },  // superblock
                                         [&] {                    // header of the root before
                                           ASSERT_EQ(store->checkpoint({}), 0);
                                           refuse_last();
                                           ASSERT_EQ(store->checkpoint({}), 0);
                                         }};
  for (const auto& harm : cases) {
    harm();
    world.crash(node, sim::CrashKind::kPower);
    start();
    ASSERT_FALSE(HasFatalFailure());
    EXPECT_TRUE(node.disk->gave_errors());
    EXPECT_EQ(store->read(1, kChunk, 5), Content(kSectorsPerBlock, 41));
  }
}

// A start that it interrupts is refused, or finds everything.
TEST_F(FailingDisk, WhileItIsSilentNoPageIsLost) {
  ASSERT_EQ(store->write(1, kChunk, 5, 0xffff, 41, 9), 0);
  ASSERT_EQ(store->checkpoint({}), 0);
  for (uint64_t after = 0; after < 24; ++after) {
    for (uint64_t count : {5, 20, 100, 100'000}) {
      store->close();
      node.disk->refuse_reads(after, count);
      const auto opened = ChunkStore::open(*store->loop, store->pool, store->path);
      node.disk->refuse_reads(0, 0);
      ASSERT_EQ(opened ? (*opened)->pages_lost() : 0, 0u) << after << ", " << count;
    }
  }
  store->open();
  EXPECT_EQ(store->read(1, kChunk, 5), Content(kSectorsPerBlock, 41));
}

TEST_F(FailingDisk, AReadThatFailsIsAnErrorAndNothingElse) {
  ASSERT_EQ(store->write(1, kChunk, 5, 0xffff, 41, 9), 0);
  node.disk->faults.read_error_chance = 1;
  EXPECT_EQ(store->read(1, kChunk, 5), Content{-EIO});
  node.disk->faults = {};
  EXPECT_FALSE((*store)->failed());
  EXPECT_EQ(store->read(1, kChunk, 5), Content(kSectorsPerBlock, 41));
  EXPECT_EQ(store->checkpoint({}), 0);
}

}  // namespace
}  // namespace curve::chunkstore
