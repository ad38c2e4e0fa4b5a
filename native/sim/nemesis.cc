#include "native/sim/nemesis.h"

#include <algorithm>
#include <utility>

#include "native/sim/disk.h"
#include "native/sim/network.h"

namespace curve::sim {

Nemesis::Nemesis(World& world, Verdict& verdict, const FaultPlan& plan,
                 const NemesisTargets& targets, Random random)
    : world_(world), verdict_(verdict), plan_(plan), targets_(targets), random_(random) {
  unlucky_ = targets_.stores[random_.below(targets_.stores.size())];
}

void Nemesis::start() {
  running_ = true;
  tell("faults begin");
  if (plan_.any()) world_.after(random_.below(2 * plan_.interval_ns), [this] { tick(); });
}

void Nemesis::tick() {
  if (!running_) return;
  uint32_t total = 0;
  for (uint32_t weight : plan_.weight) total += weight;
  uint64_t pick = random_.below(total);
  size_t fault = 0;
  while (pick >= plan_.weight[fault]) pick -= plan_.weight[fault++];
  if (!in_outage_) ++verdict_.counts[act(static_cast<Fault>(fault)) ? "faults" : "faults_in_vain"];
  world_.after(random_.below(2 * plan_.interval_ns), [this] { tick(); });
}

uint64_t Nemesis::duration() {
  if (plan_.straddle_leases && random_.chance(0.8)) return random_.between(50, 900) * kMillisecond;
  return random_.skewed(4'000) * kMillisecond;
}

Node& Nemesis::random_store() {
  const bool leader = targets_.leader && random_.chance(plan_.leader_chance);
  const uint64_t pick = random_.next();
  return world_.node(leader ? targets_.leader(pick)
                            : targets_.stores[pick % targets_.stores.size()]);
}

uint32_t Nemesis::random_node() {
  const size_t count = targets_.stores.size() + targets_.others.size();
  const size_t pick = random_.below(count);
  return pick < targets_.stores.size() ? random_store().id
                                       : targets_.others[pick - targets_.stores.size()];
}

bool Nemesis::crash(Node& node, CrashKind kind, uint64_t down_ns_max) {
  if (node.state != NodeState::kUp && node.state != NodeState::kPaused) return false;
  ++verdict_.counts[kind == CrashKind::kKill ? "kills" : "power_cuts"];
  world_.crash(node, kind);
  const uint64_t down =
      random_.chance(0.5) ? random_.below(300 * kMillisecond) : random_.below(down_ns_max);
  tell(node.name + " stays down for " + in_ms(down));
  revive_later(node, down);
  return true;
}

void Nemesis::revive_later(Node& node, uint64_t delay_ns) {
  world_.after(delay_ns, [this, &node] {
    if (running_) revive(node);
  });
}

// Where a disk is rotten nothing else is lost for good, and where a store is lost no other one
// finds its log unreadable from then on: that would be two of three.
Node& Nemesis::bury(Node& chosen) {
  const bool rots = plan_.rots();
  Node& node = rots ? world_.node(unlucky_) : chosen;
  if (buried_.count(&node)) return node;
  if (node.state == NodeState::kUp || node.state == NodeState::kPaused)
    world_.crash(node, CrashKind::kPower);
  if (rots && targets_.wreck) {  // it refuses to start, and is lost by that
    targets_.wreck(node, random_);
    node.disk->cancel_sync_crash();
    world_.restart(node);
    ++verdict_.counts["stores_refused"];
    if (node.state == NodeState::kUp)
      verdict_.fail("start", node.name + " starts without what it cannot start without");
  }
  buried_.insert(&node);
  if (std::exchange(unreadable_, false)) world_.node(unlucky_).disk->fail_until(0, {});
  unlucky_ = node.id;
  tell(node.name + " is lost for good");
  return node;
}

void Nemesis::process_ended(Node& node) {
  ++verdict_.counts["out_of_service"];
  tell(node.name + " has taken itself out of service, because its disk gives errors");
  world_.after(1, [this, &node, boots = node.boots] {
    if (node.boots != boots || (node.state != NodeState::kUp && node.state != NodeState::kPaused))
      return;
    world_.crash(node, CrashKind::kKill);
    if (running_) return revive_later(node, random_.below(2 * kSecond));
    revive(node);
  });
}

void Nemesis::revive(Node& node) {
  if (node.state != NodeState::kDown && node.state != NodeState::kRefused) return;
  if (buried_.count(&node) || &node == kept_down_) return;
  const bool recovery_crash = running_ && random_.chance(plan_.recovery_crash_chance);
  if (recovery_crash) node.disk->crash_in_sync_call(random_.skewed(500));
  world_.restart(node);
  if (node.state == NodeState::kDown) ++verdict_.counts["crashes_in_recovery"];
  // Refused: the device gave errors; the operator tries again.
  if (node.state != NodeState::kUp && running_) revive_later(node, random_.below(kSecond));
}

void Nemesis::heal_later(std::vector<std::pair<uint32_t, uint32_t>> cuts, const std::string& what) {
  for (const auto& [from, to] : cuts) world_.network().cut(from, to);
  const uint64_t length = duration();
  tell(what + " for " + in_ms(length));
  world_.after(length, [this, cuts = std::move(cuts)] {
    for (const auto& [from, to] : cuts) world_.network().heal(from, to);
  });
}

void Nemesis::suspend(Node& node) {
  world_.pause(node);
  if (!plan_.stops_clocks) return;
  ++verdict_.counts["stopped_clocks"];
  world_.stop_clock(node);
}

bool Nemesis::pause() {
  Node& node = world_.node(random_node());
  if (node.state != NodeState::kUp) return false;
  ++verdict_.counts["pauses"];
  suspend(node);
  const uint64_t length = duration();
  tell(node.name + " is paused for " + in_ms(length));
  world_.after(length, [this, &node, boots = node.boots] {
    if (node.state == NodeState::kPaused && node.boots == boots) world_.resume(node);
  });
  return true;
}

bool Nemesis::cut(Fault fault) {
  std::vector<std::pair<uint32_t, uint32_t>> cuts;
  std::string what;
  std::vector<uint32_t> all = targets_.stores;
  all.insert(all.end(), targets_.others.begin(), targets_.others.end());
  if (fault == Fault::kIsolate) {
    const uint32_t node = random_node();
    // Sometimes its clients still reach it: a leader without followers.
    const bool from_clients = random_.chance(0.5);
    what = name(node) + " is cut off from " + (from_clients ? "everybody" : "all other stores");
    for (uint32_t other : from_clients ? all : targets_.stores) {
      cuts.emplace_back(node, other);
      cuts.emplace_back(other, node);
    }
  } else if (fault == Fault::kOneWay) {
    const uint32_t node = random_node();
    const bool out = random_.chance(0.5);
    what = (out ? "nobody hears " : "no message reaches ") + name(node);
    for (uint32_t other : all) cuts.emplace_back(out ? node : other, out ? other : node);
  } else if (fault == Fault::kPartial) {
    const uint32_t a = random_node(), b = random_node();
    cuts.emplace_back(a, b);
    what = name(b) + " does not hear " + name(a);
    if (random_.chance(0.6)) {
      cuts.emplace_back(b, a);
      what += ", nor the other way";
    }
  } else {
    std::vector<uint32_t> left, right;
    for (uint32_t node : all) (random_.chance(0.5) ? left : right).push_back(node);
    what = "the network falls apart:";
    for (uint32_t a : left) what += " " + name(a);
    what += " do not reach the others";
    for (uint32_t a : left) {
      for (uint32_t b : right) {
        cuts.emplace_back(a, b);
        cuts.emplace_back(b, a);
      }
    }
  }
  ++verdict_.counts["cuts"];
  const bool parts =
      std::any_of(cuts.begin(), cuts.end(), [](auto pair) { return pair.first != pair.second; });
  heal_later(std::move(cuts), what);
  return parts;
}

// A lost packet that is sent again and again: what one side has sent arrives late. Half of the time
// the sender gives the connection up meanwhile (a middlebox reset it), and a new one overtakes it.
bool Nemesis::stall() {
  const uint32_t store = random_store().id;
  const uint32_t from = targets_.others.empty() || random_.chance(0.15)
                            ? random_store().id
                            : targets_.others[random_.below(targets_.others.size())];
  ++verdict_.counts["stalls"];
  const uint64_t length = duration(), until = world_.now_ns() + length;
  const bool broken = random_.chance(0.5);
  tell("what " + name(from) + " has sent to " + name(store) + " stands still for " + in_ms(length) +
       (broken ? ", and " + name(from) + " gives the connection up" : ""));
  const bool any = world_.network().stall_connections(from, store, until);
  if (broken) {
    world_.after(random_.below(30 * kMillisecond),
                 [this, from, store] { world_.network().break_connections_at(from, store); });
  }
  return any;
}

void Nemesis::bad_link() {
  ++verdict_.counts["bad_links"];
  const uint32_t node = random_.chance(0.8) ? random_store().id : random_node();
  const uint64_t length = random_.between(500, 3000) * kMillisecond, kind = random_.below(3);
  LinkFault fault{.only_sent = random_.chance(0.3), .until_ns = world_.now_ns() + length};
  if (kind == 0) fault.drops_large_frames = true;
  if (kind == 1) fault.loss_chance = 0.2;
  if (kind == 2) fault.delay_ns = random_.between(40, 200) * kMillisecond;
  static const char* const kKinds[] = {"drops large frames", "loses packets", "is slow"};
  tell("the link of " + name(node) + " " + kKinds[kind] + " for " + in_ms(length));
  world_.network().impair(node, fault);
}

void Nemesis::slow_disks(const std::vector<uint32_t>& stores, uint64_t length_ns, uint64_t factor) {
  tell((stores.size() == 1 ? "the disk of " + name(stores[0]) + " is " : "all disks are ") +
       std::to_string(factor) + " times slower for " + in_ms(length_ns));
  for (uint32_t store : stores)
    world_.node(store).disk->slow_until(world_.now_ns() + length_ns, factor);
}

// Transient: a cable, a controller. The process ends at the first error that it cannot bear, and is
// started again.
void Nemesis::io_errors() {
  Node& node = random_store();
  ++verdict_.counts["io_errors"];
  DiskFaults faults;
  const uint64_t kind = random_.below(4);
  // What cannot be read at a start is damage: often enough to outlast the attempts on one disk.
  const bool often = random_.chance(0.5) && (node.id == unlucky_ || kind == 1 || kind == 2);
  const double chance = often ? 0.3 : 0.02;
  if (kind == 0 || kind == 3) faults.read_error_chance = chance;
  if (kind == 1 || kind == 3) faults.write_error_chance = chance;
  if (kind == 2 || kind == 3) faults.sync_error_chance = chance;
  unreadable_ |= often && faults.read_error_chance != 0;
  const uint64_t length = duration();
  static const char* const kKinds[] = {"reads", "writes", "syncs", "all operations"};
  tell("of " + std::string(kKinds[kind]) + " of the disk of " + node.name + " " +
       (often ? "many" : "some") + " fail for " + in_ms(length));
  node.disk->fail_until(world_.now_ns() + length, faults);
}

// Found at the next start, or when it is read.
void Nemesis::rot() {
  Node& node = world_.node(unlucky_);
  if (!targets_.rot) return;
  for (uint64_t bits = random_.between(1, 6); bits > 0; --bits) targets_.rot(node, random_);
  if (random_.chance(0.5)) crash(node, CrashKind::kPower, 300 * kMillisecond);
  if (random_.chance(0.5)) return;
  // A place in the log cannot be read for a while; after a start its entries are in no memory.
  world_.after(random_.below(kSecond), [this, &node] {
    if (!running_) return;
    const uint64_t bytes = random_.skewed(2 << 20);
    tell("the last " + std::to_string(bytes) + " bytes of the log of " + node.name +
         " cannot be read for 2000 ms");
    node.disk->refuse_last_until(world_.now_ns() + 2 * kSecond, targets_.log_path, bytes);
  });
}

void Nemesis::lost_writes() {
  Node& node = world_.node(unlucky_);
  ++verdict_.counts["lost_writes"];
  const double misdirected = random_.chance(0.5) ? 0.0 : 0.1;
  const double lost = random_.chance(0.5) ? 0.05 : 0.3;
  const uint64_t length = duration();
  tell(node.name + " loses writes of blocks and pages for " + in_ms(length) +
       (misdirected > 0 ? "; some go elsewhere" : ""));
  node.disk->lose_blocks_until(world_.now_ns() + length, lost, misdirected);
}

bool Nemesis::act(Fault fault) {
  switch (fault) {
    case Fault::kCrash: {
      // One draw per statement: the order in which arguments are evaluated differs by architecture.
      const CrashKind kind =
          random_.chance(plan_.power_chance) ? CrashKind::kPower : CrashKind::kKill;
      return crash(random_store(), kind, plan_.down_ns_max);
    }
    case Fault::kCrashAll: {
      const CrashKind kind =
          random_.chance(plan_.power_chance) ? CrashKind::kPower : CrashKind::kKill;
      ++verdict_.counts["crashes_of_all"];
      bool any = false;
      for (uint32_t store : targets_.stores)
        any |= crash(world_.node(store), kind, std::min(plan_.down_ns_max, 2 * kSecond));
      return any;
    }
    case Fault::kPause:
      return pause();
    case Fault::kIsolate:
    case Fault::kOneWay:
    case Fault::kPartial:
    case Fault::kSplit:
      return cut(fault);
    case Fault::kReset: {
      ++verdict_.counts["resets"];
      const uint32_t b = random_store().id, a = random_node();
      tell("the connections between " + name(a) + " and " + name(b) + " break");
      return world_.network().reset_connections(a, b);
    }
    case Fault::kStall:
      return stall();
    case Fault::kBadLink:
      bad_link();
      break;
    case Fault::kSlowDisk: {
      ++verdict_.counts["slow_disks"];
      const uint32_t store = random_store().id;
      const uint64_t factor = random_.between(5, 200);
      slow_disks({store}, duration(), factor);
      break;
    }
    case Fault::kSlowDisks: {
      ++verdict_.counts["slow_disks"];
      const uint64_t length = duration();
      slow_disks(targets_.stores, length, random_.between(5, 200));
      break;
    }
    case Fault::kDrift: {
      Node& node = world_.node(random_node());
      const auto bound = static_cast<int64_t>(world_.options().drift_ppm_max);
      world_.set_drift(
          node, static_cast<int64_t>(random_.below(static_cast<uint64_t>(2 * bound + 1))) - bound);
      const uint64_t jump = random_.below(10 * kSecond);
      tell("the clock of " + node.name + " runs at another rate, by " +
           std::to_string(node.clock_drift_ppm) + " ppm, and its wall clock jumps by " +
           in_ms(jump));
      world_.jump_clock(node, jump);
      break;
    }
    case Fault::kIoError:
      io_errors();
      break;
    case Fault::kBitRot:
      if (targets_.has_last_copy(unlucky_)) return attack_the_last_log();
      ++verdict_.counts["rotten_bits"];
      rot();
      break;
    case Fault::kLostWrite:
      if (targets_.has_last_copy(unlucky_)) return false;
      lost_writes();
      break;
    case Fault::kBadPages:
      if (std::ranges::any_of(targets_.stores, targets_.has_last_copy)) return false;
      if (!targets_.spoil_pages || !targets_.spoil_pages(random_)) return false;
      ++verdict_.counts["bad_pages"];
      if (random_.chance(0.3)) act(Fault::kCrashAll);
      break;
    case Fault::kRevert:
      return attack_by_revert();
    case Fault::kAttack:
      if (!attack()) return false;
      ++verdict_.counts["attacks"];
      break;
  }
  return true;  // disks and clocks are there, also while their machine is down
}

void Nemesis::begin_outage() {
  in_outage_ = true;
  end_faults();
  if (random_.chance(0.4)) return;
  Node& node = random_store();
  if (!crash(node, CrashKind::kKill, kMillisecond)) return;
  kept_down_ = &node;
  tell(node.name + " stays down until the waiting requests have ended");
}

void Nemesis::end_outage() {
  in_outage_ = false;
  tell("faults go on");
  if (Node* node = std::exchange(kept_down_, nullptr)) revive(*node);
}

void Nemesis::stop() {
  running_ = false;
  end_faults();
}

void Nemesis::end_faults() {
  world_.trace(nullptr, "faults_end");
  tell("all faults end");
  world_.network().heal_all();
  for (uint32_t store : targets_.stores) {
    Disk& disk = *world_.node(store).disk;
    disk.slow_until(0, 1);
    disk.hurry(kSecond);
    disk.fail_until(0, {});
    disk.refuse_last_until(0, targets_.log_path, 0);
    disk.lose_blocks_until(0, 0, 0);
  }
  for (size_t i = 0; i < world_.node_count(); ++i) {
    Node& node = world_.node(static_cast<uint32_t>(i));
    if (node.state == NodeState::kPaused) world_.resume(node);
  }
  for (uint32_t store : targets_.stores) {
    Node& node = world_.node(store);
    node.disk->cancel_sync_crash();
    // Its device gave errors: it may be about to end (a slow operation has yet to fail).
    if (node.state == NodeState::kUp && node.disk->gave_errors())
      world_.crash(node, CrashKind::kKill);
    revive(node);
  }
}

}  // namespace curve::sim
