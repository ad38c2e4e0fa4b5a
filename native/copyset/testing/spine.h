// For tests: three chunkservers (or four) and a client on one event loop over loopback, with real
// files and sockets.
#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "native/chunkstore/layout.h"
#include "native/client/volume_client.h"
#include "native/copyset/store_server.h"

namespace curve::copyset {

inline constexpr uint32_t kPool = 1, kCopysets = 8;
inline constexpr uint64_t kMiB = 1u << 20;
inline constexpr int kServersMax = 4;
// Sanitizers on a machine that has other things to do: everything takes longer.
#ifdef CURVE_SANITIZED
inline constexpr uint64_t kSlower = 5;
#else
inline constexpr uint64_t kSlower = 1;
#endif
inline constexpr uint64_t kGiveUpNs = kSlower * 30'000'000'000;

inline std::vector<std::byte> pattern(size_t bytes, uint32_t seed) {
  std::vector<std::byte> out(bytes);
  for (size_t at = 0; at < bytes; at += 8) {
    const uint64_t word = mix64(seed * 1000003ull + at / 8);
    std::memcpy(&out[at], &word, std::min(sizeof word, bytes - at));
  }
  return out;
}

struct Spine : testing::Test {
  void SetUp() override {
    directory =
        std::filesystem::temp_directory_path() / ("curve-spine-" + std::to_string(getpid()));
    std::filesystem::remove_all(directory);
    auto made = make_loop();
    ASSERT_TRUE(made.ok()) << made.error().message;
    loop = std::move(*made);
    secret.assign(32, std::byte{7});
    timer.owner = this;
    if (has_real_disks()) {
      options.raft.lease_ns *= kSlower;  // no sanitizer slows a simulated clock
      // The machine's disk may stall, and a store that hands over then leads again only after a
      // minute. Silent devices are tested on simulated machines.
      options.device_silent_ns = kGiveUpNs;
    }
    options.checksum_copy = true;
    if (!has_real_disks()) options.checksum_cache_bytes = 256;  // nearly every page is fetched
    format();
    start_servers();
  }

  virtual bool has_real_disks() const { return true; }
  virtual Result<std::unique_ptr<io::Loop>> make_loop() { return io::make_loop(); }
  virtual io::Loop& loop_of(int) { return *loop; }  // of a server; the client's is `loop`

  void format() {
    for (int i = 0; i < kServersMax; ++i) {
      StoreFormat format;
      format.store.bytes.fill(static_cast<uint8_t>(i + 1));
      format.cluster.bytes.fill(9);
      format.data_bytes = data_bytes[i];
      format.wal_bytes = wal_bytes;
      format.reserve_percent = reserve_percent;
      format.fixed_map = fixed_map;
      const std::string path = directory / std::to_string(i);
      std::filesystem::create_directories(path);
      auto formatted = StoreServer::format(loop_of(i), StorePaths::in(path), format);
      ASSERT_TRUE(formatted.ok()) << formatted.error().message;
    }
  }

  void start_servers() {
    for (int i = 0; i < count; ++i) open_server(i);
    for (int i = 0; i < count; ++i) introduce(i);
  }

  void open_server(int i) {
    {
      auto opened = StoreServer::open(
          loop_of(i), pool, StorePaths::in(directory / std::to_string(i)), secret, options);
      ASSERT_TRUE(opened.ok()) << opened.error().message;
      servers[i] = std::move(*opened);
      // Where it was before, for who knows it there.
      const bool known = !addresses[i].text.empty();
      auto bound = servers[i]->listen(known ? addresses[i] : io::Address{"127.0.0.1:0"});
      ASSERT_TRUE(bound.ok()) << bound.error().message;
      addresses[i] = *bound;
    }
  }

  // Everybody learns of everybody's address; the server starts.
  void introduce(int i) {
    for (int k = 0; k < kServersMax; ++k) {
      if (!servers[k] || k == i) continue;
      servers[i]->set_peer(servers[k]->store_id(), addresses[k]);
      servers[k]->set_peer(servers[i]->store_id(), addresses[i]);
    }
    servers[i]->start();
  }

  void stop_server(int i) {
    bool stopped = false;
    run_until([&] { servers[i]->stop([&] { stopped = true; }); }, [&] { return stopped; });
    servers[i].reset();
  }

  void checkpoint(int i) {
    Code code = Code::kBusy;
    run_until([&] { servers[i]->checkpoint_now([&](Code result) { code = result; }); },
              [&] { return code != Code::kBusy; });
    EXPECT_EQ(code, Code::kOk);
  }
  void checkpoint_all() {
    for (int i = 0; i < kServersMax; ++i) {
      if (servers[i]) checkpoint(i);
    }
  }

  using Contents = std::map<std::tuple<CopysetId, ChunkKey, uint32_t>, uint32_t>;
  Contents contents(int i) {
    Contents out;
    for (uint32_t c = 0; c < kCopysets; ++c) {
      const CopysetId id = base::copyset_id(kPool, c);
      servers[i]->visit_sectors(
          id, [&](const ChunkKey& chunk, uint32_t sector, StoreServer::SectorView view) {
            out[{id, chunk, sector}] = view.crc;
          });
    }
    return out;
  }

  bool in_step() {
    std::map<CopysetId, Index> applied;
    for (auto& server : servers) {
      if (!server) continue;
      for (const CopysetStatus& status : server->status(true).copysets) {
        if (status.syncing || status.applied != status.last) return false;
        if (server->has_lost_pages(status.copyset)) return false;
        auto [it, fresh] = applied.emplace(status.copyset, status.applied);
        if (!fresh && it->second != status.applied) return false;
      }
    }
    return true;
  }

  void TearDown() override {
    if (client) close_client();
    stop_servers();
    loop.reset();
    std::filesystem::remove_all(directory);
  }

  void close_client() {
    run_until([&] { client->close([this] { client_closed = true; }); },
              [&] { return client_closed; });
    client.reset();
    client_closed = false;
  }

  // Offsets in a file of a store.
  std::vector<int64_t> places(int i, const std::string& file, std::span<const std::byte> sector) {
    const int fd = ::open((directory / std::to_string(i) / file).c_str(), O_RDONLY | O_CLOEXEC);
    std::vector<std::byte> part(4u << 20);
    std::vector<int64_t> found;
    for (off_t at = 0;;) {
      const ssize_t got = ::pread(fd, part.data(), part.size(), at);
      if (got <= 0) break;
      for (ssize_t k = 0; k + static_cast<ssize_t>(kSectorBytes) <= got; k += kSectorBytes)
        if (std::memcmp(part.data() + k, sector.data(), kSectorBytes) == 0) found.push_back(at + k);
      at += got;
    }
    ::close(fd);
    return found;
  }
  // A bit of that byte.
  void flip(int i, const std::string& file, int64_t offset) {
    const int fd = ::open((directory / std::to_string(i) / file).c_str(), O_RDWR | O_CLOEXEC);
    std::byte byte{};
    EXPECT_EQ(::pread(fd, &byte, 1, offset), 1);
    byte ^= std::byte{4};
    EXPECT_EQ(::pwrite(fd, &byte, 1, offset), 1);
    EXPECT_EQ(::fsync(fd), 0);
    ::close(fd);
  }

  // The chunk store of a stopped server.
  void change_store(int i, const std::function<void(chunkstore::ChunkStore&)>& change) {
    auto opened =
        chunkstore::ChunkStore::open(loop_of(i), pool, directory / std::to_string(i) / "data");
    ASSERT_TRUE(opened.ok()) << opened.error().message;
    change(**opened);
    std::vector<chunkstore::GroupBlob> blobs((*opened)->group_blobs().begin(),
                                             (*opened)->group_blobs().end());
    bool done = false;
    io::Op op;
    op.owner = &done;
    op.done = [](io::Op* each) { *static_cast<bool*>(each->owner) = true; };
    run_until([&] { (*opened)->checkpoint(&op, blobs); }, [&] { return done; });
    EXPECT_EQ(op.result, 0);
  }

  // If the sector is a root's header, it becomes one of release 0.5.0, which names no lost page.
  static void erase_ids_in(std::byte* sector) {
    auto* root = reinterpret_cast<chunkstore::RootHeader*>(sector);
    if (!root || root->magic != chunkstore::kRootMagic) return;
    root->has_ids = 0;
    root->ids = {};
    root->crc = chunkstore::seal_of(*root);
  }

  // Every page of the map that the store has on its disk, and their ids.
  void damage_pages(int i) {
    const int fd = ::open((directory / std::to_string(i) / "data").c_str(), O_RDWR | O_CLOEXEC);
    std::vector<std::byte> head(8u << 20);
    ASSERT_EQ(::pread(fd, head.data(), head.size(), 0), static_cast<ssize_t>(head.size()));
    int flipped = 0;
    for (size_t at = 0; at < head.size(); at += 4096) {
      erase_ids_in(head.data() + at);
      if (std::memcmp(head.data() + at, "CPG1", 4) != 0) continue;
      head[at + 900] ^= std::byte{1};
      ++flipped;
    }
    ASSERT_EQ(::pwrite(fd, head.data(), head.size(), 0), static_cast<ssize_t>(head.size()));
    ::fsync(fd);
    ::close(fd);
    EXPECT_GT(flipped, 0);
  }

  // All servers and the client.
  void restart(VolumeId volume, Epoch epoch) {
    close_client();
    stop_servers();
    start_servers();
    open_client(volume, epoch);
  }

  void stop_servers() {
    int stopped = 0, running = 0;
    for (auto& server : servers) running += server != nullptr;
    run_until(
        [&] {
          for (auto& server : servers) {
            if (server) server->stop([&] { ++stopped; });
          }
        },
        [&] { return stopped == running; });
    for (auto& server : servers) server.reset();
  }

  // Runs `first` on the loop, then turns until `end` holds.
  void run_until(std::function<void()> first, std::function<bool()> end,
                 const char* file = __builtin_FILE(), int line = __builtin_LINE()) {
    begin = std::move(first);
    ended = std::move(end);
    give_up_ns = 0;
    timer.fire = [](io::Timer* each) {
      Spine* self = static_cast<Spine*>(each->owner);
      if (self->begin) {
        self->give_up_ns = self->loop->now_ns() + kGiveUpNs;
        auto once = std::move(self->begin);
        self->begin = nullptr;
        once();
      }
      self->has_ended = self->ended();  // once: it may not hold any more a moment later
      if (self->has_ended || self->loop->now_ns() > self->give_up_ns) return self->loop->stop();
      self->loop->arm(each, self->loop->now_ns() + 1'000'000);
    };
    loop->arm(&timer, loop->now_ns());
    loop->run();
    EXPECT_TRUE(has_ended) << "gave up waiting at " << file << ":" << line;
  }

  // Of a copyset: the first stores. 0: the test forms it.
  virtual int members_of(uint32_t) const { return replicas; }

  void form(bool again = false) {
    int formed = 0, wanted = 0;
    run_until(
        [&] {
          for (uint32_t c = 0; c < kCopysets; ++c) {
            const int members = members_of(c);
            if (members == 0) continue;
            replica::Genesis genesis;
            genesis.group = base::copyset_id(kPool, c);
            genesis.damaged = again;
            genesis.config.count = static_cast<uint8_t>(members);
            for (int i = 0; i < members; ++i)
              genesis.config.members[i].store = servers[i]->store_id();
            genesis.config.preferred = servers[static_cast<int>(c) % members]->store_id();
            for (int i = 0; i < members; ++i) {
              servers[i]->form(genesis, [&](Code code) { formed += code == Code::kOk; });
            }
            wanted += members;
          }
        },
        [&] { return formed == wanted && leaders() == kCopysets; });
  }

  std::vector<CopysetId> join(int i, std::vector<CopysetId> copysets) {
    bool answered = false;
    std::vector<CopysetId> joined;
    run_until(
        [&] {
          servers[i]->join(copysets, [&](std::vector<CopysetId> here) {
            joined = std::move(here);
            answered = true;
          });
        },
        [&] { return answered; });
    return joined;
  }

  bool remove(int i, CopysetId copyset, const CommittedConfig& without) {
    std::optional<bool> removed;
    run_until([&] { servers[i]->remove_replica(copyset, without, [&](bool ok) { removed = ok; }); },
              [&] { return removed.has_value(); });
    return removed.value_or(false);
  }

  MemberOutcome order(int at, const MemberOrder& wanted) {
    std::optional<MemberOutcome> outcome;
    run_until([&] { servers[at]->change_members(wanted, [&](auto got) { outcome = got; }); },
              [&] { return outcome.has_value(); });
    return outcome.value_or(MemberOutcome{});
  }

  uint32_t leaders() {
    uint32_t leading = 0;
    for (auto& server : servers) {
      if (!server) continue;
      for (const CopysetStatus& status : server->status(true).copysets)
        leading += status.role == raft::Role::kLeader;
    }
    return leading;
  }

  int leader_of(CopysetId id) {
    for (int i = 0; i < 3; ++i) {
      if (!servers[i]) continue;
      for (const CopysetStatus& status : servers[i]->status(true).copysets)
        if (status.copyset == id && status.role == raft::Role::kLeader) return i;
    }
    return -1;
  }
  ServerCounters counters(int i) { return servers[i]->status(false).counters; }

  void fence(VolumeId volume, Epoch epoch) {
    ask_everywhere([&](StoreServer& server, auto& copysets, auto done) {
      server.fence(volume, epoch, epoch, {}, copysets, std::move(done));
    });
  }
  void delete_volume(VolumeId volume) {
    ask_everywhere([&](StoreServer& server, auto& copysets, auto done) {
      server.delete_volume(volume, copysets, std::move(done));
    });
  }
  // Where somebody leads; asked again where nobody does just then.
  void ask_everywhere(const std::function<void(StoreServer&, const std::vector<CopysetId>&,
                                               std::function<void(FenceResult)>)>& ask) {
    std::set<CopysetId> left;
    for (uint32_t c = 0; c < kCopysets; ++c) left.insert(base::copyset_id(kPool, c));
    for (int round = 0; round < 100 && !left.empty(); ++round) {
      int answers = 0, asked = 0;
      const std::vector<CopysetId> wanted(left.begin(), left.end());
      run_until(
          [&] {
            for (auto& server : servers) {
              if (!server) continue;
              ++asked;
              ask(*server, wanted, [&](FenceResult result) {
                for (const CopysetId id : result.applied) left.erase(id);
                ++answers;
              });
            }
          },
          [&] { return answers == asked; });
      if (!left.empty()) run_until([] {}, [&] { return leaders() >= kCopysets; });
    }
    EXPECT_TRUE(left.empty());
  }

  void open_client(VolumeId volume, Epoch epoch) {
    client::VolumeMap map;
    map.version = 1;
    map.volume = volume;
    map.placement_id = placement_id != 0 ? placement_id : volume;
    map.size_bytes = volume_bytes;
    map.epoch = epoch;
    map.exclusive = exclusive;
    map.layout = layout;
    map.pool = kPool;
    std::vector<uint16_t> everybody;
    for (int i = 0; i < count; ++i) {
      map.stores.push_back({servers[i]->store_id(), addresses[i], i != near_store});
      everybody.push_back(static_cast<uint16_t>(i));
    }
    for (uint32_t c = 0; c < kCopysets; ++c)
      map.copysets.push_back({everybody, static_cast<uint8_t>(c % replicas)});
    client = client::VolumeClient::open(*loop, pool, map, secret, client_options);
  }
  // Tests put large payloads into the WAL by not aligning them.
  client::ClientOptions client_options{.splits_at_blocks = false};

  Code io(client::IoType type, uint64_t offset, std::span<std::byte> bytes, uint64_t length = 0) {
    iovec iov{bytes.data(), bytes.size()};
    client::IoRequest request;
    request.type = type;
    request.offset_bytes = offset;
    request.bytes = length ? length : bytes.size();
    if (!bytes.empty()) request.iov = {&iov, 1};
    bool done = false;
    request.owner = &done;
    request.done = [](client::IoRequest* each) { *static_cast<bool*>(each->owner) = true; };
    run_until([&] { client->submit(&request); }, [&] { return done; });
    return request.code;
  }

  // Writes `count` pieces of 1 MiB, and 512 bytes into each of them (R14), all at once, and reads
  // them.
  void flood(size_t count) {
    struct Write : client::IoRequest {
      std::vector<std::byte> data;
      iovec part{};
    };
    std::vector<std::unique_ptr<Write>> writes;
    size_t left = 2 * count;
    auto add = [&](uint64_t offset, size_t bytes, uint32_t seed) {
      Write& write = *writes.emplace_back(std::make_unique<Write>());
      write.type = client::IoType::kWrite;
      write.data = pattern(bytes, seed);
      write.part = {write.data.data(), bytes};
      write.iov = {&write.part, 1};
      write.offset_bytes = offset;
      write.bytes = bytes;
      write.owner = &left;
      write.done = [](client::IoRequest* each) { --*static_cast<size_t*>(each->owner); };
    };
    for (uint32_t i = 0; i < count; ++i) add(i * (2ull << 20) + (1u << 20) + 512, 512, 1000 + i);
    for (uint32_t i = 0; i < count; ++i) add(i * (2ull << 20), 1u << 20, i);
    run_until(
        [&] {
          for (auto& write : writes) client->submit(write.get());
        },
        [&] { return left == 0; });
    if (left != 0) abort();  // they are still under way, and this is where they live
    for (auto& write : writes) {
      ASSERT_EQ(write->code, Code::kOk);
      std::vector<std::byte> got(write->bytes);
      ASSERT_EQ(io(client::IoType::kRead, write->offset_bytes, got), Code::kOk);
      EXPECT_TRUE(got == write->data) << "at " << write->offset_bytes;
    }
  }

  // Shows why requests may wait: the space of each store, and the logs of its replicas.
  void print_stores() {
    for (const auto& server : servers) {
      if (!server) continue;
      const ServerStatus store = server->status(true);
      std::cerr << "store " << store.store.text() << ": full " << store.full << ", free "
                << store.blocks_free << ", reserved " << store.blocks_reserved << ", pending "
                << store.blocks_pending_free << "\n";
      for (const CopysetStatus& each : store.copysets) {
        std::cerr << "  copyset " << each.copyset << ": leads "
                  << (each.role == raft::Role::kLeader) << ", syncing " << each.syncing << ", term "
                  << each.term << ", last " << each.last << ", commit " << each.commit << "\n";
      }
    }
  }

  // Writes so many pieces at once, `step` apart; returns how many found no space. Every one ends.
  size_t write_at_once(size_t count, size_t bytes, uint64_t from, uint64_t step) {
    struct Write : client::IoRequest {
      iovec part{};
    };
    auto data = pattern(bytes, 4);
    std::vector<std::unique_ptr<Write>> writes;
    size_t left = count, full = 0;
    for (size_t i = 0; i < count; ++i) {
      Write& write = *writes.emplace_back(std::make_unique<Write>());
      write.type = client::IoType::kWrite;
      write.part = {data.data(), bytes};
      write.iov = {&write.part, 1};
      write.offset_bytes = from + i * step;
      write.bytes = bytes;
      write.owner = &left;
      write.done = [](client::IoRequest* each) { --*static_cast<size_t*>(each->owner); };
    }
    run_until(
        [&] {
          for (auto& write : writes) client->submit(write.get());
        },
        [&] { return left == 0; });
    if (left != 0) print_stores();
    if (left != 0) abort();  // they are still under way, and this is where they live
    for (auto& write : writes) {
      EXPECT_TRUE(write->code == Code::kOk || write->code == Code::kNoSpace)
          << code_name(write->code);
      full += write->code == Code::kNoSpace;
    }
    return full;
  }

  uint64_t sum(uint64_t ServerCounters::*counter) {
    uint64_t total = 0;
    for (auto& server : servers) total += server ? server->status(false).counters.*counter : 0;
    return total;
  }

  ServerOptions options;
  uint64_t data_bytes[kServersMax] = {256u << 20, 256u << 20, 256u << 20, 256u << 20};
  uint64_t wal_bytes = 64u << 20;
  uint64_t volume_bytes = 1ull << 30;
  uint64_t placement_id = 0;  // 0: the volume's id
  base::Layout layout;
  uint32_t reserve_percent = 2;
  bool fixed_map = false;
  std::filesystem::path directory;
  base::BufferPool pool;
  std::unique_ptr<io::Loop> loop;
  std::vector<std::byte> secret;
  int count = 3;     // servers that start_servers() starts
  int replicas = 3;  // genesis names so many, the first
  std::unique_ptr<StoreServer> servers[kServersMax];
  io::Address addresses[kServersMax];
  std::unique_ptr<client::VolumeClient> client;
  bool exclusive = true;
  int near_store = -1;  // it is nearer to the client than the others
  bool client_closed = false;
  io::Timer timer;
  std::function<void()> begin;
  std::function<bool()> ended;
  bool has_ended = false;
  uint64_t give_up_ns = 0;
};

}  // namespace curve::copyset
