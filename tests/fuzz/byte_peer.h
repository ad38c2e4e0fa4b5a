// A client of an export that sends the bytes it is given, in pieces, and throws away all answers.
#pragma once

#include <vector>

#include "native/sim/world.h"

namespace curve::fuzz {

struct BytePeer final : sim::Process {
  explicit BytePeer(io::Loop& on) : loop(on) {}
  io::Loop& loop;
  io::ConnectOp connect;
  io::Op receive, send;
  io::Stream* stream = nullptr;
  std::vector<std::byte> in = std::vector<std::byte>(64 << 10), out;
  iovec iov{};
  size_t sent = 0, piece = 1;
  bool ended = false, sending = false;

  void start(const io::Address& address) {
    connect.owner = receive.owner = send.owner = this;
    connect.done = [](io::Op* op) {
      auto* peer = static_cast<BytePeer*>(op->owner);
      if (op->result != 0) {
        peer->ended = true;
        return;
      }
      peer->stream = peer->connect.stream;
      peer->stream->receive(&peer->receive, peer->in, false);
      peer->next();
    };
    receive.done = [](io::Op* op) {
      auto* peer = static_cast<BytePeer*>(op->owner);
      if (op->result <= 0) {
        peer->ended = true;
      } else if (peer->stream) {
        peer->stream->receive(&peer->receive, peer->in, false);
      }
    };
    send.done = [](io::Op* op) {
      auto* peer = static_cast<BytePeer*>(op->owner);
      peer->sending = false;
      if (op->result < 0) {
        peer->ended = true;
      } else {
        peer->next();
      }
    };
    loop.connect(&connect, address);
  }
  void next() {
    if (ended || sent == out.size()) return;
    const size_t count = std::min(piece, out.size() - sent);
    iov = {out.data() + sent, count};
    sent += count;
    sending = true;
    stream->send(&send, {&iov, 1});
  }
};

}  // namespace curve::fuzz
