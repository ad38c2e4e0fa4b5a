#include "native/sim/outages.h"

#include <algorithm>

#include "native/raft/config.h"
#include "native/raft/quorum.h"
#include "native/sim/convergence.h"

namespace curve::sim {

namespace {

constexpr uint64_t kOutageLookNs = 50 * kMillisecond;
// The clients' wait for space is short here. The rest is for elections and for the recovery from
// earlier faults.
constexpr uint64_t kOutageBoundNs = 20 * kSecond;

}  // namespace

void Outages::run_one() {
  const auto failed = [this] { return verdict_.failed(); };
  world_.run_until(failed, random_.between(300, 2000) * kMillisecond);
  if (failed()) return;
  nemesis_.begin_outage();
  const uint64_t checked_ns = random_.between(200, 1500) * kMillisecond;
  const uint64_t begun_before_ns = world_.now_ns() + checked_ns;
  world_.run_until(failed, checked_ns);
  std::string waiting;
  while (!failed() && !(waiting = unfinished(begun_before_ns)).empty()) {
    if (world_.now_ns() >= begun_before_ns + kOutageBoundNs)
      return verdict_.fail("R8 waits", waiting + describe_copysets(stores_));
    world_.run_for(kOutageLookNs);
  }
  ++verdict_.counts["outages"];
  nemesis_.end_outage();
}

raft::Group* Outages::leader_of(size_t index) {
  for (size_t number = 0; number < stores_.count(); ++number) {
    replica::ReplicaGroup* group = stores_.replica(number, index);
    if (group && group->is_leader()) return &group->raft();
  }
  return nullptr;
}

bool Outages::lacks_majority(size_t index) {
  for (size_t number = 0; number < stores_.count(); ++number) {
    replica::ReplicaGroup* group = stores_.replica(number, index);
    if (!group || group->raft().config().count == 0) continue;
    const raft::Config& config = group->raft().config();
    const auto whole = std::count_if(
        config.members.begin(), config.members.begin() + config.count, [&](const auto& member) {
          replica::ReplicaGroup* other =
              stores_.replica(StoreNodes::number_of(member.store), index);
          return member.role == raft::MemberRole::kVoter && other && !other->raft().damaged();
        });
    if (static_cast<size_t>(whole) < raft::quorum_of(raft::voters_in(config))) return true;
  }
  return false;
}

// Empty if everything has ended that has to.
std::string Outages::unfinished(uint64_t begun_before_ns) {
  bool reads_may_wait = false;
  for (size_t index = 0; index < stores_.copysets().size(); ++index) {
    if (ties_ ? !ties_->must_go_on(index) : lacks_majority(index)) return {};
    raft::Group* leader = leader_of(index);
    if (!leader || leader->commit() >= leader->read_index()) continue;
    if (std::ranges::all_of(leader->progress(), &raft::Progress::active))
      return "copyset " + std::to_string(index) + " commits nothing, with all its replicas up";
    // Only the store that is down can tell whether the predecessor's last entries are committed.
    for (Index at = leader->commit() + 1; at < leader->read_index(); ++at)
      reads_may_wait |= leader->slot(at).type == raft::EntryType::kData;
  }
  for (Workload* load : director_.current()) {
    const std::string oldest = load->oldest(begun_before_ns, !reads_may_wait);
    if (!oldest.empty()) return load->name() + " still waits for " + oldest;
  }
  return {};
}

}  // namespace curve::sim
