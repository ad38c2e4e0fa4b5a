#include "native/replica/witness.h"

#include <algorithm>
#include <utility>

#include "native/base/bytes.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/replica/internal.h"
#include "native/wire/codec.h"

namespace curve::replica {
namespace {

constexpr uint8_t kHistoryRecord = 254, kPeerMarkRecord = 255;  // types of local WAL records
constexpr uint64_t kMarkTickNs = 250'000'000;
// A store logs its peers' marks for this long after its own last entry or vote. Later progress of
// a peer is in copysets that this store has no part in, and an idle store is to write nothing.
constexpr uint64_t kWitnessingNs = 3'000'000'000;

struct MarksBody {
  Mark yours;  // what the sender remembers of the receiver
  Mark mine;
};

}  // namespace

Witness::Witness(Replica& replica) : replica_(replica) {
  tick_timer_.owner = wait_timer_.owner = this;
  tick_timer_.fire = [](io::Timer* timer) { static_cast<Witness*>(timer->owner)->tick(); };
  wait_timer_.fire = [](io::Timer* timer) { static_cast<Witness*>(timer->owner)->end_wait(); };
}

// ---- this store's own past

Mark Witness::mark() const {
  const uint64_t sequence = std::min(promised_sequence_, replica_.wal_.published_sequence());
  const bool is_settled = !lost_era_ && histories_in_flight_ == 0 && history_sequence_ != 0 &&
                          sequence >= history_sequence_;
  return is_settled ? history_.mark(sequence) : Mark{};
}

void Witness::check(const Mark& seen, const std::string& observer) {
  if (replica_.stopped_ || !lacks(seen) || CURVE_MUTANT("r19_reverted_store_is_trusted")) return;
  base::log(base::LogLevel::kError, "store_reverted",
            {{"store", replica_.self_.id.text()},
             {"seen_by", observer},
             {"reason", std::string("it lacks what it once had, like an old disk snapshot")},
             {"remedy", std::string("its replicas are rebuilt from their peers")}});
  found_revert_ = true;
  lost_era_ = std::max(lost_era_.value_or(0), seen.era);
  history_.note_revert(replica_.loop_.wall_ns());
  for (const auto& [id, group] : replica_.groups()) group->raft().distrust(replica_.loop_.now_ns());
}

// The new era voids the evidence, so its record follows those that mark the replicas as damaged.
void Witness::after_ready() {
  if (!lost_era_) return;
  history_.begin_era(*lost_era_, replica_.loop_.wall_ns());
  lost_era_.reset();
  log_new_history();
}

// A corrupt log may have lost its end too. That is no news if every replica is damaged anyway.
void Witness::found_corruption() {
  const auto is_damaged = [](const auto& each) { return each.second->raft().damaged(); };
  if (!std::ranges::all_of(replica_.groups(), is_damaged)) return;
  history_.begin_era(0, replica_.loop_.wall_ns());
  log_new_history();
}

void Witness::begin_run() { history_.begin_run(replica_.self_.run, replica_.wal_.last_sequence()); }

// A run that writes nothing stays out of the history.
void Witness::before_append() {
  if (!run_logged_) log_new_history();
}

void Witness::promised(uint64_t sequence) {
  promised_sequence_ = sequence;
  promised_ns_ = replica_.loop_.now_ns();
  tick_soon();
}

// ---- records

bool Witness::recover(const wal::RecoveredRecord& record) {
  const uint64_t position = wal::Wal::place_position(record.place);
  if (record.entry_type == kHistoryRecord) {
    history_.decode(record.head);
    history_position_ = position;
  } else if (record.entry_type == kPeerMarkRecord && !CURVE_MUTANT("r19_peers_forget")) {
    base::Reader reader(record.head);
    Peer& peer = peers_[reader.store_id()];
    peer.seen = peer.logged = peer.durable = reader.get<Mark>();
    peer.position = position;
  }
  return record.entry_type >= kHistoryRecord;
}

void Witness::log_history() {
  replica_.open_batch(0).add(nullptr, 0, wal::RecordType::kLocal, history_.encode()).entry_type =
      kHistoryRecord;
  history_position_ = replica_.wal_.head_position();
}

void Witness::log_new_history() {
  run_logged_ = true;
  ++histories_in_flight_;
  log_history();
  replica_.filled_.back()->callbacks.emplace_back([this](Code code) {
    if (code != Code::kOk) return;
    --histories_in_flight_;
    history_sequence_ = replica_.ending_->append.sequence;
    promised(history_sequence_);
  });
}

void Witness::log_mark(const StoreId& store, Peer& peer) {
  std::vector<std::byte> head;
  base::Writer writer(head);
  writer.put(store);
  writer.put(peer.seen);
  Replica::Batch& batch = replica_.open_batch(0);
  batch.add(nullptr, 0, wal::RecordType::kLocal, std::move(head)).entry_type = kPeerMarkRecord;
  batch.callbacks.emplace_back([&peer, mark = peer.seen](Code code) {
    if (code == Code::kOk) peer.durable = mark;
  });
  peer.logged = peer.seen;
  peer.position = replica_.wal_.head_position();
}

bool Witness::releasing_before(uint64_t position) {
  if (CURVE_MUTANT("r19_marks_leave_with_the_log")) return false;
  bool copied = history_position_ != 0 && history_position_ < position;
  if (copied) log_history();
  for (auto& [store, peer] : peers_) {
    if (peer.logged.is_none() || peer.position >= position || replica_.link(store).barred) continue;
    log_mark(store, peer);
    copied = true;
  }
  return copied;
}

Mark Witness::durable_mark_of(const StoreId& peer) const {
  const auto found = peers_.find(peer);
  return found == peers_.end() ? Mark{} : found->second.durable;
}

// ---- peers

void Witness::connected(wire::Connection& connection) {
  peers_[connection.peer_id()].told = {};
  connection.peer_run() == 0 ? heard(connection.peer_id()) : send_marks(connection);
}

void Witness::send_marks(wire::Connection& connection, const Mark& own) {
  const MarksBody body{peers_[connection.peer_id()].seen, own};
  connection.send(wire::FrameType::kPeerMarks, 0, wire::body_bytes(body));
}

void Witness::on_marks(wire::Connection& connection, const wire::Frame& frame) {
  base::Reader reader(frame.body);
  const auto body = reader.get<MarksBody>();
  if (!reader.done() || std::max(body.yours.era, body.mine.era) > wire::kNumberMax)
    return replica_.malformed(&connection, "marks");
  const StoreId& store = connection.peer_id();
  if (!replica_.link(store).up) {
    check(body.yours, store.text());
    heard(store);
  }
  if (!body.mine.is_none()) peers_[store].seen = body.mine;
  tick_soon();
}

void Witness::heard(const StoreId& peer) {
  if (!std::exchange(peers_[peer].heard, true) && wait_timer_.armed()) {
    for (const auto& [id, group] : replica_.groups()) {
      if (!has_unheard_voter(id)) group->raft().release(replica_.loop_.now_ns());
    }
  }
  replica_.link_up(replica_.link(peer));
}

void Witness::tick_soon() {
  if (!tick_timer_.armed() && !replica_.stopped_)
    replica_.loop_.arm(&tick_timer_, replica_.loop_.now_ns() + kMarkTickNs);
}

void Witness::tick() {
  const Mark own = mark();
  const bool logs = promised_ns_ != 0 && replica_.loop_.now_ns() < promised_ns_ + kWitnessingNs &&
                    replica_.has_room(0, peers_.size() * sizeof(Peer));
  for (auto& [store, peer] : peers_) {
    if (logs && peer.logged != peer.seen) log_mark(store, peer);
    const Replica::Link& link = replica_.link(store);
    if (own.is_none() || own == peer.told || !link.up || link.connection->peer_run() == 0) continue;
    send_marks(*link.connection, own);
    peer.told = own;
  }
  if (own.sequence < promised_sequence_) tick_soon();
}

// ---- the wait after a start
//
// The first peer to connect may have been away, and know as little as this store. Together they
// could be a majority.

bool Witness::has_unheard_voter(CopysetId group) const {
  const raft::Config& config = replica_.find(group)->raft().config();
  return std::ranges::any_of(
      std::span(config.members).first(config.count), [this](const raft::Member& member) {
        if (member.role != raft::MemberRole::kVoter || member.store == replica_.self_.id)
          return false;
        const auto peer = peers_.find(member.store);
        return peer == peers_.end() || !peer->second.heard;
      });
}

void Witness::start(uint64_t wait_ns) {
  if (wait_ns == 0 || CURVE_MUTANT("r19_no_wait_for_witnesses")) return;
  for (const auto& [id, group] : replica_.groups()) {
    if (has_unheard_voter(id)) group->raft().hold_back();
  }
  replica_.loop_.arm(&wait_timer_, replica_.loop_.now_ns() + wait_ns);
}

void Witness::end_wait() {
  for (const auto& [id, group] : replica_.groups()) group->raft().release(replica_.loop_.now_ns());
}

void Witness::stop() {
  replica_.loop_.disarm(&tick_timer_);
  replica_.loop_.disarm(&wait_timer_);
}

}  // namespace curve::replica
