// The volume client against three fake stores that refuse, fall silent, reset and lie. The real
// ones are in the spine test (native/copyset) and in the simulation.
#include "native/client/testing/volume_client_test.h"

#include <optional>
#include <random>

namespace curve::client {
namespace {

TEST_F(VolumeClientTest, RandomRequestsAgreeWithAnArray) {
  layout = {65536, 3};
  open();
  std::mt19937 random(11);
  Bytes model(kVolumeBytes / 8);
  for (int round = 0; round < 400; ++round) {
    const uint64_t offset = random() % (model.size() / 512) * 512;
    uint64_t bytes = (1 + random() % (round % 10 == 0 ? 8000 : 40)) * 512;
    bytes = std::min<uint64_t>(bytes, model.size() - offset);
    const auto from = model.begin() + static_cast<ptrdiff_t>(offset);
    const int fill = static_cast<int>(random() % 256);
    switch (random() % 5) {
      case 0:
      case 1:
        ASSERT_EQ(run(IoType::kWrite, offset, bytes, fill), Code::kOk);
        std::fill_n(from, bytes, static_cast<std::byte>(fill));
        break;
      case 2: {
        Io& io = ios.emplace_back();
        io.set(IoType::kWriteZeroes, offset, bytes);
        io.no_unmap = random() % 2;
        client->submit(&io);
        ASSERT_EQ(wait(io), Code::kOk);
        std::fill_n(from, bytes, std::byte{0});
        break;
      }
      default: {
        Io& io = start(IoType::kRead, offset, bytes);
        ASSERT_EQ(wait(io), Code::kOk);
        ASSERT_TRUE(std::equal(io.memory.begin(), io.memory.end(), from)) << round;
      }
    }
  }
  EXPECT_EQ(run(IoType::kFlush, 0, 0), Code::kOk);
  EXPECT_EQ(client->stats().checksum_failures, 0u);
  EXPECT_EQ(client->stats().inflight, 0u);
}

TEST_F(VolumeClientTest, ConnectsToAStoreOnlyOnceTheVolumeReachesIt) {
  const auto sized = [&](uint64_t version, uint64_t size_bytes) {
    VolumeMap alone = map(version, size_bytes);
    for (CopysetRoute& route : alone.copysets) route = {{1}, 0};
    alone.copysets[base::copyset_index(alone.placement_id, 0, 4)] = {{0}, 0};
    return alone;
  };
  lead_everything(0, 1);
  client = VolumeClient::open(*loop, pool, sized(1, kChunkBytes), secret, options);
  ASSERT_EQ(run(IoType::kWrite, 0, 4096), Code::kOk);
  EXPECT_TRUE(stores[1]->connections().empty());
  client->update_map(sized(2, 16 * uint64_t{kChunkBytes}));
  EXPECT_TRUE(loop.run_until([&] { return !stores[1]->connections().empty(); }));
  EXPECT_TRUE(stores[2]->connections().empty());
}

TEST_F(VolumeClientTest, ScatteredMemoryIsReadAndWritten) {
  open();
  Bytes a(512, std::byte{1}), b(1024, std::byte{2}), c(4096, std::byte{3});
  iovec parts[] = {{a.data(), a.size()}, {nullptr, 0}, {b.data(), b.size()}, {c.data(), c.size()}};
  Io io;
  io.set(IoType::kWrite, 1536, 5632);
  io.iov = parts;
  client->submit(&io);
  EXPECT_EQ(wait(io), Code::kOk);
  EXPECT_TRUE(holds(1536, 512, 1));
  EXPECT_TRUE(holds(2048, 1024, 2));
  EXPECT_TRUE(holds(3072, 4096, 3));
  EXPECT_TRUE(holds(7168, 512, 0));
}

TEST_F(VolumeClientTest, PooledBuffersAreWrittenWithoutACopy) {
  open();
  const uint64_t offset = kChunkBytes - (1 << 20) - 1536, bytes = (2 << 20) + 5120;
  std::vector<base::Buffer> buffers;
  for (uint64_t at = 0; at < bytes; at += kIoBytesMax) {
    buffers.push_back(pool.take(std::min<uint64_t>(kIoBytesMax, bytes - at)));
    std::fill(buffers.back().span().begin(), buffers.back().span().end(),
              static_cast<std::byte>(buffers.size()));
  }
  Io io;
  io.type = IoType::kWrite;
  io.offset_bytes = offset;
  io.bytes = bytes;
  io.buffers = buffers;
  client->submit(&io);
  EXPECT_EQ(wait(io), Code::kOk);
  EXPECT_TRUE(holds(offset, 1 << 20, 1));
  EXPECT_TRUE(holds(offset + (1 << 20), 1 << 20, 2));
  EXPECT_TRUE(holds(offset + (2 << 20), 5120, 3));
}

// Every byte has its place: from caller's memory and from pooled buffers, with a boundary of chunks
// inside a buffer and inside a sector's neighbourhood.
TEST_F(VolumeClientTest, BufferedWritesAcrossAChunkBoundary) {
  open();
  std::mt19937 random(3);
  for (const uint64_t before :
       {512u, 4096u, 65536u + 1536u, (1u << 20) - 512u, (1u << 20) + 512u}) {
    const uint64_t bytes = before + 70'656, offset = kChunkBytes - before;
    Bytes data(bytes);
    for (std::byte& b : data) b = static_cast<std::byte>(random());
    for (const bool pooled : {true, false}) {
      std::vector<base::Buffer> buffers;
      std::vector<iovec> parts;
      for (uint64_t at = 0; at < bytes; at += kIoBytesMax) {
        const uint64_t n = std::min<uint64_t>(kIoBytesMax, bytes - at);
        buffers.push_back(pool.take(n));
        std::memcpy(buffers.back().data(), data.data() + at, n);
        parts.push_back({data.data() + at, n});
      }
      Io io;
      io.type = IoType::kWrite;
      io.offset_bytes = offset;
      io.bytes = bytes;
      pooled ? void(io.buffers = buffers) : void(io.iov = parts);
      client->submit(&io);
      ASSERT_EQ(wait(io), Code::kOk);
      Io& read = start(IoType::kRead, offset, bytes);
      ASSERT_EQ(wait(read), Code::kOk);
      EXPECT_TRUE(read.memory == data) << before << (pooled ? " pooled" : "");
      ASSERT_EQ(run(IoType::kWrite, offset, bytes, 0), Code::kOk);
    }
  }
}

TEST_F(VolumeClientTest, ALargeWriteIsCutAroundItsWholeBlocks) {
  open();
  uint8_t value = 0;
  const auto pieces = [&](uint64_t offset_kib, uint64_t kib) {
    const auto before = truth.changes;
    EXPECT_EQ(run(IoType::kWrite, offset_kib << 10, kib << 10, ++value), Code::kOk);
    EXPECT_TRUE(holds(offset_kib << 10, kib << 10, value));
    return truth.changes - before;
  };
  EXPECT_EQ(pieces(4, 132), 3);
  EXPECT_EQ(pieces(0, 132), 2);
  EXPECT_EQ(pieces(60, 132), 2);
  EXPECT_EQ(pieces(0, 128), 1);
  EXPECT_EQ(pieces(32, 124), 1);
}

TEST_F(VolumeClientTest, DiscardLeavesTheEdges) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 65536, 9), Code::kOk);
  ASSERT_EQ(run(IoType::kDiscard, 512, 16384), Code::kOk);
  EXPECT_TRUE(holds(0, 4096, 9));
  EXPECT_TRUE(holds(4096, 12288, 0));
  EXPECT_TRUE(holds(16384, 4096, 9));
  ASSERT_EQ(run(IoType::kDiscard, 512, 1024), Code::kOk);  // nothing whole in it
  uint8_t bits[2] = {0xff, 0xff};
  Io io;
  io.set(IoType::kBlockStatus, 0, 65536);
  io.status_bits = bits;
  client->submit(&io);
  EXPECT_EQ(wait(io), Code::kOk);
  EXPECT_EQ(bits[0], 0xf1);
  EXPECT_EQ(bits[1], 0xff);
}

TEST_F(VolumeClientTest, ADiscardOfWholeChunksIsNotCutIntoStripeUnits) {
  layout = {65536, 2};
  open();
  constexpr uint64_t kFirst = 2 * kChunkBytes - 65536, kBytes = 2 * kChunkBytes + 2 * 65536;
  client->update_map(map(2, 8 * kChunkBytes));
  for (const uint64_t edge : {kFirst, kFirst + kBytes})
    ASSERT_EQ(run(IoType::kWrite, edge - 262144, 524288, 9), Code::kOk);
  const auto before = truth.changes;
  ASSERT_EQ(run(IoType::kDiscard, kFirst, kBytes), Code::kOk);
  EXPECT_EQ(truth.changes - before, 4);
  EXPECT_TRUE(holds(kFirst - 262144, 262144, 9));
  EXPECT_TRUE(holds(kFirst, kBytes, 0));
  EXPECT_TRUE(holds(kFirst + kBytes, 262144, 9));
}

TEST_F(VolumeClientTest, BlockStatusCrossesChunks) {
  open();
  ASSERT_EQ(run(IoType::kWrite, kChunkBytes - 4096, 8192, 1), Code::kOk);
  std::vector<uint8_t> bits(2 * kChunkBytes / kSectorBytes / 8, 0xff);
  Io io;
  io.set(IoType::kBlockStatus, 0, 2 * kChunkBytes);
  io.status_bits = bits.data();
  client->submit(&io);
  EXPECT_EQ(wait(io), Code::kOk);
  for (size_t i = 0; i < bits.size(); ++i) {
    const size_t middle = bits.size() / 2;
    EXPECT_EQ(bits[i], i == middle - 1 ? 0x80 : i == middle ? 0x01 : 0) << i;
  }
}

TEST_F(VolumeClientTest, FindsTheLeaderByHint) {
  lead_everything(2, 9);
  open();
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  EXPECT_TRUE(holds(0, 4096, 1));
}

TEST_F(VolumeClientTest, FindsTheLeaderWithoutHints) {
  lead_everything(2, 9);
  for (int i : {0, 1})
    stores[i]->decide = [](auto&) {
      return FakeStore::Decision{Answer::kNormal, Code::kNotLeader, {}, 9};
    };
  open();
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  EXPECT_TRUE(holds(0, 4096, 1));
}

TEST_F(VolumeClientTest, WaitsWhileNobodyLeads) {
  bool election = true;
  for (auto& s : stores) {
    s->decide = [&](auto&) {
      return election ? FakeStore::Decision{Answer::kNormal, Code::kNotLeader, {}, 4}
                      : FakeStore::Decision{};
    };
  }
  open();
  Io& io = start(IoType::kWrite, 0, 4096, 1);
  loop.run_for(3000 * kMillisecond);
  EXPECT_FALSE(io.finished);
  size_t probes = 0;
  for (auto& s : stores) probes += s->seen.size();
  EXPECT_LT(probes, 400u);  // it backs off
  lead_everything(1, 5);
  election = false;
  EXPECT_EQ(wait(io), Code::kOk);
}

TEST_F(VolumeClientTest, LearnsANewTermFromTheLeader) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  lead_everything(0, 7);
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 2), Code::kOk);
  EXPECT_TRUE(holds(0, 4096, 2));
}

TEST_F(VolumeClientTest, ALostConnectionIsDialledAgainAndTheWriteRepeated) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  int resets = 3;
  stores[0]->decide = [&](const FakeStore::Request& r) {
    if (r.type == wire::FrameType::kWrite && resets > 0) {
      --resets;
      return FakeStore::Decision{Answer::kReset};
    }
    return FakeStore::Decision{};
  };
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 2), Code::kOk);
  EXPECT_EQ(resets, 0);
  EXPECT_TRUE(holds(0, 4096, 2));
  EXPECT_GE(client->stats().reconnects, 3u);
}

TEST_F(VolumeClientTest, AKilledLeaderIsFollowedToTheNext) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  stores[0]->stop();
  Io& io = start(IoType::kWrite, 0, 4096, 2);
  loop.run_for(300 * kMillisecond);
  EXPECT_FALSE(io.finished);
  lead_everything(1, 2);
  EXPECT_EQ(wait(io), Code::kOk);
  EXPECT_TRUE(holds(0, 4096, 2));
  stores[0]->start();
  lead_everything(0, 3);
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 3), Code::kOk);
  EXPECT_TRUE(holds(0, 4096, 3));
}

TEST_F(VolumeClientTest, DamagedDataIsReadAgain) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 65536, 1), Code::kOk);
  int bad = 2;
  for (auto& s : stores) {
    s->decide = [&](const FakeStore::Request& r) {
      return FakeStore::Decision{r.type == wire::FrameType::kRead && bad-- > 0 ? Answer::kBadData
                                                                               : Answer::kNormal};
    };
  }
  EXPECT_TRUE(holds(0, 65536, 1));
  EXPECT_EQ(client->stats().checksum_failures, 2u);
}

// A read into a pooled buffer that the client may replace. That buffer is filled with 9.
struct PooledRead : Io {
  base::Buffer offered, buffer;
  PooledRead(base::BufferPool& pool, uint64_t offset, uint64_t count)
      : offered(pool.take(count)), buffer(offered) {
    std::ranges::fill(offered.span(), std::byte{9});
    set(IoType::kRead, offset, count);
    part.iov_base = offered.data();
    replaceable = &buffer;
  }
  bool holds(int value) const {
    return std::ranges::equal(buffer.bytes(), Bytes(bytes, static_cast<std::byte>(value)));
  }
  bool was_copied() const { return offered.data()[0] != std::byte{9}; }
};

TEST_F(VolumeClientTest, OnlyALargeReadOfOnePieceIsHandedOverWithoutACopy) {
  open();
  ASSERT_EQ(run(IoType::kWrite, kChunkBytes - kIoBytesMax, uint64_t{2} * kIoBytesMax, 1),
            Code::kOk);
  const auto is_copied = [&](uint64_t offset, uint64_t bytes) {
    PooledRead read(pool, offset, bytes);
    client->submit(&read);
    EXPECT_EQ(wait(read), Code::kOk);
    EXPECT_TRUE(read.holds(1)) << offset << " " << bytes;
    return read.was_copied();
  };
  EXPECT_FALSE(is_copied(kChunkBytes, kIoBytesMax));
  EXPECT_FALSE(is_copied(kChunkBytes + kSectorBytes, kBlockBytes));
  EXPECT_TRUE(is_copied(kChunkBytes, kSectorBytes));
  EXPECT_TRUE(is_copied(kChunkBytes + 512, kBlockBytes));
  EXPECT_TRUE(is_copied(kChunkBytes, kBlockBytes + 512));
  EXPECT_TRUE(is_copied(kChunkBytes - kBlockBytes, uint64_t{2} * kBlockBytes));
}

TEST_F(VolumeClientTest, DamagedDataIsNotHandedOver) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, kIoBytesMax, 1), Code::kOk);
  int bad = 2;
  stores[0]->decide = [&](const FakeStore::Request& request) {
    const bool damages = request.type == wire::FrameType::kRead && bad-- > 0;
    return FakeStore::Decision{damages ? Answer::kBadData : Answer::kNormal};
  };
  PooledRead read(pool, 0, kIoBytesMax);
  client->submit(&read);
  EXPECT_EQ(wait(read), Code::kOk);
  EXPECT_TRUE(read.holds(1));
  EXPECT_FALSE(read.was_copied());
  EXPECT_EQ(client->stats().checksum_failures, 2u);
  stores[0]->decide = nullptr;
}

TEST_F(VolumeClientTest, ADisownedOrFencedReadGetsNoBuffer) {  // R12
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, kIoBytesMax, 1), Code::kOk);
  PooledRead disowned(pool, 0, kIoBytesMax), fenced(pool, 0, kIoBytesMax);
  client->submit(&disowned);
  client->disown(&disowned);
  EXPECT_EQ(wait(disowned), Code::kOk);
  client->submit(&fenced);
  client->lose();
  EXPECT_EQ(wait(fenced), Code::kFenced);
  loop.run_for(20 * kMillisecond);  // the answer arrives
  EXPECT_TRUE(disowned.holds(9));
  EXPECT_TRUE(fenced.holds(9));
}

TEST_F(VolumeClientTest, RefusalsAreRepeatedOrPassedUp) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  for (Code code : {Code::kBusy, Code::kNoVolume, Code::kIo, Code::kDropped, Code::kNoCopyset,
                    Code::kShuttingDown, Code::kNotLeader, static_cast<Code>(999)}) {
    int refusals = 6;
    for (auto& s : stores) {
      s->decide = [&](const FakeStore::Request& r) {
        if (r.type != wire::FrameType::kWrite || refusals-- <= 0) return FakeStore::Decision{};
        return FakeStore::Decision{Answer::kNormal, code, {}, 0};
      };
    }
    EXPECT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk) << code_name(code);
    EXPECT_LE(refusals, 0);
  }
  for (Code code :
       {Code::kNoSpace, Code::kReadOnly, Code::kInvalid, Code::kNotLoaded, Code::kCorrupt}) {
    for (auto& s : stores) {
      s->decide = [&](const FakeStore::Request& r) {
        if (r.type != wire::FrameType::kWrite) return FakeStore::Decision{};
        return FakeStore::Decision{Answer::kNormal, code, {}, 0};
      };
    }
    EXPECT_EQ(run(IoType::kWrite, 0, 4096, 1), code);
    EXPECT_EQ(run(IoType::kRead, 0, 4096), Code::kOk);
  }
}

TEST_F(VolumeClientTest, ARefusedWriteKeepsNoReadWaiting) {
  options.retry_min_ns = options.retry_max_ns = 1000 * kMillisecond;
  lead_everything(0, 3);
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  int refused = 0;
  refuse_writes(&refused);
  Io& write = start(IoType::kWrite, 4096, 4096, 2);
  ASSERT_TRUE(loop.run_until([&] { return refused == 1; }));
  for (int i = 0; i < 10; ++i) EXPECT_TRUE(holds(0, 4096, 1));
  EXPECT_EQ(refused, 1);  // none of them has waited until the write was tried again
  EXPECT_FALSE(write.finished);
  stores[0]->decide = nullptr;
  EXPECT_EQ(wait(write), Code::kOk);
}

TEST_F(VolumeClientTest, AWriteIsRepeatedLessAndLessOftenAlsoWhileOthersRead) {
  options.retry_min_ns = kMillisecond;
  options.retry_max_ns = 10'000 * kMillisecond;
  lead_everything(0, 3);
  open();
  int refused = 0;
  refuse_writes(&refused);
  Io& write = start(IoType::kWrite, 4096, 4096, 2);
  const uint64_t until = loop->now_ns() + 300 * kMillisecond;
  while (loop->now_ns() < until) EXPECT_TRUE(holds(0, 4096, 0));
  EXPECT_LE(refused, 10);
  stores[0]->decide = nullptr;
  EXPECT_EQ(wait(write), Code::kOk);
}

TEST_F(VolumeClientTest, WhatALeaderHasNoRoomForIsNotAllSentAgainWithEachTry) {
  lead_everything(0, 3);
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  int writes = 0;
  uint64_t taken_ns = 0;
  stores[0]->decide = [&](const FakeStore::Request& request) -> FakeStore::Decision {
    if (request.type != wire::FrameType::kWrite) return {};
    ++writes;
    if (loop->now_ns() < taken_ns + 5 * kMillisecond) return {Answer::kNormal, Code::kBusy, {}, 3};
    taken_ns = loop->now_ns();
    return {};
  };
  std::vector<Io*> ios;
  for (int i = 0; i < 64; ++i) ios.push_back(&start(IoType::kWrite, i * 65536, 65536, 2));
  for (Io* each : ios) EXPECT_EQ(wait(*each), Code::kOk);
  EXPECT_LT(writes, 64 * 6);
}

// Of a leader that has stepped down since, and knows by now that the write is committed.
TEST_F(VolumeClientTest, ALateAnswerDoesNotMakeASearchEager) {
  lead_everything(0, 3);
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  std::optional<FakeStore::Request> late;
  for (auto& store : stores) {
    store->decide = [&](const FakeStore::Request& request) -> FakeStore::Decision {
      if (late) return {Answer::kNormal, Code::kNotLeader};
      late = request;
      return {Answer::kSilent};
    };
  }
  Io& first = start(IoType::kWrite, 0, 4096, 2);
  ASSERT_TRUE(loop.run_until([&] { return late.has_value(); }));
  Io& second = start(IoType::kWrite, 4096, 4096, 3);
  const size_t before = stores[1]->seen.size();
  ASSERT_TRUE(loop.run_until([&] { return stores[1]->seen.size() > before; }));  // the search
  stores[0]->answer(*late, Code::kOk);
  EXPECT_EQ(wait(first), Code::kOk);
  loop.run_for(200 * kMillisecond);
  EXPECT_LT(stores[1]->seen.size() - before, 50u);
  for (auto& store : stores) store->decide = nullptr;
  EXPECT_EQ(wait(second), Code::kOk);
}

TEST_F(VolumeClientTest, AWriteThatArrivesDamagedIsRepeatedAFewTimesOnly) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  int left = 0, seen = 0;
  for (auto& s : stores) {
    s->decide = [&](const FakeStore::Request& r) {
      if (r.type != wire::FrameType::kWrite) return FakeStore::Decision{};
      ++seen;
      return FakeStore::Decision{Answer::kNormal, left-- > 0 ? Code::kBadChecksum : Code::kOk};
    };
  }
  left = 2;  // on its way, twice
  EXPECT_EQ(run(IoType::kWrite, 512, 8192, 2), Code::kOk);
  EXPECT_TRUE(holds(512, 8192, 2));
  left = 1000;  // on every way
  seen = 0;
  EXPECT_EQ(run(IoType::kWrite, 512, 100 * 1024, 3), Code::kBadChecksum);
  EXPECT_EQ(seen, 3);
  EXPECT_TRUE(holds(512, 8192, 2));
  left = 0;
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 4), Code::kOk);  // and the client goes on
}

TEST_F(VolumeClientTest, DataThatChangedInMemoryIsNotSentAgain) {
  options.splits_at_blocks = false;  // one piece
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  std::vector<base::Buffer> buffers{pool.take(200 * 1024)};
  std::memset(buffers[0].data(), 5, buffers[0].size());
  int seen = 0;
  for (auto& s : stores) {
    s->decide = [&](const FakeStore::Request& r) {
      if (r.type != wire::FrameType::kWrite) return FakeStore::Decision{};
      ++seen;
      buffers[0].data()[150'000] ^= std::byte{1};
      return FakeStore::Decision{Answer::kNormal, Code::kBadChecksum};
    };
  }
  Io io;
  io.type = IoType::kWrite;
  io.offset_bytes = 1536;
  io.bytes = buffers[0].size();
  io.buffers = buffers;
  client->submit(&io);
  EXPECT_EQ(wait(io), Code::kBadChecksum);
  EXPECT_EQ(seen, 1);
}

TEST_F(VolumeClientTest, FencedIsForEver) {  // R12
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  for (auto& s : stores) {
    s->decide = [](const FakeStore::Request& r) {
      return FakeStore::Decision{
          Answer::kNormal, r.type == wire::FrameType::kProbe ? Code::kOk : Code::kFenced, {}, 0};
    };
  }
  std::vector<Io*> pending;
  for (int i = 0; i < 20; ++i)
    pending.push_back(&start(i % 2 ? IoType::kWrite : IoType::kRead, i * 8192, 4096, 1));
  for (Io* io : pending) EXPECT_EQ(wait(*io), Code::kFenced);
  EXPECT_TRUE(client->fenced());
  for (auto& s : stores) s->decide = nullptr;
  EXPECT_EQ(run(IoType::kRead, 0, 4096), Code::kFenced);
  EXPECT_EQ(run(IoType::kFlush, 0, 0), Code::kFenced);
}

// R12: the metaservers know that it is over; no store answers, which would say so.
TEST_F(VolumeClientTest, WhatIsLostWaitsForNobody) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  for (auto& s : stores)
    s->decide = [](const FakeStore::Request&) { return FakeStore::Decision{Answer::kSilent}; };
  std::vector<Io*> pending;
  for (int i = 0; i < 20; ++i)
    pending.push_back(&start(i % 2 ? IoType::kWrite : IoType::kRead, i * 8192, 4096, 1));
  client->lose();
  for (Io* io : pending) EXPECT_EQ(wait(*io), Code::kFenced);
  EXPECT_EQ(run(IoType::kRead, 0, 4096), Code::kFenced);
}

TEST_F(VolumeClientTest, BadRequestsAreInvalid) {
  open();
  EXPECT_EQ(run(IoType::kRead, 100, 512), Code::kInvalid);
  EXPECT_EQ(run(IoType::kWrite, 0, 100), Code::kInvalid);
  EXPECT_EQ(run(IoType::kWrite, kVolumeBytes, 512), Code::kInvalid);
  EXPECT_EQ(run(IoType::kRead, UINT64_MAX - 511, 1024), Code::kInvalid);
  EXPECT_EQ(run(IoType::kBlockStatus, 512, 4096), Code::kInvalid);
  EXPECT_EQ(run(IoType::kRead, kVolumeBytes, 0), Code::kOk);
}

TEST_F(VolumeClientTest, GrowsInUse) {
  open();
  const uint64_t larger = kVolumeBytes + (32u << 20);
  EXPECT_EQ(run(IoType::kWrite, larger - 4096, 4096, 1), Code::kInvalid);
  client->update_map(map(2, larger));
  EXPECT_EQ(client->size_bytes(), larger);
  EXPECT_EQ(run(IoType::kWrite, larger - 4096, 4096, 1), Code::kOk);
  client->update_map(map(1, kVolumeBytes));  // an old one changes nothing
  EXPECT_EQ(client->size_bytes(), larger);
}

TEST_F(VolumeClientTest, AStoreMovesToAnotherAddress) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  auto moved = std::make_unique<FakeStore>(*loop, pool, truth, 0, secret);
  moved->highest_counter = stores[0]->highest_counter;
  stores[0]->stop();
  std::swap(stores[0], moved);
  client->update_map(map(2));
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 2), Code::kOk);
  EXPECT_TRUE(holds(0, 4096, 2));
  EXPECT_TRUE(loop.run_until([&] { return moved->connections().empty(); }));
}

TEST_F(VolumeClientTest, ManyRequestsWaitForRoom) {
  options.inflight_pieces_max = 8;
  options.inflight_bytes_max = 1 << 20;
  open();
  std::vector<Io*> pending;
  for (int i = 0; i < 300; ++i)
    pending.push_back(&start(IoType::kWrite, i * 131072, i % 7 ? 4096 : 3 << 20, i));
  for (Io* io : pending) EXPECT_EQ(wait(*io), Code::kOk);
}

TEST_F(VolumeClientTest, ALateAnswerLeavesDisownedMemoryAlone) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  std::vector<FakeStore::Request> late;
  stores[0]->decide = [&](const FakeStore::Request& request) -> FakeStore::Decision {
    late.push_back(request);
    return {Answer::kSilent};
  };
  Io& read = start(IoType::kRead, 0, 4096, 7);
  uint8_t bits = 0xff;
  Io status;
  status.set(IoType::kBlockStatus, 4096, 8 * 4096);
  status.status_bits = &bits;
  client->submit(&status);
  ASSERT_TRUE(loop.run_until([&] { return late.size() == 2; }));
  client->disown(&read);
  client->disown(&status);
  for (const auto& request : late) stores[0]->serve(request, {}, {});
  EXPECT_EQ(wait(read), Code::kOk);
  EXPECT_EQ(wait(status), Code::kOk);
  EXPECT_EQ(read.memory, Bytes(4096, std::byte{7}));
  EXPECT_EQ(bits, 0xff);
}

// What was taken from its memory is written, the rest is not; those behind it are.
TEST_F(VolumeClientTest, ADisownedWriteTakesNoMoreOfItsMemory) {
  options.inflight_pieces_max = 2;
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  int refused = 0;
  refuse_writes(&refused);
  Io& first = start(IoType::kWrite, 0, 4 * kIoBytesMax, 2);
  Io& second = start(IoType::kWrite, 4 * kIoBytesMax, 4096, 3);  // has no piece yet
  Io& third = start(IoType::kWrite, 5 * kIoBytesMax, 4096, 4);
  client->disown(&first);
  client->disown(&second);
  for (Io* io : {&first, &second}) std::fill(io->memory.begin(), io->memory.end(), std::byte{9});
  EXPECT_EQ(wait(second), Code::kCancelled);
  Io& flush = start(IoType::kFlush, 0, 0);
  loop.run_for(50 * kMillisecond);
  EXPECT_FALSE(flush.finished);  // `first` is still repeated
  stores[0]->decide = nullptr;
  EXPECT_EQ(wait(flush), Code::kOk);
  EXPECT_TRUE(first.finished);
  EXPECT_EQ(wait(first), Code::kCancelled);
  EXPECT_EQ(wait(third), Code::kOk);
  EXPECT_TRUE(holds(0, 2 * kIoBytesMax, 2));
  EXPECT_TRUE(holds(2 * kIoBytesMax, 3 * kIoBytesMax, 0));
  EXPECT_TRUE(holds(5 * kIoBytesMax, 4096, 4));
  EXPECT_EQ(client->stats().inflight, 0u);
}

TEST_F(VolumeClientTest, CloseEndsWhatIsInFlight) {
  for (auto& s : stores) s->decide = [](auto&) { return FakeStore::Decision{Answer::kSilent}; };
  open();
  std::vector<Io*> pending;
  for (int i = 0; i < 10; ++i) pending.push_back(&start(IoType::kWrite, i * 65536, 4096, 1));
  loop.run_for(50 * kMillisecond);
  bool closed = false;
  client->close([&] { closed = true; });
  ASSERT_TRUE(loop.run_until([&] { return closed; }));
  for (Io* io : pending) {
    EXPECT_TRUE(io->finished);
    EXPECT_EQ(io->code, Code::kShuttingDown);
  }
  client.reset();
}

TEST_F(VolumeClientTest, NonsenseInRepliesDoesNoHarm) {
  open();
  ASSERT_EQ(run(IoType::kWrite, 0, 4096, 1), Code::kOk);
  std::mt19937_64 random(5);
  auto* connection = stores[0]->connections().at(0);
  for (int i = 0; i < 300; ++i) {
    wire::ReplyBody reply;
    reply.code = static_cast<uint16_t>(i % 3 ? 0 : random() % 30);
    reply.term = random() % 2;
    const uint64_t tag = i % 2 ? random() : (1ull << 63 | random() % 100);
    connection->send(wire::FrameType::kReply, tag, wire::body_bytes(reply));
  }
  loop.run_for(20 * kMillisecond);
  connection = stores[0]->connections().at(0);
  connection->send(wire::FrameType::kReply, 1, {});  // too short: the connection goes
  EXPECT_EQ(run(IoType::kWrite, 0, 4096, 2), Code::kOk);
  int bad = 3;  // reads answered with the wrong length
  stores[0]->decide = [&](const FakeStore::Request& r) {
    if (r.type != wire::FrameType::kRead || bad-- <= 0) return FakeStore::Decision{};
    stores[0]->answer(r, Code::kOk);
    return FakeStore::Decision{Answer::kSilent};
  };
  EXPECT_TRUE(holds(0, 4096, 2));
}

}  // namespace
}  // namespace curve::client
