// See subsystem.h.
#include "native/export/nvme/subsystem.h"

#include <utility>

#include "native/base/mutant.h"

namespace curve::exports::nvme {
namespace {

// A host that changes its address replaces its controller once. Linux connects again every 10 s.
constexpr uint64_t kRivalReplacementsMin = 2, kRecentNs = 60'000'000'000;

}  // namespace

Subsystem::Subsystem(Transport& transport, SubsystemConfig config, Discover discover)
    : loop_(transport.loop),
      config_(std::move(config)),
      discover_(std::move(discover)),
      namespace_(config_, transport.stats),
      announced_bytes_(config_.size_bytes) {}

void Subsystem::configure(SubsystemConfig config) {
  if (config.slot != config_.slot || config.is_multipath() != config_.is_multipath() ||
      config.sector_bytes != config_.sector_bytes)
    disconnect_all();
  config_ = std::move(config);
  close_controllers(
      [&](const Controller& each) { return access_of(each.host().nqn) != each.host().access; },
      "the host's access has been changed or withdrawn");
  announce_size();
}

std::optional<HostAccess> Subsystem::access_of(const std::string& host_nqn) const {
  const auto at = config_.hosts.find(host_nqn);
  if (at == config_.hosts.end() && !config_.any_host) return std::nullopt;
  HostAccess access = at == config_.hosts.end() ? HostAccess() : at->second;
  access.read_only |= config_.read_only;
  return access;
}

SubsystemStatus Subsystem::status() {
  SubsystemStatus status{config_.nqn, namespace_.is_active(), {}, {}, {}};
  for (Controller* each = controllers_.front(); each; each = controllers_.next(each)) {
    if (!each->is_admitted()) continue;
    status.hosts.push_back(each->host().nqn);
    if (const Rivalry rivalry = rivalry_of(*each); rivalry.replacements >= kRivalReplacementsMin)
      status.rivals.push_back({each->host().nqn, each->host().ip, rivalry.other_ip});
    const uint64_t at_ns = each->misdirected_at_ns();
    if (at_ns && !device() && !is_suspended_ && loop_.now_ns() - at_ns < kRecentNs)
      status.misdirected_hosts.push_back(each->host().nqn);
  }
  return status;
}

void Subsystem::set_device(client::BlockDevice* device) {
  if (std::exchange(is_suspended_, false) && !device) disconnect_all();
  if (device == namespace_.device()) return;
  if (namespace_.device() && !CURVE_MUTANT("r12_nvme_controller_outlives_attachment"))
    disconnect_all();
  change_device(device);
}

void Subsystem::suspend() {
  if (!namespace_.device()) return;
  is_suspended_ = true;
  change_device(nullptr);
}

void Subsystem::change_device(client::BlockDevice* device) {
  // The other hosts hold their I/O while this path is inaccessible.
  close_controllers([](const Controller& each) { return each.ignores_ana(); });
  namespace_.set_device(device);
  raise(kAnaChanged);
  announce_size();
}

void Subsystem::announce_size() {
  if (std::exchange(announced_bytes_, namespace_.size_bytes()) != namespace_.size_bytes())
    raise(kNamespaceChanged);
}

void Subsystem::raise(Event event) {
  for (Controller* each = controllers_.front(); each; each = controllers_.next(each))
    each->raise(event);
}

std::shared_ptr<Controller> Subsystem::add_controller(Host host, Connection& admin_queue) {
  static_assert(kConnectionsMax <= kControllersPerSlot, "so there is always a free id");
  uint16_t id = 0;
  do {
    id = config_.slot * kControllersPerSlot + next_controller_index_++ % kControllersPerSlot + 1;
  } while (find_controller(id));
  auto controller = std::make_shared<Controller>(loop_, config_, namespace_, discover_, id,
                                                 std::move(host), admin_queue);
  controllers_.push_back(controller.get());
  return controller;
}

std::shared_ptr<Controller> Subsystem::find_controller(uint16_t id) {
  for (Controller* each = controllers_.front(); each; each = controllers_.next(each)) {
    if (each->id() == id) return each->shared_from_this();
  }
  return nullptr;
}

void Subsystem::admit(Controller& controller, uint32_t keep_alive_ms) {
  const Host& host = controller.host();
  Controller* predecessor = controllers_.front();
  while (predecessor && !(predecessor->is_admitted() && predecessor->host().nqn == host.nqn))
    predecessor = controllers_.next(predecessor);
  if (predecessor && !discover_ && !CURVE_MUTANT("r13_nvme_keeps_old_controller")) {
    std::string problem = host.nqn + " has connected again";
    if (const std::string& other_ip = predecessor->host().ip; other_ip != host.ip) {
      controller.rivalry = {other_ip, rivalry_of(*predecessor).replacements + 1, loop_.now_ns()};
      problem += " from " + host.ip + "; if that is another machine, give it an NQN of its own";
    }
    predecessor->close(problem.c_str());
  }
  controller.admit(keep_alive_ms);
}

Rivalry Subsystem::rivalry_of(const Controller& controller) const {
  const bool is_recent = loop_.now_ns() - controller.rivalry.last_at_ns < kRecentNs;
  return is_recent ? controller.rivalry : Rivalry();
}

void Subsystem::disconnect_all() {
  close_controllers([](const Controller&) { return true; });
}

void Subsystem::close_controllers(const std::function<bool(const Controller&)>& is_meant,
                                  const char* problem) {
  for (Controller *each = controllers_.front(), *next = nullptr; each; each = next) {
    next = controllers_.next(each);
    if (is_meant(*each)) each->close(problem);
  }
}

}  // namespace curve::exports::nvme
