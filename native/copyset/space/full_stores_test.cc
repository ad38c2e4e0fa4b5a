// R8 with one small store: who leads, which requests wait, and how their waits end.
#include <array>

#include "native/copyset/testing/layered_spine.h"

namespace curve::copyset {
namespace {

struct FullReplica : LayeredSpine {
  static constexpr int kSmall = 2;
  static constexpr uint64_t kUnwritten = 14 * kMiB;  // in the same chunk, and so in copyset()
  static constexpr auto kRead = client::IoType::kRead, kWrite = client::IoType::kWrite;

  FullReplica() {
    data_bytes[kSmall] = data_bytes[3] = 16 * kMiB;
    wal_bytes = 256 * kMiB;  // it does not wrap, which would cause a backfill
    options.raft.prefer_after_ns = 100 * kMillisecond;
    client_options.space_wait_ns = 5 * kSecond;
  }
  void start_under(int store) {
    start();
    const MemberOrder prefer{copyset(), MemberChange::kPrefer, servers[store]->store_id()};
    ASSERT_TRUE(order(leader_of(copyset()), prefer).applied);
    run_until([] {}, [&] { return leader_of(copyset()) == store; });
  }
  Code put(uint64_t offset, size_t bytes) {
    auto data = filler(bytes);
    return io(kWrite, offset, data);
  }
  // The small store still has every entry afterwards.
  void fill_small_store() {
    for (uint64_t at = 0; !servers[kSmall]->status(false).full; at += kBlockBytes) {
      ASSERT_EQ(put(at, kBlockBytes / 2), Code::kOk);
      checkpoint_all();  // reservations do not count
    }
  }
  // The other two go on without the small store.
  void overfill_small_store() {
    for (uint64_t at = 0; at < kChunkBytes; at += kMiB) ASSERT_EQ(put(at, kMiB), Code::kOk);
  }
  void restart_server(int store) {
    open_server(store);
    introduce(store);
  }
  Term term() { return servers[kSmall]->replica().find(copyset())->raft().term(); }
};

TEST_F(FullReplica, LeadsAgainOnlyWhenItHasSpace) {
  start_under(kSmall);
  fill_small_store();
  run_until([] {}, [&] { return leader_of(copyset()) == 0 || leader_of(copyset()) == 1; });
  const Term handed_over_in = term();
  wait(10 * kSecond);
  EXPECT_EQ(term(), handed_over_in);
  ASSERT_EQ(io(client::IoType::kDiscard, 0, {}, 8 * kMiB), Code::kOk);
  run_until([] {}, [&] { return leader_of(copyset()) == kSmall; });
}

TEST_F(FullReplica, FailsNoWriteThatTheOthersCanStore) {
  start_under(kSmall);
  overfill_small_store();
}

TEST_F(FullReplica, LetsOverwritesPassWritesThatWaitForAServer) {
  start_under(0);
  fill_small_store();
  kill_server(1);
  wait(kSecond);
  std::array<Io, 32> writes;
  for (size_t i = 0; i < writes.size(); ++i)
    submit(writes[i], kWrite, kUnwritten + i * kBlockBytes, filler(kSectorBytes));
  wait(kSecond);
  const uint64_t began_ns = world->now_ns();
  for (int i = 0; i < 10; ++i) ASSERT_EQ(put(0, kSectorBytes), Code::kOk);
  EXPECT_LT(world->now_ns() - began_ns, 100 * kMillisecond);  // of virtual time
  EXPECT_EQ(io(client::IoType::kDiscard, 0, {}, kSectorBytes), Code::kOk);
  fence(kVolume + 1, 1);
  EXPECT_TRUE(std::ranges::none_of(writes, &Io::ended));
  restart_server(1);
  run_until([] {}, [&] { return std::ranges::all_of(writes, &Io::ended); });
  for (const Io& write : writes) EXPECT_EQ(write.code, Code::kOk);
  close_client();
}

TEST_F(FullReplica, CountsNoTimeOfAnOutageAgainstAWrite) {
  start_under(0);
  fill_small_store();
  kill_server(1);
  wait(kSecond);
  Io write;
  submit(write, kWrite, kUnwritten, filler(kSectorBytes));
  wait(kSecond);
  for (int store : {0, kSmall}) kill_server(store);
  wait(2 * client_options.space_wait_ns);
  for (int store : {0, kSmall}) restart_server(store);
  wait(3 * kSecond);
  EXPECT_FALSE(write.ended);
  restart_server(1);
  run_until([] {}, [&] { return write.ended; });
  EXPECT_EQ(write.code, Code::kOk);
  close_client();
}

TEST_F(FullReplica, FailsAWriteWhileEmptyLayersAreDropped) {
  client_options.space_wait_ns = kSecond;
  start_under(0);
  fill_small_store();
  kill_server(1);
  wait(kSecond);
  Io write;
  submit(write, kWrite, kUnwritten, filler(kSectorBytes));
  const uint64_t until_ns = world->now_ns() + 4 * client_options.space_wait_ns;
  for (VolumeId empty = 100; !write.ended && world->now_ns() < until_ns; empty += 2) {
    fence(empty, 1);
    ASSERT_EQ(change(order_of(LayerStep::kCut, empty, empty + 1)).applied.size(), 1u);
    for (const VolumeId name : {empty, empty + 1}) delete_volume(name);
  }
  EXPECT_TRUE(write.ended);
  run_until([] {}, [&] { return write.ended; });
  EXPECT_EQ(write.code, Code::kNoSpace);
  close_client();
}

TEST_F(FullReplica, ThatCannotCatchUpFailsWritesAndServesReads) {
  start_under(0);
  overfill_small_store();
  kill_server(1);
  auto data = pattern(kSectorBytes, 1);
  EXPECT_EQ(io(kWrite, 0, data), Code::kNoSpace);
  EXPECT_EQ(put(512, 512), Code::kNoSpace);
  EXPECT_EQ(sum(&ServerCounters::resignations), 1u);
  ASSERT_EQ(io(kRead, 0, data), Code::kOk);
  EXPECT_TRUE(data == filler(kSectorBytes));
  restart_server(1);
  wait(3 * kSecond);
  ASSERT_EQ(io(kRead, 0, data), Code::kOk);
  EXPECT_TRUE(data == filler(kSectorBytes));
  EXPECT_EQ(put(0, kSectorBytes), Code::kOk);
}

// The new leader has the last write, but has not heard that it is committed.
TEST_F(FullReplica, ThatCannotCatchUpMakesNoReadStale) {
  start_under(0);
  overfill_small_store();
  wait(kSecond);
  auto last = pattern(kSectorBytes, 1), other = last;
  ASSERT_EQ(io(kWrite, 0, last), Code::kOk);
  kill_server(0);
  EXPECT_EQ(put(kMiB, kSectorBytes), Code::kNoSpace);
  ASSERT_EQ(io(kRead, kSectorBytes, other), Code::kOk);
  EXPECT_TRUE(other == filler(kSectorBytes));
  Io read;
  submit(read, kRead, 0, std::vector<std::byte>(kSectorBytes));
  wait(kSecond);
  EXPECT_FALSE(read.ended);
  restart_server(0);
  run_until([] {}, [&] { return read.ended; });
  EXPECT_TRUE(read.content == last);
  close_client();
}

struct FullFollowers : FullReplica {
  FullFollowers() { reserve_percent = 0; }
};

// The leader is elected again with an entry of its last term, which it may not withdraw.
TEST_F(FullFollowers, ElectOneThatLacksWhatTheyCannotStore) {
  start_under(0);
  ASSERT_EQ(put(0, kSectorBytes), Code::kOk);
  wait(kSecond);
  for (int store : {1, 2}) kill_server(store);
  Io write;
  submit(write, kWrite, kUnwritten, filler(kSectorBytes));
  wait(2 * kSecond);
  options.headroom_percent = 100;  // they return full
  restart_server(1);
  run_until([] {}, [&] { return leader_of(copyset()) == 0; });
  restart_server(2);
  run_until([] {}, [&] { return write.ended; });
  EXPECT_EQ(write.code, Code::kNoSpace);
  EXPECT_EQ(put(0, kSectorBytes), Code::kOk);
  close_client();
}

TEST_F(FullFollowers, AreNotSentTheSameMergeInEveryTerm) {
  for (int i = 0; i < count; ++i) {
    bool enabled = false;
    run_until([&] { servers[i]->enable_features(kFeatureGuards, [&](Code) { enabled = true; }); },
              [&] { return enabled; });
  }
  start_under(0);
  for (const VolumeId name : {kVolume + 1, kVolume + 2}) {
    snapshot(kVolume, name);
    for (uint64_t block = 0; block < 32; ++block)
      write(block * kBlockBytes + (name - kVolume) * kSectorBytes, kSectorBytes);
  }
  settle();
  options.headroom_percent = 100;  // they return full
  for (int store : {1, 2}) {
    kill_server(store);
    restart_server(store);
    wait(3 * kSecond);
  }
  drop(kVolume + 2);
  wait(20 * kSecond);
  EXPECT_GE(sum(&ServerCounters::resignations), 1u);
  EXPECT_LE(sum(&ServerCounters::resignations), 3u);
  expect_content();
}

TEST_F(FullReplica, WithASlowDiskEndsNoTerm) {
  start_under(0);
  fill_small_store();
  kill_server(1);
  slow_disk(kSmall, 3 * kSecond, 10'000);
  EXPECT_EQ(put(0, kSectorBytes), Code::kOk);
  EXPECT_EQ(sum(&ServerCounters::resignations), 0u);
}

TEST_F(FullReplica, IsNotTheResultOfARebuild) {
  start_under(0);
  overfill_small_store();
  restart_server(3);
  ASSERT_EQ(join(3, {copyset()}).size(), 1u);
  ASSERT_TRUE(order(0, {copyset(), MemberChange::kAddLearner, servers[3]->store_id()}).applied);
  wait(5 * kSecond);
  const ServerStatus learner = servers[3]->status(true);
  EXPECT_TRUE(learner.copysets.at(0).syncing);
  EXPECT_GT(learner.copysets.at(0).used_blocks, learner.blocks_total / 2);
  EXPECT_GE(learner.blocks_free - learner.blocks_reserved, 2 * kIoBytesMax / kBlockBytes);
  EXPECT_FALSE(learner.full);
  // What it has copied goes, and the rest fits.
  ASSERT_EQ(io(client::IoType::kDiscard, 0, {}, 10 * kMiB), Code::kOk);
  run_until([] {}, [&] { return !servers[3]->status(true).copysets.at(0).syncing; });
}

TEST_F(FullReplica, IsLeftBehindByALeaderThatGoesOnAlone) {
  constexpr Term kTerm = 2 * raft::kTermsUnheardOf;
  start_under(0);
  overfill_small_store();
  ASSERT_EQ(io(client::IoType::kDiscard, 0, {}, kBlockBytes), Code::kOk);
  run_until([] {}, [&] { return servers[kSmall]->replica().find(copyset())->raft().syncing(); });
  const StoreId lost = servers[1]->store_id();
  kill_server(1);
  EXPECT_EQ(put(0, kSectorBytes), Code::kNoSpace);
  const auto blocked_ns = [&] {
    const auto all = servers[0]->status(true).copysets;
    return std::ranges::find(all, copyset(), &CopysetStatus::copyset)->blocked_ns;
  };
  EXPECT_GT(blocked_ns(), kSecond);
  const auto write_off = [&](int store, WriteOffStep step) {
    return servers[store]->write_off({copyset(), step, {lost}, kTerm});
  };
  EXPECT_FALSE(write_off(0, WriteOffStep::kHold).leads);
  write_off(kSmall, WriteOffStep::kAbandon);
  run_until([] {}, [&] { return write_off(0, WriteOffStep::kLeadAlone).leads; });
  write_off(0, WriteOffStep::kAdmit);
  EXPECT_EQ(blocked_ns(), 0u);
  ASSERT_EQ(io(client::IoType::kDiscard, 0, {}, 10 * kMiB), Code::kOk);
  auto data = pattern(kSectorBytes, 1);
  ASSERT_EQ(io(kRead, kChunkBytes - kSectorBytes, data), Code::kOk);
  EXPECT_TRUE(data == filler(kSectorBytes));
  wait(20 * kSecond);
  EXPECT_LT(term(), kTerm);  // otherwise it would refuse its removal
}

TEST_F(FullReplica, CatchesUpAfterADiscard) {
  start_under(0);
  overfill_small_store();
  ASSERT_EQ(io(client::IoType::kDiscard, 0, {}, 10 * kMiB), Code::kOk);
  run_until([] {}, [&] { return in_step(); });
}

}  // namespace
}  // namespace curve::copyset
