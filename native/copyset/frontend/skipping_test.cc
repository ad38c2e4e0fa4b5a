// An acknowledged discard reads as zeros, although the client skips the chunks that leaders call
// empty (docs/decisions/0014). Each test has data far behind the discard's first, empty chunk.
#include "native/copyset/testing/layered_spine.h"
#include "native/sim/network.h"

namespace curve::copyset {
namespace {

using client::IoType;

struct Skipping : LayeredSpine {
  static constexpr uint64_t kFar = 700ull * kChunkBytes;
  Skipping() {
    volume_bytes = 1ull << 40;
    layout.region_chunks = 1024;
  }
  void put(uint64_t offset) { ASSERT_EQ(io(IoType::kWrite, offset, data), Code::kOk); }
  Image get(uint64_t offset) {
    Image got(kSectorBytes, std::byte{0xee});
    EXPECT_EQ(io(IoType::kRead, offset, got), Code::kOk);
    return got;
  }
  void discard_all() { ASSERT_EQ(io(IoType::kDiscard, 0, {}, volume_bytes), Code::kOk); }
  void begin_discard() {
    prepare(pending, IoType::kDiscard, 0, {});
    pending.iov = {};
    pending.bytes = volume_bytes;
    run_until([&] { client->submit(&pending); }, [] { return true; });
  }
  void discard_all_twice_with_data_at(std::initializer_list<uint64_t> offsets) {
    for (const bool is_flushed : {false, true}) {
      discard_all();
      for (const uint64_t offset : offsets) put(offset);
      if (is_flushed) checkpoint_all();
      discard_all();
      for (const uint64_t offset : offsets) EXPECT_EQ(get(offset), zeros) << offset;
      checkpoint_all();
    }
  }
  Image data = pattern(kSectorBytes, 1);
  const Image zeros = Image(kSectorBytes);
  Io pending;
};

TEST_F(Skipping, FindsDataInTheLogAndInTheStore) {
  start();
  discard_all_twice_with_data_at({kFar, kFar + kChunkBytes, 1024ull * kChunkBytes, 1ull << 39});
}

TEST_F(Skipping, FindsDataInEachColumn) {
  layout = {65536, 3, 1024};
  start();
  discard_all_twice_with_data_at({kFar, kFar + 65536, kFar + 131072, volume_bytes - kSectorBytes});
}

TEST_F(Skipping, APartOfAChunkSaysNothingOfItsRest) {
  layout = {65536, 2, 1024};
  start();
  put(16 * kMiB);
  ASSERT_EQ(io(IoType::kDiscard, 65536, {}, 20 * kMiB), Code::kOk);
  EXPECT_EQ(get(16 * kMiB), zeros);
}

TEST_F(Skipping, HidesWhatAParentHas) {
  start();
  put(kFar);
  snapshot(kVolume, 6);
  discard_all();
  EXPECT_EQ(get(kFar), zeros);
  use(6);
  EXPECT_EQ(get(kFar), data);
}

TEST_F(Skipping, HidesWhatIsNotLoadedYet) {
  constexpr VolumeId kBase = 4;
  form();
  LayerOrder order = order_of(LayerStep::kLoad, kVolume, kBase);
  order.items[0].base_chunks = 8;
  ASSERT_EQ(change(order).applied.size(), 1u);
  use(kVolume);
  discard_all();
  use(kBase);
  put(7 * kChunkBytes);
  use(kVolume);
  EXPECT_EQ(get(7 * kChunkBytes), zeros);
}

// With a write always in flight, each piece for that copyset becomes an entry.
TEST_F(Skipping, AlsoInABusyCopyset) {
  start();
  put(kFar);
  std::array<Io, 4> writes;
  for (Io& write : writes) write.ended = true;
  const auto keep_writing = [&] {
    for (Io& write : writes) {
      if (!write.ended) continue;
      prepare(write, IoType::kWrite, 0, data);
      client->submit(&write);
    }
  };
  for (int i = 0; i < count; ++i) slow_disk(i, 60 * kSecond, 100);
  run_until(keep_writing, [] { return true; });
  begin_discard();
  run_until([] {}, [&] { return keep_writing(), pending.ended; });
  run_until([] {}, [&] { return std::ranges::all_of(writes, &Io::ended); });
  EXPECT_EQ(get(kFar), zeros);
  EXPECT_GT(sum(&ServerCounters::zeroes), 1u);
  EXPECT_LT(sum(&ServerCounters::zeroes), 20u);
}

TEST_F(Skipping, NeedsAMajorityAndTheFence) {
  start();
  discard_all();
  for (uint32_t i = 0; i < 3; ++i)
    for (uint32_t k = 0; k < 3; ++k) world->network().cut(i, k);
  begin_discard();
  wait(kSecond);
  EXPECT_FALSE(pending.ended);
  world->network().heal_all();
  run_until([] {}, [&] { return pending.ended; });
  fence(kVolume, 2);
  EXPECT_EQ(io(IoType::kDiscard, 0, {}, volume_bytes), Code::kFenced);
}

}  // namespace
}  // namespace curve::copyset
