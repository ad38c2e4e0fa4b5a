#include "native/copyset/fitness/fitness.h"

#include <algorithm>
#include <utility>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/raft/config.h"
#include "native/wire/codec.h"

namespace curve::copyset {
namespace {

constexpr uint64_t kFitnessPollNs = 50'000'000;
constexpr uint64_t kProbationMinNs = 10'000'000'000, kProbationMaxNs = 600'000'000'000;
constexpr uint64_t kAnnounceNs = 1'000'000'000;

// Depositions within a second are one event, and so many events within a minute are no chance.
constexpr uint64_t kSameDepositionNs = 1'000'000'000, kDepositionMemoryNs = 60'000'000'000;
constexpr uint32_t kDepositionsMax = 3;

constexpr size_t kComparedPeersMax = 4;
constexpr uint64_t kSlowerFactor = 8;
constexpr uint64_t kComparisonNs = 2'000'000'000;       // the wait for the peers' answers
constexpr uint64_t kComparisonAgainNs = 4'000'000'000;  // less than a probation

const char* cause_name(Unfitness::Cause cause) {
  constexpr const char* kNames[] = {"", "link", "disk", "deposed"};
  return kNames[static_cast<size_t>(cause)];
}

}  // namespace

void Fitness::poll() {
  const uint64_t now = store_.now_ns();
  if (!store_.service.serving()) return;
  if (!asking_.empty() && !gauge_.is_testing()) answer_questions();
  if (now < polled_ns_ + kFitnessPollNs) return;
  polled_ns_ = now;
  gauge_.watch();
  count_depositions();
  const bool was_slow = is_unfit() && status_.cause == Unfitness::Cause::kDisk;
  const bool is_due = compared_ns_ == 0 || now >= compared_ns_ + kComparisonAgainNs;
  if ((gauge_.seems_slow() || was_slow) && is_due) begin_comparison();
  if (!peer_read_ns_.empty()) judge_disk();
  if (!is_unfit()) return;
  if (now >= announced_ns_ + kAnnounceNs) announce();
  // A store that is deposed often may lead well meanwhile. It only must not be given leadership.
  if (status_.cause != Unfitness::Cause::kDeposed) abdicate();
}

// ---- being unfit

void Fitness::declare(const Unfitness& finding) {
  if (CURVE_MUTANT("liveness_unfit_store_leads_on")) return;
  const uint64_t now = store_.now_ns();
  const bool is_new = !is_unfit();
  if (is_new) {
    const bool is_relapse = probation_ns_ != 0 && now < unfit_until_ns_ + kProbationMaxNs &&
                            !CURVE_MUTANT("liveness_probation_does_not_grow");
    probation_ns_ = is_relapse ? std::min(2 * probation_ns_, kProbationMaxNs) : kProbationMinNs;
    base::log(base::LogLevel::kWarning, "store_unfit",
              {{"store", store_.id.text()},
               {"cause", std::string(cause_name(finding.cause))},
               {"probation_s", probation_ns_ / 1'000'000'000}});
  }
  if (is_new || finding.cause != Unfitness::Cause::kDeposed) status_ = finding;
  unfit_until_ns_ = now + probation_ns_;
  store_.replica.host().avoid(store_.id, probation_ns_, now);
  if (is_new) announce();
}

// Peers are told only a short time ahead, so that they soon forget it after a restart of this
// store.
void Fitness::announce() {
  announced_ns_ = store_.now_ns();
  const uint64_t for_ns = std::min(unfit_until_ns_ - announced_ns_, kProbationMinNs);
  for (const StoreId& peer : store_.replica.host().peers())
    send(peer, FitnessKind::kAvoid, for_ns / 1'000'000);
}

void Fitness::abdicate() {
  for (const auto& [id, group] : store_.replica.groups())
    store_.counters.handed_over += group->is_leader() && group->raft().abdicate(store_.now_ns());
}

bool Fitness::send(const StoreId& peer, FitnessKind kind, uint64_t value) {
  wire::Connection* connection = store_.replica.peer_connection(peer);
  if (!connection) return false;
  connection->send(wire::FrameType::kPeerFitness, 0,
                   wire::body_bytes(FitnessBody{.kind = kind, .value = value}));
  return true;
}

void Fitness::on_frame(wire::Connection* connection, const wire::Frame& frame) {
  FitnessBody body;
  if (!wire::load_body(frame.body, body)) return store_.replica.malformed(connection, "fitness");
  if (!store_.service.serving()) return;
  const StoreId& peer = connection->peer_id();
  switch (body.kind) {
    case FitnessKind::kAvoid:
      return store_.replica.host().avoid(
          peer, std::min(body.value, kProbationMinNs / 1'000'000) * 1'000'000, store_.now_ns());
    case FitnessKind::kComplaint:
      declare({.cause = Unfitness::Cause::kLink, .volume = body.value});
      return abdicate();
    case FitnessKind::kDiskQuestion:
      if (std::ranges::find(asking_, peer) == asking_.end()) asking_.push_back(peer);
      return gauge_.begin_test();
    case FitnessKind::kDiskAnswer:
      if (const auto asked = peer_read_ns_.find(peer); asked != peer_read_ns_.end())
        asked->second = std::min<uint64_t>(body.value, UINT32_MAX) * 1000;
      return;
    case FitnessKind::kSlowJobs:
      return on_slow_jobs_();
  }
}

// ---- links

// The client may not reach the accused store at all, so this one passes the complaint on. A store
// that has simply died leads nothing by then, and is not blamed when it returns.
void Fitness::on_complaint(const Copyset& copyset, const StoreId& accused, VolumeId volume) {
  raft::Host& host = store_.replica.host();
  if (accused == store_.id || !raft::is_voter(copyset.raft().config(), accused)) return;
  if (copyset.raft().leader() != accused && !host.is_avoided(accused)) return;
  if (send(accused, FitnessKind::kComplaint, volume))
    host.avoid(accused, kProbationMinNs, store_.now_ns());
}

// If only its large frames to its peers are lost, a store is deposed at each first write, and gets
// the leadership back as soon as it follows again.
void Fitness::count_depositions() {
  const uint64_t count = store_.replica.host().depositions(), now = store_.now_ns();
  if (count == std::exchange(depositions_, count) || now < deposed_ns_ + kSameDepositionNs) return;
  const bool is_recent = now < std::max(deposed_ns_, unfit_until_ns_) + kDepositionMemoryNs;
  recent_depositions_ = is_recent ? recent_depositions_ + 1 : 1;
  deposed_ns_ = now;
  if (recent_depositions_ >= kDepositionsMax) declare({.cause = Unfitness::Cause::kDeposed});
}

// ---- disks

// This store tests itself at the same time, because a stall of a shared disk may have ended.
void Fitness::begin_comparison() {
  compared_ns_ = store_.now_ns();
  gauge_.forget_samples();
  peer_read_ns_.clear();
  const std::vector<StoreId> peers = store_.replica.host().peers();
  const size_t first = store_.loop.random_u64() % std::max<size_t>(peers.size(), 1);
  for (size_t i = 0; i < peers.size() && peer_read_ns_.size() < kComparedPeersMax; ++i) {
    const StoreId& peer = peers[(first + i) % peers.size()];
    if (send(peer, FitnessKind::kDiskQuestion, 0)) peer_read_ns_[peer] = UINT64_MAX;
  }
  if (!peer_read_ns_.empty()) gauge_.begin_test();
}

void Fitness::judge_disk() {
  std::vector<uint64_t> peers;
  for (const auto& [peer, read_ns] : peer_read_ns_) peers.push_back(read_ns);
  std::ranges::sort(peers);
  const uint64_t theirs = peers[(peers.size() - 1) / 2], own = gauge_.test_read_ns();
  const bool is_slower =
      own / kSlowerFactor >= theirs || CURVE_MUTANT("liveness_disk_judged_alone");
  if (own >= DiskGauge::kSlowReadNs && is_slower) {
    declare({.cause = Unfitness::Cause::kDisk, .read_ns = own, .peer_read_ns = theirs});
    peer_read_ns_.clear();
  } else if (!gauge_.is_testing() && store_.now_ns() >= compared_ns_ + kComparisonNs) {
    peer_read_ns_.clear();
  }
}

void Fitness::answer_questions() {
  for (const StoreId& peer : asking_)
    send(peer, FitnessKind::kDiskAnswer, gauge_.test_read_ns() / 1000);
  asking_.clear();
}

}  // namespace curve::copyset
