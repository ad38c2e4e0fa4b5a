// The commands of an operation: how they are split, their flags, and what their statuses mean.
// The addresses are never dereferenced.
#include "native/io/nvme_commands.h"

#include <gtest/gtest.h>

#include <cerrno>
#include <random>
#include <set>
#include <vector>

namespace curve::io {
namespace {

using enum NvmeOpcode;
constexpr uint64_t kKiB = 1024;
constexpr uint32_t kFua = 1u << 30;

iovec part(uint64_t address, uint64_t bytes) { return {reinterpret_cast<void*>(address), bytes}; }

// The address of each 4 KiB, in order.
std::vector<uint64_t> sectors_of(std::span<const iovec> parts) {
  std::vector<uint64_t> sectors;
  for (const iovec& each : parts) {
    for (uint64_t at = 0; at < each.iov_len; at += 4096)
      sectors.push_back(reinterpret_cast<uint64_t>(each.iov_base) + at);
  }
  return sectors;
}

std::vector<iovec> memory_of(const NvmeCommand& command) {
  if (!command.vectored) return {part(command.fields.addr, command.fields.data_len)};
  const auto* first = reinterpret_cast<const iovec*>(command.fields.addr);
  return {first, first + command.fields.data_len};
}

struct NvmeSplit : testing::Test {
  std::vector<NvmeCommand> commands(NvmeOpcode opcode) {
    op.iov = parts;
    std::vector<NvmeCommand> all;
    NvmeCommands source(space, opcode, op);
    while (auto command = source.next()) all.push_back(*command);
    return all;
  }
  // Command dword 12 has the flags, and the number of blocks less one.
  using Words = std::vector<uint32_t>;
  Words dwords12(NvmeOpcode opcode) {
    Words words;
    for (const NvmeCommand& command : commands(opcode)) words.push_back(command.fields.cdw12);
    return words;
  }

  NvmeNamespace space{.id = 7,
                      .block_bytes = 4096,
                      .transfer_bytes_max = 32 * kKiB,
                      .segments_max = 127,
                      .page_bytes = 4096};
  std::vector<iovec> parts{part(0x100000, 72 * kKiB)};
  FileOp op;
};

TEST_F(NvmeSplit, SplitsAtTheTransferLimitInBothFormats) {
  EXPECT_EQ(dwords12(kWrite), (Words{7, 7, 1}));
  space.block_bytes = 512;
  EXPECT_EQ(dwords12(kRead), (Words{63, 63, 15}));
}

TEST_F(NvmeSplit, SmallPartsShareACommand) {
  parts.assign(9, part(0x100000, 4096));
  EXPECT_EQ(dwords12(kWrite), (Words{7, 0}));
}

TEST_F(NvmeSplit, WithAVolatileCacheEveryPieceOfADurableWriteHasFua) {
  op.durable = true;
  EXPECT_EQ(dwords12(kWrite), (Words{kFua | 7, kFua | 7, kFua | 1}));
  EXPECT_EQ(dwords12(kRead), (Words{7, 7, 1}));
}

TEST_F(NvmeSplit, WithAVolatileCacheASyncIsOneFlush) {
  const auto all = commands(kFlush);
  ASSERT_EQ(all.size(), 1u);
  EXPECT_EQ(all[0].fields.opcode, 0);
  EXPECT_EQ(all[0].fields.nsid, 7u);
  EXPECT_EQ(all[0].fields.data_len, 0u);
}

TEST_F(NvmeSplit, WithoutAVolatileCacheNeitherIsSent) {
  space.volatile_cache = false;
  op.durable = true;
  EXPECT_EQ(dwords12(kWrite), (Words{7, 7, 1}));
  EXPECT_TRUE(commands(kFlush).empty());
}

TEST_F(NvmeSplit, AnyTransferIsCoveredExactlyAndWithinAllLimits) {
  std::mt19937_64 random(1);
  const auto one_of = [&](std::vector<uint64_t> all) { return all[random() % all.size()]; };
  for (int round = 0; round < 500; ++round) {
    SCOPED_TRACE(round);
    space.block_bytes = static_cast<uint32_t>(one_of({512, 4096}));
    space.transfer_bytes_max = one_of({4, 10, 128, 4096, INT32_MAX}) * kKiB;
    space.segments_max = one_of({1, 3, 127, 65535});
    space.page_bytes = one_of({4, 16, 64}) * kKiB;
    op.offset_bytes = random() % (uint64_t{1} << 34) * 4096;
    parts.resize(random() % 12);
    for (uint64_t i = 0; i < parts.size(); ++i)
      parts[i] = part((i << 32) + random() % 64 * 4096, random() % one_of({3, 20, 600}) * 4096);

    std::vector<uint64_t> covered;
    for (const NvmeCommand& command : commands(kWrite)) {
      const std::vector<uint64_t> sectors = sectors_of(memory_of(command));
      const uint64_t first_block = uint64_t{command.fields.cdw11} << 32 | command.fields.cdw10;
      ASSERT_EQ(first_block * space.block_bytes, op.offset_bytes + covered.size() * 4096);
      ASSERT_EQ(((command.fields.cdw12 & 0xffff) + 1) * space.block_bytes, sectors.size() * 4096);
      ASSERT_LE(sectors.size() * 4096, space.transfer_bytes_max);
      std::set<uint64_t> pages;
      for (uint64_t address : sectors) pages.insert(address / space.page_bytes);
      ASSERT_LE(pages.size(), std::min<uint64_t>(space.segments_max, 256));
      covered.insert(covered.end(), sectors.begin(), sectors.end());
    }
    ASSERT_EQ(covered, sectors_of(parts));
  }
}

TEST(NvmeOutcome, DoNotRetryMakesAStatusFinal) {
  const std::pair<int32_t, int> cases[] = {{0x001, EOPNOTSUPP}, {0x006, EIO},    {0x00b, ENODEV},
                                           {0x020, EROFS},      {0x080, EIO},    {0x081, ENOSPC},
                                           {0x083, EACCES},     {0x280, EIO},    {0x281, EIO},
                                           {0x371, EIO},        {0x2881, ENOSPC}};
  for (const auto& [status, error] : cases) {
    EXPECT_EQ(nvme_outcome(0, kWrite, status | 0x4000), -error) << status;
    EXPECT_EQ(nvme_outcome(0, kWrite, status), -EAGAIN) << status;
  }
}

TEST(NvmeOutcome, AFlushIsRetriedAfterAResetButNeverAfterAMediaError) {
  EXPECT_EQ(nvme_outcome(0, kFlush, -EINTR), -EAGAIN);
  EXPECT_EQ(nvme_outcome(0, kFlush, 0x371), -EAGAIN);
  EXPECT_EQ(nvme_outcome(0, kFlush, 0x280), -EIO);
}

TEST(NvmeOutcome, TheWorstCommandDecides) {
  EXPECT_EQ(nvme_outcome(0, kWrite, 0), 0);
  EXPECT_EQ(nvme_outcome(-EAGAIN, kWrite, 0), -EAGAIN);
  EXPECT_EQ(nvme_outcome(-EAGAIN, kWrite, 0x4280), -EIO);
  EXPECT_EQ(nvme_outcome(-EIO, kWrite, 0), -EIO);
  EXPECT_EQ(nvme_outcome(-EIO, kWrite, -EINTR), -EIO);
}

}  // namespace
}  // namespace curve::io
