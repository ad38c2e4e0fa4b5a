#include "native/client/near_reads.h"

#include "native/client/state.h"
#include "native/wire/codec.h"

namespace curve::client {
namespace {

// The upper bound is below ClientOptions::slow_ns, so no follower is tested as a slow leader.
constexpr uint64_t kPatienceMinNs = 5'000'000, kPatienceMaxNs = 50'000'000, kPatienceFactor = 4;
constexpr uint64_t kAvoidMinNs = 10'000'000, kAvoidMaxNs = 5'000'000'000;
constexpr uint64_t kRelapseNs = 100'000'000, kAnswersPerFailureMin = 10;

base::ChunkRange range_of(const Piece& piece) {
  return {.chunk = piece.chunk, .offset_bytes = piece.offset_bytes, .bytes = piece.bytes};
}

void add_sample(uint64_t& average_ns, uint64_t sample_ns) {
  average_ns = (7 * average_ns + std::min(sample_ns, kPatienceMaxNs)) / 8;
}

// The applied index ends the body of a reply, behind so many other bytes.
std::optional<Index> index_in(const wire::Frame& frame, size_t other_bytes = 0) {
  Index index = 0;
  if (frame.body.size() != sizeof(wire::ReplyBody) + other_bytes + sizeof index ||
      !wire::load_body(frame.body.last(sizeof index), index))
    return std::nullopt;
  return index;
}

}  // namespace

void Avoidance::begin(uint64_t now_ns) {
  ++failures;
  if (now_ns < until_ns) return;
  const bool relapses =
      now_ns < until_ns + kRelapseNs && answers < kAnswersPerFailureMin * failures;
  answers = failures = 0;
  length_ns = std::clamp(relapses ? 2 * length_ns : 0, kAvoidMinNs, kAvoidMaxNs);
  until_ns = now_ns + length_ns;
}

NearReads::NearReads(VolumeClientState& client) : client_(client) {
  timer_.owner = this;
  timer_.fire = [](io::Timer* timer) { static_cast<NearReads*>(timer->owner)->on_timer(); };
}

NearReads::~NearReads() { client_.loop.disarm(&timer_); }

Link* NearReads::nearest(const Copyset& copyset) const {
  const uint64_t now = client_.loop.now_ns();
  const NearState* near = copyset.near.get();
  Link* best = copyset.leader;
  for (Link* link : copyset.replicas) {
    const bool refuses = near && near->refuser == link && now < near->of_refuser.until_ns;
    if (link->distance < best->distance && link->open && now >= link->slow.until_ns && !refuses)
      best = link;
  }
  return best;
}

bool NearReads::sends(Piece* read) {
  Copyset& copyset = *read->copyset;
  if (!client_.map.exclusive || !copyset.leader) return false;
  Link* link = nearest(copyset);
  if (link == copyset.leader) return false;
  if (!copyset.near) start(copyset);
  ask_for_grant(copyset);
  const uint64_t now = client_.loop.now_ns();
  const auto needed = copyset.near->table.needed(range_of(*read), copyset.term, now);
  if (!needed) return false;
  read->needed_index = *needed;
  by_age_.push_back(&read->near);
  client_.send(read, link);
  if (!timer_.armed()) client_.loop.arm(&timer_, now + patience_ns());
  return true;
}

// The first grant covers the changes that have ended already.
void NearReads::start(Copyset& copyset) {
  copyset.near = std::make_unique<NearState>();
  for (const Piece& piece : std::span(client_.pieces.get(), client_.options.inflight_pieces_max))
    if (piece.request && piece.copyset == &copyset && piece.is_change()) change_begun(piece);
}

void NearReads::change_begun(const Piece& change) {
  if (change.copyset->near) change.copyset->near->table.change_begun(range_of(change));
}

void NearReads::change_ended(const Piece& change, const wire::Frame* success) {
  if (!change.copyset->near) return;
  change.copyset->near->table.change_ended(range_of(change), change.sent_term,
                                           success ? index_in(*success) : std::nullopt);
}

void NearReads::ask_for_grant(Copyset& copyset) {
  const auto serial = copyset.near->table.ask_for_grant(client_.loop.now_ns());
  if (!serial) return;
  const wire::RequestBody body{.volume = client_.map.volume,
                               .epoch = client_.map.epoch,
                               .copyset = copyset.id,
                               .flags = wire::kFlagNear};
  const uint64_t tag = kProbeTag | kGrantTag | uint64_t{*serial} << 32 | copyset.index;
  copyset.leader->connection->send(wire::FrameType::kProbe, tag, wire::body_bytes(body));
  client_.expect_answer(copyset.leader);
}

void NearReads::on_grant(const wire::ReplyBody& reply, const wire::Frame& frame) {
  const auto position = static_cast<uint32_t>(frame.tag);
  const auto index = index_in(frame);
  if (!index || position >= client_.copysets.size() || !client_.copysets[position]->near) return;
  client_.copysets[position]->near->table.granted(static_cast<uint16_t>(frame.tag >> 32),
                                                  reply.term, *index, client_.loop.now_ns());
}

void NearReads::on_reply(Piece* read, const wire::ReplyBody& reply, wire::Frame& frame) {
  NearState& near = *read->copyset->near;
  const uint64_t now = client_.loop.now_ns();
  const auto code = static_cast<Code>(reply.code);
  if (code == Code::kBusy) return fall_back(read);  // it lacks only this range
  const auto index = index_in(frame, read->bytes / kSectorBytes * sizeof(uint32_t));
  if (code != Code::kOk || !index || frame.payload.size() != read->bytes ||
      !client_.is_intact(*read, frame)) {
    near.refuser = read->link;
    near.of_refuser.begin(now);
    return fall_back(read);
  }
  add_sample(near_ns_, now - read->sent_ns);
  ++read->link->slow.answers;
  const auto needed = near.table.needed(range_of(*read), reply.term, now);
  if (!needed || *index < *needed || reply.term != read->copyset->term || !client_.map.exclusive)
    return fall_back(read);
  ++client_.stats.near_reads;
  client_.leave_link(read);
  client_.deliver(read, frame);
}

void NearReads::fall_back(Piece* read) {
  client_.leave_link(read);
  client_.dispatch(read);
}

void NearReads::leader_answered(const Piece& read) {
  add_sample(leader_ns_, client_.loop.now_ns() - read.sent_ns);
}

// The leader's latency bounds it, so a follower that is always slow never becomes the usual case.
uint64_t NearReads::patience_ns() const {
  return std::clamp(kPatienceFactor * std::min(near_ns_, leader_ns_), kPatienceMinNs,
                    kPatienceMaxNs);
}

void NearReads::on_timer() {
  if (CURVE_MUTANT("liveness_near_read_waits")) return;
  const uint64_t now = client_.loop.now_ns(), limit_ns = patience_ns();
  while (const Waiting* oldest = by_age_.front()) {
    Piece* read = oldest->piece;
    if (now < read->sent_ns + limit_ns) return client_.loop.arm(&timer_, read->sent_ns + limit_ns);
    add_sample(near_ns_, limit_ns);
    read->link->slow.begin(now);
    fall_back(read);
  }
}

}  // namespace curve::client
