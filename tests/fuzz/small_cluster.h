// For fuzz targets: one production chunkserver on the simulated world and one connection of a
// client or another store that may send anything. A new world per input, so that an input
// reproduces by itself. Thread: one.
#pragma once

#include <cstring>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "caller.h"
#include "native/base/crc32c.h"
#include "native/base/placement.h"
#include "native/copyset/store_server.h"
#include "native/raft/config.h"
#include "native/sim/disk.h"
#include "native/sim/world.h"
#include "native/wire/codec.h"
#include "native/wire/connection.h"

namespace curve::fuzz {

inline const CopysetId kCopyset = base::copyset_id(1, 0x7a31);  // found in no frame by chance
inline constexpr VolumeId kVolume = 7;
inline constexpr Epoch kEpoch = 3;

// The chunkserver. `refusal` of the world says why it did not start.
struct Store final : sim::Process {
  base::BufferPool pool;
  std::unique_ptr<copyset::StoreServer> server;
};

class SmallCluster {
 public:
  SmallCluster()
      : world_(1), store_node_(world_.add_node("store")), client_node_(world_.add_node("client")) {
    secret_.assign(32, std::byte{7});
  }
  ~SmallCluster() { world_.end(); }

  sim::World& world() { return world_; }
  sim::Node& store_node() { return store_node_; }
  copyset::StoreServer& server() { return *static_cast<Store&>(*store_node_.process).server; }
  Caller& client() { return static_cast<Caller&>(*client_node_.process); }
  const std::string& refusal() const { return refusal_; }
  bool running() const { return store_node_.state == sim::NodeState::kUp; }

  // A new store that holds nothing.
  void start() {
    world_.start(store_node_, [this](io::Loop& loop) {
      copyset::StoreFormat format;
      format.store = id(1);
      format.cluster = id(9);
      format.data_bytes = 32u << 20;
      format.wal_bytes = 24u << 20;  // 8 MiB of it take no proposals
      format.wal_segment_bytes = 1u << 20;
      const Outcome done =
          copyset::StoreServer::format(loop, copyset::StorePaths::in("/store"), format);
      if (!done.ok()) std::abort();
      return boot(loop);
    });
    if (!running()) std::abort();
    store_node_.boot = [this](io::Loop& loop) { return boot(loop); };
  }
  // With one copyset that it leads alone, a volume, and its fence.
  void create() {
    start();
    form(kCopyset, {{id(1), raft::MemberRole::kVoter}});
  }
  // Another one, that it leads or will, with the volume's fence if it does at once.
  void form(CopysetId copyset, std::initializer_list<raft::Member> members) {
    replica::Genesis genesis;
    genesis.group = copyset;
    genesis.config.preferred = id(1);
    for (const raft::Member& member : members)
      genesis.config.members[genesis.config.count++] = member;
    bool formed = false, fenced = false;
    server().form(genesis, [&](Code) { formed = true; });
    const bool alone = raft::voters_in(genesis.config) == 1;
    if (!run([&] { return formed && (!alone || leads(copyset)); })) std::abort();
    if (!alone) return;
    server().fence(kVolume, kEpoch, kEpoch, {}, {copyset},
                   [&](copyset::FenceResult) { fenced = true; });
    if (!run([&] { return fenced; })) std::abort();
  }
  bool run(const std::function<bool()>& until) { return world_.run_until(until, 5 * sim::kSecond); }
  raft::Group* group(CopysetId copyset) {
    replica::ReplicaGroup* found = server().replica().find(copyset);
    return found ? &found->raft() : nullptr;
  }
  bool leads(CopysetId copyset = kCopyset) {
    const raft::Group* raft = group(copyset);
    return raft && raft->role() == raft::Role::kLeader && raft->last_index() > 0 &&
           raft->applied() == raft->last_index();
  }
  Term term(CopysetId copyset = kCopyset) {
    const raft::Group* raft = group(copyset);
    return raft ? raft->term() : 0;
  }

  // For the connections that follow.
  void use_ticket(uint32_t flags) {
    server().set_access({{secret_}, wire::Adoption::kRequired});
    const wire::Claims claims{kVolume, kEpoch, 64, wire::secret_id(secret_), flags};
    ticket_ = {claims, wire::ticket_key(secret_, claims)};
  }
  void connect(wire::PeerRole role = wire::PeerRole::kClient) {
    if (client_node_.state == sim::NodeState::kUp)
      world_.crash(client_node_, sim::CrashKind::kKill);
    const wire::Identity self{role,    id(5),   kCallerIncarnation,
                              secret_, nullptr, ticket_ ? &*ticket_ : nullptr};
    Caller::start(world_, client_node_, self, id(1), {"store:7000"});
    if (!run([&] { return client().open || client().closed; })) std::abort();
  }
  // False when the store has closed the connection.
  bool send(wire::FrameType type, uint64_t tag, std::span<const std::byte> body,
            std::span<const std::byte> payload) {
    return client().send(type, tag, body, payload);
  }
  Code write(uint32_t chunk, uint32_t offset_bytes, uint32_t bytes, int fill,
             CopysetId copyset = kCopyset) {
    const std::vector<std::byte> payload(bytes, static_cast<std::byte>(fill));
    std::vector<uint32_t> crcs;
    for (uint32_t at = 0; at < bytes; at += kSectorBytes)
      crcs.push_back(base::crc32c(std::span(payload).subspan(at, kSectorBytes)));
    return request(wire::FrameType::kWrite, copyset, chunk, offset_bytes, bytes,
                   std::as_bytes(std::span(crcs)), payload);
  }
  Code read(uint32_t chunk, uint32_t offset_bytes, uint32_t bytes) {
    return request(wire::FrameType::kRead, kCopyset, chunk, offset_bytes, bytes, {}, {});
  }

  static StoreId id(uint8_t number) {
    StoreId out;
    out.bytes.fill(number);
    return out;
  }

 private:
  // What a client with manners asks for.
  Code request(wire::FrameType type, CopysetId copyset, uint32_t chunk, uint32_t offset_bytes,
               uint32_t bytes, std::span<const std::byte> crcs,
               std::span<const std::byte> payload) {
    wire::RequestBody request;
    request.volume = kVolume;
    request.epoch = kEpoch;
    request.copyset = copyset;
    request.term = term(copyset);
    request.chunk = chunk;
    request.offset_bytes = offset_bytes;
    request.bytes = bytes;
    const auto head = wire::body_bytes(request);
    std::vector<std::byte> body(head.begin(), head.end());
    body.insert(body.end(), crcs.begin(), crcs.end());
    const size_t answered = client().replies.size();
    send(type, answered + 1, body, payload);
    if (!run([&] { return client().replies.size() > answered; })) std::abort();
    return static_cast<Code>(client().replies.back().code);
  }
  std::unique_ptr<sim::Process> boot(io::Loop& loop) {
    auto store = std::make_unique<Store>();
    copyset::ServerOptions options;
    options.checkpoint_interval_ns = 200 * sim::kMillisecond;
    auto opened = copyset::StoreServer::open(loop, store->pool, copyset::StorePaths::in("/store"),
                                             secret_, options);
    if (!opened) {
      refusal_ = opened.error().message;
      if (refusal_.empty()) std::abort();  // a refusal says why
      return nullptr;
    }
    store->server = std::move(*opened);
    store->server->on_failure([](Code, const std::string&) {});
    if (!store->server->listen({"store:7000"})) std::abort();
    store->server->start();
    return store;
  }

  std::vector<std::byte> secret_;
  std::optional<wire::Ticket> ticket_;
  std::string refusal_;
  sim::World world_;
  sim::Node& store_node_;
  sim::Node& client_node_;
};

}  // namespace curve::fuzz
