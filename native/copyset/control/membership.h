// Membership carries out the metaserver's orders about replicas: joining, member changes, forced
// reconfiguration and removal (R1). store_server.h describes the calls. Every order is idempotent.
//
// A removed replica stops answering at once. A WAL record makes the removal durable, and the next
// checkpoint drops its contents. Only then may the copyset join this store again.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "native/copyset/flush/flusher.h"

namespace curve::copyset {

class Membership {
 public:
  // `on_removed` tells the other parts that a replica is gone.
  Membership(const Store& store, Copysets& copysets, const FenceSpace& space, Flusher& flusher,
             std::function<void(Copyset&)> on_removed)
      : store_(store),
        copysets_(copysets),
        space_(space),
        flusher_(flusher),
        on_removed_(std::move(on_removed)) {}

  // `damaged`: an earlier replica may have been here, of which the store knows nothing (R3).
  void join(const std::vector<CopysetId>& copysets,
            std::function<void(std::vector<CopysetId>)> done, bool damaged);
  void change_members(const MemberOrder& order, std::function<void(MemberOutcome)> done);
  WriteOffOutcome write_off(const WriteOffOrder& order);
  void remove_replica(CopysetId id, const CommittedConfig& without, std::function<void(bool)> done);
  // Resets the state of a removed replica. Its blocks stay until the next flush cycle.
  void forget(Copyset& copyset);

 private:
  bool is_outdated(const MemberOrder& order, const raft::Group& raft,
                   const raft::Config& wanted) const;

  const Store store_;
  Copysets& copysets_;
  const FenceSpace& space_;
  Flusher& flusher_;
  std::function<void(Copyset&)> on_removed_;
  std::map<CopysetId, std::vector<std::function<void(bool)>>> removals_;  // not yet durable
};

}  // namespace curve::copyset
