// Who leads which copyset, and what happens to pieces when that changes. Leaders are learnt from
// probes, refusals and hints; a copyset's term never falls, so an old rumour never wins over a
// newer one.
#include <algorithm>
#include <cassert>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/client/state.h"
#include "native/wire/codec.h"

namespace curve::client {
namespace {

constexpr uint64_t kWatchNs = 50'000'000;
constexpr uint64_t kUrgentNs = 2'000'000'000;  // a search that old becomes less eager
constexpr uint64_t kUrgentBackoffMaxNs = 40'000'000;
constexpr uint64_t kCalmNs = 1'000'000'000;  // without a refusal: the next one waits least
constexpr uint32_t kRedirectsMax = 3;        // hints that are followed without a pause
constexpr uint32_t kDamagedMax = 3;          // times that a write may arrive damaged
constexpr uint64_t kNsPerByte = 2000;  // of what is on its way to a store or back: a thin line
constexpr uint64_t kMuchPatience = 5;  // times ClientOptions::dead_connection_ns, at most
constexpr uint32_t kSilencesMax = 5;
// Of the changes that wait for space, so much is sent again so often.
constexpr uint64_t kSpaceRetryBytes = 8 << 20, kSpaceRetryNs = 50'000'000;
constexpr uint64_t kLateSpaceWaitShare = 16;

uint64_t tag_of(const Piece& piece) {
  return static_cast<uint64_t>(piece.generation) << 24 | piece.slot;
}

}  // namespace

void VolumeClientState::adopt_copysets() {
  if (copysets.empty()) {
    for (uint32_t i = 0; i < map.copysets.size(); ++i) {
      copysets.push_back(std::make_unique<Copyset>());
      Copyset* c = copysets.back().get();
      c->state = this;
      c->index = i;
      c->id = base::copyset_id(map.pool, i);
      c->retry.owner = c;
      c->retry.fire = [](io::Timer* timer) {
        auto* copyset = static_cast<Copyset*>(timer->owner);
        copyset->state->retry(copyset);
      };
    }
  }
  for (const auto& copyset : copysets) {
    const CopysetRoute& route = map.copysets[copyset->index];
    copyset->replicas.clear();
    for (uint16_t store : route.stores) copyset->replicas.push_back(link_of_store[store]);
    copyset->preferred = copyset->replicas[route.preferred];
    copyset->unreached = nullptr;
    if (!copyset->leader || replica_of(copyset.get(), copyset->leader->store) == copyset->leader)
      continue;
    copyset->leader = nullptr;
    if (!copyset->waiting.empty() && !copyset->backing_off) search(copyset.get());
  }
}

Link* VolumeClientState::replica_of(Copyset* copyset, const StoreId& store) const {
  for (Link* link : copyset->replicas) {
    if (link->store == store) return link;
  }
  return nullptr;
}

// ---- sending ----

void VolumeClientState::dispatch(Piece* piece) {
  Copyset* copyset = piece->copyset;
  // A change that the leader cannot take now keeps other changes waiting, but nobody who reads.
  if (copyset->leader && !piece->is_change()) return send(piece, copyset->leader);
  enqueue(piece);
  if (copyset->backing_off) return;
  copyset->leader ? dispatch_waiting(copyset) : search(copyset);
}

void VolumeClientState::send(Piece* piece, Link* link) {
  const Copyset& copyset = *piece->copyset;
  assert(copyset.term > 0 && link->open);
  wire::RequestBody body;
  body.volume = map.volume;
  body.epoch = map.epoch;
  body.copyset = copyset.id;
  const bool reads_own_writes =
      (map.exclusive || CURVE_MUTANT("r9_every_client_is_sole_writer")) &&
      (piece->type == wire::FrameType::kRead || piece->type == wire::FrameType::kBlockStatus);
  body.term = piece->is_change() || reads_own_writes ? copyset.term : 0;
  body.chunk = piece->chunk;
  body.offset_bytes = piece->offset_bytes;
  body.bytes = piece->bytes;
  body.flags = piece->type == wire::FrameType::kZero && piece->flags ? wire::kFlagMayUnmap : 0;
  if (reads_own_writes) body.flags |= wire::kFlagSoleWriter;
  piece->generation = (piece->generation + 1) & 0x7fffffff;
  piece->sent_term = copyset.term;
  piece->sent_while_moving = map.moving;
  piece->sent_ns = loop.now_ns();
  piece->link = link;
  link->inflight.push_back(piece);
  piece->copyset->changes += piece->is_change();
  const uint32_t* crcs = piece->crcs ? reinterpret_cast<const uint32_t*>(piece->crcs.data())
                                     : piece->crcs_inline.data();
  std::span<const std::byte> rest = std::as_bytes(std::span(crcs, piece->crc_count));
  VolumeId base = 0;
  if (piece->type == wire::FrameType::kChanged) {
    base = piece->request->changed_since | (map.volume & ~kPlainIdMask);
    rest = wire::body_bytes(base);
  }
  if (piece->near.linked()) {
    body.flags |= wire::kFlagNear;
    rest = wire::body_bytes(piece->needed_index);
  }
  link->connection->send(piece->type, tag_of(*piece), wire::body_bytes(body), rest, piece->payload,
                         piece->payload_at, piece->payload ? piece->bytes : 0);
  expect_answer(link);
}

void VolumeClientState::dispatch_waiting(Copyset* copyset) {
  while (copyset->leader && !copyset->backing_off) {
    Piece* piece = copyset->waiting.front();
    if (!piece) return;
    const bool much = copyset->changes_max != 0 && copyset->changes >= copyset->changes_max;
    if (much && piece->is_change()) return;
    piece->unlink();
    send(piece, copyset->leader);
  }
}

void VolumeClientState::enqueue(Piece* piece) {
  base::List<Piece>& waiting = piece->copyset->waiting;
  piece->is_change() ? waiting.push_back(piece) : waiting.push_front(piece);
}

void VolumeClientState::leave_link(Piece* piece) {
  piece->unlink();
  piece->near.unlink();
  piece->link = nullptr;
  piece->copyset->changes -= piece->is_change();
}

void VolumeClientState::recall(Piece* piece) {
  leave_link(piece);
  piece->generation =
      (piece->generation + 1) & 0x7fffffff;  // R13: an answer to that copy does not count any more
  enqueue(piece);
}

// ---- looking for the leader ----

void VolumeClientState::probe(Copyset* copyset, Link* link) {
  if (!link->open) return;
  wire::RequestBody body;
  body.copyset = copyset->id;
  link->connection->send(wire::FrameType::kProbe, kProbeTag | copyset->index,
                         wire::body_bytes(body));
  expect_answer(link);
}

void VolumeClientState::probe_all(Copyset* copyset) {
  copyset->probed_ns = loop.now_ns();
  for (Link* link : copyset->replicas) probe(copyset, link);
}

void VolumeClientState::complain(const Copyset& copyset, const Link& accused, Link* witness) {
  if (!witness->open) return;
  const wire::RequestBody body{.volume = map.volume,
                               .epoch = map.epoch,
                               .copyset = copyset.id,
                               .flags = wire::kFlagComplaint};
  witness->connection->send(wire::FrameType::kProbe, kProbeTag | copyset.index,
                            wire::body_bytes(body), wire::body_bytes(accused.store));
  expect_answer(witness);
}

void VolumeClientState::search(Copyset* copyset) {
  if (copyset->searching) return;
  copyset->searching = true;
  copyset->search_began_ns = loop.now_ns();
  copyset->backoff_ns = options.retry_min_ns;
  probe_all(copyset);
  loop.arm(&copyset->retry, loop.now_ns() + copyset->backoff_ns);
}

// What was refused waits a moment, and with it each new change: the leader is there, but cannot do
// it now.
void VolumeClientState::back_off(Copyset* copyset) {
  if (copyset->backing_off || copyset->searching) return;
  copyset->backing_off = true;
  if (loop.now_ns() > copyset->retried_ns + kCalmNs) copyset->backoff_ns = 0;
  copyset->backoff_ns =
      std::clamp(copyset->backoff_ns * 2, options.retry_min_ns, options.retry_max_ns);
  loop.arm(&copyset->retry, loop.now_ns() + copyset->backoff_ns);
}

void VolumeClientState::retry(Copyset* copyset) {
  copyset->backing_off = false;
  copyset->retried_ns = loop.now_ns();
  if (copyset->leader) {
    copyset->searching = false;
    return dispatch_waiting(copyset);
  }
  if (copyset->waiting.empty()) {  // nobody asks: the next request will search
    copyset->searching = false;
    return;
  }
  if (!copyset->searching) return search(copyset);
  const bool urgent = loop.now_ns() - copyset->search_began_ns < kUrgentNs;
  const uint64_t max =
      urgent ? std::min(kUrgentBackoffMaxNs, options.retry_max_ns) : options.retry_max_ns;
  copyset->backoff_ns = std::min(std::max(copyset->backoff_ns * 2, options.retry_min_ns), max);
  probe_all(copyset);
  loop.arm(&copyset->retry, loop.now_ns() + copyset->backoff_ns);
}

// `link` leads in `term`, or is said to.
void VolumeClientState::learn(Copyset* copyset, Link* link, Term term) {
  if (term == 0 || term < copyset->term) return;
  copyset->unreached = link->open ? nullptr : link;
  if (!link->open) return;
  const bool higher = term > copyset->term;
  // Within one term there is one leader; the first that was named stays until it is doubted.
  if (!higher && copyset->leader && copyset->leader != link) return;
  if (copyset->leader != link && copyset->term > 0) ++stats.leader_changes;
  if (copyset->leader != link || higher) copyset->changes_max = 0;  // it may have room
  copyset->leader = link;
  copyset->term = term;
  if (higher) {
    // What waits for the old leader goes to the new one: R13 (b), see state.h. The old one may
    // have left the copyset since, and nobody would ask it any more.
    for (const auto& old : links) {
      if (old.get() == link) continue;
      if (CURVE_MUTANT("liveness_former_replica_keeps_writes") && !replica_of(copyset, old->store))
        continue;
      for (Piece* piece = old->inflight.front(); piece;) {
        Piece* next = old->inflight.next(piece);
        if (piece->copyset == copyset && piece->sent_term < term) {
          ++stats.retries;
          recall(piece);
        }
        piece = next;
      }
    }
  }
  if (copyset->searching) {
    copyset->searching = false;
    if (!copyset->backing_off) loop.disarm(&copyset->retry);
  }
  dispatch_waiting(copyset);
}

// ---- connections that are dead without a reset ----

void VolumeClientState::expect_answer(Link* link) {
  if (!owes_answer(*link)) link->asked_ns = loop.now_ns();
  if (!watch.armed()) loop.arm(&watch, loop.now_ns() + kWatchNs);
}

bool VolumeClientState::owes_answer(const Link& link) const {
  return link.open && link.asked_ns > link.connection->last_receive_ns();
}

// After an outage an old connection goes on with TCP's next retransmission, for which it waits
// about as long as the outage was; a new one is there at once. A store answers probes whatever its
// disk does, but may stop reading for a while when it has much to take, and a frame that is on its
// way may need its time. Each time that this was not enough there is twice as much of it.
bool VolumeClientState::is_silent(Link* link) const {
  if (!owes_answer(*link)) return false;
  const uint64_t silent_ns = loop.now_ns() - link->asked_ns, least_ns = options.dead_connection_ns;
  if (silent_ns <= least_ns) return false;
  uint64_t bytes = 0;
  for (Piece* piece = link->inflight.front(); piece; piece = link->inflight.next(piece))
    bytes += piece->bytes;
  const uint64_t patience_ns = std::min(least_ns + bytes * kNsPerByte, least_ns * kMuchPatience);
  return silent_ns > patience_ns << link->silences;
}

void VolumeClientState::look_for_silence() {
  const uint64_t now = loop.now_ns();
  bool any = false;
  for (const auto& link : links) {
    if (is_silent(link.get())) {
      base::log(base::LogLevel::kWarning, "client_store_silent", {{"store", link->store.text()}});
      if (!link->inflight.empty()) link->silences = std::min(link->silences + 1, kSilencesMax);
      link->connection->close();  // link_closed() takes the pieces back
      continue;
    }
    any |= owes_answer(*link) || !link->inflight.empty();
    for (Piece* piece = link->inflight.front();
         piece && now - piece->sent_ns > options.request_timeout_ns;
         piece = link->inflight.next(piece)) {
      Copyset* copyset = piece->copyset;
      if (now - copyset->probed_ns >= kWatchNs) probe_all(copyset);
    }
  }
  if (any) loop.arm(&watch, now + kWatchNs);
}

// ---- replies ----

// link_closed() takes back what it was to answer.
void VolumeClientState::malformed(Link* link) {
  base::log(base::LogLevel::kWarning, "client_bad_reply", {{"store", link->store.text()}});
  link->connection->close();
}

bool VolumeClientState::has_all(const Piece& piece, const wire::Frame& frame) {
  const size_t rest = frame.body.size() - sizeof(wire::ReplyBody);
  const size_t sectors = piece.bytes / kSectorBytes;
  if (piece.type == wire::FrameType::kRead)
    return frame.payload.size() == piece.bytes && rest == sectors * sizeof(uint32_t);
  return piece.is_change() || rest >= (sectors + 7) / 8;
}

void VolumeClientState::on_reply(Link* link, wire::Frame& frame) {
  wire::ReplyBody reply;
  if (frame.type != wire::FrameType::kReply || !wire::load_body(frame.body, reply) ||
      reply.term > wire::kNumberMax)
    return malformed(link);
  if (closing || fenced) return;
  if (frame.tag & kGrantTag) near_reads.on_grant(reply, frame);
  if (frame.tag & kProbeTag) return on_probe_reply(link, static_cast<uint32_t>(frame.tag), reply);
  const uint32_t slot = frame.tag & 0xffffff;
  if (slot >= options.inflight_pieces_max) return;
  Piece* piece = &pieces[slot];
  if (!piece->request || piece->link != link || tag_of(*piece) != frame.tag)
    return;  // of an older copy
  if (piece->near.linked()) return near_reads.on_reply(piece, reply, frame);
  const Code code = static_cast<Code>(reply.code);
  if (code != Code::kOk) return on_refusal(piece, link, reply);
  if (!has_all(*piece, frame)) return malformed(link);
  if (reply.flags & wire::kReplyTraced) send_trace(*piece, link);
  link->silences = 0;
  link->answered_bytes +=
      piece->payload || piece->type == wire::FrameType::kRead ? piece->bytes : 0;
  leave_link(piece);
  if (piece->is_change()) changed(piece->copyset);  // a read says nothing of changes
  if (piece->space_limit_ns != 0) shortage_seen_ns = 0;
  switch (piece->type) {
    case wire::FrameType::kRead:
      return complete_read(piece, frame);
    case wire::FrameType::kBlockStatus:
    case wire::FrameType::kChanged:
      note_empty_chunks(*piece, reply.empty_chunks);
      return complete_block_status(piece, frame);
    case wire::FrameType::kZero:
      note_empty_chunks(*piece, reply.empty_chunks);
      [[fallthrough]];
    default:
      NearReads::change_ended(*piece, &frame);
      finish_piece(piece, Code::kOk);
  }
}

// There was room for one more.
void VolumeClientState::changed(Copyset* copyset) {
  copyset->backoff_ns = 0;
  if (copyset->changes_max == 0) return;
  if (++copyset->changes_max > options.inflight_pieces_max) copyset->changes_max = 0;
  dispatch_waiting(copyset);
}

// An operator traces where the time of this volume's writes goes
// (native/copyset/frontend/trace.h).
void VolumeClientState::send_trace(const Piece& piece, Link* link) {
  wire::TraceBody body;
  body.queue_ns = piece.sent_ns - piece.request->started_ns;
  body.away_ns = loop.precise_now_ns() - piece.sent_ns;
  link->connection->send(wire::FrameType::kTrace, tag_of(piece), wire::body_bytes(body));
}

void VolumeClientState::on_refusal(Piece* piece, Link* link, const wire::ReplyBody& reply) {
  Copyset* copyset = piece->copyset;
  const Code code = static_cast<Code>(reply.code);
  switch (code) {
    case Code::kFenced:
      if (map.moving || piece->sent_while_moving) break;
      return lose();
    case Code::kNoSpace:
    case Code::kInvalid:
    case Code::kReadOnly:
    case Code::kNotLoaded:
    case Code::kCorrupt:
      return give_up(piece, code);
    case Code::kBadChecksum:
      if (give_up_damaged(piece)) return give_up(piece, code);
      break;
    default:
      break;
  }
  ++stats.retries;
  if ((reply.flags & (wire::kReplyLacksSpace | wire::kReplyAwaitsSpace)) && piece->is_change() &&
      !CURVE_MUTANT("r8_lack_of_space_stops_all_changes"))
    return wait_for_space(piece, reply.flags & wire::kReplyLacksSpace);
  recall(piece);
  if (replica_of(copyset, link->store) != link)
    return retry(copyset);  // a store that the map has dropped
  if (code == Code::kWrongTerm) {
    if (copyset->leader && copyset->leader != link && reply.term > copyset->term)
      copyset->leader = nullptr;
    learn(copyset, link, reply.term);
    if (++piece->redirects <= kRedirectsMax) return dispatch_waiting(copyset);
    return back_off(copyset);
  }
  if (code == Code::kNotLeader || code == Code::kNoCopyset || code == Code::kShuttingDown ||
      code == Code::kDropped) {
    if (copyset->leader == link) copyset->leader = nullptr;
    if (++piece->redirects > kRedirectsMax) return back_off(copyset);
    Link* hinted = reply.leader.is_none() ? nullptr : replica_of(copyset, reply.leader);
    if (hinted && hinted != link) learn(copyset, hinted, reply.term);
    if (copyset->leader) return dispatch_waiting(copyset);
    return search(copyset);
  }
  // kBusy, kNoVolume, kIo, kBadChecksum (a few times), kFenced (during a move) and what a later
  // version may say: the same again, a little later.
  if (piece->is_change()) copyset->changes_max = std::max(copyset->changes, 1u);
  back_off(copyset);
}

// R8. Only the client sees all refusals of a write, so the time limit is here. Only the tries that
// were refused for lack of space count, each with the pause behind it. The limit is that of the
// whole shortage, or each batch of a long queue would wait for the whole time again.
bool VolumeClientState::has_waited_enough(Piece* piece) {
  const uint64_t now = loop.now_ns(), wait_ns = options.space_wait_ns;
  if (shortage_seen_ns == 0 || now > shortage_seen_ns + kCalmNs) shortage_began_ns = now;
  shortage_seen_ns = now;
  if (piece->space_limit_ns == 0) {
    piece->space_limit_ns = std::max(wait_ns - std::min(wait_ns, now - shortage_began_ns),
                                     wait_ns / kLateSpaceWaitShare);
  } else {
    const bool counts_all = CURVE_MUTANT("r8_time_without_a_leader_counts");
    piece->space_waited_ns += now - (counts_all ? piece->lacks_since_ns : piece->sent_ns);
  }
  piece->lacks_since_ns = now;
  return piece->space_waited_ns >= piece->space_limit_ns &&
         !CURVE_MUTANT("r8_waits_for_space_for_ever");
}

// The client gives up only after a refusal, when no copy is on its way (R13).
void VolumeClientState::wait_for_space(Piece* piece, bool counts) {
  if (counts && has_waited_enough(piece)) return give_up(piece, Code::kNoSpace);
  leave_link(piece);
  lacking_space.push_back(piece);
  if (!space_retry.armed()) loop.arm(&space_retry, loop.now_ns() + kSpaceRetryNs);
  dispatch_waiting(piece->copyset);
  open_window(piece->request);  // the rest of a discard may free the space that this piece needs
}

void VolumeClientState::retry_for_space() {
  for (uint64_t bytes = 0; bytes < kSpaceRetryBytes && !lacking_space.empty();) {
    Piece* piece = lacking_space.pop_front();
    bytes += piece->payload ? piece->bytes : 0;
    if (piece->lacks_since_ns != 0 && !CURVE_MUTANT("r8_time_without_a_leader_counts"))
      piece->space_waited_ns += loop.now_ns() - std::exchange(piece->lacks_since_ns, 0);
    dispatch(piece);
  }
  if (!lacking_space.empty()) loop.arm(&space_retry, loop.now_ns() + kSpaceRetryNs);
}

void VolumeClientState::give_up(Piece* piece, Code code) {
  leave_link(piece);
  if (piece->is_change()) NearReads::change_ended(*piece, nullptr);
  dispatch_waiting(piece->copyset);  // it may have been the last one on its way
  finish_piece(piece, code);
}

// A write was refused because its data does not match its checksums. Damage on the way goes with a
// repetition; damage in this memory, or on every way, does not, and must not be waited for.
bool VolumeClientState::give_up_damaged(Piece* piece) {
  const bool ours = !intact(*piece);
  if (++piece->damaged < kDamagedMax && !ours) return false;
  base::log(base::LogLevel::kError, "client_write_damaged",
            {{"volume", map.volume},
             {"chunk", uint64_t{piece->chunk}},
             {"offset", uint64_t{piece->offset_bytes}},
             {"where", ours ? "the data changed in the memory of this process"
                            : "the data is sound here and arrives damaged"}});
  return true;
}

void VolumeClientState::on_probe_reply(Link* link, uint32_t index, const wire::ReplyBody& reply) {
  if (index >= copysets.size()) return;
  Copyset* copyset = copysets[index].get();
  if (replica_of(copyset, link->store) != link) return;
  const Code code = static_cast<Code>(reply.code);
  if (code == Code::kOk) return learn(copyset, link, reply.term);
  if (code != Code::kNotLeader || reply.leader.is_none()) return;
  Link* hinted = replica_of(copyset, reply.leader);
  // A rumour is followed for a higher term, or where nothing better is known.
  if (hinted && hinted != link && (reply.term > copyset->term || !copyset->leader))
    learn(copyset, hinted, reply.term);
}

}  // namespace curve::client
