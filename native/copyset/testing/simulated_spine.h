// For tests: the spine on simulated machines, a store and its disk on each. How fast they are, and
// what they do wrong, is the test's to say and not the machine's. Like all of native/sim it is the
// same run each time.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

#include "native/copyset/testing/spine.h"
#include "native/sim/disk.h"
#include "native/sim/world.h"

namespace curve::copyset {

using sim::kMillisecond;
using sim::kSecond;

// Content for a load whose test compares no data. A simulated disk keeps it in little memory.
inline std::vector<std::byte> filler(size_t bytes) { return std::vector(bytes, std::byte{0x5a}); }

struct SimulatedSpine : Spine {
  bool has_real_disks() const override { return false; }
  Result<std::unique_ptr<io::Loop>> make_loop() override {
    sim::WorldOptions even;
    even.disk.slow_op_chance = even.network.slow_segment_chance = even.slow_turn_chance = 0;
    world = std::make_unique<sim::World>(1, even);
    for (int i = 0; i < kServersMax; ++i) start_loop(i, add_loop());
    return add_loop();
  }
  void start_loop(int i, std::unique_ptr<io::Loop> made) {
    loops[i] = std::move(made);
    ticks[i].owner = loops[i].get();
    // A test calls servers from the client's loop: their own one has to turn for what that began.
    ticks[i].fire = [](io::Timer* tick) {
      auto* each = static_cast<io::Loop*>(tick->owner);
      each->arm(tick, each->now_ns() + kMillisecond);
    };
    loops[i]->arm(&ticks[i], loops[i]->now_ns());
  }
  std::unique_ptr<io::Loop> add_loop() {
    sim::Node& node = world->add_node("node" + std::to_string(world->node_count()));
    node.state = sim::NodeState::kUp;
    return world->make_loop(node);
  }
  io::Loop& loop_of(int i) override { return *loops[i]; }
  sim::Disk& disk_of(int i) { return *world->node(static_cast<uint32_t>(i)).disk; }
  // What the metaservers do once a store has found that it lacks a mark (R21).
  void admit(int i) {
    replica::Witness& witness = servers[i]->replica().witness();
    run_until([] {}, [&] { return witness.awaits_admission(); });
    witness.admit();
  }
  void TearDown() override {
    Spine::TearDown();
    for (auto& each : loops) each.reset();
  }

  void wait(uint64_t ns) {
    const uint64_t end = world->now_ns() + ns;
    while (world->now_ns() < end) {  // nothing may take kGiveUpNs
      const uint64_t part = std::min(end, world->now_ns() + kGiveUpNs / 2);
      run_until([] {}, [&] { return world->now_ns() >= part; });
    }
  }
  // SIGKILL: nothing ends that was under way. It may be opened again.
  void kill_server(int i) {
    loops[i]->abandon();
    servers[i].reset();
    start_loop(i, world->make_loop(world->node(static_cast<uint32_t>(i))));
  }
  // All of it, or a file of the store.
  void slow_disk(int i, uint64_t for_ns, uint64_t factor, const std::string& file = {}) {
    const std::string path = directory / std::to_string(i) / file;
    disk_of(i).slow_until(world->now_ns() + for_ns, factor, file.empty() ? file : path);
  }
  // A request that goes on while the test does something else; it must outlive the client if nobody
  // answers it.
  struct Io : client::IoRequest {
    std::vector<std::byte> content;
    iovec part{};
    bool ended = false;
  };
  static void prepare(Io& io, client::IoType type, uint64_t offset,
                      std::vector<std::byte> content) {
    io.content = std::move(content);
    io.part = {io.content.data(), io.content.size()};
    io.type = type;
    io.offset_bytes = offset;
    io.bytes = io.content.size();
    io.iov = {&io.part, 1};
    io.ended = false;
    io.done = [](client::IoRequest* each) { static_cast<Io*>(each)->ended = true; };
  }
  void submit(Io& io, client::IoType type, uint64_t offset, std::vector<std::byte> content) {
    prepare(io, type, offset, std::move(content));
    run_until([&] { client->submit(&io); }, [] { return true; });
  }
  // A bit of each copy of that sector in a file of a store; so many there were.
  int damage_all(int i, const std::string& file, std::span<const std::byte> sector) {
    sim::VirtualFile* found = disk_of(i).find(directory / std::to_string(i) / file);
    int copies = 0;
    for (uint64_t page = 0; page < found->page_count(); ++page) {
      std::byte* content = found->page(page);
      if (!content || std::memcmp(content, sector.data(), kSectorBytes) != 0) continue;
      content[77] ^= std::byte{4};
      ++copies;
    }
    return copies;
  }
  // Every page of the map that the store has on its disk, or those of a copyset; so many there
  // were.
  int lose_pages(int i, CopysetId of = 0) {
    sim::VirtualFile* found = disk_of(i).find(directory / std::to_string(i) / "data");
    int lost = 0;
    for (uint64_t page = 0; page < found->page_count(); ++page) {
      std::byte* content = found->page(page);
      if (!content || std::memcmp(content, "CPG1", 4) != 0) continue;
      if (of != 0 && std::memcmp(content + 24, &of, sizeof of) != 0) continue;
      content[900] ^= std::byte{1};
      ++lost;
    }
    return lost;
  }
  // The stopped store's lost pages will need a backfill.
  void erase_page_ids(int i) {
    sim::VirtualFile* found = disk_of(i).find(directory / std::to_string(i) / "data");
    for (uint64_t page = 0; page < found->page_count(); ++page) erase_ids_in(found->page(page));
  }

  std::unique_ptr<sim::World> world;
  std::unique_ptr<io::Loop> loops[kServersMax];
  io::Timer ticks[kServersMax];
};

}  // namespace curve::copyset
