#include "native/export/vhost/queue.h"

#include <bit>

#include "native/base/mutant.h"

namespace curve::exports::vhost {
namespace {

Error changed_while_running() { return {Code::kBusy, "a ring was changed while its queue runs"}; }

}  // namespace

Queue::Queue(uint32_t index, const Guest& guest, Disk& disk, Stats& stats)
    : index_(index), guest_(guest), disk_(disk), stats_(stats), ring_(guest.log, addresses_) {}

Queue::~Queue() { stats_.queues -= running_; }

Outcome Queue::set_size(uint32_t size) {
  if (running_) return changed_while_running();
  size_ = size;
  return {};
}

Outcome Queue::set_base(uint16_t index) {
  if (running_) return changed_while_running();
  next_available_ = index;
  return {};
}

Outcome Queue::set_addresses(const RingAddresses& addresses) {
  const bool moves = addresses.descriptors != addresses_.descriptors ||
                     addresses.available != addresses_.available ||
                     addresses.used != addresses_.used;
  if (running_ && moves) return changed_while_running();
  addresses_ = addresses;
  return {};
}

void Queue::map_ring() { ring_.map(guest_.memory, size_, guest_.features & kFeatureEventIndex); }

// QEMU resizes a region by removing and adding it while the guest runs. A ring or a buffer that was
// missing in between therefore gets another chance.
void Queue::memory_changed() {
  fault_ = nullptr;
  if (running_ && idle()) map_ring();
}

// The guest chooses a ring's size and place, so bad ones are its fault and not the front end's.
Fault Queue::start() {
  if (!std::has_single_bit(size_) || size_ > kRingSizeMax)
    return "the size of the ring is not a power of two up to 32768";
  map_ring();
  if (!ring_.mapped()) return "the ring is misaligned, or outside the shared memory";
  const auto record = guest_.inflight.record(index_, size_);
  if (!record) return "the ring does not fit into the in-flight area";
  record_ = *record;
  is_inflight_.assign(size_, false);
  next_used_ = ring_.used_index();
  if (const auto heads = record_.recover(next_used_)) {
    // The front end cannot know how many requests a dead server had taken.
    next_available_ = next_used_ + heads->size();
    to_repeat_.assign(heads->begin(), heads->end());
  }
  // Answers come in any order, so the used index alone would repeat requests that have ended. A
  // write of the dead server may also still be on its way, because nothing has fenced that server.
  const bool had_open = ring_.has_open_note(next_used_) || ring_.has_open_note(next_used_ + 1);
  if (had_open && to_repeat_.empty() && !CURVE_MUTANT("r22_guesses_the_open_requests"))
    return "the guest has migrated while its export was down; unexport the volume on the old host";
  // A predecessor may have died between an answer and its mark or its interrupt.
  ring_.mark_all_used();
  owes_interrupt_ = running_ = true;
  ++stats_.queues;
  return nullptr;
}

bool Queue::recover() {
  if (!running_ && !fault_) fault_ = start();
  while (usable() && !to_repeat_.empty()) {
    if (!disk_.admits()) return false;
    if (!take(to_repeat_.front())) break;
    to_repeat_.pop_front();
    ++stats_.resubmitted;
  }
  return true;
}

Queue::Awaits Queue::serve() {
  if (!recover()) return Awaits::kDisk;
  if (!usable()) return Awaits::kFrontEnd;
  const uint16_t end = ring_.available_index();
  if (static_cast<uint16_t>(end - next_available_) > size_) {
    fault_ = "more requests are available than the ring holds";
    return Awaits::kFrontEnd;
  }
  const uint64_t batch_end = disk_.reads_started() + kBatchReads;
  for (; next_available_ != end; ++next_available_) {
    if (disk_.reads_started() == batch_end) return Awaits::kNothing;
    if (!disk_.admits()) return Awaits::kDisk;
    if (!take(ring_.head_at(next_available_))) return Awaits::kFrontEnd;
  }
  return ring_.await_kick(next_available_) ? Awaits::kFrontEnd : Awaits::kNothing;
}

bool Queue::take(uint16_t head) {
  fault_ = disk_.prepare(guest_.memory, ring_.descriptors(), head);
  if (!fault_ && is_inflight_[head]) fault_ = "a request in flight was made available again";
  if (fault_) return false;
  is_inflight_[head] = true;
  ++inflight_;
  record_.taken(head);
  if (inflight_ == 1 && !CURVE_MUTANT("r22_unanswered_write_leaves_no_note"))
    ring_.note_open(next_used_);
  disk_.start(*this);
  return true;
}

void Queue::answer(const Chain& chain, UsedElement element) {
  if (!CURVE_MUTANT("r22_data_is_not_logged")) chain.mark_writable(guest_.log);
  record_.answering(element.head);
  if (inflight_ > 1 || static_cast<int16_t>(next_available_ - next_used_) > 1)
    ring_.note_open(next_used_ + 1);
  ring_.publish(next_used_++, element);
  record_.answered(element.head, next_used_);
  is_inflight_[element.head] = false;
  --inflight_;
  ++unannounced_;
}

bool Queue::take_interrupt() {
  const uint64_t count = std::exchange(unannounced_, 0);
  if (std::exchange(owes_interrupt_, false)) return true;
  return count > 0 && (!running_ || !ring_.mapped() || ring_.wants_interrupt(next_used_, count));
}

uint16_t Queue::stop() {
  stats_.queues -= std::exchange(running_, false);
  to_repeat_.clear();
  fault_ = nullptr;
  return next_available_;
}

}  // namespace curve::exports::vhost
