// The stream side of an NBD connection. See nbd_session.h.
#include "native/export/nbd_session.h"

#include <algorithm>
#include <cassert>
#include <cstring>
#include <utility>

#include "native/base/log.h"

namespace curve::exports {
namespace {

constexpr size_t kBufferBytes = 64 * 1024;
constexpr size_t kOptionRepliesBytesMax = 1 << 20;  // not sent yet; then no option is taken
constexpr uint64_t kUnreadMaxNs = 60'000'000'000;
// See moderate_receiving(); chosen by measurement (docs/performance.md).
constexpr uint32_t kDeepQueueRequests = 16;
constexpr uint64_t kDeepQueueLastsNs = 10'000'000;
constexpr uint64_t kReceivePauseNs = 120'000;
constexpr uint16_t kClientFlagsKnown = nbd::kFixedNewstyle | nbd::kNoZeroes;

}  // namespace

NbdSession::NbdSession(io::Loop& loop, base::BufferPool& pool, const NbdOptions& options,
                       io::Stream* stream, NbdSessions& sessions, const NbdExport* negotiated)
    : loop_(loop),
      pool_(pool),
      options_(options),
      stream_(stream),
      sessions_(sessions),
      buffer_(pool.take(kBufferBytes)) {
  receive_op_.owner = send_op_.owner = turn_hook_.owner = later_timer_.owner =
      timeout_timer_.owner = this;
  receive_op_.done = [](io::Op* op) { static_cast<NbdSession*>(op->owner)->on_received(); };
  send_op_.done = [](io::Op* op) { static_cast<NbdSession*>(op->owner)->on_sent(); };
  turn_hook_.run = [](io::TurnHook* hook) { static_cast<NbdSession*>(hook->owner)->flush(); };
  later_timer_.fire = [](io::Timer* timer) { static_cast<NbdSession*>(timer->owner)->later(); };
  timeout_timer_.fire = [](io::Timer* timer) {
    static_cast<NbdSession*>(timer->owner)->fail("negotiation took too long");
  };
  // A client that does not read is stopped, or busy with something else. One that is gone is found
  // by keep-alive, unless it left answers unread: see somebody_waits().
  stream_->limit_unacknowledged(0);
  if (negotiated) {
    enter_transmission(*negotiated);
  } else {
    loop_.arm(&timeout_timer_, loop_.now_ns() + options_.negotiation_timeout_ns);
    nbd::BigWriter(scratch_).u64(nbd::kMagic).u64(nbd::kOptionMagic).u16(kClientFlagsKnown);
    send(scratch_);
  }
  begin_receive();
}

NbdSession::~NbdSession() {
  unlink();
  loop_.remove_turn_hook(&turn_hook_);
  loop_.disarm(&later_timer_);
  loop_.disarm(&timeout_timer_);
}

void NbdSession::close() {
  if (phase_ == Phase::kClosed) return;
  phase_ = Phase::kClosed;
  loop_.disarm(&timeout_timer_);
  stream_->close();
  stream_ = nullptr;
  transmit_.drop_unsent();
  drop_waiting();
  loop_.arm(&later_timer_, loop_.now_ns());
}

void NbdSession::fail(const char* problem) {
  if (phase_ == Phase::kClosed) return;
  base::log(
      base::LogLevel::kWarning, "nbd_connection_closed",
      {{"peer", stream_->peer()}, {"export", export_.name}, {"problem", std::string(problem)}});
  close();
}

void NbdSession::somebody_waits() {
  if (phase_ != Phase::kClosed && !std::exchange(is_waited_for_, true))
    stream_->limit_unacknowledged(kUnreadMaxNs);
}

void NbdSession::nobody_waits() {
  if (phase_ != Phase::kClosed && std::exchange(is_waited_for_, false))
    stream_->limit_unacknowledged(0);
}

void NbdSession::look_again() { loop_.arm(&later_timer_, loop_.now_ns()); }

void NbdSession::later() {
  if (phase_ == Phase::kClosed) return end_if_idle();
  begin_if_allowed();
  parse();
}

// Last call; the session is gone afterwards.
void NbdSession::end_if_idle() {
  if (phase_ != Phase::kClosed || receiving_) return;
  // Not before: until then the kernel may write into its data.
  if (incoming_) release(std::exchange(incoming_, nullptr));
  if (sending_ || inflight_ > 0 || later_timer_.armed()) return;
  sessions_.ended(this);
}

// ---- receiving ----

// A client sends each read alone, as it takes the answer to another. Passed on one by one, each
// wakes this process and a store. So while its queue is deep they gather in the socket for a
// moment, as packets do under a network card's interrupt moderation. The depth is remembered:
// answers that it has not read yet are in flight for it, too. Nothing pauses after other requests.
void NbdSession::moderate_receiving(const NbdRequest& taken) {
  const uint64_t now_ns = loop_.now_ns();
  if (inflight_ >= kDeepQueueRequests) deep_until_ns_ = now_ns + kDeepQueueLastsNs;
  const bool pause = begun_ && taken.command == nbd::kRead && now_ns < deep_until_ns_;
  receive_from_ns_ = pause ? now_ns + kReceivePauseNs : 0;
}

void NbdSession::begin_receive() {
  if (receiving_ || phase_ == Phase::kClosed || phase_ == Phase::kDraining) return;
  if (loop_.now_ns() < receive_from_ns_) {
    if (!later_timer_.armed()) loop_.arm(&later_timer_, receive_from_ns_);
    return;
  }
  receiving_ = true;
  incoming_direct_ = incoming_ && begin_ == end_;
  if (incoming_direct_) return stream_->receive(&receive_op_, incoming_window(), true);
  if (begin_ == end_) {
    begin_ = end_ = 0;
  } else if (kBufferBytes - end_ < kBufferBytes / 2) {
    std::memmove(buffer_.data(), buffer_.data() + begin_, end_ - begin_);
    end_ -= begin_;
    begin_ = 0;
  }
  // Everything that must be whole in this buffer (an option at most) fits into half of it.
  stream_->receive(&receive_op_, {buffer_.data() + end_, kBufferBytes - end_}, false);
}

void NbdSession::on_received() {
  receiving_ = false;
  if (phase_ == Phase::kClosed) return end_if_idle();
  if (receive_op_.result <= 0) {
    if (phase_ != Phase::kDraining) close();
    return;
  }
  const auto bytes = static_cast<size_t>(receive_op_.result);
  if (incoming_direct_) {
    incoming_at_ += bytes;
  } else {
    end_ += bytes;
  }
  parse();
}

// Takes what is complete, also while more is being received: that comes behind it. Not re-entered:
// devices and replies may lead here again.
void NbdSession::parse() {
  if (parsing_) return;
  parsing_ = true;
  bool stalled = false;
  for (bool more = true; more;) {
    switch (phase_) {
      case Phase::kClientFlags:
        more = take_client_flags();
        break;
      case Phase::kOptions:
        stalled = transmit_.bytes() >= kOptionRepliesBytesMax;  // on_sent() goes on
        more = !stalled && take_option();
        break;
      case Phase::kTransmission:
        if (incoming_) {
          more = take_incoming();
        } else if (full() && begun_) {
          stalled = true;  // done() or on_sent() goes on
          more = false;
        } else if (waits_for_too_much()) {
          fail("another connection uses the export, and more was asked for than can wait");
          more = false;
        } else {
          more = take_request();
        }
        break;
      default:
        more = false;
    }
  }
  parsing_ = false;
  if (!stalled) begin_receive();
}

bool NbdSession::take_client_flags() {
  if (have().size() < 4) return false;
  const uint32_t flags = nbd::BigReader(have()).u32();
  consume(4);
  if (flags & ~uint32_t{kClientFlagsKnown}) return fail("unknown client flags"), false;
  if (!(flags & nbd::kFixedNewstyle))
    return fail("the client does not speak fixed newstyle"), false;
  no_zeroes_ = flags & nbd::kNoZeroes;
  phase_ = Phase::kOptions;
  return true;
}

// ---- sending ----

void NbdSession::send(std::span<const std::byte> bytes) {
  transmit_.append(bytes);
  flush_at_end_of_turn();
}

// The hook is linked only while there is something to send, so that no turn visits an idle session.
void NbdSession::flush_at_end_of_turn() {
  if (!turn_hook_.linked() && !sending_ && !transmit_.empty()) loop_.add_turn_hook(&turn_hook_);
}

void NbdSession::flush() {
  loop_.remove_turn_hook(&turn_hook_);
  if (sending_ || phase_ == Phase::kClosed || transmit_.empty()) return;
  sending_ = true;
  stream_->send(&send_op_, transmit_.begin_send());
}

void NbdSession::on_sent() {
  sending_ = false;
  transmit_.sent();
  if (phase_ == Phase::kClosed) return end_if_idle();
  if (send_op_.result < 0) return close();
  if (phase_ == Phase::kDraining && inflight_ == 0 && transmit_.empty()) return close();
  flush_at_end_of_turn();
  parse();  // it may have been full
}

}  // namespace curve::exports
