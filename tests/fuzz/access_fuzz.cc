// libFuzzer target: what a peer without any key may send to a server that accepts tickets and TLS,
// altered TLS records, and the ticket in a volume map. No connection may open, and no altered
// plaintext may come out.
#include <algorithm>
#include <cstdlib>

#include "native/base/bytes.h"
#include "native/base/log.h"
#include "native/client/volume_client.h"
#include "native/sim/world.h"
#include "native/wire/codec.h"
#include "native/wire/connection.h"
#include "native/wire/tls.h"

namespace {

using namespace curve;
using namespace curve::wire;
using Bytes = std::vector<std::byte>;
using View = std::span<const std::byte>;

const Secret kSecret(32, std::byte{7});
const Claims kClaims{1, 2, 3, secret_id(kSecret), 0};

// Flips the bits that `input` has, and appends what is left of it.
Bytes altered(View good, View input) {
  Bytes out(good.begin(), good.end());
  out.resize(std::max(good.size(), input.size()));
  for (size_t i = 0; i < input.size(); ++i) out[i] ^= input[i];
  return out;
}

Bytes hello_and_proof(View input) {
  Bytes good, out;
  HelloBody hello;
  hello.role = 1;
  hello.identity.bytes.fill(1);
  base::Writer(good).put(hello);
  base::Writer(good).put(kClaims);
  const auto add = [&](FrameType type, View body) {
    FrameHeader header{.type = type, .body_bytes = static_cast<uint32_t>(body.size())};
    header.crc = frame_crc(header, body);
    base::Writer(out).put(header);
    base::Writer(out).raw(body);
  };
  add(FrameType::kHello, altered(good, input));
  add(FrameType::kProof, body_bytes(ProofBody{}));
  return out;
}

struct Server : io::Listener {
  base::BufferPool pool;
  sim::World world{1};
  sim::Node& node = world.add_node("server");
  std::unique_ptr<io::Loop> loop = world.make_loop(node);
  Access access{kSecret};

  void accepted(io::Stream* stream) override {
    ConnectionHandler handler{.owner = this};
    handler.opened = [](void*, Connection*) -> bool { std::abort(); };
    handler.closed = [](void* owner, Connection*, Code, int) {
      static_cast<Server*>(owner)->loop->stop();
    };
    Connection::accept(*loop, pool, stream, {PeerRole::kStore, {}, 1, {}, &access}, handler);
  }

  void must_shut_out(Bytes bytes) {
    node.state = sim::NodeState::kUp;
    access.set_rules({{kSecret}, Adoption::kUsed, Adoption::kUsed});
    io::ConnectOp connect;
    io::Op send;
    connect.owner = this;
    connect.done = [](io::Op* op) { static_cast<Server*>(op->owner)->loop->stop(); };
    send.done = [](io::Op*) {};
    loop->connect(&connect, *loop->listen({"127.0.0.1:0"}, this));
    loop->run();
    iovec part{bytes.data(), bytes.size()};
    connect.stream->send(&send, {&part, 1});
    loop->run();  // until the server has closed the connection
    loop->abandon();
  }
};

// Alters one of the three flights of a connection. The last one carries the message.
void tamper(size_t flight, View input) {
  const Access access(kSecret);
  const Route route{"10.0.0.1:1", "10.0.0.2:2"};
  Tls dialer(kClaims, ticket_key(kSecret, kClaims), route), acceptor(access, route);
  Bytes message(100, std::byte{9}), plaintext(200);
  const iovec part{message.data(), message.size()};
  for (size_t i = 0; i < 3; ++i) {
    Tls &from = i == 1 ? acceptor : dialer, &to = i == 1 ? dialer : acceptor;
    const View handshake = from.take_output();
    Bytes output(handshake.begin(), handshake.end());
    if (from.is_established()) {
      const auto record = from.encrypt({&part, 1});
      if (!record) return;
      output.insert(output.end(), record->begin(), record->end());
    }
    const Bytes sent = altered(output, i == flight ? input : View());
    std::ranges::copy(sent, to.window().begin());
    to.received(sent.size());
    for (;;) {
      const auto count = to.decrypt(plaintext);
      if (!count) return;
      if (*count == 0) break;
      if (!std::ranges::equal(std::span(plaintext).first(*count), message)) std::abort();
    }
  }
}

void map_with_ticket(View input) {
  Bytes good;
  base::Writer writer(good);
  for (uint32_t word : {0x504d5643, 0x40001, 76 + 36 + 16 + 80 + 4}) writer.put(word);
  for (uint64_t word : {1, 1, 1, 4096, 2}) writer.put(word);
  for (uint32_t word : {65536, 1, 1, 1, 1, 0}) writer.put(word);
  for (uint32_t word : {1, 1, 1, 1, 0x40001, 0, 0, 0, 0}) writer.put(word);  // the store
  for (uint32_t word : {1u, ~0u, ~0u, ~0u}) writer.put(word);                // the copyset
  writer.put(kClaims);
  good.resize(good.size() + 48);
  Bytes bytes = altered(good, input);
  const bool unchanged = bytes == good;
  base::Writer(bytes).put(base::crc32c(bytes));
  const auto map = client::decode_volume_map(bytes);
  if (map ? map->ticket && map->ticket->claims.volume != map->volume : unchanged) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0 || size > kUnauthenticatedBytesMax) return 0;
  base::set_log_level(base::LogLevel::kError);
  const View input = std::as_bytes(std::span(data + 1, size - 1));
  const size_t kind = data[0] % 6;
  if (kind < 3) tamper(kind, input);
  if (kind == 3) Server().must_shut_out(hello_and_proof(input));
  if (kind == 4) Server().must_shut_out(altered(Tls(kClaims, Key{}, {}).take_output(), input));
  if (kind == 5) map_with_ticket(input);
  return 0;
}
