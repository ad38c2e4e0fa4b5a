// Fencing carries out the metaserver's orders about volumes: it appends a fence, a deletion or a
// pruning to each of the named copysets that this store leads (R12). store_server.h describes the
// calls.
#pragma once

#include <functional>
#include <span>
#include <vector>

#include "native/copyset/flush/flusher.h"
#include "native/copyset/state/grants.h"

namespace curve::copyset {

class Fencing {
 public:
  Fencing(const Store& store, const Copysets& copysets, const FenceSpace& space, WaitQueue& queue,
          Flusher& flusher, Grants& grants)
      : store_(store),
        copysets_(copysets),
        space_(space),
        queue_(queue),
        flusher_(flusher),
        grants_(grants) {}

  void fence(VolumeId volume, Epoch floor, Epoch ceiling, const std::vector<Epoch>& revoked,
             const std::vector<CopysetId>& copysets, std::function<void(FenceResult)> done,
             uint64_t version);
  void delete_volume(VolumeId volume, const std::vector<CopysetId>& copysets,
                     std::function<void(FenceResult)> done);
  void change_ids(const IdOrder& order, std::function<void(FenceResult)> done);

  // Precedes an entry that gives these ids a fence or a layer. The state of `version` has them all.
  // If the enrollment fails, so does that entry, and the metaserver repeats its order.
  void enroll_closed(Copyset& copyset, std::vector<VolumeId> ids, uint64_t version);

 private:
  using Answer = std::function<void(Code)>;
  void in_each_led(const std::vector<CopysetId>& copysets, std::function<void(FenceResult)> done,
                   const std::function<void(Copyset&, Answer)>& propose);

  const Store store_;
  const Copysets& copysets_;
  const FenceSpace& space_;
  WaitQueue& queue_;
  Flusher& flusher_;
  Grants& grants_;
};

}  // namespace curve::copyset
