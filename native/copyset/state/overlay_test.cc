#include "native/copyset/state/overlay.h"

#include <gtest/gtest.h>

#include <array>
#include <vector>

namespace curve::copyset {
namespace {

struct OverlayTest : testing::Test {
  void write(uint32_t sector, Index index) {
    overlay.write(chunk, sector, std::array<uint32_t, 1>{1}, 0, index);
  }
  const ChunkKey chunk{5, 7};
  OverlayPool pool;
  Overlay overlay{pool};
};

// R10: whoever has nothing yet asks for what changed since 0, however long ago that was.
TEST_F(OverlayTest, AChangeIsOneWhateverItsIndex) {
  for (const Index index : {Index{1}, Index{3'000'000'000}, Index{9'000'000'000}}) {
    write(0, index);
    EXPECT_TRUE(overlay.changed_since(chunk, 0, 0)) << index;
    EXPECT_TRUE(overlay.changed_since(chunk, 0, index - 1)) << index;
    EXPECT_FALSE(overlay.changed_since(chunk, 0, index)) << index;
    EXPECT_FALSE(overlay.changed_since(chunk, 0, index + 3'000'000'000)) << index;
  }
  write(kSectorsPerBlock, 9'000'000'007);
  EXPECT_TRUE(overlay.changed_since(chunk, 0, 8'999'999'999));
  EXPECT_FALSE(overlay.changed_since(chunk, 0, 9'000'000'000));
}

// A discard takes nothing for a block that it covers; what is written there later takes a block,
// and the rest of that still reads as zeros.
TEST_F(OverlayTest, ABlockThatIsZeroedAsAWholeTakesNothing) {
  write(3, 1);
  overlay.zero(chunk, 0, kSectorsPerChunk - 1, 2);
  EXPECT_EQ(pool.used(), 1u);  // the last one, but for a sector
  EXPECT_TRUE(overlay.find(chunk, 3).zero);
  EXPECT_FALSE(overlay.find(chunk, kSectorsPerChunk - 1).present);
  EXPECT_TRUE(overlay.changed_since(chunk, 0, 1));
  EXPECT_FALSE(overlay.changed_since(chunk, 0, 2));

  write(3, 3);
  EXPECT_EQ(pool.used(), 2u);
  EXPECT_FALSE(overlay.find(chunk, 3).zero);
  EXPECT_TRUE(overlay.find(chunk, 4).zero);
  EXPECT_TRUE(overlay.find(chunk, 3 + kSectorsPerBlock).zero);
  EXPECT_EQ(overlay.zero_mask(chunk, 0), 0xffff & ~(1u << 3));
  EXPECT_TRUE(overlay.changed_since(chunk, 0, 2));
  EXPECT_FALSE(overlay.changed_since(chunk, 1, 2));

  overlay.freeze();
  write(4, 4);
  EXPECT_EQ(overlay.chunk_after({}), chunk);
  EXPECT_FALSE(overlay.chunk_after(chunk));
  std::vector<Overlay::FrozenBlock> blocks;
  overlay.frozen_blocks(chunk, blocks);
  EXPECT_EQ(blocks.size(), kBlocksPerChunk);
  overlay.drop_frozen(chunk);
  EXPECT_FALSE(overlay.find(chunk, 5).present);
  EXPECT_TRUE(overlay.find(chunk, 4).present);
  EXPECT_EQ(pool.used(), 1u);
  overlay.drop_active();
  EXPECT_EQ(pool.used(), 0u);
}

}  // namespace
}  // namespace curve::copyset
