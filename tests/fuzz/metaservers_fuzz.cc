// libFuzzer target: what another metaserver, which holds the secret, may send: what members of a
// group say to each other, pieces of a state, and who the members are. The metaserver may fall
// silent where a peer contradicts what is committed (docs/rules.md); nothing may crash it. Each
// input has a thread of its own, because a world belongs to one.
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "native/metanode/metanode_state.h"
#include "native/sim/standalone.h"
#include "quiet_log.h"
#include "raft_peer.h"

namespace {

using namespace curve;
using metanode::MetaNode;

const std::vector<std::byte> kSecret(32, std::byte{7});

StoreId id_of(size_t number) {
  StoreId id;
  id.bytes.fill(static_cast<uint8_t>(number + 1));
  return id;
}

class MetaserverPeer final : public fuzz::RaftPeer {
 public:
  MetaserverPeer(sim::World& world, MetaNode::State& state, fuzz::Input& in)
      : RaftPeer(in), world_(world), node_(world.add_node("peer")), state_(state) {}

  void connect() {
    if (node_.state == sim::NodeState::kUp) world_.crash(node_, sim::CrashKind::kKill);
    const wire::Identity self{wire::PeerRole::kMetaserver, id_of(1), fuzz::kCallerIncarnation,
                              kSecret};
    fuzz::Caller::start(world_, node_, self, id_of(0), {state_.bound});
    if (!world_.run_until([&] { return caller().open || caller().closed; }, 5 * sim::kSecond))
      std::abort();
    caller().heard = [this](const wire::Frame& frame) {
      hear(frame);
      if (frame.type == wire::FrameType::kSnapshotChunk)
        asked_ = base::Reader(frame.body).get<metanode::ChunkRequest>();
    };
  }

  void act() {
    const uint8_t which = in_.byte() % 16;
    switch (which) {
      case 8:
      case 9:
        return members();
      case 10:
      case 11:
        return piece();
      case 12:
        return ask_for_piece();
      case 13:
        return world_.run_for(in_.byte() * 10 * sim::kMillisecond);
      case 14:
        return control();
      case 15: {
        const auto type = static_cast<wire::FrameType>(in_.byte());
        return send(type, in_.byte(), in_.bytes(in_.byte()), in_.bytes(in_.byte()));
      }
      default:
        return raft_frame(which);
    }
  }

 private:
  raft::Group* group(CopysetId id) override {
    replica::ReplicaGroup* found = state_.replica->find(id);
    return found ? &found->raft() : nullptr;
  }
  Incarnation incarnation() override { return state_.identity.incarnation; }
  fuzz::Caller& caller() override { return static_cast<fuzz::Caller&>(*node_.process); }
  StoreId member(size_t number) override { return id_of(number); }
  CopysetId choose_group() override {
    const uint8_t chosen = in_.byte();
    return chosen < 250 ? metanode::kGroup : in_.number();
  }
  void send(wire::FrameType type, uint64_t tag, std::vector<std::byte> body,
            std::span<const std::byte> payload) override {
    const uint8_t shape = in_.byte();
    if (shape >= 224) body.resize(in_.number() % (body.size() + 64));
    if (!caller().send(type, tag, body, payload)) connect();
    if (!(shape & 1)) world_.run_for((1 + (shape >> 1 & 15) * 4) * sim::kMillisecond);
  }

  // A command, in the head or in the payload, and how long it is.
  std::vector<std::byte> command(std::vector<std::byte>& payload) override {
    const uint8_t sectors = in_.byte() % 8;
    payload.assign(sectors * size_t{kSectorBytes}, std::byte{'x'});
    const std::vector<std::byte> text = in_.bytes(in_.byte() % 32);
    std::vector<std::byte> head =
        bytes_of(static_cast<uint64_t>(in_.near(sectors ? payload.size() : text.size())));
    head.insert(head.end(), text.begin(), text.end());
    return head;
  }

  void members() {
    metanode::MembersBody body;
    const uint8_t shape = in_.byte();
    body.config_index = in_.number();
    body.commit = in_.number();
    body.asks = shape & 1;
    body.leads = shape >> 1 & 1;
    body.joining = shape >> 2 & 1;
    const uint8_t listed = in_.byte(), known = in_.byte();  // a bit for each
    std::vector<std::byte> stores;
    for (size_t i = 0; i < 8; ++i)
      if (!(listed >> i & 1) == (i < 2)) add(stores, id_of(i)), ++body.listed;
    for (size_t i = 0; i < 8; ++i)
      if (known >> i & 1) add(stores, id_of(i)), ++body.members;
    if (shape & 8) body.listed = in_.byte();
    if (shape & 16) body.members = in_.byte();
    std::vector<std::byte> out = bytes_of(body);
    out.insert(out.end(), stores.begin(), stores.end());
    send(wire::FrameType::kMembers, 0, std::move(out), {});
  }

  // Of a state, as the leader that the metaserver has asked for it.
  void piece() {
    const raft::Group* raft = group(metanode::kGroup);
    const std::string state(in_.byte() * 16, 's');
    metanode::ChunkReply reply;
    reply.index = in_.near(asked_.index ? asked_.index : raft ? raft->last_index() + 5 : 5);
    reply.term = in_.near(raft ? raft->term() : 1);
    reply.offset = in_.near(asked_.index ? asked_.offset : 0);
    reply.bytes = static_cast<uint32_t>(in_.near(state.size()));
    reply.total = in_.near(reply.offset + state.size());
    reply.crc = static_cast<uint32_t>(in_.near(base::crc32c(std::as_bytes(std::span(state)))));
    replica::GroupBlob blob;
    blob.config.count = 2;
    blob.config.members[0] = {id_of(0), raft::MemberRole::kVoter};
    blob.config.members[1] = {id_of(1), raft::MemberRole::kVoter};
    blob.config_index = in_.near(0);
    blob.commit = blob.applied = reply.index;
    std::vector<std::byte> record = replica::encode_group_blob(blob);
    if (const uint8_t at = in_.byte(); at != 0 && at < record.size())
      record[at] = std::byte{in_.byte()};
    reply.blob_bytes = static_cast<uint32_t>(in_.near(record.size()));
    std::vector<std::byte> out = bytes_of(reply);
    out.insert(out.end(), record.begin(), record.end());
    send(wire::FrameType::kSnapshotChunkReply, 0, std::move(out), std::as_bytes(std::span(state)));
  }

  void ask_for_piece() {
    const metanode::ChunkRequest request{in_.near(state_.newest.index), in_.number()};
    send(wire::FrameType::kSnapshotChunk, 0, bytes_of(request), {});
  }

  // What Python does.
  void control() {
    state_.polled = true;
    for (const metanode::Event& event : state_.events.take(64))
      if (event.type == metanode::EventType::kInstallSnapshot) state_.files.release(event.index);
    ++state_.outstanding;
    state_.thread->call([state = &state_, bytes = size_t{in_.byte()} * 64] {
      state->propose(1, std::string(bytes, 'y'));
    });
  }

  sim::World& world_;
  sim::Node& node_;
  MetaNode::State& state_;
  metanode::ChunkRequest asked_;
};

void run(const uint8_t* data, size_t size, const std::string& directory) {
  fuzz::Input in(data, std::min<size_t>(size, 1500));
  sim::World& world = sim::standalone_world();
  metanode::Options options;
  options.directory = directory;
  options.id = id_of(0);
  options.listen = "standalone0:7000";
  options.members = {{id_of(0), options.listen}, {id_of(1), "peer:7000"}};
  options.secret = kSecret;
  options.join = in.byte() & 1;
  options.bootstrap = !options.join;
  options.wal_bytes = 64u << 20;
  MetaNode::State state;
  state.options = options;
  if (const Outcome opened = state.open(); !opened) {
    std::fprintf(stderr, "%s\n", opened.error().message.c_str());
    std::abort();
  }
  state.thread->call([&state] { state.start_on_loop(); });
  world.run_for(sim::kMillisecond);
  MetaserverPeer peer(world, state, in);
  peer.connect();
  while (in.more()) peer.act();
  world.run_for(300 * sim::kMillisecond);
  state.thread->loop().abandon();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  fuzz::quieten_log();
  const std::string directory =
      std::filesystem::temp_directory_path() / ("metaserver-" + std::to_string(getpid()));
  std::filesystem::create_directory(directory);
  std::ofstream(directory + "/wal.new");  // the log itself is on the simulated disk
  std::thread([&] { run(data, size, directory); }).join();
  std::filesystem::remove_all(directory);
  return 0;
}
