// For tests of the volume client: one on a loop, three fake stores, requests that remember their
// end. Test code only.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <vector>

#include "native/client/testing/fake_store.h"
#include "native/client/volume_client.h"
#include "native/wire/testing/test_loop.h"

namespace curve::client {

using Bytes = std::vector<std::byte>;
using Answer = FakeStore::Answer;
constexpr uint64_t kMillisecond = 1'000'000;
constexpr uint64_t kVolumeBytes = 64u << 20;

struct Io : IoRequest {
  Bytes memory;
  iovec part{};
  bool finished = false;
  Io() {
    done = [](IoRequest* request) {
      auto* io = static_cast<Io*>(request);
      EXPECT_FALSE(io->finished);
      io->finished = true;
    };
  }
  void set(IoType t, uint64_t offset, uint64_t count) {
    type = t;
    offset_bytes = offset;
    bytes = count;
    if (t == IoType::kRead || t == IoType::kWrite) {
      memory.resize(count);
      part = {memory.data(), memory.size()};
      iov = std::span(&part, 1);
    }
  }
};

class VolumeClientTest : public testing::Test {
 protected:
  base::BufferPool pool;
  wire::TestLoop loop;
  Bytes secret = Bytes(32, std::byte{7});
  Truth truth;
  std::vector<std::unique_ptr<FakeStore>> stores;
  std::unique_ptr<VolumeClient> client;
  std::deque<Io> ios;
  ClientOptions options;
  base::Layout layout;

  void SetUp() override {
    for (int i = 0; i < 3; ++i)
      stores.push_back(std::make_unique<FakeStore>(*loop, pool, truth, i, secret));
  }
  void TearDown() override {
    if (client) {
      bool closed = false;
      client->close([&] { closed = true; });
      EXPECT_TRUE(loop.run_until([&] { return closed; }));
      for (auto& io : ios) EXPECT_TRUE(io.finished);
      client.reset();
    }
    for (auto& store : stores) store->stop();
    EXPECT_TRUE(loop.run_until([&] {
      return std::all_of(stores.begin(), stores.end(),
                         [](auto& s) { return s->connections().empty(); });
    }));
    loop.run_for(kMillisecond);
    // A store may still have a connection whose handshake the client has broken off.
    EXPECT_TRUE(loop.run_until([&] { return pool.used_bytes() == 0; }));
  }
  VolumeMap map(uint64_t version = 1, uint64_t size_bytes = kVolumeBytes) {
    VolumeMap m;
    m.version = version;
    m.volume = 5;
    m.placement_id = 5;
    m.size_bytes = size_bytes;
    m.epoch = 3;
    m.pool = 1;
    m.layout = layout;
    for (int i = 0; i < 3; ++i) m.stores.push_back({FakeStore::id_of(i), stores[i]->address()});
    for (uint8_t c = 0; c < 4; ++c) m.copysets.push_back({{0, 1, 2}, static_cast<uint8_t>(c % 3)});
    return m;
  }
  void open() { client = VolumeClient::open(*loop, pool, map(), secret, options); }
  void lead_everything(int store, Term term) {
    for (uint32_t c = 0; c < 4; ++c) truth.leads[base::copyset_id(1, c)] = {store, term};
  }
  // The first store is busy for them; `count` says how many came.
  void refuse_writes(int* count) {
    stores[0]->decide = [count](const FakeStore::Request& request) -> FakeStore::Decision {
      if (request.type != wire::FrameType::kWrite) return {};
      ++*count;
      return {Answer::kNormal, Code::kBusy, {}, 3};
    };
  }
  Io& start(IoType type, uint64_t offset, uint64_t bytes, int fill = -1) {
    Io& io = ios.emplace_back();
    io.set(type, offset, bytes);
    if (fill >= 0) std::fill(io.memory.begin(), io.memory.end(), static_cast<std::byte>(fill));
    client->submit(&io);
    EXPECT_FALSE(io.finished);  // never from inside submit()
    return io;
  }
  Code wait(Io& io) {
    EXPECT_TRUE(loop.run_until([&] { return io.finished; }));
    return io.code;
  }
  Code run(IoType type, uint64_t offset, uint64_t bytes, int fill = -1) {
    return wait(start(type, offset, bytes, fill));
  }
  bool holds(uint64_t offset, uint64_t bytes, int value) {
    Io& io = start(IoType::kRead, offset, bytes);
    EXPECT_EQ(wait(io), Code::kOk);
    return std::all_of(io.memory.begin(), io.memory.end(),
                       [&](std::byte b) { return b == static_cast<std::byte>(value); });
  }
};

}  // namespace curve::client
