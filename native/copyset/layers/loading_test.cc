// Lazy loading on simulated machines (R17). The test plays the loader, with a client of its own.
#include <deque>

#include "native/copyset/testing/layered_spine.h"

namespace curve::copyset {
namespace {

using client::IoType;

struct Loading : LayeredSpine {
  static constexpr VolumeId kBase = 4, kSnapshot = 6, kCopy = 7;
  static constexpr uint32_t kMega = 1u << 20, kDataBytes = 4 * kMega;  // then the source has zeros

  void begin_load(uint32_t chunks = 1) {
    form();
    listen();
    load_order = order_of(LayerStep::kLoad, kVolume, kBase);
    load_order.items[0].base_chunks = chunks;
    ASSERT_EQ(change(load_order).applied.size(), 1u);
    source.resize(kBytes);
    images[kVolume] = source;
    use(kBase);
    loader = std::move(client);
    use(kVolume);
  }
  void listen() {
    for (int i = 0; i < count; ++i) {
      servers[i]->on_misses(
          [this](std::vector<Miss> got) { misses.insert(misses.end(), got.begin(), got.end()); });
    }
  }
  void as_loader(IoType type, uint64_t offset, std::span<std::byte> bytes, uint64_t length = 0) {
    std::swap(client, loader);
    EXPECT_EQ(io(type, offset, bytes, length), Code::kOk);
    std::swap(client, loader);
  }
  void load(uint64_t offset, size_t bytes) {
    as_loader(IoType::kWrite, offset, std::span(source).subspan(offset, bytes));
  }
  void finish_load() {
    load(0, kDataBytes);
    delete_volume(kBase);
  }

  Io& begin_read(uint64_t offset, size_t bytes) {
    submit(requests.emplace_back(), IoType::kRead, offset, Image(bytes, std::byte{0xee}));
    return requests.back();
  }
  void expect_waiting(uint64_t expected) {
    wait(100 * kMillisecond);
    EXPECT_EQ(leader().status(false).load_waits, expected);
  }
  Code end_of(const Io& request) {
    run_until([] {}, [&] { return request.ended; });
    return request.ended ? request.code : Code::kTimeout;
  }
  void expect_read(const Io& read) {
    ASSERT_EQ(end_of(read), Code::kOk);
    EXPECT_EQ(std::memcmp(read.content.data(), &images.at(used)[read.offset_bytes], read.bytes), 0);
  }
  CopysetDescription describe(uint64_t from_id = 0) {
    return leader().describe(copyset(), from_id).value();
  }
  void TearDown() override {
    if (client) close_client();
    client = std::move(loader);
    LayeredSpine::TearDown();
  }

  Image source = pattern(kDataBytes, 77);
  LayerOrder load_order;
  std::unique_ptr<client::VolumeClient> loader;
  std::vector<Miss> misses;
  std::deque<Io> requests;
};

TEST_F(Loading, AReadWaitsForWhatItMissesAndReportsThat) {
  begin_load();
  write(0, 8192);
  const Io& read = begin_read(0, kMega);
  expect_waiting(1);
  EXPECT_EQ(misses, (std::vector<Miss>{{kBase, 0, 8192, kMega - 8192}}));
  load(0, kMega - 4096);
  run_until([] {}, [&] { return misses.size() == 2; });
  EXPECT_EQ(misses.at(1), (Miss{kBase, 0, kMega - 4096, 4096}));
  wait(10 * kSecond);
  load(0, kMega);
  expect_read(read);
  EXPECT_EQ(client->stats().retries, 0u);
}

TEST_F(Loading, ZerosComeFromTheLoaderOrWithTheEnd) {
  begin_load();
  const Io &first = begin_read(5 * kMega, 4096), &second = begin_read(6 * kMega, 4096);
  expect_waiting(2);
  as_loader(IoType::kWriteZeroes, 5 * kMega, {}, kMega);
  expect_read(first);
  expect_waiting(1);
  finish_load();
  expect_read(second);
}

TEST_F(Loading, NeitherTheLoaderNorAReadBeyondTheSourceWaits) {
  begin_load();
  Image sector(4096);
  as_loader(IoType::kRead, 0, sector);
  load(512, 512);
  for (uint64_t at = kChunkBytes; at < volume_bytes; at += kChunkBytes)
    ASSERT_EQ(io(IoType::kRead, at, sector), Code::kOk);
  EXPECT_EQ(io(IoType::kDiscard, kChunkBytes, {}, volume_bytes - kChunkBytes), Code::kOk);
  EXPECT_EQ(sum(&ServerCounters::zeroes), 0u);
}

TEST_F(Loading, WaitingRequestsHoldUpNoOthers) {
  begin_load();
  for (int i = 0; i < 80; ++i) begin_read(kMega, kMega);  // more than a session's share
  Io& partial = requests.emplace_back();
  submit(partial, IoType::kWrite, 4096 - 512, pattern(1024, 3));
  expect_waiting(81);
  write(8192, 4096);
  write(8192 + 512, 512);
  expect_read(begin_read(8192, 4096));
  load(0, 4096);
  expect_waiting(81);
  finish_load();
  for (int i = 0; i < 80; ++i) expect_read(requests[i]);
  EXPECT_EQ(end_of(partial), Code::kOk);
  std::ranges::copy(partial.content, &images[kVolume][partial.offset_bytes]);
  expect_content();
}

TEST_F(Loading, RequestsBeyondTheLimitTryAgain) {
  options.waiting_requests_max = 4;
  stop_servers();
  start_servers();
  begin_load();
  for (uint64_t i = 0; i < 10; ++i) begin_read(i * 4096, 4096);
  expect_waiting(4);
  finish_load();
  for (const Io& read : requests) expect_read(read);
}

TEST_F(Loading, AWaitingWriteDiesWithItsSessionOrItsEpoch) {
  begin_load();
  submit(requests.emplace_back(), IoType::kWrite, 0, pattern(512, 3));
  expect_waiting(1);
  use(kVolume);
  expect_waiting(0);
  submit(requests.emplace_back(), IoType::kWrite, 0, pattern(512, 4));
  fence(kVolume, 2);
  EXPECT_EQ(end_of(requests.back()), Code::kFenced);
  close_client();
  open_client(kVolume, 2);
  finish_load();
  expect_content();
}

TEST_F(Loading, AFailureEndsOnlyTheRequestsThatWait) {
  begin_load();
  const Io& failed = begin_read(0, 4096);
  expect_waiting(1);
  leader().fail_load_waits(kCopy);
  expect_waiting(1);
  leader().fail_load_waits(kBase);
  EXPECT_EQ(end_of(failed), Code::kNotLoaded);
  const Io& again = begin_read(0, 4096);
  expect_waiting(1);
  load(0, 4096);
  expect_read(again);
}

TEST_F(Loading, GoesOnAfterARestartAndUnderANewLeader) {
  begin_load();
  settle();
  restart(kVolume, 1);
  for (int i = 0; i < count; ++i)
    EXPECT_EQ(servers[i]->status(false).features, kFeatureLayers | kFeatureLoading);
  const Io& read = begin_read(0, 4096);
  wait(2 * kSecond);
  expect_waiting(1);
  StoreServer &old = leader(), &next = *servers[(leader_of(copyset()) + 1) % count];
  ASSERT_EQ(old.transfer(copyset(), next.store_id(), true), Code::kOk);
  run_until([] {}, [&] { return next.status(false).load_waits == 1; });
  EXPECT_EQ(old.status(false).load_waits, 0u);
  load(0, 4096);
  expect_read(read);
}

TEST_F(Loading, DiscardsHideLaterDataThroughMergesAndTheirHolesGoInTheEnd) {
  begin_load();
  discard(4096, kMega);
  snapshot(kVolume, kSnapshot);
  discard(2 * kMega, 8192);
  write(3 * kMega, 4096);
  drop(kSnapshot);
  settle();
  as_loader(IoType::kWriteZeroes, kDataBytes, {}, kChunkBytes - kDataBytes);
  load(0, kDataBytes);
  expect_content();
  settle();
  EXPECT_EQ(leader().mapped_blocks(kVolume), kDataBytes / kBlockBytes + 1);
  EXPECT_TRUE(check(kVolume).differences.empty());
  delete_volume(kBase);
  settle();
  expect_content();
  expect_blocks((kDataBytes - kMega) / kBlockBytes + 1);
  EXPECT_EQ(leader().encode_layers(copyset()).size(), 40u) << "one layer, and no hole";
}

// The copyset has an eighth of the volume, which is still fifty times the size of a store.
TEST_F(Loading, AHugeDiscardFitsAndItsPagesComeBack) {
  volume_bytes = 100ull << 30;
  begin_load(static_cast<uint32_t>(volume_bytes / kChunkBytes));
  ASSERT_EQ(io(IoType::kDiscard, 0, {}, volume_bytes), Code::kOk);
  images[kVolume].assign(kBytes, std::byte{0});
  settle();
  EXPECT_GT(leader().status(false).blocks_of_map, 0u);
  finish_load();
  expect_content();
  wait(30 * kSecond);
  settle();
  expect_blocks(0);
  EXPECT_EQ(leader().status(false).blocks_of_map, 0u);
}

TEST_F(Loading, SnapshotsAndClonesWaitTooAndFlatteningWaitsForTheEnd) {
  begin_load();
  write(0, 4096);
  snapshot(kVolume, kSnapshot);
  write(4096, 4096);
  branch(kCopy, kSnapshot);
  branch(kVolume, kSnapshot);
  for (const VolumeId name : {kVolume, kSnapshot, kCopy}) {
    EXPECT_EQ(change(order_of(LayerStep::kFlatten, kCopy)).working.size(), 1u);
    use(name);
    const Io& read = begin_read(name * 4096, 4096);
    expect_waiting(1);
    load(name * 4096, 4096);
    expect_read(read);
  }
  finish_load();
  flatten(kCopy);
  expect_all_content();
}

TEST_F(Loading, BlockStatusCountsMissingSectorsAsAllocated) {
  begin_load();
  load(0, 4096);
  discard(4096, 4096);
  as_loader(IoType::kWriteZeroes, 8192, {}, 4096);
  uint8_t bits = 0;
  Io& status = requests.emplace_back();
  prepare(status, IoType::kBlockStatus, 0, Image(8 * 4096));
  status.iov = {};
  status.status_bits = &bits;
  run_until([&] { client->submit(&status); }, [&] { return status.ended; });
  EXPECT_EQ(bits, 0b11111001);
}

TEST_F(Loading, LateAndWrongOrdersChangeNothing) {
  begin_load();
  write(0, 4096);
  snapshot(kVolume, kSnapshot);
  EXPECT_EQ(change(load_order).applied.size(), 1u);
  for (const LayerOrder& wrong :
       {order_of(LayerStep::kLoad, kVolume, kCopy), order_of(LayerStep::kLoad, kCopy, kBase),
        order_of(LayerStep::kCut, kBase, kCopy), order_of(LayerStep::kBranch, kCopy, kBase),
        order_of(LayerStep::kBranch, kBase, kSnapshot)})
    EXPECT_EQ(change(wrong).refused.size(), 1u);
  finish_load();
  EXPECT_EQ(change(load_order).refused.size(), 1u);
  expect_all_content();
}

using Description = Loading;

TEST_F(Description, HasFencesLayersAndDataWhereverThatIs) {
  begin_load();
  load(0, 4096);
  std::vector<uint32_t> chunks;
  for (uint32_t chunk = 1; chunks.size() < 4; ++chunk) {
    if (base::copyset_index(kVolume, base::region_of({}, chunk), kCopysets) == (copyset() & 0xff))
      chunks.push_back(chunk);
  }
  Image sector = pattern(4096, 1);
  for (const VolumeId plain : {kSnapshot, kCopy}) {
    use(plain);
    for (const uint64_t chunk : chunks)
      ASSERT_EQ(io(IoType::kWrite, chunk * kChunkBytes, sector), Code::kOk);
    if (plain == kSnapshot) settle();
  }
  ASSERT_EQ(io(IoType::kDiscard, uint64_t{chunks[3]} * kChunkBytes, {}, 4096), Code::kOk);
  delete_volume(kSnapshot);
  const CopysetDescription page = describe();
  EXPECT_EQ(page.data,
            (std::vector<LayerChunks>{{kBase, 0, 0, 1}, {kCopy, chunks[0], chunks[2], 3}}));
  EXPECT_EQ(page.fences.size(), 3u);
  EXPECT_EQ(page.deleted.at(0).last_id, kSnapshot);
  ASSERT_EQ(page.layers.size(), 2u);
  EXPECT_TRUE(page.layers[0].loading);
  EXPECT_EQ(page.layers[1].parent_id, kBase);
  EXPECT_FALSE(servers[(leader_of(copyset()) + 1) % count]->describe(copyset(), 0));
}

TEST_F(Description, ComesInPages) {
  start();
  StoreServer& asked = leader();
  for (VolumeId id = kVolume + 1; id < kVolume + 1030; ++id) {
    bool done = false;
    run_until([&] { asked.fence(id, 1, 1, {}, {copyset()}, [&](auto) { done = true; }); },
              [&] { return done; });
  }
  const CopysetDescription first = describe(), second = describe(first.next_id);
  EXPECT_EQ(first.fences.size(), 1024u);
  EXPECT_EQ(second.fences.size(), 6u);
  EXPECT_EQ(second.next_id, 0u);
}

}  // namespace
}  // namespace curve::copyset
