// A BlockDevice as a virtio block device (virtio 1.2, section 5.2): its features, its configuration
// space and its requests. The disk knows no rings, and outlives the connections of front ends.
//
// A request whose front end has left is an *orphan*. Invariants: an orphan touches no memory of the
// guest (R22), and no request starts while an orphan may still change the volume (R13).
// Thread: the loop's; never blocks.
#pragma once

#include <array>
#include <functional>

#include "native/client/block_device.h"
#include "native/export/vhost/chain.h"
#include "native/export/vhost/config.h"
#include "native/export/zeroing.h"

namespace curve::exports::vhost {

class Requester {
 public:
  // The request's data and status are in the guest's memory.
  virtual void answer(const Chain& chain, UsedElement element) = 0;
  virtual ~Requester() = default;
};

class Disk {
 public:
  static constexpr uint64_t kInflightMax = 4096;  // further requests stay in their rings

  // `volume` outlives the disk. Orphans may outlive it too; they then free themselves.
  Disk(client::BlockDevice& volume, DiskOptions options, Stats& stats);
  ~Disk();

  uint64_t features() const;
  uint64_t size_bytes() const { return volume_.size_bytes(); }
  std::array<std::byte, kConfigBytesMax> config() const;

  bool admits() const { return stats_.inflight < kInflightMax && orphaned_changes_ == 0; }
  // Parses the request that start() will run. Has no other effect.
  [[nodiscard]] Fault prepare(const GuestMemory& memory, std::span<const std::byte> table,
                              uint16_t head);
  void start(Requester& requester);  // may answer at once
  void orphan_all();

  std::function<void()> request_ended;  // optional; also called for orphans
  uint64_t reads_started() const { return reads_started_; }

 private:
  struct Request : base::ListHook {
    Disk* disk = nullptr;
    Requester* requester = nullptr;  // null for an orphan
    Chain chain;
    UsedElement used;
    uint32_t type = 0;
    std::byte* status = nullptr;
    client::IoRequest io;
    Zeroing zeroing;
    std::vector<uint8_t> status_bits;  // for `zeroing`
  };

  bool read_only() const { return options_.read_only || volume_.read_only(); }
  bool contains(uint64_t sector, uint64_t bytes) const;
  void transfer(Request* request, uint64_t sector);
  void clear_range(Request* request);
  void identify(Request* request);
  void submit(Request* request, client::IoType type, uint64_t offset_bytes, uint64_t bytes);
  void completed(Request* request);
  void proceed(Request* request);
  void count_success(const Request& request);
  void finish(Request* request, uint8_t status);
  void release(Request* request);

  client::BlockDevice& volume_;
  const DiskOptions options_;
  Stats& stats_;
  uint64_t reads_started_ = 0;
  base::List<Request> free_, running_, orphans_;  // they own their requests
  uint64_t orphaned_changes_ = 0;
};

}  // namespace curve::exports::vhost
