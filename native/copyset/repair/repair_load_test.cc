// Repair (R11) while what it mends is written: the simulated disk sees whether a buffer changes
// before its write has ended.
#include <vector>

#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

using RepairUnderLoad = SimulatedSpine;

// One sector comes back from a peer and is written to its place, slowly; a reader waits for another
// one, which nobody has. The first is written anew then, at one moment or another.
TEST_F(RepairUnderLoad, WhatIsBeingWrittenBackIsLeftAlone) {
  form();
  fence(5, 1);
  open_client(5, 1);
  const CopysetId copyset = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
  constexpr uint64_t kMended = 3 * kSectorBytes, kGone = 8 * kSectorBytes;
  auto block = pattern(kBlockBytes, 1);
  ASSERT_EQ(io(client::IoType::kWrite, 0, block), Code::kOk);
  for (uint32_t round = 0; round < 30; ++round) {
    auto mended = pattern(kSectorBytes, 10 + 3 * round),
         gone = pattern(kSectorBytes, 11 + 3 * round);
    ASSERT_EQ(io(client::IoType::kWrite, kMended, mended), Code::kOk);
    ASSERT_EQ(io(client::IoType::kWrite, kGone, gone), Code::kOk);
    run_until([] {}, [&] { return in_step() && leader_of(copyset) >= 0; });
    checkpoint_all();
    const int leader = leader_of(copyset);
    for (int i = 0; i < 3; ++i) EXPECT_GE(damage_all(i, "data", gone), 1);
    EXPECT_GE(damage_all(leader, "data", mended), 1);
    // 16 to 160 ms. The log stays fast, so that the new write overtakes the repair's.
    slow_disk(leader, kSecond / 2, 400, "data");
    Io read, write;
    submit(read, client::IoType::kRead, 0, std::vector<std::byte>(kBlockBytes));
    wait((20 + 10 * round) * kMillisecond);
    auto newer = pattern(kSectorBytes, 12 + 3 * round);
    submit(write, client::IoType::kWrite, kMended, newer);
    run_until([] {}, [&] { return write.ended; });
    Io rest;
    submit(rest, client::IoType::kWrite, kGone, gone);
    run_until([] {}, [&] { return read.ended && rest.ended; });
    EXPECT_EQ(write.code, Code::kOk);
    EXPECT_EQ(read.code, Code::kOk);
    std::vector<std::byte> got(kSectorBytes);
    ASSERT_EQ(io(client::IoType::kRead, kMended, got), Code::kOk);
    EXPECT_TRUE(got == newer);
  }
  EXPECT_GT(sum(&ServerCounters::repaired_sectors), 0u);
}

// A look at a sector takes longer than a tick of the repair, which does not look again meanwhile.
TEST_F(RepairUnderLoad, DamageThatIsLookedAtSlowlyIsCountedOnce) {
  form();
  fence(5, 1);
  open_client(5, 1);
  auto block = pattern(kBlockBytes, 1);
  ASSERT_EQ(io(client::IoType::kWrite, 0, block), Code::kOk);
  run_until([] {}, [&] { return in_step(); });
  checkpoint_all();
  const int leader = leader_of(base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets)));
  ASSERT_GE(leader, 0);
  EXPECT_EQ(damage_all(leader, "data", std::span(block).subspan(7 * kSectorBytes, kSectorBytes)),
            1);
  slow_disk(leader, kSecond / 2, 400);  // 16 to 160 ms
  std::vector<std::byte> got(kBlockBytes);
  ASSERT_EQ(io(client::IoType::kRead, 0, got), Code::kOk);
  EXPECT_TRUE(got == block);
  run_until([] {}, [&] { return counters(leader).repaired_sectors == 1; });
  EXPECT_EQ(counters(leader).damaged_sectors, 1u);
}

}  // namespace
}  // namespace curve::copyset
