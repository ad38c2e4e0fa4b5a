// libFuzzer target: the NVMe/TCP target, with an admin queue and an I/O queue. The input chooses
// raw bytes, well-formed commands with any fields, data PDUs and authentication messages, and what
// happens to the device meanwhile. The target must answer or close, give back all its memory, and
// let no I/O through for a host that has not proved its key.
#include <cstdlib>

#include "native/base/log.h"
#include "native/export/nvme/target.h"
#include "native/export/nvme/testing/host_pdus.h"
#include "native/export/testing/ram_device.h"
#include "tests/fuzz/byte_peer.h"
#include "tests/fuzz/input.h"

namespace {

using namespace curve;
using namespace curve::exports::nvme;

constexpr char kAddress[] = "server:4420";
constexpr int kStepsMax = 200;
enum Setup : uint8_t { kDigests = 3, kRaw = 4, kKey = 8, kMultipath = 16, kDiscovery = 32 };

struct Server final : sim::Process {
  Server(io::Loop& loop, uint8_t setup) : device(loop, 1 << 20), target(loop, pool) {
    SubsystemConfig config;
    config.nqn = kTestNqn;
    config.hosts[kTestHostNqn].key = {1, std::string(setup & kKey ? 32 : 0, 'k')};
    if (setup & kMultipath) config.paths = {{"[::1]:4420", 0}};
    if (!target.put(config) || !target.activate(kTestNqn, device) ||
        !target.listen({kAddress}, true))
      std::abort();
  }
  base::BufferPool pool{1 << 20, base::BufferPool::Resident::kOnUse};
  exports::RamDevice device;
  Target target;
};

std::vector<std::byte> padded(fuzz::Input& input, size_t bytes) {
  auto data = input.bytes(input.byte() % 80);
  data.resize(bytes);
  return data;
}

void add_command(fuzz::Input& input, HostPdus& pdus) {
  SubmissionEntry entry{.opcode = input.byte(), .command_id = input.byte()};
  entry.namespace_id = input.near(kNamespaceId);
  for (uint32_t* dword : {&entry.dword10, &entry.dword11, &entry.dword12, &entry.dword13})
    *dword = input.number();
  const uint32_t sizes[] = {0, (entry.dword12 + 1) * kSectorBytes, (entry.dword10 >> 16) * 4 + 4};
  entry.data_bytes = input.near(sizes[input.byte() % 3]);
  pdus.command(entry, padded(input, input.byte() & 1 ? entry.data_bytes % 20'000 : 0));
}

void add_data(fuzz::Input& input, HostPdus& pdus) {
  DataRange range{input.byte(), input.byte()};
  range.offset_bytes = input.number();
  const auto data = padded(input, input.near(kSectorBytes << input.byte() % 4) % 70'000);
  range.bytes = input.near(data.size());
  pdus.pdu(PduType::kHostData, bytes_of(range), data);
}

// Sends a Negotiate, a Reply or zeros, with one byte changed, and fetches the answer.
void add_authentication(fuzz::Input& input, HostPdus& pdus) {
  using Fields = std::vector<std::pair<size_t, uint8_t>>;
  const uint8_t value = input.byte();
  const Fields kinds[] = {{{7, 1}, {8, 1}, {10, 1}, {11, 1}, {12, 1}, {42, value & 1}},
                          {{0, 1}, {1, 2}, {6, 32}, {11, 1}, {335, value}},
                          {}};
  std::vector<std::byte> message(336);
  for (const auto& [offset, field] : kinds[input.byte() % 3]) store(message, offset, field);
  const uint8_t changed = input.byte();
  message[changed] ^= std::byte{input.byte()};
  message.resize(input.near(message.size()) % 2048);
  SubmissionEntry entry{
      .opcode = kFabrics, .namespace_id = kAuthenticationSend, .dword10 = 0xe901'0100};
  entry.dword11 = message.size();
  pdus.command(entry, message);
  entry.namespace_id = kAuthenticationReceive;
  entry.dword11 = entry.data_bytes = input.near(4096);
  pdus.command(entry);
}

void disturb(Server& server, uint8_t choice) {
  if (choice & 1) server.device.hold = true;
  if (choice & 2) server.device.let_go();
  if (choice & 4) server.device.fail = choice & 8 ? Code::kFenced : Code::kNoSpace;
  if (choice == 16) server.target.deactivate(server.device);
  if (choice == 32) server.target.remove(kTestNqn);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  base::set_log_level(base::LogLevel::kError);
  fuzz::Input input(data, size);
  const uint8_t setup = input.byte();
  sim::World world(1);
  sim::Node& server_node = world.add_node("server");
  world.start(server_node, [&](io::Loop& loop) { return std::make_unique<Server>(loop, setup); });
  auto& server = static_cast<Server&>(*server_node.process);

  std::vector<fuzz::BytePeer*> peers;
  std::vector<HostPdus> pdus;
  const auto settle = [&](fuzz::BytePeer& peer) {
    const auto is_sent = [&] { return peer.stream && !peer.sending; };
    (void)world.run_until([&] { return peer.ended || is_sent(); }, 600 * sim::kSecond);
    world.run_for(5 * sim::kMillisecond);
  };
  for (const uint16_t queue : {0, 1}) {
    world.start(world.add_node("peer" + std::to_string(queue)), [&](io::Loop& loop) {
      auto peer = std::make_unique<fuzz::BytePeer>(loop);
      peers.push_back(peer.get());
      HostPdus& own = pdus.emplace_back(peer->out);
      if (!(setup & kRaw)) {
        own.initialize(setup & kDigests);
        own.connect(queue, queue ? 1 : kAnyController,
                    setup & kDiscovery ? kDiscoveryNqn : kTestNqn);
        own.enable();
      }
      peer->piece = 7 + input.byte() * 61;
      peer->start({kAddress});
      return peer;
    });
    settle(*peers[queue]);
  }

  for (int step = 0; step < kStepsMax && input.more(); ++step) {
    const uint8_t choice = input.byte(), queue = choice & 1;
    fuzz::BytePeer& peer = *peers[queue];
    if (peer.sending) continue;  // its bytes must not move
    switch (choice >> 1 & 7) {
      case 0:
        base::Writer(peer.out).raw(input.bytes(input.byte()));
        break;
      case 1:
        add_data(input, pdus[queue]);
        break;
      case 2:
        add_authentication(input, pdus[queue]);
        break;
      case 3:
        disturb(server, input.byte());
        break;
      default:
        add_command(input, pdus[queue]);
    }
    peer.next();
    settle(peer);
  }

  bool closed = false;
  server.target.close([&] { closed = true; });
  server.device.let_go();
  if (!world.run_until([&] { return closed; }, 60 * sim::kSecond)) std::abort();
  if (server.device.inflight != 0 || server.pool.used_bytes() != 0) std::abort();
  if ((setup & kKey) && server.device.submitted != 0) std::abort();
  world.end();
  return 0;
}
