// How many pieces the client sends for mostly empty ranges, and that it leaves out no chunk with
// data. The real stores' answers are tested in native/copyset/frontend/skipping_test.cc.
#include <random>
#include <set>

#include "native/client/status_bits.h"
#include "native/client/testing/volume_client_test.h"

namespace curve::client {
namespace {

constexpr uint64_t kGiB = 1ull << 30, kTiB = 1ull << 40;

struct Skipping : VolumeClientTest {
  // The stores answer from `full`, the chunks in which every sector is written.
  void open_large(base::Layout with, const QosLimits& limits = {}) {
    layout = with;
    for (auto& store : stores) {
      store->decide = [this, &store](const FakeStore::Request& request) -> FakeStore::Decision {
        if (request.type == wire::FrameType::kProbe) return {};
        answer(*store, request);
        return {.answer = Answer::kSilent};
      };
    }
    VolumeMap large = map(1, 16 * kTiB);
    large.qos = limits;
    client = VolumeClient::open(*loop, pool, large, secret, options);
  }
  uint32_t empty_from(const wire::RequestBody& body) const {
    for (auto at = full.lower_bound(body.chunk); at != full.end(); ++at) {
      const uint32_t index = base::copyset_index(5, base::region_of(layout, *at), 4);
      if (base::copyset_id(1, index) == body.copyset) return *at - body.chunk;
    }
    return UINT32_MAX;
  }
  void answer(FakeStore& store, const FakeStore::Request& request) {
    const wire::RequestBody& body = request.body;
    ++pieces;
    if (request.type == wire::FrameType::kZero) {
      if (body.chunk == 0 && first_needs_space && full.size() > 1)
        return store.answer(request, Code::kBusy, {.flags = wire::kReplyLacksSpace, .leader = {}});
      if (full.contains(body.chunk)) zeroed_bytes += body.bytes;
      if (body.bytes == kChunkBytes) full.erase(body.chunk);
    }
    const wire::ReplyBody reply{
        .empty_chunks = stores_count ? empty_from(body) : 0, .term = 1, .leader = {}};
    const Bytes bits(kSectorsPerChunk / 8, std::byte(full.contains(body.chunk) ? 0xff : 0));
    request.connection->send(wire::FrameType::kReply, request.tag, wire::body_bytes(reply), bits);
  }
  Io& status(uint64_t offset, uint64_t bytes, bool first_run_only) {
    Io& io = ios.emplace_back();
    io.set(IoType::kBlockStatus, offset, bytes);
    io.memory.assign(bytes / kSectorBytes / 8 + 1, std::byte{0x55});
    io.status_bits = reinterpret_cast<uint8_t*>(io.memory.data());
    io.first_run_only = first_run_only;
    client->submit(&io);
    EXPECT_EQ(wait(io), Code::kOk);
    return io;
  }

  std::set<uint32_t> full;
  bool stores_count = true, first_needs_space = false;
  uint64_t pieces = 0, zeroed_bytes = 0;
};

TEST_F(Skipping, ADiscardCostsWhatIsStored) {
  open_large({.region_chunks = 1024});
  for (const IoType type : {IoType::kDiscard, IoType::kWriteZeroes}) {
    full = {0, 1023, 1024, 70'000, 16 * kTiB / kChunkBytes - 1};
    pieces = 0;
    ASSERT_EQ(run(type, 0, 16 * kTiB), Code::kOk);
    EXPECT_TRUE(full.empty());
    EXPECT_LT(pieces, 30u);
  }
}

TEST_F(Skipping, TheStatusOfChunksCostsWhatIsStored) {
  open_large({.region_chunks = 1024});
  constexpr uint32_t kChunks = 16 * kTiB / kChunkBytes;
  full = {0, 1023, 1024, 70'000, kChunks - 1};
  Io& io = ios.emplace_back();
  io.set(IoType::kChunkStatus, kChunkBytes, 16 * kTiB - kChunkBytes);
  io.memory.assign(kChunks / 8, std::byte{0});
  io.status_bits = reinterpret_cast<uint8_t*>(io.memory.data());
  client->submit(&io);
  ASSERT_EQ(wait(io), Code::kOk);
  std::set<uint32_t> found = {0};
  for (uint32_t at = 0; at < kChunks; ++at)
    if (bit_at(io.status_bits, at)) found.insert(1 + at);
  EXPECT_EQ(found, full);
  EXPECT_LT(pieces, 40u);
  EXPECT_EQ(run(IoType::kChunkStatus, kSectorBytes, kChunkBytes), Code::kInvalid);
}

TEST_F(Skipping, AlsoUnderALimit) {
  open_large({.region_chunks = 1024}, {.iops = {0, 0, 100}});
  full = {5000};
  ASSERT_EQ(run(IoType::kDiscard, 0, kTiB), Code::kOk);
  EXPECT_TRUE(full.empty());
  EXPECT_LT(pieces, 30u);
}

TEST_F(Skipping, ConcurrentDiscardsOfAStripedVolumeEachSkip) {
  open_large({65536, 8, 1024});
  for (uint64_t i = 0; i < 16; ++i) start(IoType::kDiscard, i * kTiB, kTiB);
  for (Io& io : ios) ASSERT_EQ(wait(io), Code::kOk);
  EXPECT_LT(pieces, 16u * 30);
}

TEST_F(Skipping, StoresThatCountNothingGetEveryPiece) {
  stores_count = false;
  open_large({.region_chunks = 1024});
  ASSERT_EQ(run(IoType::kDiscard, 0, 8 * kGiB), Code::kOk);
  EXPECT_EQ(pieces, 8 * kGiB / kChunkBytes);
}

TEST_F(Skipping, APieceThatLacksSpaceDoesNotHoldUpTheRest) {
  open_large({.region_chunks = 1024});
  full = {0, 100};
  first_needs_space = true;
  EXPECT_EQ(run(IoType::kDiscard, 0, 2 * kGiB), Code::kOk);
}

TEST_F(Skipping, TheStatusOfOneRunEndsSoonAfterIt) {
  open_large({.region_chunks = 1024});
  for (uint32_t chunk = 9; chunk < 256; chunk += 2) full.insert(chunk);
  const Io& io = status(0, 4 * kGiB, true);
  EXPECT_EQ(end_of_run(io.status_bits, 0, io.bytes / kSectorBytes, false), 9 * kSectorsPerChunk);
  EXPECT_GT(io.bytes, 9 * kChunkBytes);
  EXPECT_LT(pieces, 10u);
}

struct SkippingInLayouts : Skipping, testing::WithParamInterface<base::Layout> {};

TEST_P(SkippingInLayouts, NoChunkWithDataIsLeftOut) {
  open_large(GetParam());
  std::mt19937_64 random(3);
  for (int round = 0; round < 30; ++round) {
    full.clear();
    for (uint64_t left = random() % 6; left > 0; --left) full.insert(random() % 96);
    const uint64_t offset = random() % (kGiB / 2 / kSectorBytes) * kSectorBytes;
    const uint64_t sectors = 1 + random() % (kGiB / kSectorBytes);
    const Io& io = status(offset, sectors * kSectorBytes, false);
    uint64_t written = 0;
    for (uint64_t i = 0; i < sectors; ++i) {
      const bool is_full = full.contains(base::locate(layout, offset + i * kSectorBytes, 1).chunk);
      ASSERT_EQ(bit_at(io.status_bits, i), is_full) << "round " << round << ", sector " << i;
      written += is_full;
    }
    zeroed_bytes = 0;
    ASSERT_EQ(run(IoType::kDiscard, offset, sectors * kSectorBytes), Code::kOk);
    ASSERT_EQ(zeroed_bytes, written * kSectorBytes) << "round " << round;
  }
}

INSTANTIATE_TEST_SUITE_P(, SkippingInLayouts,
                         testing::Values(base::Layout{}, base::Layout{kChunkBytes, 1, 8},
                                         base::Layout{1 << 20, 3, 4},
                                         base::Layout{65536, 2, 1024}));

}  // namespace
}  // namespace curve::client
