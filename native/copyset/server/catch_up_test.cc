// A follower that was away gets what it missed from the leaders' WALs, with few reads of their
// disks.
#include <vector>

#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

struct MissedWrites : SimulatedSpine {
  static constexpr uint64_t kWrites = 8000, kChunks = 32;

  MissedWrites() {
    wal_bytes = 1u << 30;  // so that no flush releases what the follower needs
    volume_bytes = kChunks * kChunkBytes;
    options.checkpoint_idle_ns = options.checkpoint_interval_ns = 3600 * kSecond;
  }

  // Writes 4 KiB at a time, all over the copysets.
  void write(size_t depth) {
    std::vector<Io> writes(depth);
    for (Io& each : writes) {
      prepare(each, client::IoType::kWrite, 0, filler(kSectorBytes));
      each.owner = this;
      each.done = [](client::IoRequest* request) {
        auto* test = static_cast<MissedWrites*>(request->owner);
        EXPECT_EQ(request->code, Code::kOk);
        ++test->ended_writes;
        test->submit_next(*request);
      };
    }
    run_until(
        [&] {
          for (Io& each : writes) submit_next(each);
        },
        [&] { return ended_writes == kWrites; });
  }
  void submit_next(client::IoRequest& request) {
    if (begun_writes == kWrites) return;
    ++begun_writes;
    request.offset_bytes = random.below(kChunks) * kChunkBytes + random.below(256) * kSectorBytes;
    client->submit(&request);
  }

  // The reads of the other stores' disks, while the third store catches up.
  uint64_t reads_to_catch_up(size_t depth) {
    form();
    fence(5, 1);
    open_client(5, 1);
    stop_server(2);
    wait(3 * kSecond);
    write(depth);
    const uint64_t before = disk_of(0).reads() + disk_of(1).reads();
    open_server(2);
    introduce(2);
    run_until([] {}, [&] { return in_step(); });
    const uint64_t reads = disk_of(0).reads() + disk_of(1).reads() - before;
    EXPECT_EQ(counters(2).syncs_started, 0u);
    EXPECT_TRUE(contents(2) == contents(0));
    RecordProperty("reads", static_cast<int>(reads));
    return reads;
  }

  sim::Random random{1};
  uint64_t begun_writes = 0, ended_writes = 0;
};

TEST_F(MissedWrites, OfLargeAppendsAreReadInPieces) {
  EXPECT_LT(reads_to_catch_up(32), kWrites / 10);
}

// Each piece holds only a few entries of each copyset here, so the pieces save less.
TEST_F(MissedWrites, OfSmallAppendsAreReadInPieces) {
  EXPECT_LT(reads_to_catch_up(1), kWrites / 2);
}

}  // namespace
}  // namespace curve::copyset
