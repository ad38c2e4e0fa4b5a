// Several connections to one export of the NBD server: who waits for whom, and how many there are.
#include "native/export/testing/nbd_test_client.h"

namespace curve::exports {
namespace {

void enter(std::initializer_list<Client*> clients) {
  for (Client* client : clients) {
    client->greet();
    client->go("disk");
  }
}

TEST_F(NbdServerTest, NoTurnVisitsAnIdleSession) {
  start();
  Client busy(loop, server->address()), idle(loop, server->address());
  enter({&busy, &idle});
  constexpr uint64_t kRequests = 50;
  const uint64_t before = loop.other_hooks_run();
  for (uint64_t i = 0; i < kRequests; ++i) EXPECT_EQ(busy.run(nbd::kFlush, 0, 0), nbd::kOk);
  EXPECT_EQ(loop.other_hooks_run() - before, kRequests);
}

TEST_F(NbdServerTest, WhatComesLateOnAnOldConnectionIsNotDoneOverWhatCameOnTheNext) {
  start();
  const Bytes first(512, std::byte{1}), second(512, std::byte{2});
  Client a(loop, server->address()), b(loop, server->address());
  a.greet();
  a.go("disk");
  EXPECT_FALSE(a.flags & nbd::kCanMultiConn);
  EXPECT_EQ(a.run(nbd::kFlush, 0, 0), nbd::kOk);
  b.greet();
  b.go("disk");
  for (const Bytes& data : {first, second}) b.request(nbd::kWrite, 0, 512, 0, data);
  loop.run_for(5'000'000);
  EXPECT_EQ(a.run(nbd::kWrite, 0, 512, 0, first), nbd::kOk);  // the network had it until now
  a.close();
  EXPECT_EQ(b.simple_reply(), nbd::kOk);
  EXPECT_EQ(b.simple_reply(), nbd::kOk);
  EXPECT_EQ(device->data()[0], second[0]);
}

TEST_F(NbdServerTest, AConnectionBeginsWhenNothingIsLeftOfTheOneBefore) {
  options.inflight_requests_max = 1;  // the rest is not read
  start();
  const Bytes first(512, std::byte{1}), second(512, std::byte{2});
  Client a(loop, server->address()), b(loop, server->address());
  a.greet();
  a.go("disk");
  device->hold = true;
  a.request(nbd::kWrite, 4096, 512, 0, first);
  a.request(nbd::kWrite, 0, 512, 0, first);
  ASSERT_TRUE(loop.run_until([&] { return device->inflight == 1; }));
  a.close();
  b.greet();
  b.go("disk");
  for (const Bytes& data : {first, second}) b.request(nbd::kWrite, 0, 512, 0, data);
  loop.run_for(5'000'000);
  EXPECT_EQ(device->submitted, 1u);
  device->let_go();
  EXPECT_EQ(b.simple_reply(), nbd::kOk);
  EXPECT_EQ(b.simple_reply(), nbd::kOk);
  EXPECT_EQ(device->data()[0], second[0]);
}

TEST_F(NbdServerTest, AnOldConnectionThatAskedForNothingCannotBeginAnyMore) {
  start();
  Client a(loop, server->address()), b(loop, server->address());
  enter({&a, &b});
  EXPECT_EQ(b.run(nbd::kWrite, 0, 512, 0, Bytes(512, std::byte{2})), nbd::kOk);
  a.request(nbd::kWrite, 0, 512, 0, Bytes(512, std::byte{1}));
  EXPECT_TRUE(a.shut_out());
  EXPECT_EQ(device->data()[0], std::byte{2});
}

TEST_F(NbdServerTest, WhoLooksOrGivesUpWaitingDisturbsNobody) {
  start();
  Client a(loop, server->address());
  a.greet();
  a.go("disk");
  EXPECT_EQ(a.run(nbd::kFlush, 0, 0), nbd::kOk);
  Client looks(loop, server->address()), waits(loop, server->address());
  for (Client* c : {&looks, &waits}) {
    c->greet();
    EXPECT_EQ(c->go("disk"), kDeviceBytes);
  }
  looks.request(nbd::kDisconnect, 0, 0);
  EXPECT_TRUE(looks.shut_out());
  waits.request(nbd::kWrite, 0, 512, 0, Bytes(512, std::byte{1}));
  loop.run_for(5'000'000);
  waits.close();
  EXPECT_TRUE(loop.run_until([&] { return server->stats().connections == 1; }));
  EXPECT_EQ(a.run(nbd::kFlush, 0, 0), nbd::kOk);
  EXPECT_EQ(device->data()[0], std::byte{0});
}

TEST_F(NbdServerTest, WhoGivesUpWaitingWithALotInTheBuffersHasWrittenNothing) {
  start();
  Client a(loop, server->address()), waits(loop, server->address());
  enter({&a, &waits});
  EXPECT_EQ(a.run(nbd::kFlush, 0, 0), nbd::kOk);
  for (uint64_t i = 0; i < 64; ++i)
    waits.request(nbd::kWrite, i * 4096, 4096, 0, Bytes(4096, std::byte{1}));
  loop.run_for(5'000'000);
  waits.close();
  EXPECT_TRUE(loop.run_until([&] { return server->stats().connections == 1; }));
  a.close();
  EXPECT_TRUE(loop.run_until([&] { return server->stats().connections == 0; }));
  EXPECT_EQ(device->submitted, 1u);
  EXPECT_EQ(device->data()[0], std::byte{0});
}

TEST_F(NbdServerTest, WhoAsksForMoreThanCanWaitIsShutOut) {
  options.inflight_bytes_max = 64 * 1024;
  start();
  Client a(loop, server->address());
  enter({&a});
  EXPECT_EQ(a.run(nbd::kFlush, 0, 0), nbd::kOk);
  for (const uint16_t command : {nbd::kWrite, nbd::kRead}) {
    Client waits(loop, server->address());
    enter({&waits});
    const Bytes data(command == nbd::kWrite ? 4096 : 0, std::byte{1});
    for (int i = 0; i < 17; ++i) waits.request(command, 0, 4096, 0, data);
    EXPECT_TRUE(waits.shut_out()) << command;
  }
  EXPECT_EQ(a.run(nbd::kFlush, 0, 0), nbd::kOk);
  EXPECT_EQ(device->data()[0], std::byte{0});
}

TEST_F(NbdServerTest, SeveralConnectionsWhereTheyAreAllowedOrNothingIsWritten) {
  start();
  NbdExport several{"several", "", device.get()};
  several.several = true;
  ASSERT_EQ(server->add_export(several), Code::kOk);
  ASSERT_EQ(server->add_export({"fixed", "", device.get(), true}), Code::kOk);
  for (const char* name : {"several", "fixed"}) {
    Client a(loop, server->address()), b(loop, server->address());
    for (Client* c : {&a, &b}) {
      c->greet();
      c->go(name);
      EXPECT_TRUE(c->flags & nbd::kCanMultiConn);
    }
    for (Client* c : {&a, &b, &a, &b}) EXPECT_EQ(c->run(nbd::kFlush, 0, 0), nbd::kOk);
  }
}

TEST_F(NbdServerTest, ConnectionsAreLimited) {
  options.connections_max = 2;
  start();
  Client a(loop, server->address()), b(loop, server->address());
  a.greet();
  b.greet();
  Client c(loop, server->address());
  EXPECT_TRUE(c.shut_out());
  EXPECT_EQ(a.go("disk"), kDeviceBytes);
}

}  // namespace
}  // namespace curve::exports
