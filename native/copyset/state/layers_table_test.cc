// The table of layers by itself: which changes it admits, and what a checkpoint gets of it (R15).
#include <gtest/gtest.h>

#include "native/copyset/state/layers.h"

namespace curve::copyset {
namespace {

constexpr VolumeId kHead = 5, kSnapshot = 6;

struct LayersTable : testing::Test {
  void cut(VolumeId snapshot, uint64_t serial) {
    const NameCommand command{.volume = kHead, .snapshot = snapshot, .serial = serial};
    ASSERT_EQ(layers.cut({&command, 1}, fences), Code::kOk);
  }
  std::vector<std::byte> encoded() const {
    std::vector<std::byte> bytes;
    base::Writer writer(bytes);
    layers.encode(writer);
    return bytes;
  }

  Fences fences;
  Layers layers;
};

TEST_F(LayersTable, AdmitsOnlyChangesOfTheHead) {
  const RangeCommand to_root{.volume = kHead};
  const RangeCommand to_head{.volume = kHead, .layer = 1 | kNewLayerBit};
  const RangeCommand to_both{.volume = kHead, .layer = kHead, .upper = to_head.layer};
  EXPECT_EQ(layers.admits(to_root), Code::kOk);
  cut(kSnapshot, 1);
  EXPECT_EQ(layers.admits(to_root), Code::kBusy);
  EXPECT_EQ(layers.admits(to_head), Code::kOk);
  EXPECT_EQ(layers.admits(to_both), Code::kBusy);
  EXPECT_EQ(layers.admits({.volume = kSnapshot, .layer = kHead}), Code::kReadOnly);
  layers.remove_name(kSnapshot);
  EXPECT_EQ(layers.admits(to_both), Code::kOk);
}

TEST_F(LayersTable, ACheckpointGetsTheTableOfItsCut) {
  cut(kSnapshot, 1);
  const std::vector<std::byte> before = encoded();
  layers.mark_for_checkpoint();
  cut(kSnapshot + 1, 2);
  layers.remove_name(kSnapshot);
  EXPECT_EQ(layers.take_for_checkpoint(), before);
  layers.mark_for_checkpoint();
  EXPECT_EQ(layers.take_for_checkpoint(), encoded());
}

TEST_F(LayersTable, RefusesATableWithACycle) {
  cut(kSnapshot, 1);
  std::vector<std::byte> bytes = encoded();
  const LayerId head = 1 | kNewLayerBit;
  std::memcpy(bytes.data() + sizeof(LayerId), &head, sizeof head);  // the root's parent
  base::Reader reader(bytes);
  EXPECT_FALSE(layers.decode(reader));
  EXPECT_TRUE(layers.all().empty());
}

}  // namespace
}  // namespace curve::copyset
