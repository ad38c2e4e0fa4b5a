// See transmit_queue.h.
#include "native/wire/transmit_queue.h"

#include <algorithm>
#include <cassert>
#include <cstring>
#include <utility>

#include "native/wire/codec.h"

namespace curve::wire {
namespace {

// Why a store's messages and beats may overtake its appends (and the data of syncs and repairs): to
// the peer that is as if the appends were late, which Raft expects of each of them. A beat is
// confirmed for the pairs (copyset, term) that its digest names, whatever has come of their logs
// (R9); a commit index counts only for entries that are there and agree; appends that were
// overtaken by a later term, or by an offer to fill the peer, are refused like others that are too
// old. Among themselves messages and beats keep their order, and so do appends. The handshake goes
// first because nothing may be there before it; a refusal is the last frame.
bool goes_first(FrameType type) {
  return type < FrameType::kRefused || type == FrameType::kPeerMessage ||
         type == FrameType::kPeerBeat || type == FrameType::kPeerBeatReply ||
         type == FrameType::kPeerMarks || type == FrameType::kPeerFitness;
}

}  // namespace

void TransmitQueue::Batch::clear() {
  segments.clear();
  if (arena.capacity() > kArenaKeptMax) std::vector<std::byte>().swap(arena);
  arena.clear();
  sent_segments = 0;
  bytes = 0;
}

void TransmitQueue::push(FrameType type, uint64_t tag, std::span<const std::byte> body,
                         std::span<const std::byte> body2, const base::Buffer& payload,
                         uint32_t payload_offset, uint32_t payload_bytes) {
  assert(body.size() + body2.size() <= kBodyBytesMax && payload_bytes <= kPayloadBytesMax);
  assert(payload_bytes == 0 || payload_offset + size_t{payload_bytes} <= payload.size());
  FrameHeader header;
  header.type = type;
  header.tag = tag;
  header.body_bytes = static_cast<uint32_t>(body.size() + body2.size());
  header.payload_bytes = payload_bytes;
  header.crc = frame_crc(header, body, body2);

  Lane& lane = goes_first(type) && payload_bytes == 0 ? first_ : rest_;
  append(lane, std::as_bytes(std::span(&header, 1)));
  append(lane, body);
  append(lane, body2);
  append(payload, payload_offset, payload_bytes);
}

void TransmitQueue::append(std::span<const std::byte> bytes) { append(rest_, bytes); }

void TransmitQueue::append(Lane& lane, std::span<const std::byte> bytes) {
  if (bytes.empty()) return;
  Batch& batch = lane.filling;
  const size_t at = batch.arena.size();
  const auto count = static_cast<uint32_t>(bytes.size());
  batch.arena.insert(batch.arena.end(), bytes.begin(), bytes.end());
  batch.bytes += count;
  Segment* last = batch.segments.empty() ? nullptr : &batch.segments.back();
  if (last && !last->payload && last->bytes < (1u << 30)) {
    last->bytes += count;  // arena bytes that follow each other are one part
  } else {
    batch.segments.push_back({at, count, 0, {}});
  }
}

void TransmitQueue::append(const base::Buffer& buffer, uint32_t offset_bytes, uint32_t bytes) {
  if (bytes == 0) return;
  rest_.filling.segments.push_back({0, bytes, offset_bytes, buffer});
  rest_.filling.bytes += bytes;
}

void TransmitQueue::take(Lane& lane) {
  Batch& batch = lane.sending;
  if (batch.segments.empty()) std::swap(lane.filling, batch);
  lane.taken = 0;
  size_t bytes = 0;
  for (size_t i = batch.sent_segments; i < batch.segments.size(); ++i) {
    const Segment& segment = batch.segments[i];
    std::byte* from = segment.payload ? segment.payload.data() + segment.payload_offset
                                      : batch.arena.data() + segment.arena_at;
    parts_.push_back({from, segment.bytes});
    ++lane.taken;
    bytes += segment.bytes;
    // A frame ends with its payload; where it has none, the next one's header is in the same part.
    const bool much = bytes >= kSendBytesMax || parts_.size() + 2 > kPartsMax;
    if (much && segment.payload) break;
  }
}

// Something of both lanes goes each time: neither waits for the other to be empty.
std::span<iovec> TransmitQueue::begin_send() {
  parts_.clear();
  take(first_);
  take(rest_);
  assert(!parts_.empty());
  return parts_;
}

void TransmitQueue::sent() {
  for (Lane* lane : {&first_, &rest_}) {
    Batch& batch = lane->sending;
    const size_t end = batch.sent_segments + lane->taken;
    for (size_t i = batch.sent_segments; i < end; ++i) {
      batch.bytes -= batch.segments[i].bytes;
      batch.segments[i].payload = {};
    }
    batch.sent_segments = end;
    if (end == batch.segments.size()) batch.clear();
  }
  parts_.clear();
}

void TransmitQueue::drop_unsent() {
  first_.filling.clear();
  rest_.filling.clear();
}

}  // namespace curve::wire
