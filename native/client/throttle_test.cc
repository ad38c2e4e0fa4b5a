// The I/O limits, through the whole volume client and on the simulated clock.
#include "native/client/testing/volume_client_test.h"

namespace curve::client {
namespace {

constexpr uint64_t kSecond = 1000 * kMillisecond, kMebibyte = 1u << 20;

class ThrottleTest : public VolumeClientTest {
 protected:
  void SetUp() override {
    VolumeClientTest::SetUp();
    lead_everything(0, 3);
    options.inflight_pieces_max = 128;  // so that a burst also waits for free pieces
    open();
    ASSERT_EQ(run(IoType::kBlockStatus, 0, kVolumeBytes), Code::kOk);  // finds the leaders
  }
  void limit(const QosLimits& limits) {
    VolumeMap limited = map(++version_);
    limited.qos = limits;
    client->update_map(limited);
  }
  void queue(IoType type, int count, uint64_t bytes = 4096) {
    for (int i = 0; i < count; ++i) start(type, 0, bytes, 1);
  }
  // Counts what the client has sent, because the simulated network delays answers at random.
  double sent(IoType type) const {
    return static_cast<double>(std::count_if(ios.begin(), ios.end(), [&](const Io& io) {
      return io.type == type && io.split_bytes == io.bytes;
    }));
  }
  double reads() const { return sent(IoType::kRead); }
  double writes() const { return sent(IoType::kWrite); }

 private:
  uint64_t version_ = 1;
};

TEST_F(ThrottleTest, ReadsAndWritesTakeTurnsUnderATotalLimit) {
  limit({.iops = {200, 0, 0}});
  queue(IoType::kWrite, 600);
  queue(IoType::kRead, 600);
  loop.run_for(5 * kSecond);
  EXPECT_NEAR(reads(), 500, 2);
  EXPECT_NEAR(writes(), 500, 2);
  EXPECT_EQ(client->stats().throttled, 1199u);
}

TEST_F(ThrottleTest, TheTightestLimitOfEachDirectionHolds) {
  limit({.iops = {1000, 100, 50}, .bandwidth = {0, kMebibyte, 10 * 4096}});
  queue(IoType::kWrite, 200);
  queue(IoType::kRead, 400);
  loop.run_for(3 * kSecond);
  EXPECT_NEAR(reads(), 300, 2);
  EXPECT_NEAR(writes(), 30, 1);
}

TEST_F(ThrottleTest, ARequestLargerThanTheBucketIsPacedAndCountsOnce) {
  limit({.iops = {0.01, 0, 0}, .bandwidth = {kMebibyte, 0, 0}});
  Io& large = start(IoType::kWrite, 0, 8 * kMebibyte, 7);
  loop.run_for(6900 * kMillisecond);
  EXPECT_EQ(large.split_bytes, 7 * kMebibyte);
  EXPECT_EQ(wait(large), Code::kOk);
  limit({});
  EXPECT_TRUE(holds(0, 8 * kMebibyte, 7));
}

TEST_F(ThrottleTest, ADiscardCostsAnOperationAndNoBandwidth) {
  limit({.iops = {0, 0, 10}, .bandwidth = {65536, 0, 0}});
  queue(IoType::kDiscard, 20, kMebibyte);
  loop.run_for(950 * kMillisecond);
  EXPECT_EQ(sent(IoType::kDiscard), 10);
}

TEST_F(ThrottleTest, ABurstIsBoundedAndNewMapsDoNotRenewIt) {
  const QosLimits limits{.iops = {100, 0, 0}, .burst_seconds = 3};
  limit(limits);
  loop.run_for(60 * kSecond);
  queue(IoType::kRead, 1000);
  loop.run_for(3 * kSecond);
  EXPECT_NEAR(reads(), 600, 3);
  limit(limits);
  loop.run_for(kSecond);
  EXPECT_NEAR(reads(), 700, 3);
}

TEST_F(ThrottleTest, AChangeAppliesToTheRequestsThatWait) {
  limit({.iops = {0.01, 0, 0}});
  queue(IoType::kWrite, 300);
  limit({.iops = {100, 0, 0}});
  loop.run_for(kSecond);
  EXPECT_NEAR(writes(), 100, 2);
  limit({});
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 9), Code::kOk);
  EXPECT_EQ(writes(), 301);
  EXPECT_TRUE(holds(0, 4096, 9));  // it has not overtaken them
}

TEST_F(ThrottleTest, FlushCancellationAndFencingDoNotWait) {
  limit({.bandwidth = {1, 0, 0}});
  Io& begun = start(IoType::kWrite, 0, 3 * kMebibyte, 1);
  Io& cancelled = start(IoType::kWrite, 0, 4096, 1);
  Io& read = start(IoType::kRead, 0, 4096);
  client->disown(&cancelled);
  EXPECT_EQ(run(IoType::kFlush, 0, 0), Code::kOk);
  EXPECT_EQ(wait(cancelled), Code::kCancelled);
  client->lose();
  EXPECT_EQ(wait(begun), Code::kFenced);
  EXPECT_EQ(wait(read), Code::kFenced);
}

TEST_F(ThrottleTest, CloseEndsTheRequestsThatWait) {
  limit({.bandwidth = {1, 0, 0}});
  queue(IoType::kRead, 3);
  EXPECT_EQ(client->stats().unanswered, 1u);
  bool closed = false;
  client->close([&] { closed = true; });
  ASSERT_TRUE(loop.run_until([&] { return closed; }));
  client.reset();
  EXPECT_EQ(wait(ios.back()), Code::kShuttingDown);
}

}  // namespace
}  // namespace curve::client
