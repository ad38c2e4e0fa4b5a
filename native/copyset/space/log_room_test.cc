// Room in the log: who writes faster than the background step lets it go, and what it cannot let go
// (R7).
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

struct LogRoom : SimulatedSpine {
  struct Writer : client::IoRequest {
    LogRoom* test = nullptr;
    uint64_t number = 0, writes_before = 0, begun_ns = 0;
    bool stopped = false;
  };
  LogRoom() {
    count = replicas = 1;
    wal_bytes = 256u << 20;
    data_bytes[0] = 512u << 20;
    options.background_blocks_max = 1;  // writers are much faster
    options.checkpoint_idle_ns = options.checkpoint_interval_ns = 3600'000'000'000;
  }

  void start() {
    form();
    fence(5, 1);
    open_client(5, 1);
  }

  // 4 KiB here and there, `at_a_time`, until `end`.
  void write_until(const std::function<bool()>& end, uint64_t at_a_time = kWriters) {
    stop = false;
    for (uint64_t i = 0; i < at_a_time; ++i) {
      auto& writer = *writers.emplace_back(std::make_unique<Writer>());
      writer.test = this;
      writer.number = i;
      writer.type = client::IoType::kWrite;
      writer.iov = {&part, 1};
      writer.bytes = part.iov_len;
      writer.done = [](client::IoRequest* request) {
        auto* each = static_cast<Writer*>(request);
        EXPECT_EQ(each->code, Code::kOk);
        each->test->written(*each);
        each->test->stop ? void(each->stopped = true) : each->test->next(*each);
      };
    }
    run_until(
        [&] {
          for (auto& writer : writers) next(*writer);
        },
        end);
    run_until([&] { stop = true; },
              [&] {
                return std::all_of(writers.begin(), writers.end(),
                                   [](const auto& writer) { return writer->stopped; });
              });
    writers.clear();
  }
  virtual uint64_t next_offset(const Writer&) { return random.below(kBlocks) * kBlockBytes; }
  void next(Writer& writer) {
    writer.offset_bytes = next_offset(writer);
    writer.writes_before = writes;
    writer.begun_ns = world->now_ns();
    client->submit(&writer);
  }
  void written(const Writer& writer) {
    longest_ns = std::max(longest_ns, world->now_ns() - writer.begun_ns);
    overtaken = std::max(overtaken, ++writes - writer.writes_before);
    if (writer.begun_ns < released_ns)
      longest_after_release_ns = std::max(longest_after_release_ns, world->now_ns() - released_ns);
    const uint64_t placed = counters(0).background_blocks;
    longest = std::max(longest, placed - placed_before);
    placed_before = placed;
  }

  static constexpr uint64_t kBlocks = 6000, kWriters = 64;
  std::vector<std::byte> data = filler(4096);
  iovec part{data.data(), data.size()};
  std::vector<std::unique_ptr<Writer>> writers;
  sim::Random random{1};
  bool stop = false;
  uint64_t writes = 0, placed_before = 0;
  uint64_t longest = 0;      // blocks that were placed between a write's end and the next one's
  uint64_t longest_ns = 0;   // of a write
  uint64_t released_ns = 0;  // when the log was let go; what a write took after that
  uint64_t longest_after_release_ns = 0;
  uint64_t overtaken = 0;  // writes that ended while one was on its way, at the most
};

TEST_F(LogRoom, WritersAreSlowedAsTheLogFillsAndNotStoppedWhenItIsFull) {
  start();
  write_until([&] { return counters(0).checkpoints >= 4; });
  EXPECT_GT(counters(0).waited, 0u);  // they are faster
  EXPECT_GT(counters(0).background_blocks, 3 * kBlocks / 2);
  EXPECT_LT(longest, kBlocks / 32);
  EXPECT_LT(overtaken, 3 * kWriters);
}

// As on a large store, every block is in a page of the map of its own.
struct ScatteredLogRoom : LogRoom {
  ScatteredLogRoom() {
    wal_bytes = 64u << 20;
    volume_bytes = kBlocks * kChunkBytes;
    options.background_blocks_max = 32;
  }
  uint64_t next_offset(const Writer&) override { return random.below(kBlocks) * kChunkBytes; }
};

TEST_F(ScatteredLogRoom, WritersGoOnWhileACheckpointWritesItsPages) {
  start();
  slow_disk(0, 3600 * kSecond, 100, "data");
  uint64_t seen_writes = 0, seen_ns = world->now_ns(), longest_pause_ns = 0;  // of simulated time
  write_until([&] {
    if (std::exchange(seen_writes, writes) != writes) seen_ns = world->now_ns();
    longest_pause_ns = std::max(longest_pause_ns, world->now_ns() - seen_ns);
    return counters(0).checkpoints >= 4;
  });
  EXPECT_GT(counters(0).waited, 0u);
  EXPECT_LT(longest_pause_ns, 300 * kMillisecond);
}

// Many volumes, each with a leader of its own in the same store.
struct SharedLogRoom : LogRoom {
  SharedLogRoom() { volume_bytes = kRegions * kRegionBytes; }
  uint64_t next_offset(const Writer& writer) override {
    return writer.number % kRegions * kRegionBytes + random.below(kBlocks / kRegions) * kBlockBytes;
  }
  static constexpr uint64_t kRegions = 10, kRegionBytes = 16ull << 30;
};

TEST_F(SharedLogRoom, WhoWaitsForItIsNotOvertakenByOtherCopysets) {
  start();
  write_until([&] { return counters(0).checkpoints >= 4; });
  EXPECT_GT(counters(0).waited, 0u);
  EXPECT_LT(overtaken, 3 * kWriters);
}

// Each leads some volumes, and what the others write fills its log, too.
struct ThreeStores : SharedLogRoom {
  ThreeStores() {
    count = replicas = 3;
    for (int i : {0, 1, 2}) data_bytes[i] = 1ull << 30;
  }
};

TEST_F(ThreeStores, WhoWritesToTheSlowestIsNotKeptOut) {
  start();
  slow_disk(0, 3600 * kSecond, 3);
  write_until([&] { return counters(0).checkpoints >= 3; });
  EXPECT_GT(counters(0).waited, 0u);
  EXPECT_LT(longest_ns, 300 * kMillisecond);
}

TEST_F(ThreeStores, OfEqualOnesNoneIsKeptOut) {
  start();
  write_until([&] { return counters(0).checkpoints >= 3; });
  EXPECT_LT(longest_ns, 300 * kMillisecond);
}

TEST_F(ThreeStores, WithOneAwayNobodyIsStopped) {
  start();
  stop_server(2);
  wait(3 * kSecond);
  write_until([&] { return counters(0).checkpoints >= 3; });
  EXPECT_GT(counters(0).waited, 0u);
  EXPECT_LT(longest_ns, 300 * kMillisecond);
}

struct OneLeader : ThreeStores {
  uint64_t next_offset(const Writer&) override { return 0; }
};

// The leader's cache holds what a late follower lacks, and nothing that every member has.
TEST_F(OneLeader, ALateFollowerIsServedFromMemory) {
  start();
  wait(3 * kSecond);
  const CopysetId id = base::copyset_id(kPool, base::copyset_index(5, 0, kCopysets));
  const int late = (leader_of(id) + 1) % 3;
  replica::Replica& leader = servers[leader_of(id)]->replica();
  replica::ReplicaGroup& group = *leader.find(id);
  slow_disk(late, 3600 * kSecond, 2000);
  write_until([&] { return group.raft().last_index() > group.all_have() + 6000; }, 256);
  EXPECT_NE(leader.entry_at(group, group.all_have() + 1), nullptr);

  slow_disk(late, 0, 1);
  const Index last = group.raft().last_index();
  run_until([] {}, [&] { return group.all_have() == last; });
  ASSERT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
  EXPECT_EQ(leader.entry_at(group, last), nullptr);
  EXPECT_EQ(counters(late).syncs_started, 0u);
}

// The slowest is needed for every majority then. Its log is full before its pass ends, and
// everybody waits for that; but no longer: it asks for what it did not take.
struct SlowOfTwo : ThreeStores {
  void start() {
    ThreeStores::start();
    slow_disk(0, 3600 * kSecond, 3);
  }
  // Nothing that others lead has been taken for a while.
  bool is_full() {
    const uint64_t now = world->now_ns(), room = servers[0]->replica().room_bytes();
    if (std::exchange(room_seen, room) != room) took_ns = now;
    return room < 16u << 20 && now > took_ns + 50 * kMillisecond;
  }
  void note_release() {
    const uint64_t now = servers[0]->status(false).wal_used_bytes;
    if (std::exchange(used, now) > now) released_ns = world->now_ns();
  }
  uint64_t room_seen = 0, took_ns = 0, used = 0;
};

TEST_F(SlowOfTwo, WhatWasRefusedComesAsSoonAsThereIsRoom) {
  start();
  stop_server(2);
  wait(3 * kSecond);
  write_until([&] {
    note_release();
    return counters(0).checkpoints >= 3;
  });
  EXPECT_GT(longest_after_release_ns, 0u);
  EXPECT_LT(longest_after_release_ns, 50 * kMillisecond);
}

// A new leader's first entry is no write: the room that is kept from these is there for it.
TEST_F(SlowOfTwo, ReadsGoOnWhereAnotherLeadsThen) {
  start();
  stop_server(2);
  wait(3 * kSecond);
  Io read;
  prepare(read, client::IoType::kRead, 0, data);
  uint64_t passes = 0, passes_then = 0;
  bool asked = false;
  write_until([&] {
    if (!asked && is_full()) {
      CopysetId id = 0;
      for (; leader_of(id) != 0; read.offset_bytes += kRegionBytes)
        id = base::copyset_id(kPool, base::copyset_index(5, read.offset_bytes >> 24, kCopysets));
      read.offset_bytes -= kRegionBytes;
      EXPECT_EQ(servers[0]->transfer(id, servers[1]->store_id()), Code::kOk);
      passes = counters(0).checkpoints;
      client->submit(&read);
      asked = true;
    }
    passes_then = counters(0).checkpoints;
    return read.ended;
  });
  EXPECT_EQ(passes_then, passes);
}

TEST_F(LogRoom, WhatARestartFindsInTheLogIsPartOfWhatCame) {
  start();
  const uint64_t capacity = servers[0]->status(false).wal_capacity_bytes;
  auto used = [&] { return servers[0]->status(false).wal_used_bytes; };
  write_until([&] { return used() > capacity / 4; });
  EXPECT_EQ(counters(0).checkpoints, 0u);
  restart(5, 1);
  EXPECT_EQ(counters(0).checkpoints, 0u);
  const auto begun = [&] { return counters(0).background_blocks > 0; };
  write_until([&] { return begun() || used() > capacity / 2; });
  EXPECT_TRUE(begun());
}

// Whoever writes waits behind what the device has already, and behind nothing else.
TEST_F(LogRoom, AStalledDeviceGetsNothingMoreFromThePass) {
  options.background_blocks_max = 16;
  start();
  write_until([&] { return counters(0).background_blocks > 0; });
  slow_disk(0, 1'000'000'000, 400);
  const uint64_t before = counters(0).background_blocks, checkpoints = counters(0).checkpoints;
  for (int i = 0; i < 12; ++i) EXPECT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
  EXPECT_LE(counters(0).background_blocks, before + 4);
  run_until([] {}, [&] { return counters(0).checkpoints > checkpoints; });  // it goes on
}

// R7: much in the log is not applied when a pass begins, for both followers are slow, and has to
// move to the head at its end; meanwhile others fill what is left of the log.
struct Unapplied : LogRoom {
  static constexpr uint64_t kChunks = 6000, kChunkBytes = 16u << 20;  // a checkpoint takes a while

  Unapplied() {
    count = replicas = 3;
    data_bytes[0] = 40ull << 30;
    volume_bytes = 1ull << 40;
    options.background_blocks_max = 16;
  }
  int members_of(uint32_t copyset) const override { return copyset % 3 == 0 ? 3 : 1; }

  void start() {
    form();
    run_until([] {}, [&] { return led_by_first() == kCopysets; });
    fence(5, 1);
    open_client(5, 1);
    for (uint64_t chunk = 0; alone.size() < kChunks; ++chunk)
      (members_of(base::copyset_index(5, chunk, kCopysets)) == 1 ? alone : shared).push_back(chunk);
  }
  uint32_t led_by_first() {
    uint32_t leading = 0;
    for (const CopysetStatus& status : servers[0]->status(true).copysets)
      leading += status.role == raft::Role::kLeader;
    return leading;
  }
  uint64_t next_offset(const Writer&) override {
    return alone[random.below(kChunks)] * kChunkBytes + 52 * random.below(5) * kBlockBytes;
  }
  std::vector<uint64_t> alone, shared;
  std::vector<Io> held;
};

TEST_F(Unapplied, WhatIsNotAppliedFindsRoomAtTheHead) {
  start();
  auto all = filler(4u << 20), most = filler(60u << 10);
  for (int i = 0; i < 8; ++i)
    ASSERT_EQ(io(client::IoType::kWrite, shared[i] * kChunkBytes, all), Code::kOk);
  for (int i : {1, 2}) slow_disk(i, 3600 * kSecond, 20000);
  held.resize(480);
  for (size_t i = 0; i < held.size(); ++i)
    submit(held[i], client::IoType::kWrite,
           shared[i % 8] * kChunkBytes + i / 8 * kBlockBytes + kSectorBytes, most);
  slow_disk(0, 3600 * kSecond, 30, "data");  // otherwise pacing alone leaves enough room
  write_until([&] { return counters(0).checkpoints >= 3; }, 512);
  EXPECT_EQ(counters(0).checkpoints, 3u);
  EXPECT_FALSE(held.back().ended);
  for (int i : {1, 2}) slow_disk(i, 0, 1);
  run_until([] {},
            [&] {
              return std::all_of(held.begin(), held.end(),
                                 [](const Io& each) { return each.ended; });
            });
}

// Nothing is applied of a copyset whose majority is away, and nothing comes to its log.
struct LostMajority : Unapplied {
  LostMajority() { wal_bytes = 128u << 20; }
};

TEST_F(LostMajority, StopsNobodyElse) {
  start();
  auto large = filler(1u << 20);
  const auto of_all = [&](size_t i) { return shared[i * shared.size() / 60]; };  // copysets
  for (int i = 0; i < 60; ++i)
    ASSERT_EQ(io(client::IoType::kWrite, of_all(i) * kChunkBytes, large), Code::kOk);
  for (int i : {1, 2}) slow_disk(i, 3600 * kSecond, 20000);
  held.resize(60);
  for (size_t i = 0; i < held.size(); ++i)
    submit(held[i], client::IoType::kWrite, of_all(i) * kChunkBytes + kSectorBytes, large);
  wait(kSecond);
  for (int i : {1, 2}) stop_server(i);
  wait(3 * kSecond);
  EXPECT_EQ(io(client::IoType::kWrite, alone[0] * kChunkBytes, data), Code::kOk);
}

// R7: an entry that nobody has committed is in the way, cannot be read, and is in no memory.
struct Reclaim : SimulatedSpine {
  // The first store alone, but for one copyset.
  int members_of(uint32_t copyset) const override { return copyset == 0 ? 3 : 1; }

  uint64_t offset_in(bool first) {  // of a chunk there: of a part of a block, for the log has it
    uint32_t chunk = 0;
    while ((base::copyset_index(5, chunk, kCopysets) == 0) != first) ++chunk;
    return chunk * (16ull << 20) + kSectorBytes;
  }
  Io unanswered, write;
};

TEST_F(Reclaim, AnEntryThatCannotBeReadStaysAndTheStoreGoesOn) {
  form();
  run_until([] {}, [&] { return leader_of(base::copyset_id(kPool, 0)) == 0; });
  fence(5, 1);
  open_client(5, 1);
  const uint64_t stuck = offset_in(true), other = offset_in(false);
  auto lost = pattern(kSectorBytes, 1), data = pattern(48u << 10, 2);
  const uint64_t before = servers[0]->status(false).wal_used_bytes;
  for (int i : {1, 2}) stop_server(i);
  submit(unanswered, client::IoType::kWrite, stuck, lost);
  run_until([] {}, [&] { return servers[0]->status(false).wal_used_bytes > before; });
  EXPECT_FALSE(unanswered.ended);
  for (int i = 0; i < 100; ++i)  // what is behind it settles it
    ASSERT_EQ(io(client::IoType::kWrite, other, data), Code::kOk);
  close_client();
  stop_server(0);
  open_server(0);
  servers[0]->start();
  EXPECT_EQ(damage_all(0, "wal", lost), 1);
  count = replicas = 1;  // of the stores that the client knows
  open_client(5, 1);
  const auto failed = [&] { return !servers[0]->status(false).failure.empty(); };
  for (const uint64_t passes = counters(0).checkpoints; counters(0).checkpoints < passes + 3;) {
    submit(write, client::IoType::kWrite, other, data);
    run_until([] {}, [&] { return write.ended || failed(); });
    ASSERT_FALSE(failed());
  }
}

}  // namespace
}  // namespace curve::copyset
