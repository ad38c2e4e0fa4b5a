// The one namespace of a subsystem: it checks I/O commands and runs them on a BlockDevice.
//
// A host that loses a connection sends its unanswered commands again on a new one. The first copy
// of a write may then still be in the device, as an *orphan*. Invariant (R13): no command enters
// the device while there is an orphan, so an orphan never overwrites a later write.
// Thread: the loop's; nothing blocks.
#pragma once

#include "native/client/block_device.h"
#include "native/export/nvme/connection.h"

namespace curve::exports::nvme {

struct IoCounts {
  uint64_t reads = 0, writes = 0, read_bytes = 0, written_bytes = 0;
};

class Namespace {
 public:
  Namespace(const SubsystemConfig& config, TargetStats& stats) : config_(config), stats_(stats) {}

  // Null for none. The previous device gets no further request, and must give back those it has.
  void set_device(client::BlockDevice* device);
  const client::BlockDevice* device() const { return device_; }
  bool is_active() const { return device_ && !is_fenced_; }
  uint64_t state_changes() const { return state_changes_; }
  uint64_t size_bytes() const;
  const IoCounts& counts() const { return counts_; }

  void execute(Command* command, bool read_only);
  // Completes the command as aborted, if it has not entered the device yet.
  bool abort(const Connection& connection, uint16_t command_id);
  // The connection is closed, so its changes in the device are orphans.
  void abandon(const Connection& connection);

 private:
  Status check(const Command& command, bool read_only) const;
  Status status_of(Code code) const;
  void submit(Command* command);
  void on_done(Command* command);
  void finish(Command* command, Status status);

  const SubsystemConfig& config_;
  TargetStats& stats_;
  IoCounts counts_;
  client::BlockDevice* device_ = nullptr;
  uint64_t previous_size_bytes_ = 0;
  bool is_fenced_ = false;
  uint64_t state_changes_ = 0;
  base::List<Command> in_device_, behind_orphans_;
  uint32_t orphan_count_ = 0;
};

}  // namespace curve::exports::nvme
