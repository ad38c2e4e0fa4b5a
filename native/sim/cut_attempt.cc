#include "native/sim/cut_attempt.h"

#include "native/base/mutant.h"

namespace curve::sim {

using copyset::LayerStep;

void CutAttempt::start() {
  world_.after(random_.between(100, 800) * kMillisecond,
               [self = shared_from_this()] { self->end(false); });
  for (const copyset::LayerItem& item : items_) {
    size_t leader = random_.below(stores_.count());
    for (size_t number = 0; number < stores_.count(); ++number) {
      StoreNode* store = stores_.running(number);
      const replica::ReplicaGroup* group =
          store ? store->server().replica().find(item.copyset) : nullptr;
      if (group && group->is_leader()) leader = number;
    }
    leaders_.emplace(item.copyset, leader);
  }
  if (leaders_.size() == 1 || CURVE_MUTANT("r15_cut_before_all_hold"))
    return send_to_leaders(LayerStep::kCut);
  hold_id_ = items_[0].serial;
  hold_ns_ = random_.chance(0.15) ? random_.skewed(10 * kMillisecond) : 60 * kMillisecond;
  send_to_leaders(LayerStep::kHold);
}

uint64_t CutAttempt::draw_delay_ns() {
  return random_.below(random_.chance(0.02) ? 200 * kMillisecond : 5 * kMillisecond);
}

void CutAttempt::send_to_leaders(LayerStep step) {
  for (size_t store = 0; store < stores_.count(); ++store) {
    copyset::LayerOrder order{step, {}, hold_id_, hold_ns_, version_};
    for (const copyset::LayerItem& item : items_)
      if (leaders_.at(item.copyset) == store) order.items.push_back(item);
    if (order.items.empty()) continue;
    if (!random_.chance(0.01)) send(store, order, draw_delay_ns());
    if (step != LayerStep::kCut || !random_.chance(0.3)) continue;
    const size_t again = random_.chance(0.5) ? store : random_.below(stores_.count());
    send(again, order, random_.skewed(3 * kSecond));
  }
}

void CutAttempt::send(size_t store, const copyset::LayerOrder& order, uint64_t late_ns) {
  world_.after(late_ns, [self = shared_from_this(), store, order] {
    StoreNode* node = self->stores_.running(store);
    if (!node) return;
    node->call([self, order](copyset::StoreServer& server) {
      server.change_layers(order, [self, step = order.step](const copyset::FenceResult& result) {
        self->world_.after(self->draw_delay_ns(),
                           [self, step, result] { self->answered(step, result); });
      });
    });
  });
}

void CutAttempt::answered(LayerStep step, const copyset::FenceResult& result) {
  if (!done_) return;
  std::set<CopysetId>& applied = step == LayerStep::kHold ? held_ : cut_;
  applied.insert(result.applied.begin(), result.applied.end());
  if (!result.refused.empty() || !result.no_space.empty() || !result.not_leader.empty())
    return end(false);
  if (applied.size() != leaders_.size()) return;
  step == LayerStep::kHold ? send_to_leaders(LayerStep::kCut) : end(true);
}

void CutAttempt::end(bool taken) {
  if (done_) std::exchange(done_, nullptr)(taken);
}

}  // namespace curve::sim
