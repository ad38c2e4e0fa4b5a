// The background step shares its thread with all that is read and written: however much a pass has
// to do, it does a little of it in each turn of the loop.
#include <algorithm>
#include <map>

#include "native/base/placement.h"
#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

struct Turns : SimulatedSpine {
  Turns() {
    count = replicas = 1;
    hook.owner = this;
    hook.run = [](io::TurnHook* each) {
      auto* test = static_cast<Turns*>(each->owner);
      const uint64_t now = test->count_now();
      if (now > test->before) test->most = std::max(test->most, now - test->before);
      test->before = now;
    };
  }
  uint64_t pages_free() { return servers[0]->status(false).pages_free; }

  // A block in each of `kPages` pages of the map.
  void fill() {
    form();
    fence(5, 1);
    open_client(5, 1);
    auto data = pattern(kSectorBytes, 1);
    for (uint64_t page = 0; page < kPages; ++page) {
      const uint64_t block = page % 5 * 52;
      ASSERT_EQ(io(client::IoType::kWrite, page / 5 * (16u << 20) + block * kBlockBytes, data),
                Code::kOk);
    }
    checkpoint(0);
    pages_total = servers[0]->status(false).pages_total;
    EXPECT_EQ(pages_free(), pages_total - kPages);
  }
  // The next one, which the store begins by itself: on its own loop.
  void pass() {
    const uint64_t before = counters(0).checkpoints;
    run_until([] {}, [&] { return counters(0).checkpoints > before; });
    checkpoint(0);  // behind it
  }
  // The most pages that went in one turn.
  uint64_t most_in_a_turn(const std::function<void()>& what) {
    const auto gone = [&] { return pages_free() + servers[0]->status(false).pages_pending_free; };
    return most_in_a_turn(gone, what);
  }
  // The most by which that number rose in one turn of the store's loop while `what` was done.
  uint64_t most_in_a_turn(const std::function<uint64_t()>& number,
                          const std::function<void()>& what) {
    count_now = number;
    before = count_now();
    most = 0;
    loop_of(0).add_turn_hook(&hook);
    what();
    loop_of(0).remove_turn_hook(&hook);
    return most;
  }

  static constexpr uint64_t kPages = 300;
  io::TurnHook hook;
  std::function<uint64_t()> count_now;
  uint64_t pages_total = 0, before = 0, most = 0;
};

TEST_F(Turns, ADeletedVolumeGoesPieceByPiece) {
  fill();
  EXPECT_LE(most_in_a_turn([&] {
              delete_volume(5);
              pass();
            }),
            256u);                       // somebody waits for the pass
  EXPECT_EQ(pages_free(), pages_total);  // R5: with that checkpoint, all of it
  const ServerStatus status = servers[0]->status(false);
  EXPECT_EQ(status.blocks_free, status.blocks_total);
}

// By discards, after which its pages say what was unmapped until a checkpoint has that.
TEST_F(Turns, AnEmptiedVolumeGoesPieceByPiece) {
  fill();
  EXPECT_LE(most_in_a_turn([&] {
              ASSERT_EQ(io(client::IoType::kDiscard, 0, {}, kPages / 5 * (16u << 20)), Code::kOk);
              pass();
            }),
            256u);  // somebody waits for the pass
  EXPECT_EQ(pages_free(), pages_total);
}

TEST_F(Turns, ARemovedReplicaGoesPieceByPiece) {
  fill();
  EXPECT_LE(most_in_a_turn([&] {
              int removed = 0;
              run_until(
                  [&] {
                    for (uint32_t c = 0; c < kCopysets; ++c)
                      servers[0]->remove_replica(base::copyset_id(kPool, c), {1000, 1000},
                                                 [&](bool done) { removed += done; });
                  },
                  [&] { return removed == kCopysets; });
              checkpoint(0);
            }),
            256u);  // somebody waits for the pass
  EXPECT_EQ(pages_free(), pages_total);
}

// Small writes all over a large volume: a sector in each of very many chunks.
struct ManyCopysets : Turns {
  ManyCopysets() {
    options.background_step_max = 100;
    volume_bytes = kChunks * kChunkBytes;
  }
  static constexpr uint64_t kChunks = 400;
};

TEST_F(ManyCopysets, LetGoOfWhatIsInItsPlaceSomeAtATime) {
  form();
  fence(5, 1);
  open_client(5, 1);
  auto data = pattern(kSectorBytes, 1);
  std::map<uint32_t, uint64_t> chunks;  // of a copyset
  for (uint64_t chunk = 0; chunk < kChunks; ++chunk) {
    ++chunks[base::copyset_index(5, static_cast<uint32_t>(chunk), kCopysets)];
    ASSERT_EQ(io(client::IoType::kWrite, chunk * kChunkBytes, data), Code::kOk);
  }
  const auto largest = std::max_element(chunks.begin(), chunks.end(),
                                        [](auto& a, auto& b) { return a.second < b.second; });
  const auto let_go = [&] { return kChunks - servers[0]->status(false).overlay_blocks; };
  ASSERT_EQ(let_go(), 0u);
  EXPECT_LE(most_in_a_turn(let_go, [&] { checkpoint(0); }), 100 + largest->second);
  EXPECT_EQ(let_go(), kChunks);
  EXPECT_EQ(servers[0]->status(false).blocks_reserved, 0u);
}

TEST_F(ManyCopysets, GiveTheirFencesToACheckpointSomeAtATime) {
  constexpr uint64_t kVolumes = 60;
  form();
  for (VolumeId volume = 1; volume <= kVolumes; ++volume) fence(volume, 1);
  const auto encoded = [&] { return counters(0).checkpoint_fence_bytes; };
  checkpoint(0);
  const uint64_t earlier = encoded();
  EXPECT_LE(most_in_a_turn(encoded, [&] { checkpoint(0); }), (100 + kVolumes) * 28);
  EXPECT_EQ(encoded() - earlier, kCopysets * (4 + kVolumes * 28));
}

}  // namespace
}  // namespace curve::copyset
