// For stores_fuzz: another store of the cluster. What it says as a member of copysets is in
// raft_peer.h; here are chunk sync, repair and comparison, from both sides. Thread: one.
#pragma once

#include <bit>
#include <deque>
#include <utility>

#include "native/copyset/backfill/messages.h"
#include "native/copyset/repair/messages.h"
#include "native/copyset/scrub/messages.h"
#include "native/copyset/state/commands.h"
#include "native/copyset/state/layers.h"
#include "raft_peer.h"
#include "small_cluster.h"

namespace curve::fuzz {

inline const CopysetId kLed = base::copyset_id(1, 1);     // by the store; the peer is a learner
inline const CopysetId kShared = base::copyset_id(1, 2);  // both vote

class StorePeer final : public RaftPeer {
 public:
  static constexpr uint8_t kLedContent = 77;  // of the first block of kLed

  StorePeer(SmallCluster& cluster, Input& in) : RaftPeer(in), cluster_(cluster) {}

  void connect() {
    cluster_.connect(wire::PeerRole::kStore);
    cluster_.client().heard = [this](const wire::Frame& frame) {
      hear(frame);
      hear_of_chunks(frame);
    };
  }

  void act() {
    const uint8_t which = in_.byte() % 16;
    switch (which) {
      case 8:
      case 9:
        return sync_request();
      case 10:
      case 11:
        return sync_reply();
      case 12:
        return repair_request();
      case 13:
        return repair_reply();
      case 14:
        return digest();
      case 15:
        return other();
      default:
        return raft_frame(which);
    }
  }

 private:
  raft::Group* group(CopysetId id) override { return cluster_.group(id); }
  Incarnation incarnation() override { return cluster_.server().incarnation(); }
  Caller& caller() override { return cluster_.client(); }
  StoreId member(size_t number) override {
    constexpr uint8_t kStores[] = {1, 5, 6, 7};
    return SmallCluster::id(kStores[number]);
  }
  CopysetId choose_group() override {
    const uint8_t chosen = in_.byte();
    return chosen < 250 ? (chosen & 1 ? kLed : kShared) : in_.number();
  }

  void hear_of_chunks(const wire::Frame& frame) {
    base::Reader reader(frame.body);
    if (frame.type == wire::FrameType::kSyncRequest) {
      syncs_.push_back({reader.get<copyset::SyncRequestBody>(), frame.tag});
    } else if (frame.type == wire::FrameType::kRepairRequest) {
      repair_ = reader.get<copyset::RepairRequestBody>();
      repair_tag_ = frame.tag;
    }
  }

  // The last choice about a frame is how it is cut, and whether the store sees it before the next.
  void send(wire::FrameType type, uint64_t tag, std::vector<std::byte> body,
            std::span<const std::byte> payload) override {
    const uint8_t shape = in_.byte();
    if (shape >= 224) body.resize(in_.number() % (body.size() + 64));
    if (names_other(body)) return;
    if (!cluster_.send(type, tag, body, payload)) connect();
    if (!(shape & 1)) cluster_.world().run_for((1 + (shape >> 1 & 15) * 4) * sim::kMillisecond);
  }
  // The copyset of which this peer is no member is what has to be whole in the end.
  static bool names_other(std::span<const std::byte> body) {
    const auto name = wire::body_bytes(kCopyset);
    return std::search(body.begin(), body.end(), name.begin(), name.end()) != body.end();
  }

  std::vector<std::byte> command(std::vector<std::byte>& payload) override {
    const uint8_t kind = in_.byte();
    switch (kind % 8) {
      case 2: {
        copyset::FenceCommand command;
        command.type = static_cast<copyset::CommandType>(in_.near(3));
        command.volume = in_.near(kVolume);
        command.floor = in_.near(kEpoch);
        command.ceiling = in_.near(kEpoch);
        command.revoked = static_cast<uint32_t>(in_.number());
        std::vector<std::byte> head = bytes_of(command);
        for (uint32_t i = 0; i < std::min(command.revoked, 8u); ++i) add(head, in_.near(kEpoch));
        return head;
      }
      case 3: {
        copyset::DigestCommand command;
        command.verify = in_.byte() & 1;
        command.chunk = static_cast<uint32_t>(in_.near(0));
        command.volume = in_.near(kVolume);
        command.asker = SmallCluster::id(5);
        return bytes_of(command);
      }
      case 4:
        return kind & 128 ? layer_command(payload) : in_.bytes(in_.byte());
      default: {
        copyset::RangeCommand command;
        const uint8_t sectors = in_.byte() % 80;
        command.type = kind & 64 ? copyset::CommandType::kZero : copyset::CommandType::kWrite;
        command.restores = !(kind & 128);  // of no attachment: needs no fence
        command.volume = in_.near(kVolume);
        command.epoch = kEpoch;
        command.chunk = static_cast<uint32_t>(in_.near(0));
        command.first_sector = static_cast<uint32_t>(in_.number()) * (kind & 32 ? 1 : 16);
        command.sectors = static_cast<uint32_t>(in_.near(sectors));
        if (!(kind & 64)) payload.assign(sectors * size_t{kSectorBytes}, std::byte{kind});
        std::vector<std::byte> head = bytes_of(command);
        head.resize(copyset::kShortRangeBytes);
        return head;
      }
    }
  }

  // Ids and serials come from small ranges, so that entries meet the layers of earlier ones.
  uint64_t serial() { return in_.near(1 + in_.byte() % 4); }
  VolumeId name() { return in_.near(kVolume + in_.byte() % 4); }
  copyset::LayerId layer() { return in_.byte() & 1 ? name() : serial() | copyset::kNewLayerBit; }

  copyset::NameCommand load_command() {
    return {.type = copyset::CommandType::kLoad,
            .base_chunks = static_cast<uint32_t>(in_.near(1)),
            .volume = name(),
            .snapshot = name(),
            .serial = serial()};
  }

  // One of the nine types of entries that need the feature "layers".
  std::vector<std::byte> layer_command(std::vector<std::byte>& payload) {
    using copyset::CommandType;
    const uint8_t kind = in_.byte();
    if (kind >= 224) return bytes_of(load_command());
    const auto type =
        static_cast<CommandType>(static_cast<int>(CommandType::kLayerWrite) + kind % 8);
    if (type >= CommandType::kJoinDown)
      return bytes_of(copyset::ChainCommand{.type = type, .child = layer(), .parent = layer()});
    if (type >= CommandType::kCut) {
      std::vector<std::byte> head;
      for (int left = kind & 8 ? 2 : 1; left > 0; --left) {
        add(head, copyset::NameCommand{
                      .type = type, .volume = name(), .snapshot = name(), .serial = serial()});
      }
      return head;
    }
    const uint8_t sectors = in_.byte() % 80;
    if (type == CommandType::kLayerWrite)
      payload.assign(sectors * size_t{kSectorBytes}, std::byte{kind});
    return bytes_of(copyset::RangeCommand{
        .type = type,
        .restores = !(kind & 8),
        .chunk = static_cast<uint32_t>(in_.near(0)),
        .volume = name(),
        .epoch = kEpoch,
        .first_sector = static_cast<uint32_t>(in_.number()) * (kind & 16 ? 1 : 16),
        .sectors = static_cast<uint32_t>(in_.near(sectors)),
        .layer = layer(),
        .upper = kind & 32 ? layer() : 0});
  }

  void sync_request() {
    copyset::SyncRequestBody body;
    body.kind = static_cast<uint8_t>(in_.byte() % 5);
    body.reserved = in_.byte() & 1;
    body.cursor = static_cast<uint32_t>(in_.near(0));
    body.copyset = choose_group();
    const raft::Group* raft = cluster_.group(body.copyset);
    body.volume = in_.near(kVolume);
    body.chunk = static_cast<uint32_t>(in_.near(0));
    body.block = static_cast<uint32_t>(in_.number());
    body.applied = in_.near(0);
    body.commit = in_.near(raft ? raft->commit() : 0);
    send(wire::FrameType::kSyncRequest, in_.byte(), bytes_of(body), {});
  }

  // To what the store asked first, or again to what it asked last, as a leader that has some pages.
  void sync_reply() {
    if (!syncs_.empty()) {
      sync_ = syncs_.front().first;
      sync_tag_ = syncs_.front().second;
      syncs_.pop_front();
    }
    const raft::Group* raft = cluster_.group(sync_.copyset);
    copyset::SyncReplyBody body;
    body.kind = static_cast<uint8_t>(in_.near(sync_.kind));
    body.code = static_cast<uint16_t>(in_.near(0));
    body.copyset = sync_.copyset;
    body.index = in_.near(raft ? raft->last_index() + 5 : 5);
    body.term = in_.near(raft ? raft->term() : 1);
    body.volume = in_.near(sync_.volume);
    body.chunk = static_cast<uint32_t>(in_.near(sync_.chunk));
    body.block = static_cast<uint16_t>(in_.near(sync_.block));
    std::vector<std::byte> rest, payload;
    if (body.kind == static_cast<uint8_t>(copyset::SyncKind::kBegin)) {
      const std::vector<std::byte> members = config();
      add(payload, in_.number());
      add(payload, in_.near(0));
      add(payload, static_cast<uint32_t>(in_.near(members.size())));
      payload.insert(payload.end(), members.begin(), members.end());
      copyset::Fences fences;
      fences.raise(kVolume, kEpoch, kEpoch, {});
      base::Writer writer(payload);
      fences.encode(writer);
      if (body.block != sync_.block) {  // unused in this reply, so it chooses a table of layers
        const copyset::NameCommand cut{.volume = kVolume, .snapshot = name(), .serial = serial()};
        copyset::Layers layers;
        if (body.block & 2) (void)layers.load(load_command(), fences);
        (void)layers.cut({&cut, 1}, fences);
        layers.encode(writer);
      }
      body.count = static_cast<uint32_t>(in_.near(payload.size()));
      payload.resize(kSectorBytes);
    } else if (body.kind == static_cast<uint8_t>(copyset::SyncKind::kPages)) {
      const uint8_t pages = sync_.cursor == 0 ? 1 + in_.byte() % 4 : in_.byte() % 2;
      for (uint32_t i = 0; i < pages; ++i) {
        copyset::SyncPage page;
        page.volume = in_.near(kVolume);
        page.chunk = static_cast<uint32_t>(in_.near(0));
        page.page = static_cast<uint32_t>(in_.near(i));
        page.index = in_.near(body.index);
        page.blocks = in_.number();
        page.recent = in_.number();
        add(rest, page);
      }
      body.count = static_cast<uint32_t>(in_.near(pages));
    } else {
      payload.assign(kBlockBytes, std::byte{in_.byte()});
      const uint64_t masks = in_.number();
      body.written = static_cast<uint16_t>(~masks);
      body.term = in_.number();  // sectors that are damaged there
      const uint32_t crc = base::crc32c(std::span(payload).first(kSectorBytes));
      for (uint32_t i = 0; i < kSectorsPerBlock; ++i) add(rest, crc);
      payload.resize(static_cast<size_t>(std::popcount(body.written)) * kSectorBytes);
      body.flags = copyset::SyncReplyBody::kPackedPayload;
      body.count = UINT16_MAX | (static_cast<uint32_t>(masks) & 0xffff0000);  // the holes
    }
    std::vector<std::byte> out = bytes_of(body);
    out.insert(out.end(), rest.begin(), rest.end());
    send(wire::FrameType::kSyncReply, in_.near(sync_tag_), std::move(out), payload);
  }

  void repair_request() {
    copyset::RepairRequestBody body;
    body.copyset = choose_group();
    const raft::Group* raft = cluster_.group(body.copyset);
    body.volume = in_.near(kVolume);
    body.index = in_.near(raft ? raft->applied() : 0);
    body.chunk = static_cast<uint32_t>(in_.near(0));
    body.block = static_cast<uint16_t>(in_.near(0));
    body.mask = static_cast<uint16_t>(in_.number());
    send(wire::FrameType::kRepairRequest, in_.byte(), bytes_of(body), {});
  }

  // To what the store asked last: with what it has lost, or something else.
  void repair_reply() {
    copyset::RepairReplyBody body;
    body.copyset = in_.near(repair_.copyset);
    body.volume = in_.near(repair_.volume);
    body.index = in_.near(repair_.index);
    body.chunk = static_cast<uint32_t>(in_.near(repair_.chunk));
    body.block = static_cast<uint16_t>(in_.near(repair_.block));
    body.mask = static_cast<uint16_t>(in_.near(repair_.mask));
    body.code = static_cast<uint16_t>(in_.near(0));
    const std::vector<std::byte> payload(kBlockBytes, std::byte{uint8_t(in_.near(kLedContent))});
    std::vector<std::byte> out = bytes_of(body);
    const uint32_t crc = base::crc32c(std::span(payload).first(kSectorBytes));
    for (uint32_t i = 0; i < kSectorsPerBlock; ++i) add(out, crc);
    send(wire::FrameType::kRepairReply, in_.near(repair_tag_), std::move(out), payload);
  }

  void digest() {
    copyset::ChunkDigestBody body;
    body.copyset = choose_group();
    body.volume = in_.near(kVolume);
    body.id = in_.number();
    body.chunk = static_cast<uint32_t>(in_.near(0));
    body.damaged_blocks = static_cast<uint32_t>(in_.near(0));
    std::vector<std::byte> out = bytes_of(body);
    const uint8_t value = in_.byte();
    out.resize(out.size() + kBlocksPerChunk * sizeof(uint32_t), std::byte{value});
    send(wire::FrameType::kChunkDigest, 0, std::move(out), {});
  }

  void other() {
    const uint8_t what = in_.byte();
    if (what < 100) {
      cluster_.world().run_for(what * 5 * sim::kMillisecond);
    } else if (what < 130) {
      connect();
    } else if (what < 160) {  // the store compares, and wants to hear of everybody
      copyset::CheckRequest check;
      check.volume = kVolume;
      check.chunks = 2;
      check.copyset = choose_group();
      check.ticket = ++checks_;
      cluster_.server().check_volume(check, [](const copyset::CheckReport&) {});
    } else {
      const auto type = static_cast<wire::FrameType>(in_.byte());
      send(type, in_.byte(), in_.bytes(in_.byte()), in_.bytes(in_.byte()));
    }
  }

  SmallCluster& cluster_;
  uint64_t checks_ = 0;
  std::deque<std::pair<copyset::SyncRequestBody, uint64_t>> syncs_;  // not answered
  copyset::SyncRequestBody sync_;
  uint64_t sync_tag_ = 0;
  copyset::RepairRequestBody repair_;  // heard last
  uint64_t repair_tag_ = 0;
};

}  // namespace curve::fuzz
