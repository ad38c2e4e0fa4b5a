#include "native/sim/store_checker.h"

#include <algorithm>

#include "native/sim/disk.h"

namespace curve::sim {

void StoreChecker::recovered(const Node& at, copyset::StoreServer& server) {
  const copyset::ServerStatus status = server.status(false);
  verdict_.counts["torn_tails"] += status.wal_torn_tail;
  verdict_.counts["damaged_logs"] += status.wal_damaged;
  verdict_.counts["torn_payloads"] += status.counters.torn_payloads;
  verdict_.counts["pages_lost"] += status.pages_lost;
  const bool whole = !at.disk->ever_harmed();
  if (status.pages_lost && whole)
    verdict_.fail("R5 recovery", at.name + " misses pages where there is no damage");
  if (status.wal_damaged && whole)
    verdict_.fail("R3 recovery", at.name + " finds damage where there is none");
  if (status.layers != 0 && !(status.features & copyset::kFeatureLayers))
    verdict_.fail("R6 features", at.name + " has layers that older programs would not refuse");
  verdict_.counts["delta_logs_replayed"] += status.delta_log_bytes != 0;
  if (status.delta_log_bytes != 0 && !(status.features & copyset::kFeatureGuards))
    verdict_.fail("R6 features", at.name + " has a delta log without its feature");
  if (Outcome consistent = server.check(); !consistent)
    verdict_.fail("map", at.name + " after its restart: " + consistent.error().message);
  for (const auto& [id, group] : server.replica().groups()) {
    const bool reverted = at.disk->was_reverted();
    if (!reverted || !group->raft().silent()) replicas_.recovered(server.store_id(), group->raft());
    if (group->raft().damaged() && (status.wal_damaged || reverted))
      found_damaged_ns_[{at.id, id}] = world_.now_ns();
    if (group->raft().damaged() && whole && !reverted && !lost_.contains({at.id, id}))
      verdict_.fail("R3 recovery", at.name + " finds damage of a copyset where there is none: " +
                                       describe(group->raft()));
  }
}

void StoreChecker::look(const Node& at, const copyset::StoreServer& server,
                        const copyset::ServerStatus& status) {
  if (status.reverted_at_ns && !at.disk->was_reverted() && !at.disk->ever_harmed())
    verdict_.fail("R19 revert", at.name + " finds a revert where there was none");
  if (status.counters.corrupt_reads && !may_hold_damage(at))
    verdict_.fail("checksums", at.name + " reads damage where there is none");
  if (status.scrub.damaged_blocks && !may_hold_damage(at))
    verdict_.fail("checksums", at.name + " scrubs damage where there is none");
  if (status.scrub.chunks_differ)  // what scrub would mend unseen
    verdict_.fail("replica equality", at.name + " found replicas that differ");
  if (Outcome room = server.check_reservations(); !room)
    verdict_.fail("R8 space", at.name + ": " + room.error().message);
}

bool StoreChecker::may_hold_damage(const Node& at) const {
  if (at.disk->ever_harmed()) return true;
  if (!filled_.contains(at.id)) return false;
  return std::any_of(stores_.begin(), stores_.end(),
                     [this](uint32_t each) { return world_.node(each).disk->ever_harmed(); });
}

bool StoreChecker::found_damaged_since(const Node& at, CopysetId copyset, uint64_t world_ns) const {
  const auto found = found_damaged_ns_.find({at.id, copyset});
  return found != found_damaged_ns_.end() && found->second >= world_ns;
}

}  // namespace curve::sim
