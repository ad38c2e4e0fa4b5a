// State transfer between metaservers (R10): a member whose next entry the leader no longer keeps
// fetches the newest snapshot in pieces and installs it at one stroke. docs/formats/wire.md
// "Metaserver state transfer". The loop's thread.
#include <algorithm>

#include "native/base/bytes.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/metanode/metanode_state.h"

namespace curve::metanode {

namespace {

constexpr uint64_t kStateBytesMax = uint64_t{4} << 30;
constexpr uint64_t kAgainNs = 5'000'000'000;  // after what the disk did not take

}  // namespace

void MetaNode::State::sync_offered(replica::ReplicaGroup&, const StoreId& leader, Index) {
  if (fetching && fetching_from == leader) return;
  if (thread->loop().now_ns() < fetch_after_ns) return;  // offered again
  fetching = true;
  fetching_from = leader;
  fetched.abandon();
  base::log(base::LogLevel::kInfo, "state_transfer_started",
            {{"from", leader.text()}, {"applied", delivered}});
  ask_chunk(0, delivered);
}

void MetaNode::State::ask_chunk(Index index, uint64_t offset) {
  fetch_deadline_ns = thread->loop().now_ns() + 2'000'000'000;
  wire::Connection* connection = replica->peer_connection(fetching_from);
  if (!connection) {
    fetching = false;
    return;
  }
  const ChunkRequest request{index, offset};
  connection->send(wire::FrameType::kSnapshotChunk, 0, std::as_bytes(std::span(&request, 1)));
}

void MetaNode::State::peer_frame(const StoreId& peer, wire::Connection* connection,
                                 wire::Frame& frame) {
  if (frame.type == wire::FrameType::kSnapshotChunk) return serve_chunk(peer, connection, frame);
  if (frame.type == wire::FrameType::kSnapshotChunkReply) {
    if (fetching && peer == fetching_from) take_chunk(connection, frame);
    return;
  }
  if (frame.type == wire::FrameType::kMembers) return take_members(connection, frame);
  replica->malformed(connection, "unknown frame type");
}

void MetaNode::State::serve_chunk(const StoreId& peer, wire::Connection* connection,
                                  wire::Frame& frame) {
  base::Reader reader(frame.body);
  const auto request = reader.get<ChunkRequest>();
  if (!reader.done()) return replica->malformed(connection, "snapshot request");
  const auto want_another = [this] {
    wanted_at = 0;
    if (delivered) push({.type = EventType::kSnapshotWanted, .index = delivered});
  };
  const bool helps = newest.index && (request.index || newest.index > request.offset);
  if (!helps) return want_another();
  ChunkReply reply;
  reply.index = newest.index;
  reply.term = newest.term;
  reply.total = newest.bytes;
  reply.offset = request.index == newest.index ? std::min(request.offset, newest.bytes) : 0;
  reply.bytes = static_cast<uint32_t>(std::min(kStatePieceBytes, newest.bytes - reply.offset));
  reply.blob_bytes = static_cast<uint32_t>(newest.blob.size());
  reply.crc = newest.crc;
  base::Buffer payload;
  if (reply.bytes) {
    payload = pool.take(reply.bytes);
    const auto read = serving[peer].read(newest, reply.offset, payload.span().first(reply.bytes));
    if (!read) {
      base::log(base::LogLevel::kError, "snapshot_unreadable",
                {{"reason", read.error().message}, {"remedy", std::string("another is made")}});
      return want_another();
    }
  }
  connection->send(wire::FrameType::kSnapshotChunkReply, 0, std::as_bytes(std::span(&reply, 1)),
                   newest.blob, payload, 0, reply.bytes);
}

// A leader that has no end, or sends nothing of what is missing, would keep this member busy for
// ever.
void MetaNode::State::take_chunk(wire::Connection* connection, wire::Frame& frame) {
  base::Reader reader(frame.body);
  const auto reply = reader.get<ChunkReply>();
  const auto blob = replica::decode_group_blob(reader.raw(reply.blob_bytes));
  const bool fits = reply.total <= kStateBytesMax && reply.offset <= reply.total &&
                    reply.bytes <= reply.total - reply.offset &&
                    (reply.bytes != 0 || reply.offset == reply.total);
  if (!reader.done() || !blob || !fits || frame.payload.size() != reply.bytes ||
      std::max(reply.index, reply.term) > wire::kNumberMax)
    return replica->malformed(connection, "snapshot");
  const Snapshot& have = fetched.written();
  if (reply.offset == 0) {  // also when the leader has a newer snapshot by now
    const auto begun = fetched.begin(options.directory, reply.index, reply.term);
    if (!begun) return fetch_later(begun.error());
  } else if (reply.offset != have.bytes || reply.index != have.index || reply.term != have.term) {
    fetching = false;
    return;
  }
  if (reply.bytes) {
    const auto written = fetched.write(frame.payload.bytes().first(reply.bytes));
    if (!written) return fetch_later(written.error());
  }
  if (have.bytes < reply.total) return ask_chunk(reply.index, have.bytes);
  if (have.crc != reply.crc) {
    base::log(base::LogLevel::kError, "state_transfer_failed",
              {{"reason", std::string("the state changed on its way")}});
    fetching = false;
    return;
  }
  install(reply, *blob);
}

// A disk that has no room for the state is no reason to stop: this member lags until there is.
void MetaNode::State::fetch_later(const Error& error) {
  fetching = false;
  fetch_after_ns = thread->loop().now_ns() + kAgainNs;
  base::log(base::LogLevel::kError, "state_transfer_failed", {{"reason", error.message}});
}

// R10: the state machine's state changes at one stroke; the file is durable before raft hears of
// it.
void MetaNode::State::install(const ChunkReply& reply, const replica::GroupBlob& theirs) {
  fetching = false;
  if (!group || reply.index <= delivered) return;
  auto staged = fetched.finish();
  if (!staged) return fetch_later(staged.error());
  replica->prepare_finish_sync(
      *group, reply.index, reply.term,
      [this, blob = theirs, snapshot = std::move(*staged)](Code code) mutable {
        if (code != Code::kOk || stopping || snapshot.index <= delivered) return;
        raft::Group& raft = group->raft();
        blob.applied = snapshot.index;
        blob.applied_term = snapshot.term;
        blob.hard = raft.hard();  // votes are our own
        blob.commit = snapshot.index;
        blob.damaged = raft.damaged();  // R3: until the leader says that it has all
        blob.syncing = false;
        snapshot.blob = replica::encode_group_blob(blob);
        snapshot.log_position = replica->durable_position();
        auto saved = files.publish(std::move(snapshot));
        if (!saved) return failed(Code::kIo);
        raft.begin_sync(thread->loop().now_ns());
        replica->finish_sync(*group, saved->index, saved->term, blob.config, blob.config_index);
        // It may be older than what this member has applied: the rest is delivered behind it.
        const Index through =
            CURVE_MUTANT("r10_older_state_replaces_all") ? UINT64_MAX : saved->index;
        while (!undelivered.empty() && undelivered.front().entry->index <= through) {
          if (undelivered.front().ticket) fail(undelivered.front().ticket, true);
          undelivered.pop_front();
        }
        payload_lost = false;
        delivered = wanted_at = saved->index;
        files.keep(saved->index);
        push({.type = EventType::kInstallSnapshot,
              .index = saved->index,
              .term = saved->term,
              .text = saved->path});
        base::log(base::LogLevel::kInfo, "state_transfer_finished", {{"index", saved->index}});
        snapshot_saved(std::move(*saved));
        deliver();
      });
}

// R3: the next start need not doubt it again. That may wait until the disk has room.
void MetaNode::State::doubt_no_more() {
  const uint64_t now = thread->loop().now_ns();
  if (!doubted || now < doubt_until_ns || !group || group->raft().damaged()) return;
  if (CURVE_MUTANT("liveness_doubted_for_ever")) return;
  auto blob = replica::decode_group_blob(newest.blob);
  if (!blob) return failed(Code::kCorrupt);
  blob->damaged = false;
  newest.blob = replica::encode_group_blob(*blob);
  const auto saved = files.publish(newest);
  if (!saved && saved.error().code != Code::kExists) {
    doubt_until_ns = now + kAgainNs;
    base::log(base::LogLevel::kError, "snapshot_not_saved", {{"reason", saved.error().message}});
    return;
  }
  doubted = !saved.ok();  // a newer one is there, which may say it, too
}

}  // namespace curve::metanode
