// Passthrough on a real ring, on a machine without NVMe. A file stands for the block device. As the
// generic device, /dev/null completes every command and /dev/zero refuses every command.
// tests/vm/passthrough_guest.py runs a store on NVMe devices.
#include "native/io/passthrough.h"

#include <fcntl.h>

#include "native/io/nvme_device.h"
#include "native/io/testing/test_loop.h"
#include "native/io/uring_backend.h"

namespace curve::io {
namespace {

constexpr int kBytes = 256 << 10;

template <bool kVolatileCache>
Result<NvmeNamespace> one_sector_at_a_time(int, int) {
  return NvmeNamespace{.id = 1,
                       .block_bytes = 512,
                       .volatile_cache = kVolatileCache,
                       .transfer_bytes_max = 4096,
                       .segments_max = 1,
                       .page_bytes = 4096};
}

struct PassthroughTest : testing::Test {
  ~PassthroughTest() override { loop->abandon(); }
  int block_fd() { return static_cast<int>(loop->backend()->files_.size()) - 1; }
  void route_to(const char* generic, Passthrough::Probe probe = one_sector_at_a_time<true>) {
    auto opened = Passthrough::open(*loop->backend(), generic, block_fd(), probe);
    ASSERT_TRUE(opened) << opened.error().message;
    passthrough = std::move(*opened);
  }
  int32_t run(void (File::*start)(FileOp*), iovec part = {}) {
    Tracked<FileOp> op;
    op.iov = {&part, 1};
    (file.*start)(&op);
    loop.run_until([&] { return op.is_done(); });
    loop.run_turns(2);
    EXPECT_EQ(op.runs, 1);
    return op.result;
  }

  TemporaryDirectory directory;
  const std::string path = directory.file("block");
  AlignedBytes data{kBytes, 0x5a};
  TestLoop loop{{.entries = 8, .nvme_passthrough = true}};  // fewer than one write's commands
  File file = std::move(*File::open(*loop, path, {.create = true}));
  std::unique_ptr<Passthrough> passthrough;
};

TEST_F(PassthroughTest, ManyCommandsEndTheirOperationOnce) {
  route_to("/dev/null");
  EXPECT_EQ(run(&File::write, data.part(0, kBytes)), kBytes);
  EXPECT_EQ(run(&File::sync), 0);
  EXPECT_EQ(file.size_bytes(), 0u);
  EXPECT_EQ(file.silence().writes_ns, 0u);
}

TEST_F(PassthroughTest, ASyncThatNeedsNoCommandEnds) {
  route_to("/dev/null", one_sector_at_a_time<false>);
  EXPECT_EQ(run(&File::sync), 0);
}

TEST_F(PassthroughTest, TheBlockDeviceRepeatsWhatTheKernelRefuses) {
  route_to("/dev/zero");
  AlignedBytes back(kBytes);
  EXPECT_EQ(run(&File::read, back.part(0, kBytes)), -EIO);  // the retry fails too
  EXPECT_EQ(run(&File::write, data.part(0, kBytes)), kBytes);
  EXPECT_EQ(run(&File::read, back.part(0, kBytes)), kBytes);
  EXPECT_TRUE(std::ranges::equal(back.span(), data.span()));
}

TEST_F(PassthroughTest, AMisalignedWriteIsNotRoundedToBlocks) {
  route_to("/dev/null");
  const int32_t result = run(&File::write, data.part(0, 100));
  EXPECT_TRUE(result == -EINVAL || file.size_bytes() == 100) << result;
}

TEST_F(PassthroughTest, TheLockOutlastsTheDescriptorUntilTheRingIsDrained) {
  route_to("/dev/null");
  loop.run_turns(1);
  file = File();  // as the kernel does first with a killed process
  TestLoop next;
  const auto early = File::open(*next, path, {});
  ASSERT_FALSE(early);
  EXPECT_EQ(early.error().code, Code::kLocked);
  loop->abandon();
  EXPECT_TRUE(File::open(*next, path, {}));
}

TEST_F(PassthroughTest, AFailedProbeLeavesTheBlockDeviceInUse) {
  EXPECT_FALSE(is_nvme_generic("/dev/null"));
  EXPECT_FALSE(Passthrough::open(*loop->backend(), "/dev/null", block_fd(), probe_nvme));
  EXPECT_EQ(run(&File::write, data.part(0, kBytes)), kBytes);
  EXPECT_EQ(file.size_bytes(), uint64_t{kBytes});
}

TEST_F(PassthroughTest, OtherLoopsKeepSmallRingEntries) {
  EXPECT_FALSE(TestLoop()->backend()->takes_nvme_commands());
}

}  // namespace
}  // namespace curve::io
