// A server on the real loop with a guest, a front end and a volume, all on the test's thread.
#pragma once

#include "native/export/vhost/server.h"
#include "native/export/vhost/testing/front_end.h"
#include "native/export/vhost/testing/late_device.h"

namespace curve::exports::vhost {

using enum MessageType;

class Vhost : public testing::Test {
 protected:
  static constexpr uint64_t kVolumeBytes = 1 << 20, kRegionBytes = 4 << 20;
  static constexpr int kOk = VIRTIO_BLK_S_OK, kFailed = VIRTIO_BLK_S_IOERR, kUnanswered = '?';

  ~Vhost() override {
    server.reset();
    release();
  }

  // Nothing here waits for time or for another thread, so a few turns do all that can be done.
  void settle() { loop.run_turns(20); }
  void release() {
    volume.release_all();
    settle();
  }
  void listen() {
    server.reset();
    server = std::move(*Server::listen(*loop, path, volume, options));
  }
  // The guest has two adjacent regions. The in-flight area lasts from one connection to the next.
  void connect() {
    front.emplace(loop, path);
    features = front->ask(kGetFeatures, uint64_t{0}) & ~declined;
    front->tell(kSetProtocolFeatures, front->ask(kGetProtocolFeatures, uint64_t{0}));
    front->tell(kSetFeatures, features);
    if (!area) {
      layout = front->ask(kGetInflightFd, layout);
      area = front->last.take_file();
    }
    front->tell(kSetInflightFd, layout, area);
    for (uint64_t i : {1, 0}) front->tell(kAddMemReg, region(i), memory.file);
  }
  void start() {
    listen();
    connect();
    front->start(driver);
    settle();
  }
  // The old server's requests are fenced, so they change nothing.
  void kill() {
    server.reset();
    volume.ram.fail = Code::kFenced;
    release();
    volume.ram.fail = Code::kOk;
  }

  static RegionMessage region(uint64_t i) {
    return {1, TestMemory::region(i * kRegionBytes, kRegionBytes)};
  }
  static std::string sector_of(char fill) { return std::string(512, fill); }
  static uint64_t take_count(int event) {
    eventfd_t count = 0;
    eventfd_read(event, &count);
    return count;
  }
  Parts write(uint64_t sector, const std::string& data) {
    return driver.request(VIRTIO_BLK_T_OUT, sector, {memory.buffer(data)});
  }
  Parts read(uint64_t sector, size_t bytes = 512) {
    return driver.request(VIRTIO_BLK_T_IN, sector, {memory.space(bytes)});
  }
  Parts clear(uint32_t type, virtio_blk_discard_write_zeroes range) {
    return driver.request(type, 0, {memory.buffer(text_of(range))});
  }
  int status(const Parts& parts) const { return memory.text(parts.back()).back(); }
  int run(const Parts& parts) {
    driver.post(parts);
    settle();
    return status(parts);
  }
  Parts hold(const Parts& parts) {
    volume.holds = true;
    EXPECT_EQ(run(parts), kUnanswered);
    volume.holds = false;
    return parts;
  }
  std::string stored(uint64_t sector, size_t bytes = 512) {
    return {reinterpret_cast<char*>(&volume.ram.data()[sector * 512]), bytes};
  }
  bool has_reply() {
    settle();
    return is_readable(front->socket);
  }

  io::TemporaryDirectory directory;
  const std::string path = directory.file("socket");
  io::TestLoop loop;
  LateDevice volume{*loop, kVolumeBytes};
  TestMemory memory{2 * kRegionBytes};
  Driver driver{memory, 0};
  DiskOptions options;
  uint64_t declined = kFeatureLogAll, features = 0;
  InflightLayout layout{{}, 32, 64};
  Descriptor area;
  std::unique_ptr<Server> server;
  std::optional<FrontEnd> front;
};

}  // namespace curve::exports::vhost
