// For tests: a client that speaks NBD byte by byte, and a server with one export of memory.
#pragma once

#include <gtest/gtest.h>

#include <random>

#include "native/export/nbd_protocol.h"
#include "native/export/nbd_server.h"
#include "native/export/testing/ram_device.h"
#include "native/wire/testing/test_loop.h"

namespace curve::exports {

using Bytes = std::vector<std::byte>;
using nbd::BigReader;
using nbd::BigWriter;
inline constexpr uint64_t kDeviceBytes = 64u << 20;

class Client {
 public:
  Client(wire::TestLoop& loop, const io::Address& to) : loop_(loop), window_(1 << 20) {
    connect_.owner = receive_.owner = send_.owner = this;
    receive_.done = [](io::Op* op) { static_cast<Client*>(op->owner)->on_received(); };
    send_.done = [](io::Op* op) {
      auto* c = static_cast<Client*>(op->owner);
      c->sending_ = false;
      c->flush();
    };
    connect_.done = [](io::Op* op) {
      auto* c = static_cast<Client*>(op->owner);
      c->connecting_ = false;
      if (op->result != 0) return;
      c->stream_ = c->connect_.stream;
      c->receive();
      c->flush();
    };
    loop_->connect(&connect_, to);
  }
  ~Client() {
    EXPECT_TRUE(loop_.run_until([&] { return !connecting_; }));
    close();
    EXPECT_TRUE(loop_.run_until([&] { return !receiving_ && !sending_; }));
  }
  void close() {
    if (stream_) stream_->close();
    stream_ = nullptr;
  }
  void send(const Bytes& bytes) {
    queue_.insert(queue_.end(), bytes.begin(), bytes.end());
    flush();
  }
  Bytes receive_exactly(size_t count) {
    EXPECT_TRUE(loop_.run_until([&] { return in.size() >= count || ended; }));
    count = std::min(count, in.size());
    Bytes out(in.begin(), in.begin() + static_cast<ptrdiff_t>(count));
    in.erase(in.begin(), in.begin() + static_cast<ptrdiff_t>(count));
    return out;
  }
  // True when the server closes without more than `extra_max` further bytes.
  bool shut_out() {
    return loop_.run_until([&] { return ended; });
  }

  void greet(uint32_t flags = 3) {
    EXPECT_EQ(receive_exactly(18).size(), 18u);
    Bytes out;
    BigWriter(out).u32(flags);
    send(out);
  }
  void option(uint32_t option, const Bytes& data = {}) {
    Bytes out;
    BigWriter(out).u64(nbd::kOptionMagic).u32(option).u32(static_cast<uint32_t>(data.size()));
    out.insert(out.end(), data.begin(), data.end());
    send(out);
  }
  std::pair<uint32_t, Bytes> option_reply() {
    const Bytes head = receive_exactly(20);
    BigReader r(head);
    EXPECT_EQ(r.u64(), nbd::kOptionReplyMagic);
    r.u32();
    const uint32_t type = r.u32();
    return {type, receive_exactly(r.u32())};
  }
  uint64_t go(const std::string& name) {
    Bytes data;
    BigWriter(data).u32(static_cast<uint32_t>(name.size())).text(name).u16(0);
    option(nbd::kGo, data);
    uint64_t size = 0;
    for (;;) {
      auto [type, info] = option_reply();
      if (type == nbd::kAck) return size;
      EXPECT_EQ(type, nbd::kInfoReply);
      if (type != nbd::kInfoReply) return 0;
      BigReader r(info);
      if (r.u16() != nbd::kInfoExport) continue;
      size = r.u64();
      flags = r.u16();
    }
  }
  void structured() {
    option(nbd::kStructuredReply);
    EXPECT_EQ(option_reply().first, nbd::kAck);
  }
  void allocation(const std::string& name) {
    Bytes data;
    BigWriter(data)
        .u32(static_cast<uint32_t>(name.size()))
        .text(name)
        .u32(1)
        .u32(15)
        .text("base:allocation");
    option(nbd::kSetMetaContext, data);
    EXPECT_EQ(option_reply().first, nbd::kMetaContextReply);
    EXPECT_EQ(option_reply().first, nbd::kAck);
  }
  void request(uint16_t command, uint64_t offset, uint32_t bytes, uint16_t flags = 0,
               const Bytes& data = {}) {
    Bytes out;
    BigWriter(out)
        .u32(nbd::kRequestMagic)
        .u16(flags)
        .u16(command)
        .u64(++cookie)
        .u64(offset)
        .u32(bytes);
    out.insert(out.end(), data.begin(), data.end());
    send(out);
  }
  void read_on() {
    held = false;
    if (!receiving_) receive();
  }
  uint32_t simple_reply() {
    const Bytes head = receive_exactly(16);
    BigReader r(head);
    EXPECT_EQ(r.u32(), nbd::kSimpleReplyMagic);
    return r.u32();
  }
  uint32_t run(uint16_t command, uint64_t offset, uint32_t bytes, uint16_t flags = 0,
               const Bytes& data = {}) {
    request(command, offset, bytes, flags, data);
    return simple_reply();
  }

  Bytes in;
  bool ended = false;
  uint64_t cookie = 0;
  uint16_t flags = 0;  // of the export

 private:
  void receive() {
    if (!stream_ || held) return;
    receiving_ = true;
    stream_->receive(&receive_, window_, false);
  }
  void on_received() {
    receiving_ = false;
    if (receive_.result <= 0) {
      ended = true;
      return;
    }
    in.insert(in.end(), window_.begin(), window_.begin() + receive_.result);
    receive();
  }
  void flush() {
    if (!stream_ || sending_ || queue_.empty()) return;
    out_.swap(queue_);
    queue_.clear();
    part_ = {out_.data(), out_.size()};
    sending_ = true;
    stream_->send(&send_, std::span(&part_, 1));
  }

  wire::TestLoop& loop_;
  io::ConnectOp connect_;
  io::Op receive_, send_;
  io::Stream* stream_ = nullptr;
  Bytes window_, queue_, out_;
  iovec part_{};
  bool connecting_ = true, receiving_ = false, sending_ = false;

 public:
  bool held = false;  // does not read
};

class NbdServerTest : public testing::Test {
 protected:
  base::BufferPool pool;
  wire::TestLoop loop;
  NbdOptions options;
  std::unique_ptr<RamDevice> device;
  std::unique_ptr<NbdServer> server;

  void SetUp() override { device = std::make_unique<RamDevice>(*loop, kDeviceBytes); }
  void start() {
    auto made = NbdServer::listen(*loop, pool, {"127.0.0.1:0"}, options);
    ASSERT_TRUE(made.ok()) << made.error().message;
    server = std::move(*made);
    ASSERT_EQ(server->add_export({"disk", "", device.get()}), Code::kOk);
    EXPECT_EQ(server->add_export({"disk", "", device.get()}), Code::kExists);
  }
  void TearDown() override {
    if (server) {
      bool closed = false;
      server->close([&] { closed = true; });
      EXPECT_TRUE(loop.run_until([&] { return closed; }));
      server.reset();
    }
    EXPECT_EQ(device->inflight, 0u);
    EXPECT_EQ(pool.used_bytes(), 0u);
  }
};

}  // namespace curve::exports
