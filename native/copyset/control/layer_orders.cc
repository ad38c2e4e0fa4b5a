#include "native/copyset/control/layer_orders.h"

#include <algorithm>
#include <map>

#include "native/base/bytes.h"
#include "native/copyset/control/order_call.h"

namespace curve::copyset {

namespace {

std::vector<VolumeId> volumes_of(std::span<const LayerItem> items) {
  std::vector<VolumeId> volumes;
  for (const LayerItem& item : items) volumes.push_back(item.volume);
  return volumes;
}

}  // namespace

void LayerOrders::carry_out(const LayerOrder& order, std::function<void(FenceResult)> done) {
  std::map<CopysetId, std::vector<LayerItem>> by_copyset;
  for (const LayerItem& item : order.items) by_copyset[item.copyset].push_back(item);
  const auto call = std::make_shared<OrderCall>(std::move(done));
  const bool ready = store_.service.serving() &&
                     flusher_.require_features(layer_features(order.step == LayerStep::kLoad));
  for (const auto& [id, items] : by_copyset) {
    Answer answer = call->expect(id);
    Copyset* copyset = ready ? copysets_.find_led(id) : nullptr;
    copyset ? carry_out_in(*copyset, order, items, std::move(answer)) : answer(Code::kNotLeader);
  }
  call->let_go();
}

const Copyset* LayerOrders::find_current(CopysetId id) const {
  const Copyset* copyset = copysets_.find_led(id);
  return copyset && copyset->raft().lease_valid(store_.now_ns()) ? copyset : nullptr;
}

void LayerOrders::carry_out_in(Copyset& copyset, const LayerOrder& order, Items items,
                               Answer answer) {
  const bool of_group = order.step == LayerStep::kHold || order.step == LayerStep::kCut;
  if (items.size() > (of_group ? kGroupVolumesMax : 1)) return answer(Code::kInvalid);
  switch (order.step) {
    case LayerStep::kHold: {
      const uint64_t duration_ns = std::min(order.hold_ns, kHoldNsMax);
      const bool held = holds_.hold(copyset, order.hold_id, volumes_of(items), duration_ns);
      return answer(held ? Code::kOk : Code::kInvalid);
    }
    case LayerStep::kCut:
      return cut(copyset, order, items, std::move(answer));
    case LayerStep::kBranch:
      return propose(copyset, CommandType::kBranch, order.version, items, std::move(answer));
    case LayerStep::kLoad:
      return propose(copyset, CommandType::kLoad, order.version, items, std::move(answer));
    case LayerStep::kFlatten:
      if (!find_current(copyset.id)) return answer(Code::kNotLeader);
      if (!jobs_.flatten(copyset, items[0].volume, order.hold_ns)) return answer(Code::kTimeout);
      return store_.replica.confirm_leadership(copyset.id,
                                               [answer = std::move(answer)](bool leads) {
                                                 answer(leads ? Code::kOk : Code::kNotLeader);
                                               });
  }
}

void LayerOrders::cut(Copyset& copyset, const LayerOrder& order, Items items, Answer answer) {
  const uint64_t hold_id = order.hold_id;
  if (hold_id != 0 && !holds_.keep(copyset, hold_id, volumes_of(items))) {
    const bool repeated = std::ranges::all_of(items, [&](const LayerItem& item) {
      const Layer* layer = copyset.layers.named(item.snapshot);
      return layer && layer->serial == item.serial;
    });
    return answer(repeated ? Code::kOk : Code::kInvalid);
  }
  propose(copyset, CommandType::kCut, order.version, items,
          [this, &copyset, hold_id, answer = std::move(answer)](Code code) {
            holds_.release(copyset, hold_id);
            answer(code);
          });
}

void LayerOrders::propose(Copyset& copyset, CommandType type, uint64_t version, Items items,
                          Answer answer) {
  std::vector<std::byte> head;
  base::Writer writer(head);
  std::vector<VolumeId> named;
  for (const LayerItem& item : items) {
    writer.put(NameCommand{.type = type,
                           .base_chunks = type == CommandType::kLoad ? item.base_chunks : 0,
                           .volume = item.volume,
                           .snapshot = item.snapshot,
                           .serial = item.serial});
    const Layer* present = copyset.layers.named(item.volume);
    if (present && present->serial >= item.serial) continue;  // the entry will add nothing
    const Layer* below = type == CommandType::kCut ? present : copyset.layers.named(item.snapshot);
    if (below && below->depth() >= kLayerDepthMax) return answer(Code::kNoSpace);
    named.push_back(item.volume);
    if (type != CommandType::kBranch) named.push_back(item.snapshot);
  }
  if (!space_.fits_on_all_members(copyset, head)) return answer(Code::kNoSpace);
  fencing_.enroll_closed(copyset, std::move(named), version);
  holds_.change_table(copyset, head, std::move(answer));
}

}  // namespace curve::copyset
