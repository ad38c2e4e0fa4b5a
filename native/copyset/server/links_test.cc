// The connections between stores, when the network is bad (promise 3: I/O waits, and not long).
#include "native/copyset/backfill/messages.h"
#include "native/copyset/repair/messages.h"
#include "native/copyset/scrub/messages.h"
#include "native/copyset/testing/simulated_spine.h"
#include "native/replica/codec.h"
#include "native/sim/network.h"
#include "native/wire/codec.h"

namespace curve::copyset {
namespace {

struct Links : SimulatedSpine {
  void SetUp() override {
    SimulatedSpine::SetUp();
    form();
    fence(5, 1);
    open_client(5, 1);
    ASSERT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
  }
  // No store hears another one; clients hear all.
  void cut_all() {
    for (uint32_t i = 0; i < 3; ++i)
      for (uint32_t k = 0; k < 3; ++k) world->network().cut(i, k);
  }

  std::vector<std::byte> data = pattern(kSectorBytes, 1);
};

// TCP would try again only after about as long as the outage was.
TEST_F(Links, AnOutageIsOverWhenItIsOver) {
  cut_all();
  wait(20 * kSecond);
  world->network().heal_all();
  const uint64_t healed_ns = world->now_ns();
  for (uint32_t chunk = 0; chunk < kCopysets; ++chunk)
    EXPECT_EQ(io(client::IoType::kWrite, chunk * (16ull << 20), data), Code::kOk);
  EXPECT_LT(world->now_ns() - healed_ns, 3 * kSecond);
}

// R18. The stores take each step at different times, and the client keeps the secret it has.
TEST_F(Links, ANewSecretAndTlsCostNoElection) {
  using enum wire::Adoption;
  const auto elections = [&] {
    uint64_t started = 0;
    for (int i = 0; i < 3; ++i) started += servers[i]->replica().host().elections_started();
    return started;
  };
  wait(2 * kSecond);
  const uint64_t before = elections();
  const wire::Secret next(32, std::byte{8});
  for (const wire::AccessRules& rules : {wire::AccessRules{{secret, next}, kOff, kAccepted},
                                         {{next, secret}, kOff, kAccepted},
                                         {{next, secret}, kOff, kUsed},
                                         {{next}, kOff, kRequired}}) {
    for (int i : {1, 0, 2}) {
      run_until([&] { servers[i]->set_access(rules); }, [] { return true; });
      if (rules.tls != kRequired) {
        EXPECT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
      }
      wait(kSecond);
    }
    for (int i = 0; i < 3; ++i) {
      const auto* link = servers[i]->replica().peer_connection(servers[(i + 1) % 3]->store_id());
      EXPECT_TRUE(link && link->is_current());
    }
  }
  EXPECT_EQ(elections(), before);
  EXPECT_EQ(servers[0]->status(false).sessions, 0u);
}

// Store 3 has no replica, so no beats go to it; it gives the connection up while nobody hears it.
TEST_F(Links, WhoDialsAndHasNothingToSayLearnsThatTheOtherHasGivenUp) {
  open_server(3);
  introduce(3);
  const auto link = [&] { return servers[3]->replica().peer_connection(servers[0]->store_id()); };
  run_until([] {}, [&] { return link() != nullptr; });
  wait(kSecond / 2);
  world->network().cut(3, 0);
  run_until([&] { link()->send(wire::FrameType::kPeerMessage, 0, {}); },
            [&] { return link() == nullptr; });
  world->network().heal_all();
  wait(3 * kSecond);
  EXPECT_NE(link(), nullptr);
}

// A store that is in no table any more is not dialled (its address may be another store's).
TEST_F(Links, WhoIsForgottenIsLeftAlone) {
  struct Door : io::Listener {
    void accepted(io::Stream* stream) override {
      const std::string from = stream->peer();  // a store, not the client
      knocks += from.starts_with("node0:") || from.starts_with("node1:");
      stream->close();
    }
    int knocks = 0;
  } door;
  const StoreId gone = servers[2]->store_id();
  stop_server(2);
  ASSERT_TRUE(loop->listen(addresses[2], &door).ok());
  wait(2 * kSecond);
  EXPECT_GT(door.knocks, 0);
  for (int i = 0; i < 2; ++i) servers[i]->set_peer(gone, {});
  wait(kSecond);
  door.knocks = 0;
  wait(5 * kSecond);
  EXPECT_EQ(door.knocks, 0);
  loop->close_listener(&door);
}

// docs/rules.md, "What others may do to a process". (A greatest term would be everybody's for
// ever.)
TEST_F(Links, WhatNoStoreCanSayEndsTheConnection) {
  struct Stranger {
    wire::Connection* connection = nullptr;
    bool open = false, closed = false;
  };
  const auto ends = [&](wire::FrameType type, std::span<const std::byte> body) {
    Stranger stranger;
    wire::Identity self{wire::PeerRole::kStore, {}, 1, secret};
    self.id.bytes.fill(0xaa);
    wire::ConnectionHandler handler;
    handler.owner = &stranger;
    handler.opened = [](void* owner, wire::Connection*) {
      return static_cast<Stranger*>(owner)->open = true;
    };
    handler.frame = [](void*, wire::Connection*, wire::Frame&) {};
    handler.closed = [](void* owner, wire::Connection*, Code, int) {
      static_cast<Stranger*>(owner)->closed = true;
    };
    run_until(
        [&] {
          stranger.connection = wire::Connection::dial(*loop, pool, addresses[0], self,
                                                       servers[0]->store_id(), 0, handler);
        },
        [&] { return stranger.open; });
    run_until([&] { stranger.connection->send(type, 0, body); }, [&] { return stranger.closed; });
  };
  replica::PeerMessageBody vote;
  vote.type = static_cast<uint8_t>(raft::MessageType::kVote);
  vote.copyset = servers[0]->status(true).copysets.front().copyset;
  vote.term = UINT64_MAX;
  ends(wire::FrameType::kPeerMessage, wire::body_bytes(vote));
  SyncRequestBody sync;
  sync.kind = 9;
  ends(wire::FrameType::kSyncRequest, wire::body_bytes(sync));
  ends(wire::FrameType::kRepairRequest, wire::body_bytes(RepairRequestBody{}));  // of no sector
  ends(wire::FrameType::kChunkDigest, wire::body_bytes(ChunkDigestBody{}));      // without digests
  EXPECT_LT(servers[0]->status(true).copysets.front().term, 100);
  EXPECT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
}

// Somebody who has no secret connects again and again, and says nothing.
TEST_F(Links, StrangersKeepNobodyOut) {
  struct Stranger : io::ConnectOp {
    void dial() { loop->connect(this, address); }
    io::Loop* loop = nullptr;
    io::Address address;
    io::Op receive;
    std::byte byte{};
    bool leaves = false, gone = false;
  };
  close_client();
  stop_servers();
  options.unauthenticated_max = 4;
  start_servers();
  std::vector<Stranger> strangers(12);
  for (size_t i = 0; i < strangers.size(); ++i) {
    Stranger& each = strangers[i];
    each.loop = loop.get();
    each.address = addresses[i % 3];
    each.owner = each.receive.owner = &each;
    each.done = [](io::Op* op) {
      auto* self = static_cast<Stranger*>(op->owner);
      if (self->result != 0) return self->leaves ? void(self->gone = true) : self->dial();
      self->stream->receive(&self->receive, {&self->byte, 1}, true);
    };
    each.receive.done = [](io::Op* op) {
      auto* self = static_cast<Stranger*>(op->owner);
      self->stream->close();
      self->leaves ? void(self->gone = true) : self->dial();
    };
  }
  run_until(
      [&] {
        for (Stranger& each : strangers) each.dial();
      },
      [] { return true; });
  wait(kSecond / 2);  // there are leaders again
  const uint64_t begun = world->now_ns();
  open_client(5, 1);
  EXPECT_EQ(io(client::IoType::kWrite, 0, data), Code::kOk);
  EXPECT_LT(world->now_ns() - begun, kSecond / 2);
  for (Stranger& each : strangers) each.leaves = true;
  run_until([] {},
            [&] {
              return std::all_of(strangers.begin(), strangers.end(),
                                 [](auto& each) { return each.gone; });
            });
}

struct LinksWithLongLogs : Links {
  LinksWithLongLogs() { wal_bytes = 256u << 20; }

  // On the first `count` stores.
  void form_all(const std::vector<CopysetId>& ids, int count) {
    const size_t leaders_before = leaders();
    size_t formed = 0;
    run_until(
        [&] {
          for (const CopysetId id : ids) {
            replica::Genesis genesis;
            genesis.group = id;
            genesis.config.count = static_cast<uint8_t>(count);
            for (int i = 0; i < count; ++i)
              genesis.config.members[i].store = servers[i]->store_id();
            for (int i = 0; i < count; ++i)
              servers[i]->form(genesis, [&](Code code) { formed += code == Code::kOk; });
          }
        },
        [&] { return formed == count * ids.size() && leaders() == leaders_before + ids.size(); });
  }

  // Adds one entry to the log of a copyset that one of the first two stores leads.
  void append_fence(CopysetId id) {
    ++epoch;
    for (bool applied = false; !applied;) {
      int answers = 0;
      run_until(
          [&] {
            for (int i : {0, 1})
              servers[i]->fence(7, epoch, epoch, {}, {id}, [&](FenceResult result) {
                applied |= !result.applied.empty();
                ++answers;
              });
          },
          [&] { return answers == 2; });
    }
  }

  uint64_t epoch = 0;
};

// Hundreds of copysets have a member that was away, and what it lacks is in no memory. Entries of
// another copyset lie between, so that each missing entry needs a read of its own.
TEST_F(LinksWithLongLogs, WhoIsBehindDoesNotTakeTheDeviceFromOthers) {
  std::vector<CopysetId> more;
  for (uint32_t c = 0; c < 300; ++c) more.push_back(base::copyset_id(kPool + 1, c));
  const CopysetId between = base::copyset_id(kPool + 2, 0);
  form_all(more, 3);
  form_all({between}, 2);
  stop_server(2);
  for (const CopysetId id : more) {
    append_fence(id);
    for (int i = 0; i < 16; ++i) append_fence(between);
  }
  close_client();
  for (int i : {0, 1}) stop_server(i);
  for (int i : {0, 1}) open_server(i);
  for (int i : {0, 1}) introduce(i);
  run_until([] {}, [&] { return leaders() == kCopysets + more.size() + 1; });
  for (int i : {0, 1}) slow_disk(i, 3600 * kSecond, 20);
  open_server(2);
  introduce(2);
  size_t most = 0;
  run_until([] {},
            [&] {
              for (int i : {0, 1}) most = std::max(most, disk_of(i).in_flight());
              return in_step();
            });
  EXPECT_GT(most, 32u);
  EXPECT_LT(most, 80u);
}

}  // namespace
}  // namespace curve::copyset
