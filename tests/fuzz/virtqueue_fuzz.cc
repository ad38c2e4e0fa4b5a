// A guest's rings against the vhost-user-blk server's queue. The input posts requests, overwrites
// any shared byte, ends requests in any order, and restarts the queue from its in-flight area.
//
// The sanitizers do not know the bounds of mapped memory. The guest's regions therefore begin and
// end inside pages, and the rest of those pages is poisoned.
#include <sanitizer/asan_interface.h>

#include <cassert>

#include "native/export/vhost/queue.h"
#include "native/export/vhost/testing/driver.h"
#include "tests/fuzz/input.h"

namespace {

using namespace curve;
using namespace curve::exports::vhost;

constexpr uint64_t kMarginBytes = 1024, kRegionBytes = 8192, kVolumeBytes = 1 << 16;
constexpr uint64_t kEnd = kMarginBytes + 2 * kRegionBytes;
constexpr uint16_t kRingSize = 32;

// Checks each request, and touches its memory when it ends.
class CheckingDevice final : public client::BlockDevice {
 public:
  void submit(client::IoRequest* request) override {
    assert(request->offset_bytes <= kVolumeBytes);
    assert(request->bytes <= kVolumeBytes - request->offset_bytes);
    uint64_t bytes = 0;
    for (const iovec& part : request->iov) bytes += part.iov_len;
    assert(request->iov.empty() || bytes == request->bytes);
    open.push_back(request);
  }
  void disown(client::IoRequest* request) override { request->iov = {}; }
  uint64_t size_bytes() const override { return kVolumeBytes; }
  bool read_only() const override { return false; }

  void end_one(uint8_t choice) {
    if (open.empty()) return;
    client::IoRequest* request = open[choice % open.size()];
    std::erase(open, request);
    for (const iovec& part : request->iov) std::memset(part.iov_base, choice, part.iov_len);
    if (request->status_bits) *request->status_bits = choice;
    request->code = choice < 240 ? Code::kOk : Code::kNoSpace;
    request->done(request);
  }

  std::vector<client::IoRequest*> open;
};

class World {
 public:
  explicit World(fuzz::Input& input) : input_(input) {
    memory_.next = kMarginBytes;
    memory_.alignment = 16;
    driver_.emplace(memory_, 0, kRingSize);
    for (uint64_t address : {kMarginBytes, kMarginBytes + kRegionBytes})
      must(guest_.memory.add(TestMemory::region(address, kRegionBytes), memory_.file));
    mark_margins(__asan_poison_memory_region);
    must(guest_.inflight.adopt({{kAreaBytes, 0}, 1, kRingSize}, area_.file));
    guest_.log.set_bitmap(TestMemory(1).shared);
    guest_.log.set_enabled(true);
    restart();
  }
  ~World() {
    while (!device_.open.empty()) device_.end_one(0);
    assert(queue_->idle() && stats_.inflight == 0);
    mark_margins(__asan_unpoison_memory_region);
  }

  void step() {
    switch (input_.byte() % 8) {
      case 0:
        return post();
      case 1:
        return driver_->offer(input_.number());
      case 2:
        return overwrite(memory_, kMarginBytes, kEnd);
      case 3:
        return overwrite(area_, 0, kUsedAreaBytes);
      case 4:
        return device_.end_one(input_.byte());
      case 5:
        return restart();
      default:
        queue_->serve();
        queue_->take_interrupt();
    }
  }

 private:
  static constexpr uint64_t kAreaBytes = 16448, kUsedAreaBytes = 576;

  static void must(const Outcome& outcome) { assert(outcome.ok()); }

  void mark_margins(void (*mark)(const volatile void*, size_t)) const {
    for (uint64_t address : {kMarginBytes, kMarginBytes + kRegionBytes}) {
      std::byte* first = guest_.memory.at_guest(address, 1).data();
      mark(first - kMarginBytes, kMarginBytes);
      mark(first + kRegionBytes, 4096 - kMarginBytes);
    }
  }

  void restart() {
    disk_.orphan_all();
    guest_.features = input_.byte() % 2 ? 0 : kFeatureEventIndex;
    RingAddresses at = driver_->addresses(RingAddresses::kLogsUsed);
    for (uint64_t* address : {&at.descriptors, &at.available, &at.used, &at.used_in_guest})
      *address += input_.near(0);
    queue_.emplace(0, guest_, disk_, stats_);
    must(queue_->set_size(input_.near(kRingSize)));
    must(queue_->set_base(input_.near(driver_->used_index())));
    must(queue_->set_addresses(at));
  }

  void post() {
    if (++posted_ > kRingSize / 3) return;
    const uint32_t type = input_.byte() % 16;
    const uint64_t sector = input_.number();
    RingDescriptor data = memory_.space(1024);
    if (type == VIRTIO_BLK_T_OUT) data.flags = 0;
    if (type == VIRTIO_BLK_T_DISCARD || type == VIRTIO_BLK_T_WRITE_ZEROES) {
      data = memory_.buffer(text_of(virtio_blk_discard_write_zeroes{
          sector, static_cast<uint32_t>(input_.number()), input_.byte() % 3U}));
    }
    Parts parts = driver_->request(type, sector, {data});
    for (RingDescriptor& part : parts) distort(part);
    if (input_.byte() % 2) {
      parts = {driver_->indirect(parts)};
      distort(parts[0]);
    }
    driver_->post(parts);
  }

  void distort(RingDescriptor& part) {
    if (input_.byte() < 192) return;
    part.address = input_.near(input_.byte() % 2 ? part.address : kEnd - part.bytes);
    part.bytes = input_.near(part.bytes);
    part.flags = input_.near(part.flags);
  }

  void overwrite(const TestMemory& memory, uint64_t first, uint64_t end) {
    const uint64_t address = first + input_.number() % (end - first);
    memory.at<uint8_t>(address) = input_.byte();
  }

  fuzz::Input& input_;
  TestMemory memory_{kEnd}, area_{kAreaBytes};
  std::optional<Driver> driver_;
  int posted_ = 0;
  Guest guest_;
  Stats stats_;
  CheckingDevice device_;
  Disk disk_{device_, {"serial"}, stats_};
  std::optional<Queue> queue_;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  fuzz::Input input(data, size);
  World world(input);
  while (input.more()) world.step();
  return 0;
}
