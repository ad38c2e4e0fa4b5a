// A store of which much has to be filled: nothing that could go on waits for what cannot.
#include <algorithm>
#include <vector>

#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

struct Refill : SimulatedSpine {
  uint32_t chunk_of(uint32_t copyset) const {  // of volume 5
    uint32_t chunk = 0;
    while (base::copyset_index(5, chunk, kCopysets) != copyset) ++chunk;
    return chunk;
  }
  void write(uint32_t copyset, uint64_t bytes, size_t piece) {
    std::vector<std::byte> data = pattern(piece, copyset + 1);
    for (uint64_t at = 0; at < bytes; at += piece)
      ASSERT_EQ(io(client::IoType::kWrite, chunk_of(copyset) * uint64_t{kChunkBytes} + at, data),
                Code::kOk);
  }
  CopysetStatus status_of(uint32_t copyset, int i = 0) {
    for (const CopysetStatus& status : servers[i]->status(true).copysets)
      if (status.copyset == base::copyset_id(kPool, copyset)) return status;
    return {};
  }
  bool leads(int i, uint32_t copyset) { return leader_of(base::copyset_id(kPool, copyset)) == i; }
  void meet(int i, int k) {
    servers[i]->set_peer(servers[k]->store_id(), addresses[k]);
    servers[k]->set_peer(servers[i]->store_id(), addresses[i]);
  }
};

// One copyset has two voters, of which one dies while the first store, a learner, is filled. The
// others are complete but for that store.
struct RefillWithoutLeader : Refill {
  RefillWithoutLeader() { count = 4; }
  int members_of(uint32_t copyset) const override { return copyset == kStuck ? 0 : 3; }
  void form_stuck() {
    replica::Genesis genesis;
    genesis.group = base::copyset_id(kPool, kStuck);
    genesis.config.count = 3;
    for (size_t i = 0; i < 3; ++i)
      genesis.config.members[i] = {servers[i == 2 ? 3 : i]->store_id(),
                                   i == 0 ? raft::MemberRole::kLearner : raft::MemberRole::kVoter};
    genesis.config.preferred = servers[1]->store_id();
    int formed = 0;
    run_until(
        [&] {
          for (int i : {0, 1, 3})
            servers[i]->form(genesis, [&](Code code) { formed += code == Code::kOk; });
        },
        [&] { return formed == 3; });
  }
  static constexpr uint32_t kStuck = 5;
};

TEST_F(RefillWithoutLeader, GivesItsTurnToOthers) {
  form_stuck();
  form();
  fence(5, 1);
  open_client(5, 1);
  stop_server(0);
  for (uint32_t copyset = 0; copyset < kCopysets; ++copyset) write(copyset, 64 << 10, 64 << 10);
  for (int i = 0; i < 8; ++i) write(kStuck, 16 << 20, 1 << 20);  // the logs go round
  for (int i = 0; i < 128; ++i) write(1, 1 << 20, 1 << 20);
  for (int i : {1, 2, 3}) checkpoint(i);
  std::vector<uint32_t> late;  // led by who is not there at first
  for (uint32_t copyset = 0; copyset < kCopysets; ++copyset)
    if (leads(2, copyset)) late.push_back(copyset);
  ASSERT_FALSE(late.empty());
  open_server(0);
  servers[0]->set_limits({1 << 20, 1});
  meet(0, 1);
  servers[0]->start();
  run_until([] {},
            [&] {
              bool others = false;
              for (uint32_t copyset = 0; copyset < kCopysets; ++copyset)
                others |= copyset != kStuck && leads(1, copyset) && status_of(copyset).syncing;
              return !others && status_of(kStuck).sync_bytes_done > 0;
            });
  stop_server(3);
  wait(2 * kSecond);
  EXPECT_TRUE(status_of(kStuck).syncing);
  const uint64_t before = counters(0).syncs_finished;
  meet(0, 2);
  run_until([] {},
            [&] {
              return std::none_of(late.begin(), late.end(), [&](uint32_t copyset) {
                const CopysetStatus status = status_of(copyset);
                return status.syncing || status.applied != status_of(copyset, 2).last;
              });
            });
  EXPECT_TRUE(status_of(kStuck).syncing);
  EXPECT_GT(counters(0).syncs_finished, before);
}

// One copyset has become larger than what its third store has.
struct RefillWithoutSpace : Refill {
  RefillWithoutSpace() { data_bytes[0] = 40u << 20; }
  static constexpr uint32_t kLarge = 5;
  // Of volume 5, in that copyset.
  std::vector<uint32_t> large_chunks() const {
    std::vector<uint32_t> chunks;
    for (uint32_t chunk = 0; chunks.size() < 4; ++chunk)
      if (base::copyset_index(5, chunk, kCopysets) == kLarge) chunks.push_back(chunk);
    return chunks;
  }
  bool is_whole(uint32_t copyset) {
    const CopysetStatus status = status_of(copyset);
    return !status.syncing && status.applied == status_of(copyset, 1).last;
  }
};

TEST_F(RefillWithoutSpace, GivesItsTurnToOthersAndGoesOnWhenThereIsSome) {
  form();
  fence(5, 1);
  open_client(5, 1);
  for (uint32_t copyset = 0; copyset < kCopysets; ++copyset) write(copyset, 64 << 10, 64 << 10);
  run_until([] {}, [&] { return in_step(); });
  checkpoint_all();
  stop_server(0);
  for (uint32_t copyset = 0; copyset < kCopysets; ++copyset) write(copyset, 64 << 10, 64 << 10);
  std::vector<std::byte> data = filler(1 << 20);
  for (const uint64_t chunk : large_chunks())
    for (uint64_t at = 0; at < kChunkBytes; at += data.size())
      ASSERT_EQ(io(client::IoType::kWrite, chunk * kChunkBytes + at, data), Code::kOk);
  for (int i : {1, 2}) checkpoint(i);  // the logs have gone round
  const int leader = leader_of(base::copyset_id(kPool, kLarge));
  ASSERT_GT(leader, 0);
  open_server(0);
  servers[0]->set_limits({0, 1});
  meet(0, leader);
  servers[0]->start();
  run_until([] {}, [&] { return status_of(kLarge).sync_bytes_done > 24u << 20; });
  wait(kSecond);
  meet(0, 3 - leader);
  run_until([] {},
            [&] {
              for (uint32_t copyset = 0; copyset < kCopysets; ++copyset)
                if (copyset != kLarge && !is_whole(copyset)) return false;
              return true;
            });
  EXPECT_TRUE(status_of(kLarge).syncing);
  for (const uint64_t chunk : large_chunks())
    ASSERT_EQ(io(client::IoType::kDiscard, chunk * kChunkBytes, {}, kChunkBytes), Code::kOk);
  run_until([] {}, [&] { return is_whole(kLarge); });
}

// The map of the third store cannot grow, and holds either the old pages or the new ones.
struct RefillWithoutPages : RefillWithoutSpace {
  RefillWithoutPages() {
    fixed_map = true;
    volume_bytes = 1ull << 40;
  }
};

TEST_F(RefillWithoutPages, UsesThePagesThatItHasEmptied) {
  form();
  fence(5, 1);
  open_client(5, 1);
  const uint64_t count = servers[0]->status(false).pages_total * 2 / 3;
  std::vector<uint64_t> chunks;
  for (uint32_t chunk = 0; chunks.size() < 2 * count; ++chunk)
    if (base::copyset_index(5, chunk, kCopysets) == kLarge) chunks.push_back(chunk);
  std::vector<std::byte> data = filler(kSectorBytes);
  for (uint64_t i = 0; i < count; ++i)
    ASSERT_EQ(io(client::IoType::kWrite, chunks[i] * kChunkBytes, data), Code::kOk);
  run_until([] {}, [&] { return in_step(); });
  checkpoint_all();
  stop_server(0);
  for (uint64_t i = 0; i < count; ++i) {
    ASSERT_EQ(io(client::IoType::kDiscard, chunks[i] * kChunkBytes, {}, kBlockBytes), Code::kOk);
    ASSERT_EQ(io(client::IoType::kWrite, chunks[count + i] * kChunkBytes, data), Code::kOk);
  }
  for (int i = 0; i < 128; ++i) write(kLarge, 1 << 20, 1 << 20);  // the logs go round
  for (int i : {1, 2}) checkpoint(i);
  open_server(0);
  for (int i : {1, 2}) meet(0, i);
  servers[0]->start();
  run_until([] {}, [&] { return is_whole(kLarge); });
  EXPECT_EQ(counters(0).syncs_finished, 1u);
}

// R25: nothing could refill a replica that has no peer.
struct NoRefill : Refill {
  NoRefill() { count = replicas = 1; }
};

TEST_F(NoRefill, KeepsAllChecksumsInMemory) {
  form();
  fence(5, 1);
  open_client(5, 1);
  for (uint32_t copyset = 0; copyset < kCopysets; ++copyset) write(copyset, 8192, 4096);
  checkpoint_all();
  std::vector<std::byte> got(4096);
  for (int start = 0; start < 2; ++start) {
    for (uint32_t copyset = 0; copyset < kCopysets; ++copyset)
      ASSERT_EQ(io(client::IoType::kRead, chunk_of(copyset) * uint64_t{kChunkBytes}, got),
                Code::kOk);
    EXPECT_EQ(servers[0]->status(false).checksum_misses, 0u);
    EXPECT_GT(servers[0]->status(false).checksum_hits, 0u);
    stop_server(0);
    open_server(0);
    introduce(0);
  }
}

// R5, R10: a lost page of unknown id takes out the replica that it belongs to, and no other.
struct LostPages : Refill {
  void write_to_all() {
    form();
    fence(5, 1);
    open_client(5, 1);
    for (uint32_t copyset = 0; copyset < kCopysets; ++copyset) write(copyset, 8192, 4096);
    run_until([] {}, [&] { return in_step(); });
    checkpoint_all();
    close_client();
    stop_servers();
    for (int i = 0; i < count; ++i) erase_page_ids(i);
  }
  void read_all_but(uint32_t lost) {
    open_client(5, 1);
    std::vector<std::byte> got(4096);
    for (uint32_t copyset = 0; copyset < kCopysets; ++copyset) {
      if (copyset == lost) continue;
      ASSERT_EQ(io(client::IoType::kRead, chunk_of(copyset) * uint64_t{kChunkBytes}, got),
                Code::kOk);
      EXPECT_TRUE(got == pattern(4096, copyset + 1));
    }
  }
};

TEST_F(LostPages, OfEachStoreAnotherCopysetComeBack) {
  write_to_all();
  for (int i = 0; i < count; ++i)
    ASSERT_GT(lose_pages(i, base::copyset_id(kPool, static_cast<uint32_t>(i))), 0);
  start_servers();
  for (int i = 0; i < count; ++i) EXPECT_EQ(servers[i]->status(false).pages_lost, 1u);
  run_until([] {}, [&] { return leaders() == kCopysets && in_step(); });
  EXPECT_TRUE(contents(0) == contents(1));
  EXPECT_TRUE(contents(1) == contents(2));
  read_all_but(kCopysets);
}

struct LostPagesOfOneReplica : LostPages {
  LostPagesOfOneReplica() { count = replicas = 1; }
};

TEST_F(LostPagesOfOneReplica, StopNoOtherCopyset) {
  constexpr uint32_t kLost = 3;
  write_to_all();
  ASSERT_GT(lose_pages(0, base::copyset_id(kPool, kLost)), 0);
  start_servers();
  run_until([] {}, [&] { return leaders() == kCopysets - 1; });
  EXPECT_TRUE(status_of(kLost).syncing);  // zeros would be a guess
  read_all_but(kLost);
}

// The pages of its map are lost: nearly everything is filled, and nothing applied meanwhile. What
// is whole is led here, and written.
struct RefillWithFullLog : Refill {
  RefillWithFullLog() { wal_bytes = 256 << 20; }
};

TEST_F(RefillWithFullLog, DoesNotStopThoseWhoWriteToWhatIsWhole) {
  constexpr uint32_t kIdle = 0;  // prefers the first store
  options.checkpoint_idle_ns = options.checkpoint_interval_ns = 3600 * kSecond;
  stop_servers();
  start_servers();
  form();
  fence(5, 1);
  open_client(5, 1);
  for (uint32_t copyset = 1; copyset < kCopysets; ++copyset) write(copyset, 2 << 20, 64 << 10);
  checkpoint(0);
  // More than an eighth of the log, and not so much that a pass begins.
  for (uint32_t copyset = 1; copyset < kCopysets; ++copyset)
    write(copyset, 100 * (60 << 10), 60 << 10);
  stop_server(0);
  erase_page_ids(0);
  ASSERT_GT(lose_pages(0), 0);
  open_server(0);
  servers[0]->set_limits({64 << 10, 0});
  introduce(0);
  run_until([] {}, [&] { return leads(0, kIdle); });
  wait(kSecond);  // a copyset that knows no leader yet is left out for that reason
  EXPECT_TRUE(status_of(1).syncing);
  write(kIdle, 64 << 10, 4096);
  EXPECT_TRUE(status_of(1).syncing);
}

using Rejoin = SimulatedSpine;

// R1: the checkpoint has no page of the replica that was removed, but its index and its fences.
TEST_F(Rejoin, InheritsNothingOfAnEmptyReplica) {
  const CopysetId id = base::copyset_id(kPool, 0);
  form();
  fence(5, 1);
  run_until([] {}, [&] { return in_step(); });
  checkpoint(1);
  for (const int other : {0, 2}) stop_server(other);
  slow_disk(1, 10 * kSecond, 1000, "data");  // no checkpoint comes about at once
  bool removed = false, joined = false;
  run_until(
      [&] {
        servers[1]->remove_replica(id, {1, 1}, [&](bool ok) { removed = ok; });
      },
      [&] { return removed; });
  kill_server(1);
  open_server(1);
  introduce(1);
  run_until([&] { servers[1]->join({id}, [&](auto ids) { joined = !ids.empty(); }); },
            [&] { return joined; });
  kill_server(1);
  open_server(1);
  introduce(1);
  checkpoint(1);
  kill_server(1);
  open_server(1);
  EXPECT_EQ(servers[1]->replica().find(id)->raft().applied(), 0u);
}

}  // namespace
}  // namespace curve::copyset
