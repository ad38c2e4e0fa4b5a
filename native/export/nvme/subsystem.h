// A subsystem is one volume as hosts see it on this target: its namespace, the hosts that it admits
// and their controllers.
//
// A write that a host has given up can wait in a socket for any time. Two invariants keep it from
// overwriting later data (docs/decisions/0022-nvme-multipath.md):
// - R13: a host has one admitted controller. The older one is closed before a newer one can do I/O.
// - R12: a controller ends with its device, which is one attachment. The fence that ends that
//   attachment therefore also covers all that the controller has yet to receive. Only a suspension
//   carries a controller over to the next device, and only if no other path was active in between.
// Thread: the loop's; nothing blocks.
#pragma once

#include <memory>
#include <optional>

#include "native/export/nvme/controller.h"

namespace curve::exports::nvme {

class Subsystem {
 public:
  Subsystem(Transport& transport, SubsystemConfig config, Discover discover = {});

  const SubsystemConfig& config() const { return config_; }
  void configure(SubsystemConfig config);  // disconnects the hosts whose access has changed
  std::optional<HostAccess> access_of(const std::string& host_nqn) const;
  // A single export has no ANA state with which it could tell a host to wait for its device.
  bool is_offered() const { return config_.is_multipath() || namespace_.device(); }
  SubsystemStatus status();

  const client::BlockDevice* device() const { return namespace_.device(); }
  void set_device(client::BlockDevice* device);  // null for none
  void announce_size();                          // if it has changed
  void suspend();  // gives up the device, but keeps the controllers that follow ANA
  void raise(Event event);

  std::shared_ptr<Controller> add_controller(Host host, Connection& admin_queue);
  std::shared_ptr<Controller> find_controller(uint16_t id);  // null if there is none
  void admit(Controller& controller, uint32_t keep_alive_ms);
  void disconnect_all();

 private:
  void change_device(client::BlockDevice* device);
  Rivalry rivalry_of(const Controller& controller) const;
  void close_controllers(const std::function<bool(const Controller&)>& is_meant,
                         const char* problem = nullptr);

  io::Loop& loop_;
  SubsystemConfig config_;
  const Discover discover_;
  Namespace namespace_;
  uint64_t announced_bytes_;
  base::List<Controller> controllers_;  // their queues own them
  uint16_t next_controller_index_ = 0;
  bool is_suspended_ = false;
};

}  // namespace curve::exports::nvme
