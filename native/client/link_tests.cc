#include "native/client/link_tests.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/client/state.h"
#include "native/wire/codec.h"

namespace curve::client {
namespace {

constexpr uint32_t kEchoBytes = 16 << 10;  // more than a jumbo frame
// A trial takes four round trips. It fails if TCP has to wait for one timeout, or if it takes
// several times as long as those of the followers.
constexpr uint64_t kTrialNs = 150'000'000, kTrialFactor = 4;
// A link that carries 8 MB/s of this client's data may be saturated, which is no fault.
constexpr uint64_t kBusyLinkNsPerByte = 125;
constexpr uint32_t kTrialsMask = 0x3f, kLatestTrialsMask = 0x7;
constexpr int kFailuresToAccuse = 3;

// Between two trials of a link. The pause grows while it passes, because a saturated cluster is
// slow for hours. The last bound is for all links of the client together.
constexpr uint64_t kPauseMinNs = 50'000'000, kPauseMaxNs = 2'000'000'000;
constexpr uint64_t kClientPauseMaxNs = 500'000'000;
constexpr uint64_t kRecordNs = 10'000'000'000;  // older trials say nothing
constexpr uint64_t kDoubtMinNs = 250'000'000, kDoubtMaxNs = 60'000'000'000;

Link* leader_of(const Piece& piece) {
  const Copyset& copyset = *piece.copyset;
  return piece.link ? piece.link : copyset.leader ? copyset.leader : copyset.unreached;
}

}  // namespace

LinkTests::LinkTests(VolumeClientState& client) : client_(client) {
  timer_.owner = this;
  timer_.fire = [](io::Timer* timer) { static_cast<LinkTests*>(timer->owner)->on_timer(); };
}

LinkTests::~LinkTests() {
  for (Test& test : tests_)
    if (test.connection) test.connection->destroy();
  client_.loop.disarm(&timer_);
}

void LinkTests::watch(Waiting& piece) {
  piece.since_ns = client_.loop.now_ns();
  const bool is_first = by_age_.empty();
  by_age_.push_back(&piece);
  if (is_first && !copyset_ && (!timer_.armed() || accuses_)) arm();
}

void LinkTests::stop() {
  stopped_ = true;
  forget_links();
  client_.loop.disarm(&timer_);
}

void LinkTests::forget_links() {
  copyset_ = nullptr;
  for (Test& test : tests_)
    if (test.connection) test.connection->close();
  for (const auto& link : client_.links) link->record.accused = nullptr;
}

bool LinkTests::idle() const {
  return std::ranges::none_of(tests_, [](const Test& test) { return test.connection; });
}

Stall LinkTests::stall() {
  Stall out{.volume = client_.map.volume & kPlainIdMask, .epoch = client_.map.epoch, .store = {}};
  const Waiting* oldest = by_age_.front();
  if (!oldest) return out;
  const Copyset& copyset = *oldest->piece->copyset;
  const uint64_t now = client_.loop.now_ns();
  out.waited_ns = now - oldest->since_ns;
  out.copyset = copyset.id;
  const auto open = static_cast<size_t>(std::ranges::count_if(copyset.replicas, &Link::open));
  const Link* leader = leader_of(*oldest->piece);
  if (leader) out.store = leader->store;
  if (open == 0) {
    out.suspect = Stall::Suspect::kOwnLink;
  } else if (!leader || (!leader->open && 2 * open <= copyset.replicas.size())) {
    out.suspect = Stall::Suspect::kNoLeader;
  } else if (now < leader->record.tested_ns + kRecordNs) {
    out.suspect = leader->record.suspect;
  }
  return out;
}

// ---- when to test

void LinkTests::arm() {
  if (stopped_ || client_.options.slow_ns == 0) return;
  const uint64_t now = client_.loop.now_ns();
  uint64_t due_ns = timer_.armed() ? timer_.deadline_ns : UINT64_MAX;
  if (accuses_) due_ns = std::min(due_ns, now + kClientPauseMaxNs);
  if (const Waiting* oldest = by_age_.front())
    due_ns =
        std::min(due_ns, std::max(oldest->since_ns + client_.options.slow_ns, now + kPauseMinNs));
  if (due_ns != UINT64_MAX) client_.loop.arm(&timer_, due_ns);
}

void LinkTests::on_timer() {
  if (copyset_ && client_.loop.now_ns() < deadline_ns())
    return client_.loop.arm(&timer_, deadline_ns());
  if (copyset_) return end_trial();
  if (idle() && client_.loop.now_ns() >= next_trial_ns_) begin_due_trial();
  if (!copyset_) arm();
}

bool LinkTests::is_due(const Link& link) const {
  return !link.retired && client_.loop.now_ns() >= link.record.tested_ns + link.record.pause_ns;
}

void LinkTests::begin_due_trial() {
  if (client_.secret.empty() && !client_.identity.ticket) return;
  const uint64_t now = client_.loop.now_ns();
  for (Waiting* each = by_age_.front(); each && now >= each->since_ns + client_.options.slow_ns;
       each = by_age_.next(each)) {
    Link* leader = leader_of(*each->piece);
    if (leader && is_due(*leader)) return begin_trial(*each->piece->copyset, *leader);
  }
  if (!std::exchange(accuses_, false)) return;
  Link* longest = nullptr;
  for (const auto& link : client_.links) {
    LinkRecord& record = link->record;
    if (record.accused && client_.replica_of(record.accused, link->store) != link.get())
      record.accused = nullptr;
    if (!record.accused) continue;
    accuses_ = true;
    if (!longest || record.tested_ns < longest->record.tested_ns) longest = link.get();
  }
  if (longest && now >= longest->record.tested_ns + kPauseMaxNs)
    begin_trial(*longest->record.accused, *longest);
}

// ---- a trial

// A follower without a connection is down, and says nothing about this client.
void LinkTests::begin_trial(Copyset& copyset, Link& suspect) {
  identity_ = client_.identity;
  for (uint8_t& byte : identity_.id.bytes) byte = static_cast<uint8_t>(~byte);
  copyset_ = &copyset;
  began_ns_ = client_.loop.now_ns();
  answered_bytes_ = suspect.answered_bytes;
  test_count_ = 0;
  dial(tests_[test_count_++], suspect);
  for (Link* link : copyset.replicas) {
    if (link != &suspect && link->open && test_count_ < tests_.size())
      dial(tests_[test_count_++], *link);
  }
  client_.loop.arm(&timer_, deadline_ns());
}

void LinkTests::dial(Test& test, Link& link) {
  wire::ConnectionHandler handler;
  handler.owner = &test;
  handler.opened = [](void* owner, wire::Connection* connection) {
    const LinkTests& tests = *static_cast<Test*>(owner)->owner;
    base::Buffer echo = tests.client_.pool.take(kEchoBytes);
    std::memset(echo.data(), 0, kEchoBytes);
    const wire::RequestBody body{.copyset = tests.copyset_->id, .flags = wire::kFlagEcho};
    connection->send(wire::FrameType::kProbe, 0, wire::body_bytes(body), {}, echo, 0, kEchoBytes);
    return true;
  };
  handler.frame = [](void* owner, wire::Connection*, wire::Frame&) {
    auto& passed = *static_cast<Test*>(owner);
    passed.owner->on_pass(passed);
  };
  handler.closed = [](void* owner, wire::Connection*, Code, int) {
    auto& ended = *static_cast<Test*>(owner);
    ended.connection = nullptr;
    VolumeClientState& client = ended.owner->client_;
    if (client.closing) client.loop.arm(&client.later, client.loop.now_ns());
  };
  test = {this, &link,
          wire::Connection::dial(client_.loop, client_.pool, link.address, identity_, link.store,
                                 ++dials_, handler)};
}

void LinkTests::on_pass(Test& test) {
  test.passed_ns = client_.loop.now_ns();
  test.connection->close();
  if (&test == &tests_[0]) end_trial();
}

uint64_t LinkTests::deadline_ns() const {
  uint64_t length_ns = kTrialNs;
  for (const Test& test : std::span(tests_).first(test_count_)) {
    if (test.passed_ns == 0 && &test != &tests_[0]) return began_ns_ + kTrialNs;
    if (test.passed_ns != 0)
      length_ns = std::max(length_ns, kTrialFactor * (test.passed_ns - began_ns_));
  }
  return began_ns_ + length_ns;
}

void LinkTests::end_trial() {
  const uint64_t now = client_.loop.now_ns();
  Copyset& copyset = *std::exchange(copyset_, nullptr);
  Link& suspect = *tests_[0].link;
  LinkRecord& record = suspect.record;
  const bool is_busy = (suspect.answered_bytes - answered_bytes_) * kBusyLinkNsPerByte >
                       std::max(now - began_ns_, kTrialNs);
  const bool passed = tests_[0].passed_ns != 0 || is_busy;
  judge(record, passed,
        std::ranges::all_of(followers(), [](const Test& test) { return test.passed_ns != 0; }) ||
            CURVE_MUTANT("liveness_client_blames_every_leader"));
  const bool is_evidence = (record.failures & 1) != 0 && !followers().empty();
  if (is_evidence && (record.accused || std::popcount(record.failures) >= kFailuresToAccuse)) {
    if (!std::exchange(record.accused, &copyset))
      base::log(base::LogLevel::kWarning, "client_link_slow",
                {{"volume", client_.map.volume}, {"address", suspect.address.text}});
    accuses_ = true;
    for (const Test& test : followers()) client_.complain(copyset, suspect, test.link);
  }
  if ((record.failures & kLatestTrialsMask) == 0) record.accused = nullptr;
  for (Test& test : tests_)
    if (test.connection) test.connection->close();
  next_trial_ns_ = now + std::min(record.pause_ns, kClientPauseMaxNs);
  client_.loop.disarm(&timer_);
  arm();
}

void LinkTests::judge(LinkRecord& record, bool passed, bool followers_passed) {
  const uint64_t now = client_.loop.now_ns();
  if (now > record.tested_ns + kRecordNs) record.failures = 0, record.pause_ns = 0;
  record.tested_ns = now;
  if (!passed && !followers_passed) {
    const bool again = now < record.doubt_until_ns + kDoubtMaxNs;
    record.doubt_ns = std::clamp(again ? 2 * record.doubt_ns : 0, kDoubtMinNs, kDoubtMaxNs);
    record.doubt_until_ns = now + record.doubt_ns;
  }
  const bool doubts = now < record.doubt_until_ns;
  record.failures = (record.failures << 1 | (!passed && !doubts)) & kTrialsMask;
  record.suspect = record.failures != 0 ? Stall::Suspect::kLink
                   : doubts             ? Stall::Suspect::kOwnLink
                                        : Stall::Suspect::kStore;
  const bool is_open_case = record.failures != 0 && !record.accused;
  record.pause_ns = std::clamp(is_open_case ? 0 : 2 * record.pause_ns, kPauseMinNs, kPauseMaxNs);
}

}  // namespace curve::client
