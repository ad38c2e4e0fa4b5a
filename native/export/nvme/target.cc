// See target.h.
#include "native/export/nvme/target.h"

#include <map>
#include <utility>

#include "native/base/log.h"
#include "native/export/nvme/queue.h"

namespace curve::exports::nvme {

struct Target::State final : io::Listener, Queue::Port {
  State(io::Loop& loop, base::BufferPool& pool) : transport(loop, pool) {
    SubsystemConfig config;
    config.nqn = kDiscoveryNqn;
    config.any_host = true;
    discovery = std::make_shared<Subsystem>(
        transport, config, [this](const std::string& host_nqn) { return discover(host_nqn); });
  }

  Transport transport;
  std::map<std::string, std::shared_ptr<Subsystem>> subsystems;  // by NQN
  std::shared_ptr<Subsystem> discovery;
  uint64_t generation = 0;  // of the discovery log
  base::List<Queue> queues;
  bool is_listening = false, knows_all = false;
  std::function<void()> closed;

  void accepted(io::Stream* stream) override {
    if (transport.stats.connections < kConnectionsMax)
      return queues.push_back(new Queue(transport, stream, *this));
    ++transport.stats.refusals;
    base::log(base::LogLevel::kWarning, "nvme_too_many_connections", {{"peer", stream->peer()}});
    stream->close();
  }
  std::shared_ptr<Subsystem> find(const std::string& nqn) override {
    if (nqn == kDiscoveryNqn) return discovery;
    const auto at = subsystems.find(nqn);
    return at != subsystems.end() && at->second->is_offered() ? at->second : nullptr;
  }
  bool knows_all_subsystems() const override { return knows_all; }
  void ended(Queue* queue) override {
    delete queue;
    if (closed && queues.empty()) std::exchange(closed, nullptr)();
  }

  Discovered discover(const std::string& host_nqn) const {
    Discovered found{generation, {}};
    for (const auto& [nqn, subsystem] : subsystems) {
      if (subsystem->is_offered() && subsystem->access_of(host_nqn))
        found.subsystems.push_back(&subsystem->config());
    }
    return found;
  }
  void announce_subsystems() {
    ++generation;
    discovery->raise(kDiscoveryChanged);
  }
  void set_device(Subsystem& subsystem, client::BlockDevice* device) {
    const bool was_offered = subsystem.is_offered();
    subsystem.set_device(device);
    if (subsystem.is_offered() != was_offered) announce_subsystems();
  }
  void stop_listening() {
    if (std::exchange(is_listening, false)) transport.loop.close_listener(this);
  }
};

Target::Target(io::Loop& loop, base::BufferPool& pool)
    : state_(std::make_unique<State>(loop, pool)) {}

Target::~Target() {
  assert(state_->queues.empty() || state_->transport.loop.abandoned());
  while (Queue* queue = state_->queues.front()) delete queue;
  state_->stop_listening();
}

Result<io::Address> Target::listen(const io::Address& address, bool knows_all_subsystems) {
  if (state_->is_listening) return Error{Code::kExists, "the NVMe target is listening already"};
  auto bound = state_->transport.loop.listen(address, state_.get());
  state_->is_listening = bound.ok();
  state_->knows_all = knows_all_subsystems;
  return bound;
}

Outcome Target::put(SubsystemConfig config) {
  if (config.slot >= kSlots) return Error{Code::kInvalid, "the slot of a path is 0 to 14"};
  if (config.sector_bytes != 512 && config.sector_bytes != kSectorBytes)
    return Error{Code::kInvalid, "a sector has 512 or 4096 bytes"};
  std::shared_ptr<Subsystem>& subsystem = state_->subsystems[config.nqn];
  if (subsystem && subsystem->config() == config) return {};
  if (subsystem) {
    subsystem->configure(std::move(config));
  } else {
    subsystem = std::make_shared<Subsystem>(state_->transport, std::move(config));
  }
  state_->announce_subsystems();
  return {};
}

void Target::remove(const std::string& nqn) {
  const auto removed = state_->subsystems.extract(nqn);
  if (!removed) return;
  removed.mapped()->disconnect_all();
  state_->announce_subsystems();
}

Outcome Target::activate(const std::string& nqn, client::BlockDevice& device) {
  const auto at = state_->subsystems.find(nqn);
  if (at == state_->subsystems.end()) return Error{Code::kNotFound, "there is no subsystem " + nqn};
  state_->set_device(*at->second, &device);
  return {};
}

void Target::deactivate(const client::BlockDevice& device) {
  for (const auto& [nqn, subsystem] : state_->subsystems) {
    if (subsystem->device() == &device) state_->set_device(*subsystem, nullptr);
  }
}

void Target::suspend(const client::BlockDevice& device) {
  for (const auto& [nqn, subsystem] : state_->subsystems) {
    if (subsystem->device() == &device) subsystem->suspend();
  }
}

void Target::deactivate(const std::string& nqn) {
  const auto at = state_->subsystems.find(nqn);
  if (at != state_->subsystems.end()) state_->set_device(*at->second, nullptr);
}

void Target::announce_size(const client::BlockDevice& device) {
  for (const auto& [nqn, subsystem] : state_->subsystems) {
    if (subsystem->device() == &device) subsystem->announce_size();
  }
}

std::vector<SubsystemStatus> Target::status() const {
  std::vector<SubsystemStatus> all;
  for (const auto& [nqn, subsystem] : state_->subsystems) all.push_back(subsystem->status());
  return all;
}

TargetStats Target::stats() const { return state_->transport.stats; }

void Target::close(std::function<void()> closed) {
  State& state = *state_;
  state.stop_listening();
  if (state.queues.empty()) return closed();
  state.closed = std::move(closed);
  for (Queue* each = state.queues.front(); each; each = state.queues.next(each)) each->close();
}

}  // namespace curve::exports::nvme
