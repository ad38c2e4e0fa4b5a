// LayerOrders carries out the metaserver's orders for snapshots, clones, rollbacks and loads, in
// each of the named copysets that this store leads (R15). LayerStep in types.h describes them.
#pragma once

#include <functional>
#include <span>

#include "native/copyset/control/fencing.h"
#include "native/copyset/layers/jobs.h"

namespace curve::copyset {

class LayerOrders {
 public:
  LayerOrders(const Store& store, const Copysets& copysets, const FenceSpace& space,
              Fencing& fencing, Flusher& flusher, WriteHolds& holds, LayerJobs& jobs)
      : store_(store),
        copysets_(copysets),
        space_(space),
        fencing_(fencing),
        flusher_(flusher),
        holds_(holds),
        jobs_(jobs) {}

  void carry_out(const LayerOrder& order, std::function<void(FenceResult)> done);
  // The copyset, if this store leads it and has applied all that any leader has confirmed.
  const Copyset* find_current(CopysetId id) const;

 private:
  using Items = std::span<const LayerItem>;
  using Answer = std::function<void(Code)>;
  void carry_out_in(Copyset& copyset, const LayerOrder& order, Items items, Answer answer);
  void cut(Copyset& copyset, const LayerOrder& order, Items items, Answer answer);
  void propose(Copyset& copyset, CommandType type, uint64_t version, Items items, Answer answer);

  const Store store_;
  const Copysets& copysets_;
  const FenceSpace& space_;
  Fencing& fencing_;
  Flusher& flusher_;
  WriteHolds& holds_;
  LayerJobs& jobs_;
};

}  // namespace curve::copyset
