// An NVMe/TCP target that serves BlockDevices, each as a subsystem with one namespace, and a
// discovery subsystem on the same port. This is the only header that its owner needs. Each part
// uses only those after it:
//
//   target, queue (with authentication), subsystem, controller (with pages), namespace, connection
//
// docs/guides/nvme.md describes what hosts see. Thread: the loop's; only listen() may block.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "native/base/buffer.h"
#include "native/base/status.h"
#include "native/client/block_device.h"
#include "native/export/nvme/config.h"
#include "native/io/io.h"

namespace curve::exports::nvme {

class Target {
 public:
  Target(io::Loop& loop, base::BufferPool& pool);
  ~Target();  // after close() has ended, or after Loop::abandon()

  // Once. Returns the address with its real port. If `knows_all_subsystems`, a host that asks for
  // another one is told not to retry.
  Result<io::Address> listen(const io::Address& address, bool knows_all_subsystems);

  Outcome put(SubsystemConfig config);  // adds a subsystem, or changes the one with this NQN
  void remove(const std::string& nqn);  // and disconnects its hosts
  // Lets hosts do I/O. The caller has fenced every device that served the subsystem before, here or
  // on another path (R12).
  Outcome activate(const std::string& nqn, client::BlockDevice& device);
  // The device gets no further request. It must still give back those that it has.
  void deactivate(const client::BlockDevice& device);
  // The same, but hosts that follow ANA stay connected to the subsystem, and hold their I/O. The
  // caller may activate it again once the device has given back its requests, provided that no
  // other path has been active and no host was removed and admitted again unseen (R12).
  void suspend(const client::BlockDevice& device);
  void deactivate(const std::string& nqn);  // also ends a suspension, by disconnecting the hosts
  void announce_size(const client::BlockDevice& device);  // after it may have grown

  std::vector<SubsystemStatus> status() const;
  TargetStats stats() const;
  // Stops listening and closes all connections. `closed` runs when no device has a request left.
  void close(std::function<void()> closed);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace curve::exports::nvme
