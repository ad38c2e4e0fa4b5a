// A store that grows, also when the power fails at any step. On a simulated machine.
#include "native/chunkstore/testing/store_test.h"
#include "native/sim/disk.h"
#include "native/sim/world.h"

namespace curve::chunkstore {
namespace {

constexpr uint64_t kMiB = 1 << 20;
constexpr CopysetId kCopyset = 7;

struct Machine {
  explicit Machine(uint64_t seed = 1, bool fixed_map = false)
      : world(seed), node(world.add_node("store")) {
    boot([&](TestStore& store) {
      FormatOptions options;
      options.store.bytes.fill(1);
      options.bytes = 16 * kMiB;
      options.fixed_map = fixed_map;
      ASSERT_TRUE(ChunkStore::format(*store.loop, store.path, options).ok());
      store.open();
      add_blocks(store, 20);
    });
  }

  // Runs `body` in a process of its own. False: the power failed before its end.
  bool boot(const std::function<void(TestStore&)>& body) {
    node.state = sim::NodeState::kUp;
    const auto loop = world.make_loop(node);
    TestStore store;
    store.loop = loop.get();
    store.path = "/data";
    store.run = [&](const std::function<bool()>& ended) {
      while (!ended()) world.run_for(sim::kMillisecond);
    };
    bool ended = true;
    try {
      body(store);
    } catch (const sim::Crash&) {
      ended = false;
      node.disk->crash(loop->backend(), sim::CrashKind::kPower);
    }
    loop->abandon();
    node.disk->cancel_sync_crash();
    return ended;
  }

  static void open_at(TestStore& store, uint64_t bytes, Outcome permission = {}) {
    store.close();
    auto opened = ChunkStore::open(*store.loop, store.pool, store.path, false,
                                   {bytes, [&](auto) { return permission; }});
    ASSERT_TRUE(opened.ok()) << opened.error().message;
    store.store = std::move(*opened);
  }

  // Each in a chunk of its own, so that each needs a page.
  void add_blocks(TestStore& store, uint32_t count) {
    for (const uint32_t end = blocks + count; blocks < end; ++blocks) {
      ASSERT_TRUE(store->reserve(1, 1));
      store->unreserve(1, 1);
      ASSERT_EQ(store.write(kCopyset, {1, blocks}, 0, 1, static_cast<int>(blocks + 1), 1), 0);
    }
    ASSERT_EQ(store.checkpoint({{kCopyset, bytes_of("state")}}), 0);
  }

  void expect_whole(TestStore& store) const {
    ASSERT_TRUE(store.store);
    EXPECT_TRUE(store->check().ok());
    EXPECT_EQ(store->group_blobs().front().bytes, bytes_of("state"));
    for (uint32_t i = 0; i < blocks; ++i)
      ASSERT_EQ(store.read(kCopyset, {1, i}, 0, 0, 1), Content{static_cast<int>(i + 1)});
  }

  sim::World world;
  sim::Node& node;
  uint32_t blocks = 0;
};

TEST(StoreGrowth, KeepsItsDataAndFillsTheNewSpaceTwice) {
  for (const bool fixed_map : {false, true}) {
    Machine machine(1, fixed_map);
    for (const uint64_t bytes : {40 * kMiB, 80 * kMiB}) {
      machine.boot([&](TestStore& store) {
        Machine::open_at(store, bytes);
        EXPECT_EQ(store->growth_obstacle(), "");
        EXPECT_GT(store->blocks_total() * kBlockBytes, bytes - 6 * kMiB);
        machine.expect_whole(store);
        machine.add_blocks(store, store->blocks_available());
        EXPECT_GT(machine.blocks * uint64_t{kBlockBytes}, bytes / 2 + kMiB);
        store.reopen();
        machine.expect_whole(store);
      });
    }
  }
}

TEST(StoreGrowth, AFileThatWasEnlargedIsUsedWhole) {
  Machine machine;
  machine.node.disk->find("/data")->resize(64 * kMiB);
  machine.boot([&](TestStore& store) {
    Machine::open_at(store, 16 * kMiB);
    EXPECT_GT(store->blocks_total() * kBlockBytes, 56 * kMiB);
  });
}

TEST(StoreGrowth, WhereItCannotGrowItOpensAndSaysWhy) {
  Machine machine;
  machine.boot([&](TestStore& store) {
    Machine::open_at(store, 32 * kMiB);
    const uint64_t total = store->blocks_total();
    const auto expect_obstacle = [&](uint64_t bytes, const char* words, Outcome permission = {}) {
      Machine::open_at(store, bytes, std::move(permission));
      EXPECT_NE(store->growth_obstacle().find(words), std::string::npos)
          << store->growth_obstacle();
      EXPECT_EQ(store->blocks_total(), total);
      machine.expect_whole(store);
    };
    expect_obstacle(33 * kMiB, "too small");  // its new roots would overwrite the present ones
    expect_obstacle(uint64_t{1} << 60, "too large");
    expect_obstacle(64 * kMiB, "not yet", Error{Code::kVersion, "not yet"});
  });
}

// After the interruption the store may run at its old size for a while, and then grow again.
TEST(StoreGrowth, APowerCutAtAnyStepLeavesAWholeStore) {
  int interrupted = 0;
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    for (uint64_t step = 1, ended = 0; !ended; ++step) {
      SCOPED_TRACE("seed " + std::to_string(seed) + ", step " + std::to_string(step));
      Machine machine(seed);
      if (seed % 2 == 0) machine.boot([](TestStore& store) { Machine::open_at(store, 24 * kMiB); });
      machine.node.disk->crash_in_sync_call(step);
      ended = machine.boot([](TestStore& store) { Machine::open_at(store, 40 * kMiB); });
      interrupted += !ended;
      machine.boot([&](TestStore& store) {
        store.open();
        ASSERT_NO_FATAL_FAILURE(machine.expect_whole(store));
        for (int checkpoints = 0; checkpoints < 3; ++checkpoints) machine.add_blocks(store, 1);
        Machine::open_at(store, 40 * kMiB);
        ASSERT_NO_FATAL_FAILURE(machine.expect_whole(store));
        EXPECT_GT(store->blocks_total() * kBlockBytes, 32 * kMiB);
      });
    }
  }
  EXPECT_GT(interrupted, 60);
}

}  // namespace
}  // namespace curve::chunkstore
