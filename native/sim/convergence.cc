#include "native/sim/convergence.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>

#include "native/raft/config.h"
#include "native/sim/content_checker.h"
#include "native/sim/disk.h"

namespace curve::sim {

namespace {

constexpr uint64_t kLookNs = 20 * kMillisecond;
constexpr uint32_t kFullLooks = 4 * kSecond / kLookNs;
constexpr uint64_t kEntryBlocksMax = kIoBytesMax / kBlockBytes + 1;

}  // namespace

bool Convergence::wait(const std::string& what, const std::function<bool()>& done,
                       const std::function<std::string()>& state) {
  if (verdict_.failed()) return false;
  world_.tell("run", "waits for " + what);
  // Looking at everything after each event would cost more than the run.
  deadline_ns_ = world_.now_ns() + limit_ns_;
  while (!done()) {
    if (verdict_.failed()) return false;
    if (world_.now_ns() >= deadline_ns_) {
      verdict_.fail("liveness", what + " did not happen within " +
                                    std::to_string(limit_ns_ / kSecond) +
                                    " s without faults: " + state() + describe_copysets(stores_));
      return false;
    }
    world_.run_for(kLookNs);
  }
  return !verdict_.failed();
}

std::string describe_copysets(StoreNodes& stores) {
  std::string out;
  for (size_t index = 0; index < stores.copysets().size(); ++index) {
    for (size_t number = 0; number < stores.count(); ++number) {
      replica::ReplicaGroup* group = stores.replica(number, index);
      if (group)
        out += "\n  copyset " + std::to_string(index) + " store " + std::to_string(number) + ": " +
               describe(group->raft());
    }
  }
  for (size_t number = 0; number < stores.count(); ++number) {
    StoreNode* store = stores.running(number);
    if (!store) continue;
    const copyset::ServerStatus status = store->server().status(false);
    out += "\n  store " + std::to_string(number) + ": WAL " +
           std::to_string(status.wal_used_bytes >> 10) + " of " +
           std::to_string(status.wal_capacity_bytes >> 10) + " KiB, " +
           std::to_string(status.counters.checkpoints) + " checkpoints, " +
           std::to_string(store->server().replica().pending_records()) + " records wait, " +
           std::to_string(status.blocks_free) + " of " + std::to_string(status.blocks_total) +
           " blocks are free, " + std::to_string(status.blocks_reserved) + " of them set aside, " +
           std::to_string(status.blocks_pending_free) + " wait for a checkpoint, " +
           std::to_string(status.pages_free) + " of " + std::to_string(status.pages_total) +
           " pages are free";
  }
  return out;
}

// Every copyset gets its voters on stores that are alive, and no other replica stays.
void Convergence::mend() {
  if (!membership_ && !ties_) return;
  ties_ ? ties_->heal() : membership_->heal();
  std::string why;
  uint32_t looks = 0;
  const auto done = [&] {
    if (ties_ ? ties_->healed(&why) || ties_->awaits_consent() : membership_->healed(&why))
      return true;
    if (++looks % kFullLooks == 0) make_space();
    return false;
  };
  wait("all voters of every copyset", done, [&] { return why; });
}

void Convergence::run() {
  mend();
  if (ties_ && ties_->awaits_consent()) {  // I/O has to wait, so the run ends here
    ++verdict_.counts["consents_awaited"];
    return check_registers();
  }
  if (verdict_.last_copy_lost_a_page) {  // the other replica has returned, and sectors are gone
    ++verdict_.counts["last_pages_lost"];
    return check_registers();
  }
  drain();
  if (snapshots_) settle();  // so that the final reads see what the last merges have done
  read_all();
  settle();
  repair();
  // R8: an append of a deposed leader, held up by a cut, may have come behind the last pass. What
  // was set aside for it goes with the next one.
  if (any_reserved()) settle();
  if (verdict_.failed()) return;
  ContentChecker(verdict_, stores_).check();
  check_registers();
  if (snapshots_ && !verdict_.failed()) delete_everything();
}

void Convergence::check_registers() {
  if (stores_.checker().any_history_lost()) return;  // acknowledged writes with it
  director_.check_deleted_ids();
  if (snapshots_) snapshots_->checker().tell_registers();
  for (const auto& history : director_.histories()) {
    if (auto bad = history->checker.check()) {
      verdict_.fail("register", "volume " + std::to_string(history->volume) + ", " + *bad);
    }
  }
}

bool Convergence::orders_ended() const {
  return director_.idle() && (!snapshots_ || snapshots_->idle());
}

void Convergence::delete_everything() {
  snapshots_->delete_everything();
  wait(
      "the deletion of everything", [this] { return orders_ended(); },
      [] { return "deletions not applied"; });
  settle();
  if (!verdict_.failed()) ContentChecker(verdict_, stores_).check_empty();
}

void Convergence::drain() {
  auto pending = [this] {
    for (Workload* load : director_.current()) {
      if (load->inflight()) return load->name() + ", " + load->oldest();
    }
    return std::string();
  };
  wait(
      "the end of attachments under way", [this] { return orders_ended(); },
      [] { return "fences or layer orders not applied"; });
  for (Workload* load : director_.everybody()) load->stop_issuing();
  wait(
      "an answer to every request of valid clients", [&] { return pending().empty(); }, pending);
}

void Convergence::read_all() {
  if (verdict_.failed()) return;
  const size_t wanted = director_.live_volumes().size();
  size_t begun = 0, done = 0;
  if (snapshots_) snapshots_->read_all();
  director_.attach_all_afresh([&](Workload& load) {
    ++begun;
    load.stop_issuing();
    load.read_everything([&, volume = load.volume()] {
      ++done;
      director_.has_read(volume);
    });
  });
  wait(
      "a final read of everything",
      [&] { return done == wanted && (!snapshots_ || snapshots_->has_read_all()); },
      [&] {
        return std::to_string(begun) + " of " + std::to_string(wanted) + " attached, " +
               std::to_string(done) + " have read";
      });
}

// Every replica has applied the same entries, and nothing waits to be written to its place.
bool Convergence::quiet(std::string* why) {
  for (size_t index = 0; index < stores_.copysets().size(); ++index) {
    Index lowest = UINT64_MAX, highest = 0;
    for (size_t number : stores_.copysets()[index]) {
      replica::ReplicaGroup* group = stores_.replica(number, index);
      if (!group) {
        *why = "store " + std::to_string(number) + " does not run copyset " + std::to_string(index);
        return false;
      }
      lowest = std::min(lowest, group->raft().applied());
      highest = std::max({highest, group->raft().applied(), group->raft().last_index()});
      if (group->raft().damaged() || group->raft().syncing() ||
          stores_.lacks_pages(number, index)) {
        *why = "store " + std::to_string(number) + " copyset " + std::to_string(index) +
               " is damaged, lacks pages or is being filled";
        return false;
      }
    }
    if (lowest != highest) {
      *why = "copyset " + std::to_string(index) + " is applied through " + std::to_string(lowest) +
             " to " + std::to_string(highest);
      return false;
    }
  }
  if (!snapshots_) return true;
  *why = orders_ended() ? "layers are still to be merged" : "deletions are under way";
  return orders_ended() && !has_layers_to_merge();
}

bool Convergence::has_layers_to_merge() {
  for (size_t number = 0; number < stores_.count(); ++number) {
    StoreNode* store = stores_.running(number);
    if (store && store->server().status(false).layers_to_merge != 0) return true;
  }
  return false;
}

// Even now a store may open again, if a slow read of its map fails (R25).
uint64_t Convergence::starts() {
  uint64_t count = 0;
  for (size_t number = 0; number < stores_.count(); ++number) count += stores_.node(number).boots;
  return count;
}

// It gives up if a store opens again.
void Convergence::checkpoint_all() {
  const auto left = std::make_shared<size_t>(0);
  const uint64_t starts_before = starts();
  for (size_t number = 0; number < stores_.count(); ++number) {
    StoreNode* store = stores_.running(number);
    if (!store) {
      const NodeState state = stores_.node(number).state;
      const bool lost = membership_ && (state == NodeState::kDown || state == NodeState::kRefused);
      if (!lost) verdict_.fail("liveness", "store " + std::to_string(number) + " is not running");
      continue;
    }
    ++*left;
    store->call([this, left](copyset::StoreServer& server) {
      server.checkpoint_now([this, left](Code code) {
        if (code == Code::kIo || code == Code::kShuttingDown) return;  // StoreNodes judges that
        if (code != Code::kOk) verdict_.fail("checkpoint", std::string(code_name(code)));
        --*left;
      });
    });
  }
  wait(
      "a checkpoint on every store", [&] { return *left == 0 || starts() != starts_before; },
      [&] { return std::to_string(*left) + " are missing"; });
}

// R11: what is damaged on one store is found by scrub, if by nobody else, and is afterwards as the
// map says, which is as it is on its peers (ContentChecker).
void Convergence::repair() {
  if (verdict_.failed()) return;
  std::map<size_t, uint64_t> passes;  // by store; a pass that runs now may be past the damage
  for (size_t number = 0; number < stores_.count(); ++number) {
    StoreNode* store = stores_.running(number);
    // Also what a device refused to give, and no peer had in time: it has its checksum only (R4).
    if (!store || !stores_.node(number).disk->ever_harmed()) continue;
    passes[number] = store->server().status(false).scrub.passes + 2;
  }
  if (passes.empty()) return;
  const auto scrubbed = [&] {
    bool all = true;
    for (const auto& [number, wanted] : passes) {
      StoreNode* store = stores_.running(number);
      const copyset::ScrubStatus scrub = store->server().status(false).scrub;
      if (scrub.passes >= wanted) continue;
      all = false;
      if (!scrub.running || scrub.bytes_per_second < (1u << 30))
        store->call([](copyset::StoreServer& server) { server.scrub(1u << 30); });
    }
    return all;
  };
  wait("two passes of scrub", scrubbed, [] { return "some store has not ended them"; });
  ContentChecker checker(verdict_, stores_);
  std::string left;
  wait(
      "repair of all damage (R11)", [&] { return (left = checker.damage()).empty(); },
      [&] { return left; });
  settle();
}

// Somebody has more of a copyset in its log than the store.
bool Convergence::lags(size_t number) {
  for (size_t index = 0; index < stores_.copysets().size(); ++index) {
    const auto last_of = [&](size_t member) {
      replica::ReplicaGroup* group = stores_.replica(member, index);
      return group ? group->raft().last_index() : 0;
    };
    const auto& members = stores_.copysets()[index];
    const Index last = last_of(number);
    if (last != 0 && std::any_of(members.begin(), members.end(),
                                 [&](size_t member) { return last_of(member) > last; }))
      return true;
  }
  return false;
}

uint64_t Convergence::blocks_free(size_t number) {
  const copyset::ServerStatus status = stores_.running(number)->server().status(false);
  return status.blocks_free + status.blocks_pending_free - status.blocks_reserved;
}

bool Convergence::any_reserved() {
  for (size_t number = 0; number < stores_.count(); ++number) {
    StoreNode* store = stores_.running(number);
    if (store && store->server().status(false).blocks_reserved != 0) return true;
  }
  return false;
}

// The free blocks at which the store's backfills stop, at most (R8). 0: it has none.
uint64_t Convergence::left_by_backfills(size_t number) {
  const uint64_t total = stores_.running(number)->server().status(false).blocks_total;
  const uint64_t reserve = std::max(total * stores_.reserve_percent(number) / 100, total / 16);
  uint64_t left = 0;
  for (size_t index = 0; index < stores_.copysets().size(); ++index) {
    replica::ReplicaGroup* group = stores_.replica(number, index);
    if (!group || !group->raft().syncing()) continue;
    const bool votes = raft::is_voter(group->raft().config(), StoreNodes::store_id(number));
    left = std::max(left, votes ? reserve / 2 : reserve + 2 * kEntryBlocksMax);
  }
  return left;
}

// What the other replicas of all that is on the store hold does not fit into it.
bool Convergence::needs_more_than_it_has(size_t number) {
  const copyset::ServerStatus status = stores_.running(number)->server().status(false);
  uint64_t needed = kEntryBlocksMax + left_by_backfills(number) + status.blocks_of_map;
  for (size_t index = 0; index < stores_.copysets().size(); ++index) {
    if (!stores_.replica(number, index)) continue;
    uint64_t most = 0;
    for (size_t member = 0; member < stores_.count(); ++member) {
      if (stores_.replica(member, index))
        most = std::max<uint64_t>(most, stores_.written_blocks(member, index).size());
    }
    needed += most;
  }
  return needed > status.blocks_total;
}

// R8 has a majority take what is written: a full minority may lag. Then an operator makes space, or
// the metaserver moves a copyset away; nothing else has to help. A merge may wait for space too.
void Convergence::make_space() {
  for (size_t number = 0; number < stores_.count(); ++number) {
    StoreNode* store = stores_.running(number);
    if (!store) continue;
    const uint64_t left = left_by_backfills(number);
    const bool stops_a_replica = blocks_free(number) < kEntryBlocksMax + left &&
                                 (left != 0 || lags(number)) && needs_more_than_it_has(number);
    // Layers may use up the pages of a map before the blocks.
    const bool stops_layers =
        snapshots_ && store->server().status(false).full && (lags(number) || has_layers_to_merge());
    if (!stops_a_replica && !stops_layers) continue;
    if (snapshots_) snapshots_->give_up_snapshots();
    if (!director_.give_up_a_volume()) continue;
    ++verdict_.counts["volumes_given_up"];
    deadline_ns_ = world_.now_ns() + limit_ns_;  // the stores could not go on before
    return;
  }
}

void Convergence::settle() {
  std::string why;
  uint32_t looks = 0;
  const auto done = [&] {
    if (quiet(&why)) return true;
    if (++looks % kFullLooks == 0) make_space();
    return false;
  };
  if (!wait("convergence of all replicas", done, [&] { return why; })) return;
  // The second one frees what the first one let go.
  const uint64_t starts_before = starts();
  checkpoint_all();
  if (!verdict_.failed()) checkpoint_all();
  if (starts() != starts_before) return settle();
  wait(
      "convergence of all replicas", [&] { return quiet(&why); }, [&] { return why; });
}

}  // namespace curve::sim
