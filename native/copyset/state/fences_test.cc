// Fences against a naive twin, which keeps a record for each volume that ever was.
#include "native/copyset/state/fences.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

namespace curve::copyset {
namespace {

using Form = Fences::Form;
constexpr uint64_t kPackedHeadBytes = 32;
constexpr VolumeId kVolumes = 40;

std::vector<std::byte> encoded(const Fences& fences, Form form = Form::kRanges) {
  std::vector<std::byte> out;
  base::Writer writer(out);
  fences.encode(writer, form);
  return out;
}

void expect_same(const Fences& fences, const std::map<VolumeId, Epoch>& twin) {
  for (VolumeId volume = 1; volume <= kVolumes; ++volume) {
    const auto known = twin.find(volume);
    const bool deleted = known != twin.end() && known->second == kEpochInfinity;
    ASSERT_EQ(fences.deleted(volume), deleted) << volume;
    const Epoch epoch = known == twin.end() || deleted ? 1 : known->second;
    ASSERT_EQ(fences.check(volume, epoch), known == twin.end() ? Code::kNoVolume
                                           : deleted           ? Code::kFenced
                                                               : Code::kOk)
        << volume;
  }
}

// R12: late fences and deletions in any order; what one store says is what another one knows.
TEST(Fences, DeletedVolumesStayDeletedAsRanges) {
  std::mt19937_64 random(1);
  for (int run = 0; run < 200; ++run) {
    uint64_t total = 0;
    Fences fences(&total);
    std::map<VolumeId, Epoch> twin;
    for (int step = 0; step < 80; ++step) {
      const VolumeId volume = 1 + random() % kVolumes;
      const Epoch epoch = random() % 2 ? kEpochInfinity : 1 + random() % 100;
      const std::vector<Epoch> revoked = {random() % 100 + 200};
      const uint64_t room = fences.charged_bytes() + fences.growth_bytes(volume, epoch, revoked);
      fences.raise(volume, epoch, epoch, revoked);
      twin[volume] = std::max(twin[volume], epoch);
      expect_same(fences, twin);
      ASSERT_LE(fences.charged_bytes(), room);  // R8
      ASSERT_EQ(encoded(fences, Form::kPacked).size(), kPackedHeadBytes + total);
      ASSERT_EQ(total, fences.charged_bytes());
    }
    for (const Form form : {Form::kRanges, Form::kPacked}) {
      const std::vector<std::byte> bytes = encoded(fences, form);
      Fences read;
      read.raise(twin.begin()->first, 1, 1, {});  // merged into what is there
      base::Reader reader(bytes);
      ASSERT_TRUE(read.merge(reader) && reader.done());
      expect_same(read, twin);
      ASSERT_EQ(encoded(read), encoded(fences));
    }
  }
}

// R12: whatever comes between the cut and the turn in which the checkpoint takes them.
TEST(Fences, ACheckpointHasThoseOfItsCut) {
  std::mt19937_64 random(2);
  Fences fences;
  for (int cut = 0; cut < 500; ++cut) {
    const std::vector<std::byte> then = encoded(fences);
    fences.cut();
    for (uint64_t changes = random() % 8; changes != 0; --changes) {
      const VolumeId volume = 1 + random() % kVolumes;
      const Epoch epoch = 1 + random() % 100;
      switch (random() % 64) {
        case 0:
          fences.clear();
          break;
        case 4:
          fences.prune(1 + fences.horizon().version, {&volume, 1}, 0);
          break;
        case 5:
          fences.retire(volume, epoch, true);
          break;
        case 1:
        case 2:
        case 3:
          fences.raise(volume, kEpochInfinity, kEpochInfinity, {});
          break;
        default:
          fences.raise(volume, epoch, epoch + 2, std::vector<Epoch>{epoch + 1});
      }
    }
    const std::vector<std::byte> taken = fences.take_cut();
    ASSERT_TRUE(fences.take_cut().empty());
    ASSERT_EQ(taken.size(), then.size());
    Fences read;
    base::Reader reader(taken);
    ASSERT_TRUE(read.merge(reader) && reader.done());
    ASSERT_EQ(encoded(read), then);
  }
}

TEST(Fences, PackedTombstonesOfAnySizeAreCountedExactly) {
  std::mt19937_64 random(3);
  Fences fences, read;
  for (int step = 0; step < 1000; ++step) {
    const uint64_t before = fences.charged_bytes(), shift = random() % 64;
    fences.raise(random() >> shift, kEpochInfinity, kEpochInfinity, {});
    ASSERT_LE(fences.charged_bytes(), before + Tombstones::kIdBytesMax);
    ASSERT_EQ(encoded(fences, Form::kPacked).size(), kPackedHeadBytes + fences.charged_bytes());
  }
  const std::vector<std::byte> bytes = encoded(fences, Form::kPacked);
  base::Reader whole(bytes), torn({bytes.data(), bytes.size() - 1});
  EXPECT_FALSE(Fences().merge(torn));
  ASSERT_TRUE(read.merge(whole));
  EXPECT_EQ(read.all_deleted(), fences.all_deleted());
}

TEST(Fences, WhatWasDeletedCostsNothing) {
  Fences fences;
  for (VolumeId volume = 1; volume <= 100'000; ++volume) {
    fences.raise(volume, 1, 1, {});
    if (volume % 1000 != 0) fences.raise(volume, kEpochInfinity, kEpochInfinity, {});
  }
  EXPECT_EQ(fences.all().size(), 100u);
  EXPECT_EQ(encoded(fences).size(), 4 + 200u * 28);
}

}  // namespace
}  // namespace curve::copyset
