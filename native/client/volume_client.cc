// See volume_client.h and state.h: admission, completion, life cycle.
#include "native/client/volume_client.h"

#include <algorithm>
#include <cassert>
#include <cstring>
#include <utility>

#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/client/state.h"

namespace curve::client {

namespace {
bool is_change(IoType type) {
  return type == IoType::kWrite || type == IoType::kDiscard || type == IoType::kWriteZeroes;
}
}  // namespace

struct VolumeClient::State : VolumeClientState {
  using VolumeClientState::VolumeClientState;
};

VolumeClientState::VolumeClientState(io::Loop& the_loop, base::BufferPool& the_pool,
                                     VolumeMap the_map, std::span<const std::byte> the_secret,
                                     const ClientOptions& the_options)
    : loop(the_loop),
      pool(the_pool),
      map(std::move(the_map)),
      secret(the_secret.begin(), the_secret.end()),
      options(the_options) {
  options.inflight_pieces_max = std::clamp(options.inflight_pieces_max, 1u, 1u << 20);
  identity.role = wire::PeerRole::kClient;
  for (size_t at = 0; at < identity.id.bytes.size(); at += sizeof(uint64_t)) {
    const uint64_t value = loop.random_u64();
    std::memcpy(identity.id.bytes.data() + at, &value, sizeof(value));
  }
  identity.secret = secret;
  pieces = std::make_unique<Piece[]>(options.inflight_pieces_max);
  free_pieces.reserve(options.inflight_pieces_max);
  for (uint32_t slot = options.inflight_pieces_max; slot-- > 0;) {
    pieces[slot].slot = slot;
    pieces[slot].age.piece = pieces[slot].near.piece = &pieces[slot];
    free_pieces.push_back(slot);
  }
  later.owner = watch.owner = throttle_due.owner = space_retry.owner = this;
  later.fire = [](io::Timer* timer) { static_cast<VolumeClientState*>(timer->owner)->run_later(); };
  watch.fire = [](io::Timer* timer) {
    static_cast<VolumeClientState*>(timer->owner)->look_for_silence();
  };
  throttle_due.fire = [](io::Timer* timer) {
    static_cast<VolumeClientState*>(timer->owner)->admit();
  };
  space_retry.fire = [](io::Timer* timer) {
    static_cast<VolumeClientState*>(timer->owner)->retry_for_space();
  };
  throttle.set_limits(map.qos, loop.now_ns());
  adopt_ticket();
  adopt_stores();
  adopt_copysets();
  dial_reached_stores();
}

// ---- requests ----

Code VolumeClientState::check(const IoRequest& request) const {
  if (closing) return Code::kShuttingDown;
  if (fenced) return Code::kFenced;
  if (is_change(request.type) && map.read_only) return Code::kReadOnly;
  if (request.type == IoType::kFlush) return Code::kOk;
  const uint64_t unit = is_status(request.type) ? kSectorBytes : 512;
  // A volume may end inside a sector. Only a block status covers the rest of that sector.
  const uint64_t end = (map.size_bytes + unit - 1) & ~(unit - 1);
  if (request.offset_bytes > end || request.bytes > end - request.offset_bytes)
    return Code::kInvalid;
  if (request.type == IoType::kChunkStatus && request.offset_bytes % kChunkBytes)
    return Code::kInvalid;
  if (request.offset_bytes % unit || request.bytes % unit) return Code::kInvalid;
  return Code::kOk;
}

void VolumeClientState::submit(IoRequest* request) {
  request->started_ns = loop.now_ns();
  request->pieces_left = 0;
  request->split_bytes = 0;
  request->disowned_change = request->awaits_answers = false;
  request->pieces_max = UINT32_MAX;
  request->code = check(*request);
  ++stats.inflight;
  if (request->code == Code::kOk && request->type == IoType::kFlush && disowned_changes > 0) {
    request->split_bytes = request->bytes;
    return flushes.push_back(request);
  }
  // Else a flush has nothing to do: every acknowledged write is durable on a majority.
  if (request->code != Code::kOk || request->type == IoType::kFlush || request->bytes == 0) {
    request->split_bytes = request->bytes;
    return finish_later(request);
  }
  begin_skipping(request);
  if (throttle.applies_to(*request)) {
    throttle.hold(request);
    admit();
    if (request->split_bytes < request->bytes) ++stats.throttled;
    return;
  }
  waiting.push_back(request);
  admit();
}

// Makes pieces as long as there is room for them.
void VolumeClientState::admit() {
  while (IoRequest* request = waiting.front()) {
    while (request->split_bytes < request->bytes && request->pieces_left < request->pieces_max) {
      if (!has_room()) return;
      admit_piece(request);
    }
    request->awaits_answers = request->split_bytes < request->bytes;
    end_split(request);
  }
  if (throttle.holds_any()) admit_throttled();
}

void VolumeClientState::admit_throttled() {
  while (throttle.holds_any() && has_room()) {
    IoRequest* request = throttle.next(loop.now_ns());
    if (!request) return loop.arm(&throttle_due, throttle.due_ns());
    const bool is_first = request->split_bytes == 0;
    throttle.charge(*request, is_first, admit_piece(request));
    // A discard has paid with its first piece. It goes on in `waiting` when an answer comes.
    const bool is_split = request->split_bytes == request->bytes;
    request->awaits_answers = !is_split && request->pieces_left >= request->pieces_max;
    if (is_split || request->awaits_answers) end_split(request);
  }
}

bool VolumeClientState::has_room() const {
  return !free_pieces.empty() && inflight_bytes < options.inflight_bytes_max;
}

uint32_t VolumeClientState::admit_piece(IoRequest* request) {
  Piece* piece = &pieces[free_pieces.back()];
  if (!make_piece(request, piece)) return 0;
  free_pieces.pop_back();
  const bool has_data = piece->payload || piece->type == wire::FrameType::kRead;
  const uint32_t data_bytes = has_data ? piece->wanted_bytes : 0;
  inflight_bytes += has_data ? piece->bytes : 0;
  ++request->pieces_left;
  link_tests.watch(piece->age);
  if (piece->is_change()) NearReads::change_begun(*piece);
  if (piece->type != wire::FrameType::kRead || !near_reads.sends(piece)) dispatch(piece);
  return data_bytes;
}

void VolumeClientState::end_split(IoRequest* request) {
  request->unlink();
  if (request->pieces_left == 0) finish_later(request);  // no piece was needed
}

// The request ends with the pieces that it has.
void VolumeClientState::stop_splitting(IoRequest* request) {
  if (request->split_bytes == request->bytes) return;
  // It leaves `waiting` or the throttle; the next one waits for the same event.
  if (!std::exchange(request->awaits_answers, false)) request->unlink();
  request->bytes = request->split_bytes;
}

// The request's further pieces no longer wait for the answers to its earlier ones.
void VolumeClientState::open_window(IoRequest* request) {
  request->pieces_max = std::max(request->pieces_max, options.inflight_pieces_max);
  if (!std::exchange(request->awaits_answers, false)) return;
  waiting.push_back(request);
  admit();
}

// A piece has a copy of what it writes; what no piece was made of is still in the owner's memory.
void VolumeClientState::disown(IoRequest* request) {
  request->iov = {};
  request->replaceable = nullptr;
  request->status_bits = nullptr;
  if (is_change(request->type) && !std::exchange(request->disowned_change, true))
    ++disowned_changes;
  if (request->split_bytes == request->bytes) return;
  stop_splitting(request);
  request->code = Code::kCancelled;
  if (request->pieces_left == 0) finish_later(request);
}

void VolumeClientState::release(Piece* piece) {
  inflight_bytes -= piece->payload || piece->type == wire::FrameType::kRead ? piece->bytes : 0;
  piece->age.unlink();
  piece->near.unlink();
  piece->request = nullptr;
  piece->link = nullptr;
  piece->space_limit_ns = piece->space_waited_ns = piece->lacks_since_ns = 0;
  piece->payload = {};
  piece->crcs = {};
  piece->generation = (piece->generation + 1) & 0x7fffffff;
  free_pieces.push_back(piece->slot);
}

// The piece is in no list.
void VolumeClientState::finish_piece(Piece* piece, Code code) {
  IoRequest* request = piece->request;
  release(piece);
  if (code != Code::kOk && request->code == Code::kOk) request->code = code;
  if (std::exchange(request->awaits_answers, false)) {
    if (request->code == Code::kOk) waiting.push_back(request);
    if (request->code != Code::kOk) request->split_bytes = request->bytes;
  }
  const bool last = --request->pieces_left == 0 && request->split_bytes == request->bytes;
  if (!waiting.empty() || throttle.holds_any()) admit();
  if (last) finish_request(request);
}

void VolumeClientState::finish_request(IoRequest* request) {
  --stats.inflight;
  ++stats.completed;
  const uint64_t took_ns = loop.now_ns() - request->started_ns;
  stats.longest_ns = std::max(stats.longest_ns, took_ns);
  if (request->code != Code::kOk) {
    ++stats.errors;
  } else if (request->type == IoType::kRead) {
    ++stats.reads;
    stats.read_ns += took_ns;
    stats.read_bytes += request->bytes;
  } else if (request->type == IoType::kWrite) {
    ++stats.writes;
    stats.write_ns += took_ns;
    stats.written_bytes += request->bytes;
  }
  if (request->disowned_change && --disowned_changes == 0) {
    while (IoRequest* flush = flushes.pop_front()) finish_later(flush);
  }
  request->done(request);
}

void VolumeClientState::finish_later(IoRequest* request) {
  completed.push_back(request);
  loop.arm(&later, loop.now_ns());
}

void VolumeClientState::run_later() {
  while (IoRequest* request = completed.pop_front()) finish_request(request);
  if (!closing || !closed) return;
  const bool idle =
      std::none_of(links.begin(), links.end(), [](const auto& link) { return link->connection; });
  if (!idle || !link_tests.idle()) return;  // the last link_closed() comes here again
  const auto run = std::move(closed);
  closed = nullptr;
  run();
}

void VolumeClientState::lose() {
  if (closing || fenced) return;
  fenced = true;
  base::log(base::LogLevel::kWarning, "client_fenced",
            {{"volume", map.volume}, {"epoch", map.epoch}});
  fail_all(Code::kFenced);
}

void VolumeClientState::fail_all(Code code) {
  for (uint32_t slot = 0; slot < options.inflight_pieces_max; ++slot) {
    Piece* piece = &pieces[slot];
    IoRequest* request = piece->request;
    if (!request) continue;
    piece->unlink();
    release(piece);
    request->code = code;
    if (std::exchange(request->awaits_answers, false)) request->split_bytes = request->bytes;
    if (--request->pieces_left == 0 && request->split_bytes == request->bytes)
      finish_later(request);
  }
  link_tests.stop();
  loop.disarm(&throttle_due);
  loop.disarm(&space_retry);
  while (IoRequest* request = throttle.pop()) waiting.push_back(request);
  while (IoRequest* request = waiting.pop_front()) {
    request->code = code;
    request->split_bytes = request->bytes;
    finish_later(request);
  }
  while (IoRequest* flush = flushes.pop_front()) {
    flush->code = code;
    finish_later(flush);
  }
  for (const auto& copyset : copysets) loop.disarm(&copyset->retry);
}

bool VolumeClientState::is_intact(const Piece& read, const wire::Frame& frame) {
  const uint32_t sectors = read.bytes / kSectorBytes;
  const auto crcs = frame.body.subspan(sizeof(wire::ReplyBody));
  bool good = true;
  for (uint32_t i = 0; good && i < sectors; ++i) {
    uint32_t crc;
    std::memcpy(&crc, crcs.data() + i * sizeof(crc), sizeof(crc));
    good =
        base::crc32c(frame.payload.bytes().subspan(size_t{i} * kSectorBytes, kSectorBytes)) == crc;
  }
  if (!good) {
    ++stats.checksum_failures;
    ++stats.retries;
    base::log(base::LogLevel::kWarning, "client_read_checksum",
              {{"volume", map.volume},
               {"chunk", uint64_t{read.chunk}},
               {"offset", uint64_t{read.offset_bytes}}});
  }
  return good;
}

void VolumeClientState::complete_read(Piece* piece, wire::Frame& frame) {
  near_reads.leader_answered(*piece);
  if (is_intact(*piece, frame)) return deliver(piece, frame);
  enqueue(piece);
  back_off(piece->copyset);
}

// The payload has been verified. A small one lies in the connection's own buffer, and is copied.
void VolumeClientState::deliver(Piece* read, wire::Frame& frame) {
  const IoRequest& request = *read->request;
  const bool is_whole_answer = read->wanted_bytes == request.bytes && read->bytes == request.bytes;
  if (request.replaceable && is_whole_answer && read->bytes >= wire::kDirectPayloadBytes) {
    *request.replaceable = frame.payload.keep();
  } else {
    copy_to_iov(request.iov, read->request_at,
                frame.payload.bytes().subspan(read->crop_bytes, read->wanted_bytes));
  }
  finish_piece(read, Code::kOk);
}

// ---- the public face ----

VolumeClient::VolumeClient(std::unique_ptr<State> state) : state_(std::move(state)) {}

std::unique_ptr<VolumeClient> VolumeClient::open(io::Loop& loop, base::BufferPool& pool,
                                                 VolumeMap map, std::span<const std::byte> secret,
                                                 const ClientOptions& options) {
  auto state = std::make_unique<State>(loop, pool, std::move(map), secret, options);
  return std::unique_ptr<VolumeClient>(new VolumeClient(std::move(state)));
}

VolumeClient::~VolumeClient() {
  State& s = *state_;
  for (const auto& link : s.links) {
    if (!link->connection) continue;
    assert(s.loop.abandoned());
    link->connection->destroy();
  }
  for (const auto& link : s.links) {
    s.loop.disarm(&link->redial);
    while (link->inflight.pop_front()) {
    }
  }
  for (const auto& copyset : s.copysets) {
    s.loop.disarm(&copyset->retry);
    while (copyset->waiting.pop_front()) {
    }
  }
  while (s.waiting.pop_front() || s.throttle.pop()) {
  }
  while (s.flushes.pop_front() || s.lacking_space.pop_front()) {
  }
  while (s.completed.pop_front()) {
  }
  s.loop.disarm(&s.later);
  s.loop.disarm(&s.throttle_due);
  s.loop.disarm(&s.space_retry);
  s.loop.disarm(&s.watch);
}

void VolumeClient::submit(IoRequest* request) { state_->submit(request); }
void VolumeClient::disown(IoRequest* request) { state_->disown(request); }
uint64_t VolumeClient::size_bytes() const { return state_->map.size_bytes; }
bool VolumeClient::read_only() const { return state_->map.read_only; }
bool VolumeClient::fenced() const { return state_->fenced; }
void VolumeClient::lose() { state_->lose(); }

ClientStats VolumeClient::stats() const {
  ClientStats stats = state_->stats;
  stats.unanswered = state_->options.inflight_pieces_max - state_->free_pieces.size();
  return stats;
}

Stall VolumeClient::stall() const { return state_->link_tests.stall(); }

void VolumeClient::update_map(VolumeMap map) {
  State& s = *state_;
  const bool newer = std::pair(map.version, map.ticket_generation) >
                     std::pair(s.map.version, s.map.ticket_generation);
  if (!newer || s.closing) return;
  if (((map.volume ^ s.map.volume) & kPlainIdMask) != 0 || map.layout != s.map.layout) {
    base::log(base::LogLevel::kError, "client_map_refused",
              {{"volume", s.map.volume}, {"version", map.version}});
    return;
  }
  const uint64_t size_bytes =
      std::max(map.size_bytes, s.map.size_bytes);  // a device does not shrink under its user
  const bool moves = s.leads_elsewhere(map);
  if (moves) s.leave_stores();
  s.map = std::move(map);
  s.map.size_bytes = size_bytes;
  s.adopt_ticket();
  s.adopt_stores();
  s.adopt_copysets();
  s.dial_reached_stores();
  if (moves) s.resend_all();
  s.throttle.set_limits(s.map.qos, s.loop.now_ns());
  if (s.throttle.holds_any()) s.admit();
}

void VolumeClient::close(std::function<void()> closed) {
  State& s = *state_;
  assert(!s.closing);
  s.closing = true;
  s.closed = std::move(closed);
  s.fail_all(Code::kShuttingDown);
  s.loop.disarm(&s.watch);
  for (const auto& link : s.links) {
    s.loop.disarm(&link->redial);
    if (link->connection) link->connection->close();
  }
  s.loop.arm(&s.later, s.loop.now_ns());
}

}  // namespace curve::client
