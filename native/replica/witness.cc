#include "native/replica/witness.h"

#include <algorithm>
#include <utility>

#include "native/base/bytes.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/raft/config.h"
#include "native/raft/quorum.h"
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
// As `yours`, it tells a rival to fall silent.
constexpr Mark kRejection{.sequence = 1};

bool all_damaged(const Replica& replica) {
  return std::ranges::all_of(replica.groups(),
                             [](const auto& each) { return each.second->raft().damaged(); });
}

}  // namespace

Witness::Witness(Replica& replica, bool supervised) : replica_(replica), supervised_(supervised) {
  tick_timer_.owner = wait_timer_.owner = this;
  tick_timer_.fire = [](io::Timer* timer) { static_cast<Witness*>(timer->owner)->tick(); };
  wait_timer_.fire = [](io::Timer* timer) {
    auto* self = static_cast<Witness*>(timer->owner);
    self->waits_ = false;
    self->hold_or_release();
  };
}

// ---- this store's own past

Mark Witness::mark() const {
  const uint64_t sequence = std::min(promised_sequence_, replica_.wal_.published_sequence());
  const bool is_settled = !lost_era_ && histories_in_flight_ == 0 && history_sequence_ != 0 &&
                          sequence >= history_sequence_;
  return is_settled && !awaits_admission_ ? history_.mark(sequence) : Mark{};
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
  for (const auto& [id, group] : replica_.groups()) distrust(id, seen);
  awaits_admission_ = supervised_ && !CURVE_MUTANT("r21_reverted_store_admits_itself");
  hold_or_release();
  for (auto& [store, peer] : peers_) {
    if (std::exchange(peer.is_rival, false) && replica_.link(store).connection) heard(store);
  }
}

// A voter that was away may hold other entries under the very terms and indexes that this replica
// has committed since the revert. No comparison of logs would show that.
void Witness::distrust(CopysetId id, const Mark& seen) {
  raft::Group& raft = replica_.find(id)->raft();
  if (log_is_corrupt_) return raft.distrust(replica_.loop_.now_ns());
  const auto at_start = last_at_start_.find(id);
  const bool has_gone_on = at_start != last_at_start_.end() && raft.commit() > at_start->second;
  const bool has_resumed = seen.run == replica_.self_.run;  // from a snapshot with the memory
  went_on_ |= has_gone_on || has_resumed;
  const bool may_have_forked =
      any_voter(id, [&](const Peer& peer) { return missed_a_run(peer, seen); });
  if ((!raft.damaged() && !may_have_forked) || CURVE_MUTANT("r19_forked_pages_are_trusted"))
    merely_behind_.insert(id);
  raft.distrust(replica_.loop_.now_ns());
  if (supervised_ && has_gone_on && !has_resumed && has_unheard_voter(id) &&
      !CURVE_MUTANT("r19_fork_goes_unnoticed"))
    raft.contradict("it went on from an earlier state while a voter was away",
                    replica_.loop_.now_ns());
}

void Witness::admit() {
  if (std::exchange(awaits_admission_, false)) hold_or_release();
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
  log_is_corrupt_ = true;
  if (!all_damaged(replica_)) return;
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
    peer.met_run = reader.left() >= sizeof(uint64_t) ? reader.get<uint64_t>() : 0;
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
  writer.put(peer.met_run);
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
  Peer& peer = peers_[connection.peer_id()];
  peer.told = {};
  peer.is_rival = false;
  connection.peer_run() == 0 ? heard(connection.peer_id()) : send_marks(connection);
}

void Witness::parted(const StoreId& peer) { peers_[peer].parted_sequence = promised_sequence_; }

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
  Peer& peer = peers_[store];
  if (!replica_.link(store).up && !peer.is_rival) {
    peer.is_rival = is_rival(store, body.yours);
    if (!peer.is_rival) {
      check(body.yours, store.text());
      heard(store);
    }
  }
  if (!body.mine.is_none()) peer.seen = body.mine;
  // A rival gets no mark, so a mark takes a rejection back.
  const bool rejects =
      !supervised_ && (body.yours == kRejection || (peer.rejects && body.mine.is_none()));
  if (std::exchange(peer.rejects, rejects) != rejects) hold_or_release();
  tick_soon();
}

void Witness::heard(const StoreId& peer) {
  peers_[peer].met_run = replica_.self_.run;
  if (!std::exchange(peers_[peer].heard, true) && waits_) hold_or_release();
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
  reject_rivals();
}

// ---- rivals

// An earlier run of this store did not hear the peer, and may have come after the revert.
bool Witness::missed_a_run(const Peer& peer, const Mark& seen) const {
  return peer.met_run != 0 && history_.has_run_since(peer.met_run) &&
         history_.has_run_since(seen.run);
}

// The peer knows a past that this store lacks, this store has gone on without the peer, and the
// other voters are a majority.
bool Witness::is_rival(const StoreId& store, const Mark& seen) {
  if (supervised_ || log_is_corrupt_ || !lacks(seen) || all_damaged(replica_) ||
      CURVE_MUTANT("r21_rival_ends_the_majority"))
    return false;
  const Peer& peer = peers_[store];
  if (!missed_a_run(peer, seen) && promised_sequence_ <= peer.parted_sequence) return false;
  return std::ranges::all_of(replica_.groups(), [&](const auto& each) {
    const raft::Config& config = each.second->raft().config();
    raft::Config others = raft::without_member(config, store);
    for (const auto& [id, other] : peers_) {
      if (other.is_rival) others = raft::without_member(others, id);
    }
    return raft::voters_in(others) >= raft::quorum_of(raft::voters_in(config));
  });
}

// Only a leader shows that a majority works without the rivals.
void Witness::reject_rivals() {
  const auto is_led = [](const auto& each) { return !each.second->raft().leader().is_none(); };
  for (const auto& [store, peer] : peers_) {
    wire::Connection* connection = peer.is_rival ? replica_.link(store).connection : nullptr;
    if (!connection) continue;
    const MarksBody body{kRejection, {}};
    if (std::ranges::all_of(replica_.groups(), is_led))
      connection->send(wire::FrameType::kPeerMarks, 0, wire::body_bytes(body));
    tick_soon();
  }
}

bool Witness::is_rejected() const {
  return std::ranges::any_of(peers_, [](const auto& each) { return each.second.rejects; });
}

// ---- the wait after a start
//
// The first peer to connect may have been away, and know as little as this store. Together they
// could be a majority.

bool Witness::any_voter(CopysetId group, const std::function<bool(const Peer&)>& holds) const {
  const raft::Config& config = replica_.find(group)->raft().config();
  return std::ranges::any_of(
      std::span(config.members).first(config.count), [&](const raft::Member& member) {
        if (member.role != raft::MemberRole::kVoter || member.store == replica_.self_.id)
          return false;
        const auto peer = peers_.find(member.store);
        return holds(peer == peers_.end() ? Peer{} : peer->second);
      });
}

bool Witness::has_unheard_voter(CopysetId group) const {
  return any_voter(group, [](const Peer& peer) { return !peer.heard; });
}

void Witness::start(uint64_t wait_ns) {
  for (const auto& [id, group] : replica_.groups()) last_at_start_[id] = group->raft().last_index();
  // A restart must not end the wait for admission.
  awaits_admission_ |=
      supervised_ && reverted_at_ns() != 0 && !last_at_start_.empty() && all_damaged(replica_);
  waits_ = wait_ns != 0 && !CURVE_MUTANT("r19_no_wait_for_witnesses");
  if (waits_) replica_.loop_.arm(&wait_timer_, replica_.loop_.now_ns() + wait_ns);
  hold_or_release();
}

void Witness::hold_or_release() {
  const bool holds_all = awaits_admission_ || is_rejected();
  const uint64_t now = replica_.loop_.now_ns();
  for (const auto& [id, group] : replica_.groups()) {
    const bool holds =
        holds_all || (waits_ && last_at_start_.contains(id) && has_unheard_voter(id));
    holds ? group->raft().hold_back(now) : group->raft().release(now);
  }
}

void Witness::stop() {
  replica_.loop_.disarm(&tick_timer_);
  replica_.loop_.disarm(&wait_timer_);
}

}  // namespace curve::replica
