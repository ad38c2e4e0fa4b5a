#include "native/sim/reverter.h"

namespace curve::sim {

void Reverter::take_image(Node& node) {
  StoreNode* store = stores_.running(stores_.number_of(node.id));
  const replica::Mark mark = store ? store->server().replica().witness().mark() : replica::Mark{};
  if (mark.is_none()) return;
  world_.tell("nemesis", "a snapshot of the disk of " + node.name + " is taken");
  image_ = node.disk->take_image();
  image_era_ = mark.era;
  image_sequence_ = store->server().status(false).wal_sequence;
}

bool Reverter::is_witnessed(size_t number) {
  const auto is_later = [this](const replica::Mark& mark) {
    return mark.era >= image_era_ && mark.sequence > image_sequence_;
  };
  if (plan_.metaserver_witnesses) return is_later(stores_.reported_mark(number));
  for (size_t peer = 0; peer < stores_.count(); ++peer) {
    StoreNode* store = stores_.running(peer);
    if (store &&
        is_later(store->server().replica().witness().durable_mark_of(StoreNodes::store_id(number))))
      return true;
  }
  return false;
}

bool Reverter::revert(Node& node) {
  if (!image_ || node.state != NodeState::kUp || !is_witnessed(stores_.number_of(node.id)))
    return false;
  world_.crash(node, CrashKind::kPower);
  world_.tell("nemesis", "the disk of " + node.name + " goes back to its snapshot");
  node.disk->revert(*image_);
  return true;
}

}  // namespace curve::sim
