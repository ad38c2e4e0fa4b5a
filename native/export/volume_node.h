// Open volumes and their exports (NBD, NVMe, vhost-user, ublk, FUSE with loop devices) on native
// loop threads, for a process whose control is elsewhere (Python). Data never passes through the
// control thread: requests name memory of the caller, completions come back by an event queue or by
// waking a waiter. Thread: methods may be called from any thread; those that say so block (without
// holding anything the loop needs).
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "native/client/volume_client.h"
#include "native/export/fuse_export.h"
#include "native/export/loop_device.h"
#include "native/export/nbd_device.h"
#include "native/export/nbd_server.h"
#include "native/export/nvme/config.h"
#include "native/export/ublk_export.h"
#include "native/export/vhost/config.h"

namespace curve::exports {

struct Completion {
  uint64_t ticket = 0;
  Code code = Code::kOk;
};

class VolumeNode {
 public:
  static Result<std::unique_ptr<VolumeNode>> start(std::vector<std::byte> secret);
  ~VolumeNode();

  // A node starts with one thread. With more allowed, a new volume goes to the thread that has the
  // fewest, and another thread starts only when each has a volume. A volume and its device stay on
  // their thread. NBD servers and the NVMe target see only the volumes of the first thread.
  static constexpr size_t kThreadsMax = 16;
  void allow_threads(size_t count);

  // A handle > 0. Blocks briefly.
  Result<uint64_t> open_volume(std::span<const std::byte> map);
  Outcome update_map(uint64_t volume, std::span<const std::byte> map);
  void close_volume(uint64_t volume);  // blocks until nothing is in flight
  bool fenced(uint64_t volume) const;
  void lose(uint64_t volume);  // VolumeClient::lose(), soon
  uint64_t size_bytes(uint64_t volume) const;
  client::ClientStats stats(uint64_t volume) const;
  // Of the volumes that have waited so long: the bytes of each client::Stall. Blocks briefly.
  std::string stalls(uint64_t waited_ns_min) const;

  // For periodic checks. Each asks every thread once and leaves out what is well, so the caller
  // does no work for an idle volume or device. They block briefly.
  // The volumes that are fenced, wait for an answer, or have failed a request.
  std::vector<uint64_t> unsettled_volumes() const;
  // The FUSE, nbd and ublk exports that the kernel has ended.
  std::vector<uint64_t> ended_devices() const;
  // How many requests each of these exports has failed, if any.
  std::map<uint64_t, uint64_t> device_errors() const;

  // `memory` stays valid until the completion of `ticket` was taken, or disown(). Never blocks.
  void submit(uint64_t volume, client::IoType type, uint64_t offset_bytes, uint64_t bytes,
              void* memory, bool no_unmap, uint64_t changed_since, uint64_t ticket);
  // VolumeClient::disown(): afterwards nothing touches the request's memory. Blocks briefly.
  void disown(uint64_t ticket);
  int fd() const;  // readable while completions wait
  std::vector<Completion> poll(size_t max);
  // The same, but blocks until it is done.
  Code submit_and_wait(uint64_t volume, client::IoType type, uint64_t offset_bytes, uint64_t bytes,
                       void* memory, bool no_unmap, uint64_t changed_since);

  // Servers by address; a server may have several exports.
  Result<uint64_t> nbd_listen(const std::string& address, std::string* bound);
  Outcome nbd_add(uint64_t server, const std::string& name, const std::string& description,
                  uint64_t volume, bool read_only);
  void nbd_remove(uint64_t server,
                  const std::string& name);  // blocks until its connections are gone
  void nbd_close(uint64_t server);           // likewise
  NbdStats nbd_stats(uint64_t server) const;

  // The node's one NVMe/TCP target; see nvme/target.h. close_volume() deactivates a subsystem.
  Result<io::Address> nvme_listen(const std::string& address, bool knows_all_subsystems);
  Outcome nvme_put(const nvme::SubsystemConfig& config);
  Outcome nvme_activate(const std::string& nqn, uint64_t volume);
  void nvme_suspend(uint64_t volume);
  void nvme_deactivate(const std::string& nqn);
  void nvme_remove(const std::string& nqn);
  std::vector<nvme::SubsystemStatus> nvme_status() const;
  nvme::TargetStats nvme_stats() const;

  // A vhost-user-blk server of one volume; see vhost/server.h. close_volume() closes it too.
  Result<uint64_t> vhost_listen(const std::string& path, uint64_t volume,
                                const vhost::DiskOptions& options);
  vhost::Stats vhost_stats(uint64_t server) const;
  void vhost_close(uint64_t server);  // neither waits for requests nor fails them

  // A volume as a block device (fuse_export.h, loop_device.h). `fd` -1: a new file system;
  // otherwise the descriptor of one that an earlier process began, which is owned and continued.
  Result<uint64_t> fuse_start(uint64_t volume, const std::string& uuid, bool read_only, int fd);
  int fuse_fd(uint64_t fuse) const;  // of the export: to be duplicated, not closed
  // Makes the device; its number. Blocks.
  Result<uint32_t> fuse_attach(uint64_t fuse, const std::string& uuid, const LoopOptions& options);
  void fuse_grew(uint64_t fuse);
  bool fuse_can_resend(uint64_t fuse) const;
  FuseStats fuse_stats(uint64_t fuse) const;
  void fuse_stop(uint64_t fuse);  // blocks until the device has given back all requests

  // The volume for the kernel's nbd (nbd_device.h): `fd` is our end of the socket that the kernel
  // has the other end of, and is owned. `volume` 0: every request is answered with an error.
  Result<uint64_t> nbd_serve(uint64_t volume, int fd, bool read_only);
  NbdDeviceStats nbd_device_stats(uint64_t device) const;
  void nbd_stop(uint64_t device);  // blocks until the volume has given back all requests

  // Serves the queue of a ublk device (ublk_export.h). `volume` 0: every request fails.
  Result<uint64_t> ublk_serve(uint64_t volume, uint32_t number, uint16_t depth);
  bool ublk_ended(uint64_t device) const;
  UblkStats ublk_stats(uint64_t device) const;
  // Fails the volume's requests, and stops the device if it still runs. Blocks.
  void ublk_end(uint64_t device);
  void ublk_stop(uint64_t device);  // ublk_end(), after which the export is forgotten

  void stop();  // closes everything; blocks

 private:
  struct State;
  std::unique_ptr<State> state_;
  explicit VolumeNode(std::unique_ptr<State> state);
};

}  // namespace curve::exports
