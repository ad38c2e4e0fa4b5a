#include "native/copyset/store_node.h"

#include <atomic>
#include <future>

#include "native/io/loop_thread.h"
#include "native/io/nvme_device.h"

namespace curve::copyset {

struct StoreNode::State {
  base::BufferPool pool;
  std::unique_ptr<io::LoopThread> thread;
  std::unique_ptr<StoreServer> server;
  io::EventQueue<StoreEvent> events;
  std::string address;
  std::atomic<uint64_t> next_ticket{1};
  bool stopped = false;

  // Blocks for a round of beats, or until the lease ends (R9).
  bool leads(CopysetId copyset) {
    if (stopped || !thread->running()) return false;
    const auto confirmed = std::make_shared<std::promise<bool>>();
    std::future<bool> answer = confirmed->get_future();
    thread->call([=, this] {
      server->replica().confirm_leadership(copyset, [=](bool yes) { confirmed->set_value(yes); });
    });
    return answer.get();
  }
};

StoreNode::StoreNode(std::unique_ptr<State> state) : state_(std::move(state)) {}
StoreNode::~StoreNode() { stop(); }

Outcome StoreNode::format(const StorePaths& paths, const StoreFormat& format) {
  auto loop = io::make_loop();
  if (!loop) return loop.error();
  return StoreServer::format(**loop, paths, format);
}

Result<bool> StoreNode::exists(const StorePaths& paths) {
  auto loop = io::make_loop();
  if (!loop) return loop.error();
  return StoreServer::exists(**loop, paths);
}

Result<std::unique_ptr<StoreNode>> StoreNode::open(const StorePaths& paths,
                                                   const std::string& listen,
                                                   std::span<const std::byte> secret,
                                                   const ServerOptions& options) {
  auto loop = io::make_loop(
      {.nvme_passthrough = io::is_nvme_generic(paths.data) || io::is_nvme_generic(paths.wal)});
  if (!loop) return loop.error();
  auto state = std::make_unique<State>();
  state->thread = std::make_unique<io::LoopThread>(std::move(*loop));
  ServerOptions supervised = options;
  supervised.raft.awaits_tie_pools = true;
  auto server = StoreServer::open(state->thread->loop(), state->pool, paths, secret, supervised);
  if (!server) return server.error();
  state->server = std::move(*server);
  auto bound = state->server->listen({listen});
  if (!bound) return bound.error();
  state->address = bound->text;
  StoreServer::prepare(state->thread->loop(), state->pool);
  State* raw = state.get();
  state->server->on_failure([raw](Code, std::string sentence) {
    raw->events.push({.type = StoreEventType::kStopped, .error = std::move(sentence)});
  });
  state->server->on_misses([raw](std::vector<Miss> misses) {
    raw->events.push({.type = StoreEventType::kMissed, .misses = std::move(misses)});
  });
  state->server->on_ties([raw](std::vector<Tie> ties) {
    raw->events.push({.type = StoreEventType::kTied, .ties = std::move(ties)});
  });
  return std::unique_ptr<StoreNode>(new StoreNode(std::move(state)));
}

void StoreNode::start() {
  state_->thread->call([this] { state_->server->start(); });
  state_->thread->run();
}

void StoreNode::stop() {
  State& state = *state_;
  if (state.stopped) return;
  state.stopped = true;
  if (state.thread->running()) {
    std::mutex mutex;
    std::condition_variable condition;
    bool done = false;
    state.thread->call([&] {
      state.server->stop([&] {
        std::lock_guard lock(mutex);
        done = true;
        condition.notify_one();
      });
    });
    {
      std::unique_lock lock(mutex);
      condition.wait_for(lock, std::chrono::seconds(10), [&] { return done; });
    }
    state.thread->stop_and_join();
  }
  state.thread->loop().abandon();
  state.server.reset();
  state.events.push({.type = StoreEventType::kStopped});
}

int StoreNode::fd() const { return state_->events.fd(); }
std::vector<StoreEvent> StoreNode::poll(size_t max) { return state_->events.take(max); }
const std::string& StoreNode::address() const { return state_->address; }
StoreId StoreNode::store_id() const { return state_->server->store_id(); }
Incarnation StoreNode::incarnation() const { return state_->server->incarnation(); }

StoreId StoreNode::cluster_id() const { return state_->server->cluster_id(); }
bool StoreNode::direct_io() const { return state_->server->direct_io(); }

void StoreNode::set_access(const wire::AccessRules& rules) {
  if (!state_->stopped) state_->thread->call([this, rules] { state_->server->set_access(rules); });
}

wire::Refusals StoreNode::refusals() {
  wire::Refusals out;
  if (state_->stopped || !state_->thread->running()) return out;
  state_->thread->call_and_wait([&] { out = state_->server->refusals(); });
  return out;
}

bool StoreNode::awaits_admission() {
  bool awaits = false;
  if (state_->stopped || !state_->thread->running()) return awaits;
  state_->thread->call_and_wait(
      [&] { awaits = state_->server->replica().witness().awaits_admission(); });
  return awaits;
}

bool StoreNode::went_on() {
  bool did = false;
  if (state_->stopped || !state_->thread->running()) return did;
  state_->thread->call_and_wait([&] { did = state_->server->replica().witness().went_on(); });
  return did;
}

void StoreNode::admit() {
  state_->thread->call([this] { state_->server->replica().witness().admit(); });
}

replica::Mark StoreNode::exchange_marks(const replica::Mark& seen) {
  replica::Mark own;
  if (state_->stopped) return own;
  const auto exchange = [&] {
    replica::Witness& witness = state_->server->replica().witness();
    witness.check(seen, "the metaservers");
    own = witness.mark();
  };
  state_->thread->running() ? state_->thread->call_and_wait(exchange) : exchange();
  return own;
}

void StoreNode::set_peer(const StoreId& store, const std::string& address) {
  state_->thread->call([this, store, address] { state_->server->set_peer(store, {address}); });
}

uint64_t StoreNode::form(std::vector<replica::Genesis> copysets) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([this, ticket, copysets = std::move(copysets)] {
    struct Call {
      size_t left;
      StoreEvent event;
    };
    auto call = std::make_shared<Call>();
    call->left = copysets.size() + 1;
    call->event = {.type = StoreEventType::kFormDone, .ticket = ticket};
    auto answered = [this, call] {
      if (--call->left == 0) state_->events.push(std::move(call->event));
    };
    for (const replica::Genesis& genesis : copysets) {
      state_->server->form(genesis, [call, answered, id = genesis.group](Code code) {
        if (code == Code::kOk) call->event.done.push_back(id);
        answered();
      });
    }
    answered();
  });
  return ticket;
}

uint64_t StoreNode::fence(VolumeId volume, Epoch floor, Epoch ceiling, std::vector<Epoch> revoked,
                          std::vector<CopysetId> copysets, uint64_t version) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this, revoked = std::move(revoked), copysets = std::move(copysets)] {
    state_->server->fence(
        volume, floor, ceiling, revoked, copysets,
        [this, ticket](FenceResult result) {
          state_->events.push({.type = StoreEventType::kFenceDone,
                               .ticket = ticket,
                               .done = std::move(result.applied),
                               .not_leader = std::move(result.not_leader),
                               .no_space = std::move(result.no_space)});
        },
        version);
  });
  return ticket;
}

uint64_t StoreNode::delete_volume(VolumeId volume, std::vector<CopysetId> copysets) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this, copysets = std::move(copysets)] {
    state_->server->delete_volume(volume, copysets, [this, ticket](FenceResult result) {
      state_->events.push({.type = StoreEventType::kDeleteDone,
                           .ticket = ticket,
                           .done = std::move(result.applied),
                           .not_leader = std::move(result.not_leader),
                           .no_space = std::move(result.no_space)});
    });
  });
  return ticket;
}

uint64_t StoreNode::change_ids(const IdOrder& order) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this] {
    state_->server->change_ids(order, [this, ticket](FenceResult result) {
      state_->events.push({.type = StoreEventType::kLayersDone,
                           .ticket = ticket,
                           .done = std::move(result.applied),
                           .not_leader = std::move(result.not_leader),
                           .no_space = std::move(result.no_space),
                           .refused = std::move(result.refused)});
    });
  });
  return ticket;
}

uint64_t StoreNode::enable_features(uint64_t features) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this] {
    state_->server->enable_features(features, [this, ticket](Code code) {
      state_->events.push(
          {.type = StoreEventType::kFeaturesDone, .ticket = ticket, .applied = code == Code::kOk});
    });
  });
  return ticket;
}

uint64_t StoreNode::change_layers(const LayerOrder& order) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this] {
    state_->server->change_layers(order, [this, ticket](FenceResult result) {
      state_->events.push({.type = StoreEventType::kLayersDone,
                           .ticket = ticket,
                           .done = std::move(result.applied),
                           .not_leader = std::move(result.not_leader),
                           .no_space = std::move(result.no_space),
                           .refused = std::move(result.refused),
                           .working = std::move(result.working)});
    });
  });
  return ticket;
}

std::optional<std::vector<LayerName>> StoreNode::layer_names(CopysetId copyset) {
  std::optional<std::vector<LayerName>> out;
  if (!state_->leads(copyset)) return out;
  state_->thread->call_and_wait([&] { out = state_->server->layer_names(copyset); });
  return out;
}

// Runs `step` on the loop until it returns false, or the store stops. Short steps share a turn,
// because waiting for the loop costs more than they do.
void StoreNode::run_in_short_turns(const std::function<bool()>& step) {
  constexpr uint64_t kTurnNs = 200'000;
  for (bool has_more = true; has_more && !state_->stopped && state_->thread->running();) {
    state_->thread->call_and_wait([&] {
      const io::Loop& loop = state_->thread->loop();
      const uint64_t end_ns = loop.precise_now_ns() + kTurnNs;
      has_more = step();
      while (has_more && loop.precise_now_ns() < end_ns) has_more = step();
    });
  }
}

std::vector<std::optional<uint64_t>> StoreNode::freed_blocks(
    const std::vector<std::pair<CopysetId, VolumeId>>& snapshots) {
  std::vector<std::optional<uint64_t>> blocks(snapshots.size());
  size_t next = 0;
  FreedSpace counted;  // of the snapshot `next`
  run_in_short_turns([&] {
    if (next == snapshots.size()) return false;
    const auto [copyset, snapshot] = snapshots[next];
    if (const auto part = state_->server->freed_space(copyset, snapshot, counted.next_chunk)) {
      counted.sectors += part->sectors;
      counted.next_chunk = part->next_chunk;
      if (counted.next_chunk != 0) return true;
      blocks[next] =
          static_cast<uint64_t>(std::max<int64_t>(counted.sectors, 0)) / kSectorsPerBlock;
    }
    counted = {};
    return ++next < snapshots.size();
  });
  return blocks;
}

std::optional<CopysetDescription> StoreNode::describe(CopysetId copyset, uint64_t from_id) {
  std::optional<CopysetDescription> out;
  if (!state_->leads(copyset)) return out;
  state_->thread->call_and_wait([&] { out = state_->server->describe(copyset, from_id); });
  return out;
}

void StoreNode::fail_load_waits(VolumeId base) {
  state_->thread->call([=, this] { state_->server->fail_load_waits(base); });
}

uint64_t StoreNode::transfer(CopysetId copyset, const StoreId& to) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this] {
    const Code code = state_->server->transfer(copyset, to, true);
    StoreEvent event{.type = StoreEventType::kTransferDone, .ticket = ticket};
    event.applied = code == Code::kOk;
    event.leader = state_->server->leader_of(copyset);
    state_->events.push(std::move(event));
  });
  return ticket;
}

uint64_t StoreNode::join(std::vector<CopysetId> copysets, bool again) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([this, ticket, again, copysets = std::move(copysets)] {
    const auto done = [this, ticket](std::vector<CopysetId> joined) {
      state_->events.push(
          {.type = StoreEventType::kFormDone, .ticket = ticket, .done = std::move(joined)});
    };
    state_->server->join(copysets, done, again);
  });
  return ticket;
}

uint64_t StoreNode::change_members(const MemberOrder& order) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this] {
    state_->server->change_members(order, [this, ticket](MemberOutcome outcome) {
      StoreEvent event{.type = StoreEventType::kMembersDone, .ticket = ticket};
      event.error = std::move(outcome.busy);
      event.applied = outcome.applied;
      event.leader = outcome.leader;
      event.config_index = outcome.config_index;
      event.config = outcome.config;
      state_->events.push(std::move(event));
    });
  });
  return ticket;
}

uint64_t StoreNode::remove_replica(CopysetId copyset, Index config_index, Term leader_term) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this] {
    state_->server->remove_replica(
        copyset, {config_index, leader_term}, [this, ticket](bool removed) {
          StoreEvent event{.type = StoreEventType::kRemoveDone, .ticket = ticket};
          event.applied = removed;
          state_->events.push(std::move(event));
        });
  });
  return ticket;
}

uint64_t StoreNode::write_off(const WriteOffOrder& order) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this] {
    state_->events.push({.type = StoreEventType::kWriteOffDone,
                         .ticket = ticket,
                         .write_off = state_->server->write_off(order)});
  });
  return ticket;
}

void StoreNode::set_tie_pools(const std::vector<uint32_t>& pools) {
  state_->thread->call([this, pools] { state_->server->set_tie_pools(pools); });
}

uint64_t StoreNode::break_ties(const std::vector<Tie>& orders) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this] {
    state_->events.push({.type = StoreEventType::kTiesDone,
                         .ticket = ticket,
                         .done = state_->server->break_ties(orders)});
  });
  return ticket;
}

void StoreNode::set_limits(const SyncLimits& limits) {
  state_->thread->call([this, limits] { state_->server->set_limits(limits); });
}

void StoreNode::expect_space(uint64_t duration_ns) {
  state_->thread->call([this, duration_ns] { state_->server->expect_space(duration_ns); });
}

uint64_t StoreNode::access_annex(bool is_write, uint32_t slot, uint64_t offset_bytes,
                                 std::string bytes) {
  const uint64_t ticket = state_->next_ticket++;
  state_->thread->call([=, this, bytes = std::move(bytes)]() mutable {
    const auto done = [this, ticket](int32_t result, std::string read) {
      state_->events.push({.type = StoreEventType::kAnnexDone,
                           .ticket = ticket,
                           .result = result,
                           .bytes = std::move(read)});
    };
    state_->server->access_annex(is_write, slot, offset_bytes, std::move(bytes), done);
  });
  return ticket;
}

void StoreNode::checkpoint() {
  state_->thread->call([this] { state_->server->checkpoint_now([](Code) {}); });
}

void StoreNode::scrub(uint64_t bytes_per_second) {
  state_->thread->call([=, this] { state_->server->scrub(bytes_per_second); });
}

uint64_t StoreNode::check(const CheckRequest& request) {
  const uint64_t ticket = state_->next_ticket++;
  CheckRequest mine = request;
  mine.ticket = ticket;
  state_->thread->call([=, this] {
    state_->server->check_volume(mine, [this, ticket](CheckReport report) {
      state_->events.push(
          {.type = StoreEventType::kCheckDone, .ticket = ticket, .report = std::move(report)});
    });
  });
  return ticket;
}

void StoreNode::cancel(uint64_t ticket) {
  state_->thread->call([=, this] { state_->server->cancel(ticket); });
}

uint64_t StoreNode::trace(const TraceRequest& request) {
  const uint64_t ticket = state_->next_ticket++;
  TraceRequest mine = request;
  mine.ticket = ticket;
  state_->thread->call([=, this] {
    state_->server->trace(mine, [this, ticket](TraceReport report) {
      state_->events.push(
          {.type = StoreEventType::kTraceDone, .ticket = ticket, .trace = std::move(report)});
    });
  });
  return ticket;
}

ServerStatus StoreNode::status(bool with_copysets) {
  ServerStatus out;
  if (state_->stopped) return out;
  if (!state_->thread->running()) return state_->server->status(with_copysets);
  state_->thread->call_and_wait([&] { out = state_->server->status(with_copysets); });
  return out;
}

uint64_t StoreNode::open_headroom(VolumeId volume, uint64_t duration_ns, bool automatic) {
  uint64_t out = 0;
  if (state_->stopped || !state_->thread->running()) return out;
  state_->thread->call_and_wait(
      [&] { out = state_->server->open_headroom(volume, duration_ns, automatic); });
  return out;
}

IoCounters StoreNode::take_io_counters(ByCopyset by) {
  IoCounters out;
  if (state_->stopped || !state_->thread->running()) return out;
  state_->thread->call_and_wait([&] { out = state_->server->take_io_counters(by); });
  return out;
}

std::vector<uint64_t> StoreNode::mapped_blocks(const std::vector<VolumeId>& volumes) {
  std::vector<uint64_t> blocks(volumes.size());
  size_t next = 0;
  run_in_short_turns([&] {
    if (next == volumes.size()) return false;
    blocks[next] = state_->server->mapped_blocks(volumes[next], true);
    return ++next < volumes.size();
  });
  return blocks;
}

bool StoreNode::count_space(CopysetId copyset, SpaceCensus& census) {
  bool is_here = false;
  if (state_->stopped || !state_->thread->running()) return is_here;
  state_->thread->call_and_wait([&] { is_here = state_->server->count_space(copyset, census); });
  return is_here;
}

}  // namespace curve::copyset
