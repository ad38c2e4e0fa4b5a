// A checkpoint always has space for its records, and their size does not depend on what was deleted
// (R8). A deleted id still never returns (R12).
#include <numeric>

#include "native/copyset/testing/layered_spine.h"

namespace curve::copyset {
namespace {

struct Pruning : LayeredSpine {
  using Done = std::function<void(FenceResult)>;

  FenceResult ask(const std::function<void(StoreServer&, Done)>& order) {
    std::optional<FenceResult> result;
    StoreServer& asked = leader();
    run_until([&] { order(asked, [&](FenceResult got) { result = got; }); },
              [&] { return result.has_value(); });
    return result.value_or(FenceResult{});
  }
  bool takes(IdOrder order) {
    order.copysets = {copyset()};
    return !ask([&](auto& at, Done done) { at.change_ids(order, done); }).applied.empty();
  }
  bool takes(LayerStep step, VolumeId volume, VolumeId snapshot, uint64_t version) {
    LayerOrder order = order_of(step, volume, snapshot);
    order.version = version;
    return !ask([&](auto& at, Done done) { at.change_layers(order, done); }).applied.empty();
  }
  bool takes_fence(VolumeId volume, uint64_t version, const std::vector<Epoch>& revoked = {}) {
    const auto order = [&](auto& at, Done done) {
      at.fence(volume, 1, 1 + revoked.size(), revoked, {copyset()}, done, version);
    };
    return !ask(order).applied.empty();
  }
  void enable_on_leader() {
    ask([](auto& at, Done done) {
      at.enable_features(kFeaturesSupported, [done](Code) { done({}); });
    });
  }
  void reopen(int i) {
    open_server(i);
    introduce(i);
  }
  void catch_up() {
    run_until([] {}, [&] { return in_step(); });
  }
  // The store that is away will need a backfill.
  void outrun(int away) {
    for (uint64_t left = wal_bytes / 61440; left > 0; --left) write(0, 61440);
    for (int i = 0; i < count; ++i)
      if (i != away) checkpoint(i);
  }
  CopysetDescription described() { return leader().describe(copyset(), 0).value(); }
  uint64_t record_bytes(int i) { return servers[i]->status(false).fence_bytes; }
};

TEST_F(Pruning, TheRecordsDoNotDependOnWhatWasDeleted) {
  start();
  enable_on_leader();
  catch_up();
  const uint64_t before = record_bytes(0);
  for (VolumeId id = 10; id < 200; id += 2) {
    ASSERT_TRUE(takes_fence(id, id));
    ASSERT_TRUE(takes({.version = id + 1, .dead = {id}}));
  }
  ASSERT_TRUE(takes({.step = IdStep::kPrune, .version = 200, .dead = {20}}));
  ASSERT_EQ(described().deleted.size(), 1u);  // that deletion is unfinished
  EXPECT_EQ(described().deleted[0].first_id, 20u);
  ASSERT_TRUE(takes({.step = IdStep::kPrune, .version = 200}));
  ASSERT_TRUE(takes({.step = IdStep::kSweep, .version = 201, .dead = {300, 302}}));
  catch_up();
  for (int i = 0; i < count; ++i) EXPECT_EQ(record_bytes(i), before);
}

TEST_F(Pruning, LateOrdersReviveNothingAndCurrentOnesWork) {
  constexpr VolumeId kDead = 20;
  start();
  enable_on_leader();
  write(0, 8192);
  snapshot(kVolume, 6);
  use(kDead);
  delete_volume(kDead);
  ASSERT_TRUE(takes({.step = IdStep::kPrune, .version = 8}));
  for (const uint64_t late : {0u, 7u}) {
    EXPECT_FALSE(takes_fence(kDead, late));
    EXPECT_FALSE(takes(LayerStep::kCut, kVolume, kDead, late));
    EXPECT_FALSE(takes(LayerStep::kCut, kDead, 30, late));
    EXPECT_FALSE(takes(LayerStep::kBranch, kDead, 6, late));
    EXPECT_FALSE(takes(LayerStep::kLoad, 30, kDead, late));
    EXPECT_FALSE(takes({.step = IdStep::kPrune, .version = late, .live = {kDead}}));
  }
  EXPECT_EQ(described().fences.size(), 1u);
  EXPECT_EQ(described().layers.size(), 2u);
  Image data = pattern(4096, 1);
  EXPECT_EQ(io(client::IoType::kWrite, 0, data), Code::kFenced);

  EXPECT_TRUE(takes_fence(6, 0));  // it has a layer, so it is not closed
  EXPECT_TRUE(takes_fence(10, 8));
  EXPECT_TRUE(takes(LayerStep::kCut, 11, 12, 8));
  EXPECT_TRUE(takes(LayerStep::kBranch, 13, 6, 8));
  EXPECT_TRUE(takes(LayerStep::kLoad, 14, 15, 8));
  images[13] = images.at(6);
  expect_all_content();
}

TEST_F(Pruning, TheHorizonOutlivesABackfillAndARestart) {
  start();
  enable_on_leader();
  const int away = (leader_of(copyset()) + 1) % count;
  kill_server(away);
  ASSERT_TRUE(takes({.step = IdStep::kSweep, .version = 8, .dead = {20}}));
  outrun(away);
  reopen(away);
  catch_up();
  EXPECT_GT(counters(away).syncs_finished, 0u);
  EXPECT_TRUE(servers[away]->status(false).features & kFeaturePruning);
  restart(kVolume, 1);
  expect_content();
  catch_up();
  for (int i = 0; i < count; ++i)
    EXPECT_EQ(servers[i]->encode_fences(copyset()), leader().encode_fences(copyset()));
  EXPECT_FALSE(takes_fence(20, 7));
  EXPECT_TRUE(takes_fence(19, 8));
}

struct SmallRecords : Pruning {
  SmallRecords() { data_bytes[0] = 100u << 20; }  // it has 1 MiB for records, and the others 2 MiB

  // Fences with many revoked epochs, until the leader refuses one.
  std::vector<VolumeId> fill() {
    std::vector<Epoch> revoked(1500);
    std::iota(revoked.begin(), revoked.end(), 1);
    std::vector<VolumeId> ids;
    while (takes_fence(100 + ids.size(), 1, revoked)) ids.push_back(100 + ids.size());
    return ids;
  }
};

// Without the feature, as in a rolling upgrade. The ranges would take 1.1 MB in the older form.
TEST_F(SmallRecords, TombstonesThatWouldNotFitArePacked) {
  start();
  kill_server(0);
  write(0, 4096);
  for (VolumeId first = 10; first < 80'000; first += 100) {
    const auto batch = [&](auto& at, Done done) {
      for (VolumeId id = first + 2; id < first + 100; id += 2)
        at.delete_volume(id, {copyset()}, [](auto) {});
      at.delete_volume(first, {copyset()}, done);
    };
    ASSERT_EQ(ask(batch).applied.size(), 1u);
  }
  outrun(0);
  reopen(0);
  catch_up();
  EXPECT_GT(counters(0).syncs_finished, 0u);
  checkpoint(0);
  kill_server(0);
  reopen(0);
  catch_up();
  EXPECT_EQ(servers[0]->status(false).features, 0u);
  EXPECT_EQ(servers[0]->encode_fences(copyset()), servers[1]->encode_fences(copyset()));
}

TEST_F(SmallRecords, AFollowerTakesNoMoreThanFitsAndCatchesUpAfterDeletions) {
  start();
  kill_server(0);
  write(0, 4096);
  const std::vector<VolumeId> ids = fill();
  ASSERT_GT(record_bytes(1), 1u << 20);
  reopen(0);
  wait(5 * kSecond);
  EXPECT_GT(record_bytes(0), 1u << 19);
  ASSERT_LE(record_bytes(0), 1u << 20);
  checkpoint(0);
  write(0, 4096);

  enable_on_leader();
  EXPECT_FALSE(takes({.step = IdStep::kPrune, .version = 2, .live = {9}, .listed_through = 9}));
  EXPECT_EQ(described().horizon_version, 2u);  // it has pruned, but has taken no list
  EXPECT_EQ(described().listed_through_id, 0u);
  ASSERT_TRUE(takes({.version = 3, .dead = ids}));
  catch_up();
  EXPECT_EQ(record_bytes(0), record_bytes(1));
  EXPECT_TRUE(contents(0) == contents(1));
}

}  // namespace
}  // namespace curve::copyset
