#include "native/export/volume_node.h"

#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <system_error>
#include <utility>

#include "native/base/log.h"
#include "native/export/loop_device.h"
#include "native/export/nvme/target.h"
#include "native/export/ublk_control.h"
#include "native/export/vhost/server.h"
#include "native/io/adopt.h"
#include "native/io/loop_thread.h"

namespace curve::exports {

namespace {

// A request of the control side.
struct ControlIo : base::ListHook {  // in State::running, if it may be disowned
  client::IoRequest request;
  client::VolumeClient* volume = nullptr;
  iovec iov{};
  uint64_t ticket = 0;
  io::EventQueue<Completion>* events = nullptr;  // null: somebody waits
  std::mutex* mutex = nullptr;
  std::condition_variable* condition = nullptr;
  bool* done = nullptr;
  Code* code = nullptr;
};

void control_done(client::IoRequest* request) {
  std::unique_ptr<ControlIo> mine(static_cast<ControlIo*>(request->owner));
  mine->unlink();
  if (mine->events) return mine->events->push({mine->ticket, request->code});
  std::lock_guard lock(*mine->mutex);
  *mine->code = request->code;
  *mine->done = true;
  mine->condition->notify_one();
}

struct UblkDevice {
  std::unique_ptr<UblkExport> queue;
  uint64_t volume = 0;
  uint32_t number = 0;
};

struct VhostExport {
  std::unique_ptr<vhost::Server> server;
  uint64_t volume = 0;
};

// One loop thread with its buffers, its volumes and their exports. Shards share nothing.
struct Shard {
  std::unique_ptr<io::LoopThread> thread;
  base::BufferPool pool;
  std::map<uint64_t, std::unique_ptr<client::VolumeClient>> volumes;  // loop thread only
  std::map<uint64_t, std::unique_ptr<NbdServer>> servers;             // loop thread only
  std::map<uint64_t, std::unique_ptr<FuseExport>> fuses;              // loop thread only
  std::map<uint64_t, std::unique_ptr<NbdDevice>> nbds;                // loop thread only
  std::map<uint64_t, UblkDevice> ublks;                               // loop thread only
  std::map<uint64_t, VhostExport> vhosts;                             // loop thread only
  std::unique_ptr<nvme::Target> target;                               // loop thread only
  base::List<ControlIo> running;  // loop thread only; of submit()
  uint64_t last_id = 0;           // loop thread only
  std::atomic<size_t> volume_count = 0;
  bool fuse_prepared = false, nbd_prepared = false, ublk_prepared = false;  // loop thread only

  // A handle modulo kThreadsMax is the index of its shard.
  uint64_t new_id() { return last_id += VolumeNode::kThreadsMax; }
  void wait(const std::function<void()>& task) const { thread->call_and_wait(task); }
  // Starts something on the loop that calls its argument when it has ended; blocks until then.
  void wait_for(const std::function<void(std::function<void()>)>& task) {
    std::mutex mutex;
    std::condition_variable condition;
    bool done = false;
    thread->call([&] {
      task([&] {
        std::lock_guard lock(mutex);
        done = true;
        condition.notify_one();
      });
    });
    std::unique_lock lock(mutex);
    condition.wait(lock, [&] { return done; });
  }
  client::VolumeClient* find(uint64_t volume) {
    auto it = volumes.find(volume);
    return it == volumes.end() ? nullptr : it->second.get();
  }
  template <class Visit>
  void for_each_device(Visit visit) const {
    for (const auto& [handle, fuse] : fuses) visit(handle, *fuse);
    for (const auto& [handle, nbd] : nbds) visit(handle, *nbd);
    for (const auto& [handle, ublk] : ublks) visit(handle, *ublk.queue);
  }
};

}  // namespace

struct VolumeNode::State {
  std::vector<std::byte> secret;
  io::EventQueue<Completion> events;
  std::array<std::unique_ptr<Shard>, kThreadsMax> shards;  // the first `started` never change
  std::atomic<size_t> started = 0, allowed = 1;
  std::mutex placing;
  bool stopped = false;

  std::span<const std::unique_ptr<Shard>> all() const { return {shards.data(), started}; }
  Shard& first() const { return *shards[0]; }
  Shard& of(uint64_t handle) const { return *shards[handle % kThreadsMax % started]; }
  Outcome start_shard();
  Shard& place_volume();

  // Calls `get` with an export on its loop thread. Returns `answer` if there is no such export.
  template <class Table, class Answer, class Get>
  Answer ask(Table Shard::*table, uint64_t handle, Answer answer, Get get) const {
    Shard& shard = of(handle);
    shard.wait([&] {
      auto it = (shard.*table).find(handle);
      if (it != (shard.*table).end()) answer = std::invoke(get, it->second);
    });
    return answer;
  }

  // Closes an export, and destroys it once its own callback has returned. Blocks until then.
  template <class Table>
  void close_export(Table Shard::*table, uint64_t handle) const {
    Shard& shard = of(handle);
    shard.wait_for([&](std::function<void()> ended) {
      auto it = (shard.*table).find(handle);
      if (it == (shard.*table).end()) return ended();
      it->second->close([&shard, table, handle, ended] {
        shard.thread->call([&shard, table, handle, ended] {
          (shard.*table).erase(handle);
          ended();
        });
      });
    });
  }
};

Outcome VolumeNode::State::start_shard() {
  auto loop = io::make_loop();
  if (!loop) return loop.error();
  auto shard = std::make_unique<Shard>();
  shard->last_id = started;
  shard->thread = std::make_unique<io::LoopThread>(std::move(*loop));
  shard->target = std::make_unique<nvme::Target>(shard->thread->loop(), shard->pool);
  try {
    shard->thread->run();
  } catch (const std::system_error& error) {
    return Error{Code::kIo, std::string("cannot start a thread: ") + error.what() +
                                "; raise the limit of processes (ulimit -u, pids.max)"};
  }
  const std::string name = "curve-io-" + std::to_string(started);
  shard->wait([&] { pthread_setname_np(pthread_self(), name.c_str()); });
  shards[started] = std::move(shard);
  ++started;
  return {};
}

// A thread that cannot be started costs only speed, so the volume then shares a running one.
Shard& VolumeNode::State::place_volume() {
  std::lock_guard lock(placing);
  const auto load = [](const auto& shard) { return shard->volume_count.load(); };
  if (started < allowed && std::ranges::all_of(all(), load)) {
    if (Outcome outcome = start_shard(); !outcome) {
      base::log(base::LogLevel::kWarning, "io_thread_not_started",
                {{"error", outcome.error().message}});
    }
  }
  Shard& shard = **std::ranges::min_element(all(), {}, load);
  ++shard.volume_count;
  return shard;
}

VolumeNode::VolumeNode(std::unique_ptr<State> state) : state_(std::move(state)) {}

VolumeNode::~VolumeNode() { stop(); }

Result<std::unique_ptr<VolumeNode>> VolumeNode::start(std::vector<std::byte> secret) {
  auto state = std::make_unique<State>();
  state->secret = std::move(secret);
  if (Outcome outcome = state->start_shard(); !outcome) return outcome.error();
  return std::unique_ptr<VolumeNode>(new VolumeNode(std::move(state)));
}

void VolumeNode::allow_threads(size_t count) { state_->allowed = std::min(count, kThreadsMax); }

Result<uint64_t> VolumeNode::open_volume(std::span<const std::byte> bytes) {
  auto map = client::decode_volume_map(bytes);
  if (!map) return map.error();
  uint64_t id = 0;
  Shard& shard = state_->place_volume();
  shard.wait([&] {
    id = shard.new_id();
    shard.volumes[id] = client::VolumeClient::open(shard.thread->loop(), shard.pool,
                                                   std::move(*map), state_->secret);
  });
  return id;
}

Outcome VolumeNode::update_map(uint64_t volume, std::span<const std::byte> bytes) {
  auto map = client::decode_volume_map(bytes);
  if (!map) return map.error();
  Shard& shard = state_->of(volume);
  shard.wait([&] {
    client::VolumeClient* open = shard.find(volume);
    if (!open) return;
    open->update_map(std::move(*map));
    shard.target->announce_size(*open);
    for (const auto& [id, each] : shard.vhosts) each.server->announce_size();
  });
  return {};
}

void VolumeNode::lose(uint64_t volume) {
  Shard& shard = state_->of(volume);
  shard.thread->call([&shard, volume] {
    if (auto* open = shard.find(volume)) open->lose();
  });
}

void VolumeNode::close_volume(uint64_t volume) {
  Shard& shard = state_->of(volume);
  shard.wait_for([&](std::function<void()> ended) {
    client::VolumeClient* open = shard.find(volume);
    if (!open) return ended();
    shard.target->deactivate(*open);
    // A guest must not see the errors with which the close ends its requests (R22).
    std::erase_if(shard.vhosts, [&](const auto& each) { return each.second.volume == volume; });
    open->close([&shard, volume, ended] {
      // Not from inside its own callback.
      shard.thread->call([&shard, volume, ended] {
        shard.volumes.erase(volume);
        --shard.volume_count;
        ended();
      });
    });
  });
}

bool VolumeNode::fenced(uint64_t volume) const {
  bool out = false;
  Shard& shard = state_->of(volume);
  shard.wait([&] {
    if (auto* open = shard.find(volume)) out = open->fenced();
  });
  return out;
}

uint64_t VolumeNode::size_bytes(uint64_t volume) const {
  uint64_t out = 0;
  Shard& shard = state_->of(volume);
  shard.wait([&] {
    if (auto* open = shard.find(volume)) out = open->size_bytes();
  });
  return out;
}

client::ClientStats VolumeNode::stats(uint64_t volume) const {
  client::ClientStats out;
  Shard& shard = state_->of(volume);
  shard.wait([&] {
    if (auto* open = shard.find(volume)) out = open->stats();
  });
  return out;
}

std::string VolumeNode::stalls(uint64_t waited_ns_min) const {
  std::string out;
  for (const auto& shard : state_->all()) {
    shard->wait([&] {
      for (const auto& [handle, volume] : shard->volumes) {
        const client::Stall stall = volume->stall();
        if (stall.waited_ns >= waited_ns_min)
          out.append(reinterpret_cast<const char*>(&stall), sizeof stall);
      }
    });
  }
  return out;
}

std::vector<uint64_t> VolumeNode::unsettled_volumes() const {
  std::vector<uint64_t> out;
  for (const auto& shard : state_->all()) {
    shard->wait([&] {
      for (const auto& [handle, volume] : shard->volumes) {
        const client::ClientStats& stats = volume->stats();
        if (volume->fenced() || stats.unanswered != 0 || stats.errors != 0) out.push_back(handle);
      }
    });
  }
  return out;
}

std::vector<uint64_t> VolumeNode::ended_devices() const {
  std::vector<uint64_t> out;
  for (const auto& shard : state_->all()) {
    shard->wait([&] {
      shard->for_each_device([&](uint64_t handle, const auto& device) {
        if (device.ended()) out.push_back(handle);
      });
    });
  }
  return out;
}

std::map<uint64_t, uint64_t> VolumeNode::device_errors() const {
  std::map<uint64_t, uint64_t> out;
  for (const auto& shard : state_->all()) {
    shard->wait([&] {
      shard->for_each_device([&](uint64_t handle, const auto& device) {
        if (const uint64_t errors = device.stats().errors) out[handle] = errors;
      });
    });
  }
  return out;
}

namespace {

void start_io(client::VolumeClient* volume, ControlIo* io, client::IoType type, uint64_t offset,
              uint64_t bytes, void* memory, bool no_unmap, uint64_t changed_since) {
  io->request.type = type;
  io->request.no_unmap = no_unmap;
  io->request.offset_bytes = offset;
  io->request.bytes = bytes;
  io->request.owner = io;
  io->request.done = control_done;
  if (type == client::IoType::kRead || type == client::IoType::kWrite) {
    io->iov = {memory, static_cast<size_t>(bytes)};
    io->request.iov = {&io->iov, 1};
  } else if (client::is_status(type)) {
    io->request.status_bits = static_cast<uint8_t*>(memory);
    io->request.changed_since = changed_since;
  }
  if (!volume) {
    io->request.code = Code::kNotFound;
    return control_done(&io->request);
  }
  volume->submit(&io->request);
}

}  // namespace

void VolumeNode::submit(uint64_t volume, client::IoType type, uint64_t offset, uint64_t bytes,
                        void* memory, bool no_unmap, uint64_t changed_since, uint64_t ticket) {
  auto* io = new ControlIo;
  io->ticket = ticket;
  io->events = &state_->events;
  Shard& shard = state_->of(volume);
  shard.thread->call([=, &shard] {
    io->volume = shard.find(volume);
    shard.running.push_back(io);
    start_io(io->volume, io, type, offset, bytes, memory, no_unmap, changed_since);
  });
}

void VolumeNode::disown(uint64_t ticket) {
  for (const auto& shard : state_->all()) {
    shard->wait([&] {
      ControlIo* io = shard->running.front();
      while (io && io->ticket != ticket) io = shard->running.next(io);
      if (!io) return;  // done already
      io->unlink();
      io->volume->disown(&io->request);
    });
  }
}

Code VolumeNode::submit_and_wait(uint64_t volume, client::IoType type, uint64_t offset,
                                 uint64_t bytes, void* memory, bool no_unmap,
                                 uint64_t changed_since) {
  std::mutex mutex;
  std::condition_variable condition;
  bool done = false;
  Code code = Code::kOk;
  auto* io = new ControlIo;
  io->mutex = &mutex;
  io->condition = &condition;
  io->done = &done;
  io->code = &code;
  Shard& shard = state_->of(volume);
  shard.thread->call([=, &shard] {
    start_io(shard.find(volume), io, type, offset, bytes, memory, no_unmap, changed_since);
  });
  std::unique_lock lock(mutex);
  condition.wait(lock, [&] { return done; });
  return code;
}

int VolumeNode::fd() const { return state_->events.fd(); }
std::vector<Completion> VolumeNode::poll(size_t max) { return state_->events.take(max); }

Result<uint64_t> VolumeNode::nbd_listen(const std::string& address, std::string* bound) {
  Result<uint64_t> out = uint64_t{0};
  Shard& shard = state_->first();
  shard.wait([&] {
    auto server = NbdServer::listen(shard.thread->loop(), shard.pool, {address});
    if (!server) {
      out = server.error();
      return;
    }
    *bound = (*server)->address().text;
    const uint64_t id = shard.new_id();
    shard.servers[id] = std::move(*server);
    out = id;
  });
  return out;
}

Outcome VolumeNode::nbd_add(uint64_t server, const std::string& name,
                            const std::string& description, uint64_t volume, bool read_only) {
  Code code = Code::kNotFound;
  Shard& shard = state_->of(server);
  shard.wait([&] {
    auto it = shard.servers.find(server);
    client::VolumeClient* device = shard.find(volume);
    if (it == shard.servers.end() || !device) return;
    NbdExport what;
    what.name = name;
    what.description = description;
    what.device = device;
    what.read_only = read_only;
    code = it->second->add_export(what);
  });
  if (code == Code::kOk) return {};
  return Error{code, code == Code::kExists ? "an export named " + name + " is there already"
                                           : "no such server or volume"};
}

void VolumeNode::nbd_remove(uint64_t server, const std::string& name) {
  Shard& shard = state_->of(server);
  shard.wait_for([&](std::function<void()> ended) {
    auto it = shard.servers.find(server);
    if (it == shard.servers.end()) return ended();
    it->second->remove_export(name, ended);
  });
}

void VolumeNode::nbd_close(uint64_t server) { state_->close_export(&Shard::servers, server); }

NbdStats VolumeNode::nbd_stats(uint64_t server) const {
  return state_->ask(&Shard::servers, server, NbdStats{}, &NbdServer::stats);
}

// ---- NVMe ----

Result<io::Address> VolumeNode::nvme_listen(const std::string& address, bool knows_all_subsystems) {
  Result<io::Address> out = io::Address{};
  Shard& shard = state_->first();
  shard.wait([&] { out = shard.target->listen({address}, knows_all_subsystems); });
  return out;
}

Outcome VolumeNode::nvme_put(const nvme::SubsystemConfig& config) {
  Outcome out;
  Shard& shard = state_->first();
  shard.wait([&] { out = shard.target->put(config); });
  return out;
}

Outcome VolumeNode::nvme_activate(const std::string& nqn, uint64_t volume) {
  Outcome out = Error{Code::kNotFound, "no such volume"};
  Shard& shard = state_->first();
  shard.wait([&] {
    if (auto* open = shard.find(volume)) out = shard.target->activate(nqn, *open);
  });
  return out;
}

void VolumeNode::nvme_suspend(uint64_t volume) {
  Shard& shard = state_->first();
  shard.wait([&] {
    if (auto* open = shard.find(volume)) shard.target->suspend(*open);
  });
}

void VolumeNode::nvme_deactivate(const std::string& nqn) {
  Shard& shard = state_->first();
  shard.wait([&] { shard.target->deactivate(nqn); });
}

void VolumeNode::nvme_remove(const std::string& nqn) {
  Shard& shard = state_->first();
  shard.wait([&] { shard.target->remove(nqn); });
}

std::vector<nvme::SubsystemStatus> VolumeNode::nvme_status() const {
  std::vector<nvme::SubsystemStatus> out;
  Shard& shard = state_->first();
  shard.wait([&] { out = shard.target->status(); });
  return out;
}

nvme::TargetStats VolumeNode::nvme_stats() const {
  nvme::TargetStats out;
  Shard& shard = state_->first();
  shard.wait([&] { out = shard.target->stats(); });
  return out;
}

// ---- vhost-user ----

Result<uint64_t> VolumeNode::vhost_listen(const std::string& path, uint64_t volume,
                                          const vhost::DiskOptions& options) {
  Result<uint64_t> out = Error{Code::kNotFound, "no such volume"};
  Shard& shard = state_->of(volume);
  shard.wait([&] {
    client::VolumeClient* device = shard.find(volume);
    if (!device) return;
    auto server = vhost::Server::listen(shard.thread->loop(), path, *device, options);
    if (!server) {
      out = server.error();
      return;
    }
    out = shard.new_id();
    shard.vhosts[*out] = {std::move(*server), volume};
  });
  return out;
}

vhost::Stats VolumeNode::vhost_stats(uint64_t server) const {
  return state_->ask(&Shard::vhosts, server, vhost::Stats{},
                     [](auto& each) { return each.server->stats(); });
}

void VolumeNode::vhost_close(uint64_t server) {
  Shard& shard = state_->of(server);
  shard.wait([&] { shard.vhosts.erase(server); });
}

// ---- FUSE ----

Result<uint64_t> VolumeNode::fuse_start(uint64_t volume, const std::string& uuid, bool read_only,
                                        int fd) {
  const bool resumed = fd >= 0;
  if (!resumed) {
    auto opened = open_fuse();
    if (!opened) return opened.error();
    fd = *opened;
  }
  uint64_t id = 0;
  Shard& shard = state_->of(volume);
  shard.wait([&] {
    client::VolumeClient* device = shard.find(volume);
    if (!device) return;
    if (!std::exchange(shard.fuse_prepared, true)) FuseExport::prepare(shard.pool);
    id = shard.new_id();
    shard.fuses[id] = std::make_unique<FuseExport>(
        shard.thread->loop(), shard.pool, fd, loop_file_name(uuid), device, read_only, resumed);
  });
  if (id != 0) return id;
  close(fd);
  return Error{Code::kNotFound, "no such volume"};
}

int VolumeNode::fuse_fd(uint64_t fuse) const {
  return state_->ask(&Shard::fuses, fuse, 0, &FuseExport::fd);
}
bool VolumeNode::fuse_can_resend(uint64_t fuse) const {
  return state_->ask(&Shard::fuses, fuse, false, &FuseExport::can_resend);
}
FuseStats VolumeNode::fuse_stats(uint64_t fuse) const {
  return state_->ask(&Shard::fuses, fuse, FuseStats{}, &FuseExport::stats);
}
void VolumeNode::fuse_grew(uint64_t fuse) {
  state_->ask(&Shard::fuses, fuse, false, [](auto& e) { return e->grew(), true; });
}

Result<uint32_t> VolumeNode::fuse_attach(uint64_t fuse, const std::string& uuid,
                                         const LoopOptions& options) {
  const int fd = fuse_fd(fuse);
  if (fd <= 0) return Error{Code::kNotFound, "no such export"};
  return attach_loop(fd, uuid, options);
}

void VolumeNode::fuse_stop(uint64_t fuse) { state_->close_export(&Shard::fuses, fuse); }

// ---- the kernel's nbd ----

Result<uint64_t> VolumeNode::nbd_serve(uint64_t volume, int fd, bool read_only) {
  uint64_t id = 0;
  Shard& shard = state_->of(volume);
  shard.wait([&] {
    client::VolumeClient* device = shard.find(volume);
    if (!device && volume != 0) return;
    if (!std::exchange(shard.nbd_prepared, true)) NbdDevice::prepare(shard.pool);
    io::Stream* stream = io::adopt_stream(shard.thread->loop(), fd, "kernel");
    id = shard.new_id();
    shard.nbds[id] =
        std::make_unique<NbdDevice>(shard.thread->loop(), shard.pool, stream, device, read_only);
  });
  if (id != 0) return id;
  close(fd);
  return Error{Code::kNotFound, "no such volume"};
}

NbdDeviceStats VolumeNode::nbd_device_stats(uint64_t device) const {
  return state_->ask(&Shard::nbds, device, NbdDeviceStats{}, &NbdDevice::stats);
}

void VolumeNode::nbd_stop(uint64_t device) { state_->close_export(&Shard::nbds, device); }

// ---- ublk ----

Result<uint64_t> VolumeNode::ublk_serve(uint64_t volume, uint32_t number, uint16_t depth) {
  Result<uint64_t> out = Error{Code::kNotFound, "no such volume"};
  Shard& shard = state_->of(volume);
  shard.wait([&] {
    client::VolumeClient* device = shard.find(volume);
    if (!device && volume != 0) return;
    if (!std::exchange(shard.ublk_prepared, true)) UblkExport::prepare(shard.pool, depth);
    auto queue = UblkExport::open(shard.thread->loop(), shard.pool, number, depth, device);
    if (!queue) {
      out = queue.error();
      return;
    }
    out = shard.new_id();
    shard.ublks[*out] = {std::move(*queue), volume, number};
  });
  return out;
}

bool VolumeNode::ublk_ended(uint64_t device) const {
  return state_->ask(&Shard::ublks, device, true, [](auto& d) { return d.queue->ended(); });
}

UblkStats VolumeNode::ublk_stats(uint64_t device) const {
  return state_->ask(&Shard::ublks, device, UblkStats{}, [](auto& d) { return d.queue->stats(); });
}

// Only the driver can end the export's commands. The number cannot pass to another device while the
// export is open. A stop that fails for lack of descriptors or memory is repeated.
void VolumeNode::ublk_end(uint64_t device) {
  uint32_t number = 0;
  Shard& shard = state_->of(device);
  shard.wait([&] {
    auto it = shard.ublks.find(device);
    if (it == shard.ublks.end()) return;
    number = it->second.number;
    it->second.queue->fail_new_requests();
    auto* volume = shard.find(it->second.volume);
    if (volume && it->second.queue->stats().inflight > 0) volume->lose();
  });
  while (!ublk_ended(device)) {
    stop_ublk(number);
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

void VolumeNode::ublk_stop(uint64_t device) {
  ublk_end(device);
  Shard& shard = state_->of(device);
  shard.wait([&] { shard.ublks.erase(device); });
}

void VolumeNode::stop() {
  if (state_->stopped) return;
  state_->stopped = true;
  for (const auto& shard : state_->all()) {
    std::vector<uint64_t> servers, volumes, fuses, nbds, ublks;
    shard->wait([&] {
      for (const auto& [id, fuse] : shard->fuses) fuses.push_back(id);
      for (const auto& [id, nbd] : shard->nbds) nbds.push_back(id);
      for (const auto& [id, ublk] : shard->ublks) ublks.push_back(id);
      for (const auto& [id, server] : shard->servers) servers.push_back(id);
      for (const auto& [id, volume] : shard->volumes) volumes.push_back(id);
    });
    for (uint64_t id : servers) nbd_close(id);
    for (uint64_t id : fuses) fuse_stop(id);
    for (uint64_t id : nbds) nbd_stop(id);
    for (uint64_t id : ublks) ublk_stop(id);
    for (uint64_t id : volumes) close_volume(id);
    shard->wait_for([&](std::function<void()> ended) { shard->target->close(std::move(ended)); });
    shard->thread->stop_and_join();
    shard->thread->loop().abandon();
  }
}

}  // namespace curve::exports
