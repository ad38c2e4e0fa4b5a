// run_spine(): chunkservers, volume clients, director and nemesis; see simulation.h.
#include <memory>

#include "native/sim/bad_pages.h"
#include "native/sim/content_checker.h"
#include "native/sim/convergence.h"
#include "native/sim/director.h"
#include "native/sim/disk.h"
#include "native/sim/lost_sectors.h"
#include "native/sim/nemesis.h"
#include "native/sim/network.h"
#include "native/sim/outages.h"
#include "native/sim/reverter.h"
#include "native/sim/simulation.h"
#include "native/sim/space_checker.h"
#include "native/sim/trace_output.h"

namespace curve::sim {
namespace {

// Which shape a run has follows from its seed.
ClusterShape make_shape(World& world, const Plan& plan, Random random) {
  ClusterShape shape;
  for (size_t number = 0; number < plan.stores; ++number)
    shape.stores.push_back(world.add_node("store" + std::to_string(number)).id);
  for (size_t number = 0; number < 6; ++number)
    shape.clients.push_back(world.add_node("client" + std::to_string(number)).id);
  for (size_t number = 0; number < 2 && plan.snapshots.interval_ns_max; ++number)
    shape.readers.push_back(world.add_node("reader" + std::to_string(number)).id);
  if (plan.snapshots.loads) shape.loader = world.add_node("loader").id;
  for (size_t index = 0; index < plan.copysets; ++index) {
    std::vector<size_t> all;
    for (size_t number = 0; number < plan.stores; ++number) all.push_back(number);
    random.shuffle(all);
    all.resize(plan.replicas);
    shape.copysets.push_back(std::move(all));
  }
  if (random.chance(0.3)) {
    shape.layout.stripe_unit_bytes = kBlockBytes << random.below(5);
    shape.layout.stripe_count = static_cast<uint32_t>(random.between(2, 4));
  }
  shape.layout.region_chunks = 1u << random.below(3);
  shape.volume_bytes = random.between(6, 12) * kChunkBytes;
  return shape;
}

}  // namespace

RunResult run_spine(const RunOptions& options) {
  const Random random = Random(options.seed).split("spine");
  const Plan plan = make_plan(options.seed, true, options.changes);
  World world(options.seed, plan.world);
  Verdict verdict(world);
  follow(world, verdict, options.trace);
  world.tell("run", "seed " + std::to_string(options.seed) + ", " + describe(plan));
  const ClusterShape shape = make_shape(world, plan, random.split("shape"));
  StoreNodes stores(world, verdict, shape.stores, shape.copysets, plan, shape.secret);
  Director director(world, verdict, plan, shape, stores, random.split("director"));
  std::unique_ptr<SnapshotDirector> snapshots;
  if (plan.snapshots.interval_ns_max) {
    snapshots = std::make_unique<SnapshotDirector>(world, verdict, plan, shape, stores, director,
                                                   random.split("snapshots"));
  }
  ContentChecker contents(verdict, stores);
  SpaceChecker space(verdict, plan, stores);
  director.on_no_space = [&space](const std::string& client, uint64_t begin_ns) {
    space.refused(client, begin_ns);
  };
  NemesisTargets targets;
  targets.stores = shape.stores;
  targets.others = shape.clients;
  targets.leader = [&stores](uint64_t pick) { return stores.leader(pick); };
  targets.followers = [&stores](uint32_t leader) { return stores.followers(leader); };
  targets.transfer = [&stores](uint32_t leader, uint64_t pick) { stores.transfer(leader, pick); };
  targets.transfer_to = [&stores](uint32_t node) { stores.transfer_to(node); };
  targets.lease_ns = plan.server.raft.lease_ns;
  targets.election_ns = plan.server.raft.election_max_ns;
  targets.log_path = "/store/wal";
  targets.rot = [&stores](Node& node, Random& stream) { stores.rot(node, stream); };
  targets.wreck = [&stores](Node& node, Random& stream) { stores.wreck(node, stream); };
  targets.spoil_pages = [&stores](Random& stream) { return spoil_pages(stores, stream); };
  targets.whole = [&stores](Node& node) { return stores.whole(node); };
  targets.filled = [&stores](uint64_t pick) { return stores.filled(pick); };
  targets.filling = [&stores] { return stores.filling(); };
  Reverter reverter(world, plan, stores);
  targets.take_image = [&reverter](Node& node) { reverter.take_image(node); };
  targets.revert = [&reverter](Node& node) { return reverter.revert(node); };
  std::unique_ptr<TieDirector> ties;
  if (plan.faults.ties) {
    ties = std::make_unique<TieDirector>(world, verdict, plan, stores, random.split("ties"));
    ties->on_change = [&] { director.routes_changed(); };
    // No pool survives the loss of a write that has one copy.
    ties->on_alone = [&](size_t store) { stores.node(store).disk->lose_blocks_until(0, 0, 0); };
    targets.has_last_copy = [&](uint32_t node) {
      return ties->has_last_copy(stores.number_of(node));
    };
    director.route = [&](size_t index) -> const std::vector<size_t>& { return ties->route(index); };
  }
  Nemesis nemesis(world, verdict, plan.faults, targets, random.split("nemesis"));
  stores.on_ended([&nemesis](Node& node) { nemesis.process_ended(node); });
  std::unique_ptr<Membership> membership;
  if (!ties && plan.stores > plan.replicas &&
      random.split("membership").chance(plan.members.chance)) {
    membership = std::make_unique<Membership>(
        world, verdict, plan, stores, random.split("members"), [&] { return nemesis.may_bury(); },
        [&](Node& node) -> Node& {
          Node& lost = nemesis.bury(node);
          world.after(lost.random.below(5 * kSecond), [&stores, &lost] { stores.take_out(lost); });
          return lost;
        });
    membership->on_change = [&] { director.routes_changed(); };
    membership->in_doubt = [&](size_t index, size_t store) {
      return contents.in_doubt(index, store);
    };
    membership->tell_fences = [&](size_t index, size_t leader, std::function<void()> told) {
      director.tell_fences(index, leader, std::move(told));
    };
    director.route = [&](size_t index) -> const std::vector<size_t>& {
      return membership->route(index);
    };
  }
  stores.on_moved([&director] { director.routes_changed(); });
  stores.start_all();
  stores.watch();
  contents.watch();
  if (plan.load.small_stores) space.watch();
  director.start();
  // The first attachment is made in peace, so that every run has something to check.
  world.run_until([&] { return verdict.failed() || director.idle(); }, 5 * kSecond);
  nemesis.start();
  if (membership) membership->start();
  if (ties) ties->start();
  if (snapshots) snapshots->start();
  Outages outages(world, verdict, stores, director, nemesis, ties.get(), random.split("outages"));
  for (uint32_t done = 0; done < plan.outages; ++done) outages.run_one();
  run_safety_phase(world, verdict, plan, [&] { return verdict.counts["ops"]; });
  if (!verdict.failed()) {
    director.stop();
    if (snapshots) snapshots->stop();
    nemesis.stop();
    Convergence(world, verdict, stores, director, options.liveness_ns, membership.get(), ties.get(),
                snapshots.get())
        .run();
  }
  const bool has_ended = ties && (ties->awaits_consent() || verdict.last_copy_lost_a_page);
  if (!verdict.failed() && !has_ended && !plan.load.small_stores &&
      random.split("loses").chance(0.25))
    check_lost_sectors(world, verdict, shape, stores, director, random.split("losses"));
  world.end();
  return result_of(world, verdict);
}

}  // namespace curve::sim
