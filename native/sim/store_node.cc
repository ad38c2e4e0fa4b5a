#include "native/sim/store_node.h"

#include <algorithm>

#include "native/base/placement.h"
#include "native/raft/config.h"
#include "native/sim/disk.h"
#include "native/wal/format.h"

namespace curve::sim {
namespace {

constexpr size_t kFirstStoreByte = 0x10;  // what the id of store 0 begins with

}  // namespace

StoreNode::~StoreNode() = default;

void StoreNode::call(std::function<void(copyset::StoreServer&)> function) {
  auto call = std::make_unique<Call>();
  call->node = this;
  call->function = std::move(function);
  call->run = [](io::Mail* mail) {
    auto* mine = static_cast<Call*>(mail);
    StoreNode* node = mine->node;
    mine->function(*node->server_);
    std::erase_if(node->calls_,
                  [mine](const std::unique_ptr<Call>& each) { return each.get() == mine; });
  };
  loop_.post(call.get());
  calls_.push_back(std::move(call));
}

StoreNodes::StoreNodes(World& world, Verdict& verdict, std::vector<uint32_t> nodes,
                       std::vector<std::vector<size_t>> copysets, const Plan& plan,
                       std::vector<std::byte> secret)
    : world_(world),
      verdict_(verdict),
      nodes_(std::move(nodes)),
      genesis_(std::move(copysets)),
      copysets_(genesis_),
      plan_(plan),
      secret_(std::move(secret)),
      checker_(verdict, plan.replicas),
      store_checker_(world, verdict, checker_, nodes_),
      counted_(nodes_.size()),
      ports_(nodes_.size(), 7000) {}

StoreId StoreNodes::store_id(size_t number) {
  StoreId id;
  id.bytes[0] = static_cast<uint8_t>(kFirstStoreByte + number);
  id.bytes[15] = static_cast<uint8_t>(mix64(number));
  return id;
}

size_t StoreNodes::number_of(const StoreId& store) { return store.bytes[0] - kFirstStoreByte; }

io::Address StoreNodes::address(size_t number) const {
  return {world_.node(nodes_[number]).name + ":" + std::to_string(ports_[number])};
}

void StoreNodes::take_out(const Node& lost) {
  const size_t number = number_of(lost.id);
  world_.tell("director", lost.name + " is taken out of the cluster");
  taken_out_.insert(number);
  tell_peers(number);
}

// As the metaserver does it, to each in its time.
void StoreNodes::tell_peers(size_t number) {
  for (size_t peer = 0; peer < nodes_.size(); ++peer) {
    if (peer != number) tell_peer(peer, number);
  }
}

void StoreNodes::tell_peer(size_t peer, size_t number) {
  world_.after(node(peer).random.below(400 * kMillisecond), [this, peer, number] {
    if (node(peer).state == NodeState::kPaused) return tell_peer(peer, number);
    StoreNode* store = running(peer);  // a start knows it
    if (!store) return;
    store->call([this, number](copyset::StoreServer& server) {
      server.set_peer(store_id(number), peer_address(number));
    });
  });
}

CopysetId StoreNodes::copyset_id(size_t index) const {
  return base::copyset_id(1, static_cast<uint32_t>(index));
}

StoreNode* StoreNodes::running(size_t number) {
  Node& at = node(number);
  return at.state == NodeState::kUp ? static_cast<StoreNode*>(at.process.get()) : nullptr;
}

void StoreNodes::start_all() {
  for (size_t number = 0; number < nodes_.size(); ++number) {
    world_.start(node(number), [this, number](io::Loop& loop) { return boot(number, loop); });
    if (plan_.trim_interval_ns) trim(number);
  }
}

std::unique_ptr<Process> StoreNodes::boot(size_t number, io::Loop& loop) {
  Node& at = node(number);
  auto refuse = [&](const Error& error) {
    if (at.disk->gave_errors() || wrecked_.count(at.id)) return nullptr;
    verdict_.fail("start", at.name + " does not start: " + error.message);
    return nullptr;
  };
  std::unique_ptr<StoreNode> store(new StoreNode(loop));
  const auto paths = copyset::StorePaths::in("/store");
  // Somebody formats what is a store already: that is refused (R1).
  const bool again = at.random.chance(0.1) && !wrecked_.count(at.id);
  const bool fresh = at.disk->paths().empty();
  if (fresh || again) {
    copyset::StoreFormat format;
    format.store = store_id(number);
    format.cluster = store_id(99);
    format.data_bytes = data_bytes(number);
    format.fixed_map = has_fixed_map(number);
    format.wal_bytes = plan_.wal_bytes;
    format.wal_segment_bytes = plan_.wal_segment_bytes;
    format.reserve_percent = reserve_percent(number);
    Outcome done = copyset::StoreServer::format(loop, paths, format);
    if (!done && fresh) return refuse(done.error());
  }
  auto server = copyset::StoreServer::open(loop, store->pool_, paths, secret_, plan_.server);
  if (!server) return refuse(server.error());
  store->server_ = std::move(*server);
  counted_[number] = {};
  at.disk->set_lossy(paths.data, geometry(number).pages_offset);
  at.disk->set_log(paths.wal, wal_settled_bytes(plan_), geometry(number).blocks_offset);
  checker_.restarted(at.id);
  store->server_->on_failure([this, &at](Code code, const std::string& why) {
    if (at.disk->gave_errors()) return ended_(at);
    verdict_.fail("out of service", at.name + ": " + std::string(code_name(code)) + " " + why);
  });
  store->server_->on_misses([this, number](const std::vector<copyset::Miss>& misses) {
    for (const copyset::Miss& miss : misses) missed_(number, miss);
  });
  store->server_->replica().witness().check(reported_marks_[number], "the metaserver");
  for (size_t peer = 0; peer < nodes_.size(); ++peer) {
    if (peer != number) store->server_->set_peer(store_id(peer), peer_address(peer));
  }
  if (at.boots > 1 && at.random.chance(0.1)) {
    ++ports_[number];
    ++verdict_.counts["address_changes"];
    world_.tell(at.name, "has another address");
    tell_peers(number);
    if (moved_) moved_();
  }
  auto listening = store->server_->listen(address(number));
  if (!listening) return refuse(listening.error());
  store->server_->start();
  store_checker_.recovered(at, *store->server_);
  if (at.random.split("features").chance(plan_.compact_chance))
    store->server_->enable_features(copyset::kFeatureGuards, [](Code) {});
  form(number, *store->server_);
  return store;
}

// Genesis comes at every start. R3: who has said that it has the replica may have lost its record,
// and then learns that it was here before.
void StoreNodes::form(size_t number, copyset::StoreServer& server) {
  for (size_t index = 0; index < genesis_.size(); ++index) {
    const std::vector<size_t>& members = genesis_[index];
    if (std::find(members.begin(), members.end(), number) == members.end()) continue;
    replica::Genesis genesis;
    genesis.group = copyset_id(index);
    for (size_t member : members)
      genesis.config.members[genesis.config.count++] = {store_id(member), raft::MemberRole::kVoter};
    genesis.config.preferred = store_id(members[index % members.size()]);
    genesis.damaged = formed_.contains({index, number});
    server.form(genesis, [this, index, number](Code code) {
      if (code == Code::kOk) formed_.insert({index, number});
    });
  }
}

replica::ReplicaGroup* StoreNodes::replica(size_t number, size_t index) {
  StoreNode* store = running(number);
  return store ? store->server().replica().find(copyset_id(index)) : nullptr;
}

uint32_t StoreNodes::leader(uint64_t random) {
  for (size_t i = 0; i < copysets_.size(); ++i) {
    for (size_t number = 0; number < nodes_.size(); ++number) {
      const replica::ReplicaGroup* group = replica(number, (random + i) % copysets_.size());
      if (group && group->is_leader()) return nodes_[number];
    }
  }
  return nodes_[random % nodes_.size()];
}

std::vector<replica::ReplicaGroup*> StoreNodes::led_by(uint32_t leader) {
  std::vector<replica::ReplicaGroup*> out;
  for (size_t index = 0; index < copysets_.size(); ++index) {
    replica::ReplicaGroup* group = replica(number_of(leader), index);
    if (group && group->is_leader()) out.push_back(group);
  }
  return out;
}

std::vector<uint32_t> StoreNodes::followers(uint32_t leader) {
  std::vector<uint32_t> out;
  const auto led = led_by(leader);
  for (size_t number = 0; number < nodes_.size() && !led.empty(); ++number) {
    if (nodes_[number] != leader && raft::find_member(led[0]->raft().config(), store_id(number)))
      out.push_back(nodes_[number]);
  }
  return out;
}

void StoreNodes::transfer(uint32_t leader, uint64_t random) {
  for (replica::ReplicaGroup* group : led_by(leader)) {
    const raft::Config& config = group->raft().config();
    const StoreId to = config.members[random % config.count].store;
    running(number_of(leader))->call([id = group->id(), to](copyset::StoreServer& server) {
      (void)server.transfer(id, to);
    });
  }
}

void StoreNodes::transfer_to(uint32_t node) {
  for (size_t number = 0; number < nodes_.size(); ++number) {
    for (replica::ReplicaGroup* group : led_by(nodes_[number])) {
      running(number)->call([id = group->id(), to = store_id(number_of(node))](
                                copyset::StoreServer& server) { (void)server.transfer(id, to); });
    }
  }
}

void StoreNodes::trim(size_t number) {
  if (StoreNode* store = running(number)) {
    store->call([](copyset::StoreServer& server) {
      for (const auto& [id, group] : server.replica().groups())
        server.replica().trim_through(*group, group->checkpointed());
    });
  }
  world_.after(node(number).random.below(2 * plan_.trim_interval_ns),
               [this, number] { trim(number); });
}

size_t StoreNodes::number_of(uint32_t node) const {
  return static_cast<size_t>(std::find(nodes_.begin(), nodes_.end(), node) - nodes_.begin());
}

bool StoreNodes::whole(const Node& node) {
  StoreNode* store = running(number_of(node.id));
  if (!store) return false;
  const auto& groups = store->server().replica().groups();
  return std::none_of(groups.begin(), groups.end(),
                      [](const auto& each) { return each.second->raft().damaged(); });
}

Node* StoreNodes::filled(uint64_t random) {
  for (size_t i = 0; i < nodes_.size(); ++i) {
    const size_t number = (random + i) % nodes_.size();
    StoreNode* store = running(number);
    if (!store) continue;
    for (const auto& [id, group] : store->server().replica().groups()) {
      if (group->raft().syncing()) return &node(number);
    }
  }
  return nullptr;
}

std::optional<std::pair<uint32_t, uint32_t>> StoreNodes::filling() {
  for (size_t number = 0; number < nodes_.size(); ++number) {
    for (size_t index = 0; index < copysets_.size(); ++index) {
      replica::ReplicaGroup* group = replica(number, index);
      if (!group || !group->raft().syncing()) continue;
      const raft::Config& config = group->raft().config();
      if (raft::is_voter(config, store_id(number)) && raft::voters_in(config) < 5) continue;
      if (const StoreId& leader = group->raft().leader(); !leader.is_none())
        return {{nodes_[number_of(leader)], nodes_[number]}};
    }
  }
  return std::nullopt;
}

void StoreNodes::rot(Node& at, Random& random) {
  StoreNode* store = running(number_of(at.id));
  const uint64_t dice = random.below(100);
  if (store && dice < 40) return rot_log(at, *store, random);
  if (store && dice < 75 && rot_sector(at, *store, random)) return;
  const auto layout = geometry(number_of(at.id));
  if (dice < 90)
    at.disk->flip_bit("/store/data", layout.pages_offset, layout.blocks_offset);
  else
    at.disk->flip_bit("/store/data", layout.blocks_offset, layout.bytes);
}

// Not the last appends: only later ones say that they were acknowledged (the watermark).
void StoreNodes::rot_log(Node& at, StoreNode& store, Random& random) {
  const copyset::ServerStatus status = store.server().status(false);
  const uint64_t from = status.wal_start_position, to = status.wal_head_position;
  const uint64_t settled = wal_settled_bytes(plan_);
  if (to <= from + settled) return;
  const uint64_t position = from + random.below(to - from - settled);
  const uint64_t offset = wal::kDataOffset + position % status.wal_capacity_bytes;
  at.disk->flip_bit("/store/wal", offset, offset + kSectorBytes);
}

// What a block of a volume holds now. False: nothing is stored.
bool StoreNodes::rot_sector(Node& at, StoreNode& store, Random& random) {
  std::vector<uint64_t> stored;
  for (size_t index = 0; index < copysets_.size(); ++index) {
    store.server().visit_sectors(
        copyset_id(index), [&](const ChunkKey&, uint32_t, copyset::StoreServer::SectorView view) {
          if (view.data_offset_bytes) stored.push_back(view.data_offset_bytes);
        });
  }
  if (stored.empty()) return false;
  const uint64_t offset = stored[random.below(stored.size())];
  return at.disk->flip_bit("/store/data", offset, offset + kSectorBytes);
}

std::set<std::pair<ChunkKey, uint32_t>> StoreNodes::written_blocks(size_t number, size_t index) {
  std::set<std::pair<ChunkKey, uint32_t>> blocks;
  running(number)->server().visit_sectors(
      copyset_id(index),
      [&](const ChunkKey& chunk, uint32_t sector, copyset::StoreServer::SectorView view) {
        if (view.written) blocks.emplace(chunk, sector / kSectorsPerBlock);
      });
  return blocks;
}

void StoreNodes::wreck(Node& at, Random& random) {
  wrecked_.insert(at.id);
  at.disk->write_back();  // where a start failed: only what is stable can rot
  const auto layout = geometry(number_of(at.id));
  const bool superblocks = random.chance(0.5);
  for (uint32_t copy = 0; copy < 2; ++copy) {
    const uint64_t offset =
        superblocks ? chunkstore::kSuperblockOffsets[copy] : layout.root_offset(copy);
    const uint64_t bytes = superblocks ? chunkstore::kStructBytes : chunkstore::kRootHeaderBytes;
    for (uint64_t at_byte = 0; at_byte < bytes; at_byte += chunkstore::kStructBytes)
      at.disk->flip_bit("/store/data", offset + at_byte,
                        offset + at_byte + chunkstore::kStructBytes);
  }
}

void StoreNodes::watch() {
  for (size_t number = 0; number < nodes_.size(); ++number) {
    if (StoreNode* store = running(number)) look_at(number, *store);
  }
  world_.after(3 * kMillisecond, [this] { watch(); });
}

// A process that is killed takes along what it has counted since.
void StoreNodes::count(size_t number, const copyset::ServerCounters& now) {
  copyset::ServerCounters& before = counted_[number];
  const auto add = [&](const char* name, uint64_t copyset::ServerCounters::*what) {
    verdict_.counts[name] += now.*what - before.*what;
  };
  add("checkpoints", &copyset::ServerCounters::checkpoints);
  add("store_syncs", &copyset::ServerCounters::syncs_finished);
  add("merges", &copyset::ServerCounters::merges);
  add("layer_jobs", &copyset::ServerCounters::layer_jobs);
  add("layer_bytes_moved", &copyset::ServerCounters::layer_bytes_moved);
  add("load_misses", &copyset::ServerCounters::load_misses);
  add("direct_bytes", &copyset::ServerCounters::direct_bytes);
  add("waited_for_log", &copyset::ServerCounters::waited);
  add("waited_for_turn", &copyset::ServerCounters::waited_for_turn);
  before = now;
}

void StoreNodes::look_at(size_t number, StoreNode& store) {
  Node& at = node(number);
  for (const auto& [id, group] : store.server().replica().groups()) {
    checker_.look(at.id, group->raft(), at.lease_time(world_.now_ns()));
    // A leader answers what it has applied.
    if (group->raft().role() == raft::Role::kLeader)
      checker_.acknowledged(id, group->raft().applied());
    if (group->raft().syncing()) store_checker_.filled(at);
  }
  // Now and then, since status() is not cheap; not a number that would always meet the same store.
  if (++looks_ % 31 != 0) return;
  const copyset::ServerStatus status = store.server().status(false);
  const replica::Mark mark = store.server().replica().witness().mark();
  if (plan_.metaserver_witnesses && !mark.is_none()) reported_marks_[number] = mark;
  // Only one store is ever reverted, so the metaservers would admit it (R21).
  if (store.server().replica().witness().awaits_admission())
    store.call([](copyset::StoreServer& server) { server.replica().witness().admit(); });
  count(number, status.counters);
  store_checker_.look(at, store.server(), status);
}

}  // namespace curve::sim
