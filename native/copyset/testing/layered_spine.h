// For tests: the simulated spine with the metaserver's part in snapshots and clones, and a model of
// what each volume and snapshot must read. The names are one family, and their first chunks lie in
// one copyset.
#pragma once

#include <map>
#include <optional>

#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {

struct LayeredSpine : SimulatedSpine {
  static constexpr VolumeId kVolume = 5;
  static constexpr uint64_t kBytes = 8u << 20;  // of each name that the model covers
  using Image = std::vector<std::byte>;

  LayeredSpine() { placement_id = kVolume; }
  void start() {
    form();
    images[kVolume].resize(kBytes);
    use(kVolume);
  }
  static CopysetId copyset() {
    return base::copyset_id(kPool, base::copyset_index(kVolume, 0, kCopysets));
  }
  StoreServer& leader() {
    run_until([] {}, [&] { return leader_of(copyset()) >= 0; });
    return *servers[leader_of(copyset())];
  }
  // The following reads and writes go to this name.
  void use(VolumeId name) {
    if (client) close_client();
    fence(name, 1);
    open_client(name, 1);
    used = name;
  }

  // Asks until a leader has answered.
  FenceResult change(const LayerOrder& order) {
    for (;; wait(10 * kMillisecond)) {
      std::optional<FenceResult> result;
      StoreServer& asked = leader();
      run_until([&] { asked.change_layers(order, [&](FenceResult got) { result = got; }); },
                [&] { return result.has_value(); });
      if (!result || result->not_leader.empty()) return result.value_or(FenceResult{});
    }
  }
  LayerOrder order_of(LayerStep step, VolumeId volume, VolumeId snapshot = 0) {
    return {.step = step, .items = {{copyset(), volume, snapshot, ++serial}}};
  }
  void snapshot(VolumeId volume, VolumeId name) {
    ASSERT_EQ(change(order_of(LayerStep::kCut, volume, name)).applied.size(), 1u);
    images[name] = images.at(volume);
  }
  // Clones the snapshot, or rolls the volume back to it.
  void branch(VolumeId volume, VolumeId from) {
    ASSERT_EQ(change(order_of(LayerStep::kBranch, volume, from)).applied.size(), 1u);
    images[volume] = images.at(from);
  }
  void flatten(VolumeId volume) {
    for (int round = 0; round < 600; ++round, wait(100 * kMillisecond))
      if (!change(order_of(LayerStep::kFlatten, volume)).applied.empty()) return;
    FAIL() << "the volume is not flattened";
  }
  void drop(VolumeId name) {
    delete_volume(name);
    images.erase(name);
  }

  void write(uint64_t offset, size_t bytes) {
    Image data = pattern(bytes, ++seed);
    ASSERT_EQ(io(client::IoType::kWrite, offset, data), Code::kOk);
    std::ranges::copy(data, images.at(used).data() + offset);
  }
  void discard(uint64_t offset, size_t bytes) {
    ASSERT_EQ(io(client::IoType::kDiscard, offset, {}, bytes), Code::kOk);
    std::fill_n(images.at(used).data() + offset, bytes, std::byte{0});
  }
  void expect_content() {
    Image got(kBytes);
    ASSERT_EQ(io(client::IoType::kRead, 0, got), Code::kOk);
    if (std::memcmp(got.data(), images.at(used).data(), kBytes) == 0) return;
    const auto wrong = std::ranges::mismatch(got, images.at(used)).in1;
    ADD_FAILURE() << "name " << used << " differs at " << wrong - got.begin();
  }
  void expect_all_content() {
    for (const auto& [name, image] : images) {
      use(name);
      expect_content();
    }
  }

  // Waits until all merges have ended and their space is free.
  void settle() {
    run_until([] {}, [&] { return in_step() && servers[0]->status(false).layers_to_merge == 0; });
    checkpoint_all();
    checkpoint_all();
  }
  uint64_t blocks(int i) {
    for (const CopysetStatus& status : servers[i]->status(true).copysets)
      if (status.copyset == copyset()) return status.used_blocks;
    return 0;
  }
  void expect_blocks(uint64_t expected) {
    for (int i = 0; i < count; ++i) EXPECT_EQ(blocks(i), expected) << "store " << i;
  }
  CheckReport check(VolumeId name, uint32_t chunks = 1) {
    const CheckRequest request{name, kVolume, chunks, kCopysets, {}, copyset(), ++serial};
    std::optional<CheckReport> report;
    StoreServer& asked = leader();
    run_until([&] { asked.check_volume(request, [&](CheckReport got) { report = got; }); },
              [&] { return report.has_value(); });
    EXPECT_EQ(report.value_or(CheckReport{}).code, Code::kOk);
    return report.value_or(CheckReport{});
  }

  std::map<VolumeId, Image> images;
  VolumeId used = 0;
  uint64_t serial = 0;
  uint32_t seed = 0;
};

}  // namespace curve::copyset
