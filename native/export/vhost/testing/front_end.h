// One connection of a front end, for tests. It runs the server's loop while it waits for a reply.
#pragma once

#include <poll.h>

#include "native/base/bytes.h"
#include "native/export/vhost/message.h"
#include "native/export/vhost/testing/driver.h"
#include "native/io/address.h"
#include "native/io/testing/test_loop.h"

namespace curve::exports::vhost {

inline bool is_readable(int fd) {
  pollfd state{fd, POLLIN, 0};
  return poll(&state, 1, 0) > 0;
}

struct RegionMessage {
  uint64_t count = 1;
  MemoryRegion region;
};

class FrontEnd {
 public:
  using enum MessageType;

  FrontEnd(io::TestLoop& loop, const std::string& path) : loop_(loop) {
    const auto address = io::parse_address("unix:" + path);
    EXPECT_EQ(connect(socket, address->get(), address->bytes), 0);
  }

  template <class T>
  void send(MessageType type, const T& payload, int file = -1) {
    EXPECT_TRUE(send_message(socket, type, kNeedsReply, bytes_of(payload), file));
  }
  Message::State receive() {
    for (int turns = 0; turns < 20'000 && !is_readable(socket); ++turns) loop_->turn(1'000'000);
    last = {};
    return last.receive(socket);
  }
  template <class T = uint64_t>
  T reply() {
    EXPECT_EQ(receive(), Message::State::kComplete);
    EXPECT_EQ(last.payload().size(), sizeof(T));
    return base::Reader(last.payload()).get<T>();
  }
  template <class T>
  T ask(MessageType type, const T& payload) {
    send(type, payload);
    return reply<T>();
  }
  template <class T>
  void tell(MessageType type, const T& payload, int file = -1) {
    send(type, payload, file);
    EXPECT_EQ(reply(), 0u);
  }

  virtio_blk_config config() {
    struct Space {
      ConfigRange range{0, sizeof(virtio_blk_config)};
      virtio_blk_config config{};
    };
    return ask(kGetConfig, Space{}).config;
  }
  // Like QEMU after a lost connection, it takes the used index for the base.
  void start(Driver& driver, uint32_t flags = 0) {
    tell(kSetVringErr, uint64_t{driver.index}, driver.error);
    tell(kSetVringNum, QueueNumber{driver.index, driver.size});
    tell(kSetVringBase, QueueNumber{driver.index, driver.used_index()});
    tell(kSetVringAddr, driver.addresses(flags));
    tell(kSetVringKick, uint64_t{driver.index}, driver.kick);
    tell(kSetVringCall, uint64_t{driver.index}, driver.call);
    tell(kSetVringEnable, QueueNumber{driver.index, 1});
  }
  uint32_t stop(const Driver& driver) {
    return ask(kGetVringBase, QueueNumber{driver.index}).number;
  }

  Descriptor socket{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  Message last;

 private:
  io::TestLoop& loop_;
};

}  // namespace curve::exports::vhost
