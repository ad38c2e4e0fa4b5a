// Scrub and the check of a volume on simulated machines: what a crash left, and who comes back
// late.
#include <algorithm>
#include <optional>

#include "native/base/placement.h"
#include "native/copyset/state/commands.h"
#include "native/copyset/testing/layered_spine.h"

namespace curve::copyset {
namespace {

struct SimulatedScrub : SimulatedSpine {
  static constexpr uint64_t kChunks = 2000;
  // Passes begin when a test says so.
  SimulatedScrub() {
    options.checkpoint_idle_ns = options.checkpoint_interval_ns = 3600 * kSecond;
    volume_bytes = kChunks * kChunkBytes;
    for (uint64_t& bytes : data_bytes) bytes = 2ull << 30;
  }
  void SetUp() override {
    SimulatedSpine::SetUp();
    form();
    fence(5, 1);
    open_client(5, 1);
  }
  void start_again(int i) {
    open_server(i);
    introduce(i);
  }
  // All chunks of one copyset, the first ones with more.
  uint32_t write_chunks(uint32_t larger) {
    auto data = pattern(kSectorBytes, 1), more = pattern(1u << 20, 1);
    uint32_t written = 0;
    for (uint64_t chunk = 0; chunk < kChunks; ++chunk) {
      const auto region = static_cast<uint32_t>(chunk);
      if (base::copyset_id(kPool, base::copyset_index(5, region, kCopysets)) != copyset) continue;
      EXPECT_EQ(io(client::IoType::kWrite, chunk * kChunkBytes, written < larger ? more : data),
                Code::kOk);
      ++written;
    }
    return written;
  }
  // Of the same copyset.
  CheckRequest request() const {
    CheckRequest out;
    out.volume = out.placement_id = 5;
    out.chunks = kChunks;
    out.copysets = kCopysets;
    out.copyset = copyset;
    return out;
  }
  CheckReport check() {
    std::optional<CheckReport> report;
    run_until(
        [&] {
          servers[leader_of(copyset)]->check_volume(
              request(), [&](const CheckReport& result) { report = result; });
        },
        [&] { return report.has_value(); });
    EXPECT_EQ(report->code, Code::kOk);
    return *report;
  }
  bool is_in_place(int i, std::span<const std::byte> sector) {
    sim::VirtualFile* file = disk_of(i).find(directory / std::to_string(i) / "data");
    for (uint64_t page = 0; page < file->page_count(); ++page) {
      const std::byte* content = file->page(page);
      if (content && std::memcmp(content, sector.data(), kSectorBytes) == 0) return true;
    }
    return false;
  }
  // Structures that begin so, in a store's file; so many there were.
  int damage_heads(int i, std::string_view magic) {
    sim::VirtualFile* file = disk_of(i).find(directory / std::to_string(i) / "data");
    int found = 0;
    for (uint64_t page = 0; page < file->page_count(); ++page) {
      std::byte* content = file->page(page);
      if (!content || std::memcmp(content, magic.data(), magic.size()) != 0) continue;
      content[200] ^= std::byte{1};
      ++found;
    }
    return found;
  }
  const CopysetId copyset = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
};

// It applies the entries of a check that ended long ago: nobody waits for what it would read.
TEST_F(SimulatedScrub, WhoComesBackDoesNotReadAllThatWasCheckedMeanwhile) {
  const uint32_t written = write_chunks(0);
  ASSERT_GT(written, 200u);
  run_until([] {}, [&] { return in_step() && leader_of(copyset) >= 0; });
  checkpoint_all();
  const int away = (leader_of(copyset) + 1) % 3;
  stop_server(away);
  EXPECT_EQ(check().chunks, written);
  slow_disk(away, 3600 * kSecond, 100, "data");
  start_again(away);
  size_t reads = 0;
  run_until([] {},
            [&] {
              reads = std::max(reads, disk_of(away).in_flight());
              return in_step();
            });
  EXPECT_LT(reads, 100u);
  slow_disk(away, 0, 1);
  EXPECT_TRUE(check().differences.empty());
}

// A check that is refused by one replica asks again: those who do not refuse read on for nobody.
TEST_F(SimulatedScrub, WhatIsAskedAgainIsReadOnce) {
  write_chunks(4);
  run_until([] {}, [&] { return in_step() && leader_of(copyset) >= 0; });
  checkpoint_all();
  const int leader = leader_of(copyset), refuses = (leader + 1) % 3;
  stop_server(refuses);
  check();
  slow_disk(refuses, 3600 * kSecond, 20'000, "data");
  start_again(refuses);
  run_until([] {}, [&] { return in_step(); });
  slow_disk(leader, 3600 * kSecond, 1000, "data");
  const uint64_t begin_ns = world->now_ns();
  size_t reads = 0;
  bool ended = false;
  run_until([&] { servers[leader]->check_volume(request(), [&](const auto&) { ended = true; }); },
            [&] {
              reads = std::max(reads, disk_of(leader).in_flight());
              return ended || world->now_ns() > begin_ns + 5 * kSecond;
            });
  EXPECT_LT(reads, 20u);
  for (const int slow : {leader, refuses}) slow_disk(slow, 0, 1);
  run_until([] {}, [&] { return ended; });
}

// It gives way to another one, which compares the chunk again although it has compared hundreds of
// empty ones since.
TEST_F(SimulatedScrub, AnOddLeaderThatReadsSlowlyIsBroughtBack) {
  auto data = pattern(1u << 20, 1);
  ASSERT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
  run_until([] {}, [&] { return in_step(); });
  checkpoint_all();
  close_client();
  stop_servers();
  const int odd = static_cast<int>(copyset & 0xffffffff) % 3;  // which is to lead
  change_store(odd, [&](chunkstore::ChunkStore& store) {
    store.clear(copyset, {5, 0}, 3, 0xffff, 1);
  });
  start_servers();
  run_until([] {}, [&] { return in_step() && leader_of(copyset) == odd; });
  slow_disk(odd, 3600 * kSecond, 1000, "data");
  EXPECT_EQ(check().differences.size(), 1u);
  slow_disk(odd, 0, 1);
  run_until([] {}, [&] { return contents(0) == contents(1) && contents(1) == contents(2); });
}

// One follower differs in the copyset's last written chunk, and the other one is not heard.
struct BesideASilentReplica : SimulatedScrub {
  void SetUp() override {
    SimulatedScrub::SetUp();
    written = write_chunks(0);
    run_until([] {}, [&] { return in_step(); });
    checkpoint_all();
    close_client();
    stop_servers();
    while (base::copyset_id(kPool, base::copyset_index(5, last, kCopysets)) != copyset) --last;
    change_store(odd, [&](chunkstore::ChunkStore& store) {
      store.clear(copyset, {5, last}, 0, 0xffff, 1);
    });
    start_servers();
    run_until([] {}, [&] { return in_step() && leader_of(copyset) == leader; });
  }
  void expect_both_told_apart(const StoreId& unheard) {
    std::optional<CheckReport> ended;
    run_until(
        [&] {
          servers[leader]->check_volume(request(), [&](const CheckReport& got) { ended = got; });
        },
        [] { return true; });
    // A comparison waits 60 s for a replica.
    for (int i = 0; i < 100 && !ended; ++i) wait(kSecond);
    slow_disk(silent, 0, 1);
    if (!ended) {
      stop_servers();
      FAIL() << "the check waits for the silent replica again and again";
    }
    const CheckReport& report = *ended;
    EXPECT_EQ(report.code, Code::kOk);
    EXPECT_EQ(report.chunks, written);
    ASSERT_EQ(report.differences.size(), 2u);
    const auto &first = report.differences[0], &second = report.differences[1];
    EXPECT_TRUE(first.missing && first.store == unheard && first.blocks == 0);
    EXPECT_TRUE(!second.missing && second.store == servers[odd]->store_id());
    EXPECT_EQ(second.chunk, last);
    EXPECT_EQ(second.blocks, 1u);
  }
  const int leader = static_cast<int>(copyset & 0xffffffff) % 3;
  const int odd = (leader + 1) % 3, silent = (leader + 2) % 3;
  uint32_t written = 0, last = kChunks - 1;
};

TEST_F(BesideASilentReplica, ThatIsDownADifferenceIsFound) {
  const StoreId unheard = servers[silent]->store_id();
  stop_server(silent);
  expect_both_told_apart(unheard);
}

TEST_F(BesideASilentReplica, ThatLagsADifferenceIsFoundAfterOneWait) {
  slow_disk(silent, 3600 * kSecond, 5'000'000, "data");  // a read takes minutes
  expect_both_told_apart(servers[silent]->store_id());
  kill_server(silent);  // a stop would wait for its reads
  start_again(silent);
}

// R5: a pass writes in place what the log has, and no page has its checksum before the checkpoint.
TEST_F(SimulatedScrub, WhatAPassLeftWhenItWasCutOffIsNoDamage) {
  auto old = pattern(kBlockBytes, 1), newer = pattern(kSectorBytes, 2);
  ASSERT_EQ(io(client::IoType::kWrite, 0, old), Code::kOk);
  run_until([] {}, [&] { return in_step(); });
  checkpoint_all();
  ASSERT_EQ(io(client::IoType::kWrite, 3 * kSectorBytes, newer), Code::kOk);
  run_until([] {}, [&] { return in_step() && leader_of(copyset) >= 0; });
  const int cut_off = (leader_of(copyset) + 1) % 3;
  slow_disk(cut_off, 3600 * kSecond, 100, "data");
  run_until([&] { servers[cut_off]->checkpoint_now([](Code) {}); },
            [&] { return is_in_place(cut_off, newer); });
  kill_server(cut_off);
  slow_disk(cut_off, 0, 1);
  start_again(cut_off);
  run_until([] {}, [&] { return in_step() && leader_of(copyset) >= 0; });
  run_until([&] { servers[cut_off]->scrub(4ull << 30); },
            [&] { return servers[cut_off]->status(false).scrub.passes == 1; });
  EXPECT_EQ(servers[cut_off]->status(false).scrub.blocks_done, 1u);
  EXPECT_EQ(servers[cut_off]->status(false).scrub.damaged_blocks, 0u);
  EXPECT_TRUE(check().differences.empty());
}

// R11: one scrub pass of a leader that differs gives every replica the majority's content.
struct OddLeader : SimulatedScrub {
  // Writes `mebibytes` to each of the copyset's first chunks, and stops the servers.
  void write_and_stop(size_t chunk_count, uint64_t mebibytes = 1) {
    auto data = pattern(1u << 20, 1);
    for (uint32_t chunk = 0; chunks.size() < chunk_count; ++chunk) {
      if (base::copyset_id(kPool, base::copyset_index(5, chunk, kCopysets)) != copyset) continue;
      chunks.push_back({5, chunk});
      for (uint64_t i = 0; i < mebibytes; ++i)
        ASSERT_EQ(io(client::IoType::kWrite, uint64_t{chunk} * kChunkBytes + (i << 20), data),
                  Code::kOk);
    }
    run_until([] {}, [&] { return in_step(); });
    checkpoint_all();
    written = contents(odd);
    close_client();
    stop_servers();
  }
  // The store loses the sectors of `mask` in these blocks of every chunk. Its checksums stay valid.
  void lose(int i, uint16_t first_block, uint16_t blocks = 1, uint16_t mask = 1) {
    change_store(i, [&](chunkstore::ChunkStore& store) {
      for (const ChunkKey& chunk : chunks)
        for (uint16_t block = first_block; block < first_block + blocks; ++block)
          store.clear(copyset, chunk, block, mask, 1);
    });
  }
  void start() {
    start_servers();
    run_until([] {}, [&] { return in_step() && leader_of(copyset) == odd; });
  }
  void scrub_and_wait(uint64_t seconds) {
    run_until([&] { servers[odd]->scrub(8u << 20); }, [] { return true; });
    wait(seconds * kSecond);
  }
  void expect_repaired() {
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(contents(i) == written) << "store " << i;
  }
  Term term() {
    for (const CopysetStatus& status : servers[odd]->status(true).copysets)
      if (status.copyset == copyset) return status.term;
    return 0;
  }
  const int odd = static_cast<int>(copyset & 0xffffffff) % 3;  // the preferred leader
  const int second = (odd + 1) % 3, third = (odd + 2) % 3;
  std::vector<ChunkKey> chunks;
  Contents written;
};

TEST_F(OddLeader, IsRepairedInEveryChunkWithOneHandOverAndLeadsAgain) {
  write_and_stop(6);
  lose(odd, 3);
  start();
  const Term before = term();
  scrub_and_wait(5);
  expect_repaired();
  wait(120 * kSecond);
  EXPECT_EQ(leader_of(copyset), odd);
  EXPECT_EQ(term(), before + 2);
}

TEST_F(OddLeader, IsRepairedInEveryBlockOfAChunk) {
  write_and_stop(1, 16);
  lose(odd, 0, kBlocksPerChunk);
  start();
  scrub_and_wait(20);
  expect_repaired();
}

TEST_F(OddLeader, IsRepairedThoughEachReplicaDiffersSomewhere) {
  write_and_stop(1);
  for (uint16_t i = 0; i < 3; ++i) lose(i, i);
  start();
  scrub_and_wait(5);
  expect_repaired();
}

TEST_F(OddLeader, IsRepairedThoughTheFirstHandOverFails) {
  write_and_stop(1);
  lose(odd, 3);
  start();
  // The follower with the lowest id is tried first. It cannot make its vote durable in time.
  const bool second_first = servers[second]->store_id() < servers[third]->store_id();
  const int slow = second_first ? second : third;
  slow_disk(slow, 3600 * kSecond, 3000);
  scrub_and_wait(10);
  slow_disk(slow, 0, 1);
  expect_repaired();
}

TEST_F(OddLeader, IsRepairedOnceAnAbsentReplicaDecidesTheTie) {
  write_and_stop(1);
  lose(odd, 3);
  start();
  stop_server(third);
  scrub_and_wait(8);
  EXPECT_TRUE(contents(second) == written);
  EXPECT_FALSE(contents(odd) == written);
  start_again(third);
  wait(15 * kSecond);
  expect_repaired();
}

TEST_F(OddLeader, IsRepairedOnlyWhereAMajorityAgrees) {
  write_and_stop(1);
  for (int i = 0; i < 3; ++i) lose(i, 0, 2, static_cast<uint16_t>(1 << i));
  start();
  const Contents expected[] = {contents(0), contents(1), contents(2)};
  stop_servers();
  lose(odd, 3);
  start();
  const Term before = term();
  scrub_and_wait(10);
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(contents(i) == expected[i]) << "store " << i;
  EXPECT_EQ(term(), before + 1);
}

TEST_F(OddLeader, IsReportedByTheCheckThatFindsIt) {
  write_and_stop(6);
  lose(odd, 3);
  start();
  const CheckReport report = check();
  EXPECT_EQ(report.differences.size(), 6u);
  for (const auto& each : report.differences) EXPECT_EQ(each.store, servers[odd]->store_id());
  wait(5 * kSecond);
  expect_repaired();
}

struct OddLeaderThatReturnsSoon : OddLeader {
  OddLeaderThatReturnsSoon() { options.raft.prefer_after_ns = 50 * kMillisecond; }
};

TEST_F(OddLeaderThatReturnsSoon, StopsHandingOverIfNoReplicaCanRepairIt) {
  write_and_stop(1);
  lose(odd, 0, 1, 0xffff);
  const auto data = pattern(1u << 20, 1);
  for (const int i : {second, third})
    ASSERT_GT(damage_all(i, "data", std::span(data).first(kSectorBytes)), 0);
  start();
  const Term before = term();
  scrub_and_wait(100);
  const Term after = term();
  EXPECT_GT(after, before + 2);
  wait(70 * kSecond);
  EXPECT_EQ(term(), after);
  for (const int i : {second, third}) EXPECT_TRUE(contents(i) == written);
}

using OddLeaderWithSnapshot = LayeredSpine;

TEST_F(OddLeaderWithSnapshot, IsRepairedInEachLayerWhileTheClientWrites) {
  start();
  write(0, 1u << 20);
  snapshot(kVolume, 6);
  const LayerId head = serial | kNewLayerBit;
  write(kSectorBytes, kSectorBytes);
  discard(kBlockBytes, kSectorBytes);
  settle();
  const int odd = leader_of(copyset());
  stop_server(odd);
  change_store(odd, [&](chunkstore::ChunkStore& store) {
    EXPECT_TRUE(store.punch(copyset(), {head, 0}, 0, 0x8000, 0));  // hides the snapshot's sector
    store.clear(copyset(), {head, 0}, 1, 1, 0);                    // uncovers one
    store.clear(copyset(), {kVolume, 0}, 2, 1, 0);
  });
  open_server(odd);
  introduce(odd);
  run_until([] {}, [&] { return in_step() && leader_of(copyset()) == odd; });
  run_until([&] { servers[odd]->scrub(8u << 20); }, [] { return true; });
  for (const uint64_t end_ns = world->now_ns() + kSecond; world->now_ns() < end_ns;)
    write(kSectorBytes, kSectorBytes);
  wait(120 * kSecond);
  ASSERT_EQ(leader_of(copyset()), odd);
  expect_all_content();
  EXPECT_TRUE(check(kVolume).differences.empty());
}

struct HourlyScrub : SimulatedScrub {
  HourlyScrub() { options.scrub_interval_ns = 3600 * kSecond; }
};

// R11: when the last pass began is kept by the wall clock, which may have been wrong.
TEST_F(HourlyScrub, GoesOnAfterTheClockWasSetBack) {
  const auto passes = [&] { return servers[0]->status(false).scrub.passes; };
  wait(61 * kSecond);
  EXPECT_EQ(passes(), 0u);
  world->node(0).wall_offset_ns -= 365 * 24 * 3600 * kSecond;
  wait(61 * kSecond);
  EXPECT_EQ(passes(), 1u);
  wait(61 * kSecond);
  EXPECT_EQ(passes(), 1u);
}

struct ScrubWithADeadline : SimulatedScrub {
  ScrubWithADeadline() {
    options.scrub_interval_ns = 20 * kSecond;
    options.scrub_bytes_per_second = 256u << 10;
  }
};

// The reads take about half of the interval, which the pauses between them must allow for.
TEST_F(ScrubWithADeadline, EndsWithinItsIntervalOnASlowDisk) {
  const auto status = [&] { return servers[0]->status(false).scrub; };
  write_chunks(20);
  checkpoint_all();
  slow_disk(0, 3600 * kSecond, 50, "data");
  for (int turns = 0; turns < 1000 && status().passes == 0; ++turns) wait(100 * kMillisecond);
  ASSERT_EQ(status().passes, 1u);
  EXPECT_GT(status().blocks_done, 500u);
  EXPECT_LT(status().finished_ns - status().started_ns, options.scrub_interval_ns);
}

struct IdleStore : SimulatedScrub {
  IdleStore() { options.checkpoint_idle_ns = options.checkpoint_interval_ns = kSecond; }
};

// R5: what a start cannot do without. Nobody writes, and so nothing else would make it new.
TEST_F(IdleStore, StartsAgainThoughItRots) {
  auto data = pattern(kBlockBytes, 1);
  ASSERT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
  run_until([] {}, [&] { return in_step(); });
  checkpoint_all();
  for (const char* magic : {"CVSTORE1", "CVROOT01"}) EXPECT_GE(damage_heads(0, magic), 2);
  const uint64_t before = servers[0]->status(false).counters.checkpoints;
  run_until([&] { servers[0]->scrub(4ull << 30); },
            [&] { return servers[0]->status(false).counters.checkpoints > before; });
  stop_server(0);
  start_again(0);
  run_until([] {}, [&] { return in_step(); });
  EXPECT_TRUE(check().differences.empty());
}

}  // namespace
}  // namespace curve::copyset
