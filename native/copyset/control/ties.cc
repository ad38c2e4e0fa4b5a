#include "native/copyset/control/ties.h"

#include <algorithm>
#include <utility>

#include "native/base/mutant.h"
#include "native/base/placement.h"

namespace curve::copyset {

namespace {

constexpr uint64_t kCalmLookNs = 500'000'000, kAlertLookNs = 50'000'000;
constexpr uint64_t kAlertNs = 1'000'000'000;  // of frequent looks after a sign of trouble
// A peer that was quiet because it had nothing to say answers a request within this time.
constexpr uint64_t kQuietPeerNs = 100'000'000;
constexpr uint64_t kWithheldNs = 2'000'000'000;
constexpr uint64_t kAskAgainNs = 500'000'000;

// A returning replica gets its vote when it has nearly caught up, and may then have no space for
// the rest. It is no second copy, and would hold up even the deletions that make space.
bool lacks_committed_entries(const raft::Group& raft, const StoreId& other) {
  if (raft.role() != raft::Role::kLeader) return false;
  return std::ranges::any_of(raft.progress(), [&](const raft::Progress& each) {
    return each.store == other && each.next <= raft.commit();
  });
}

}  // namespace

Ties::Ties(const Store& store, const Copysets& copysets) : store_(store), copysets_(copysets) {
  bind_timer<&Ties::look>(timer_, this);
}

Ties::~Ties() {
  if (timer_.armed()) store_.loop.disarm(&timer_);
}

void Ties::set_pools(std::vector<uint32_t> pools) {
  store_.replica.host().set_tie_pools(pools);
  if (pools == pools_) return;
  pools_ = std::move(pools);
  suspect_trouble();
}

std::vector<CopysetId> Ties::obey(std::span<const Tie> orders) {
  std::vector<CopysetId> passed;
  if (!store_.service.serving() || store_.replica.witness().awaits_admission()) return passed;
  for (const Tie& order : orders) {
    replica::ReplicaGroup* group = store_.replica.find(order.copyset);
    if (!group) continue;
    raft::Group& raft = group->raft();
    raft.break_tie(order.term, order.other, store_.now_ns());
    if (raft.term_at(raft.commit()) > order.term) passed.push_back(order.copyset);
  }
  return passed;
}

void Ties::suspect_trouble() {
  if (pools_.empty()) return;
  alert_until_ns_ = store_.now_ns() + kAlertNs;
  look_in(kAlertLookNs);
}

void Ties::look_in(uint64_t delay_ns) {
  const uint64_t at_ns = store_.now_ns() + delay_ns;
  if (timer_.armed() && look_at_ns_ <= at_ns) return;
  store_.loop.arm(&timer_, look_at_ns_ = at_ns);
}

void Ties::look() {
  if (pools_.empty() || !store_.service.serving()) return;
  const uint64_t now = store_.now_ns();
  const bool may_ask = ask_ && !store_.replica.witness().awaits_admission() &&
                       (store_.replica.append_age_ns() < store_.options.raft.lease_ns ||
                        CURVE_MUTANT("liveness_hung_disk_asks_to_go_on"));
  const auto& groups = store_.replica.groups();
  std::vector<Tie> ties;
  for (const uint32_t pool : pools_) {
    const auto end = groups.upper_bound(base::copyset_id(pool, UINT32_MAX));
    for (auto each = groups.lower_bound(base::copyset_id(pool, 0)); each != end; ++each) {
      const Copyset* copyset = copysets_.find_replica(each->first);
      if (!copyset) continue;
      const raft::Group& raft = copyset->raft();
      const StoreId other = raft.could_go_on_without();
      Trouble& trouble = troubles_[*copyset];
      if (!may_ask || other.is_none() || !is_held_up(raft, other, trouble)) {
        trouble.since_ns = 0;
        continue;
      }
      if (trouble.since_ns == 0) {
        trouble.since_ns = now;
        alert_until_ns_ = now + kAlertNs;
      }
      if (!has_waited_enough(raft, other, trouble) || now < trouble.asked_ns + kAskAgainNs)
        continue;
      trouble.asked_ns = now;
      ties.push_back({copyset->id, raft.term(), other});
    }
  }
  look_in(now < alert_until_ns_ ? kAlertLookNs : kCalmLookNs);
  if (!ties.empty()) ask_(std::move(ties));
}

// A follower with a leader leaves the judgement to that leader.
bool Ties::is_held_up(const raft::Group& raft, const StoreId& other, Trouble& trouble) const {
  if (raft.role() != raft::Role::kLeader) return raft.leader().is_none();
  const Index match = raft.match_of(other);
  const bool stands_still = std::exchange(trouble.other_match, match) == match;
  return !raft.is_following(other) || (stands_still && match < raft.durable_index());
}

bool Ties::has_waited_enough(const raft::Group& raft, const StoreId& other,
                             const Trouble& trouble) const {
  const uint64_t now = store_.now_ns(), waited_ns = now - trouble.since_ns;
  if (now >= store_.replica.host().heard_at_ns(other) + store_.options.raft.lease_ns)
    return waited_ns >= kQuietPeerNs;
  const replica::Room room = store_.replica.peer_room(other);
  const bool is_full = (room.blocks == 0 || !room.fences) && !CURVE_MUTANT("r28_demotes_the_full");
  return waited_ns >= kWithheldNs && (!is_full || lacks_committed_entries(raft, other));
}

}  // namespace curve::copyset
