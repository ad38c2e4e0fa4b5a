#include "native/export/vhost/queue_set.h"

#include <sys/eventfd.h>

#include <cerrno>

#include "native/base/log.h"
#include "native/base/mutant.h"

namespace curve::exports::vhost {
namespace {

void notify(const Descriptor& event) {
  if (event) eventfd_write(event, 1);
}

}  // namespace

QueueSet::QueueSet(io::Loop& loop, const Guest& guest, Disk& disk, Stats& stats,
                   std::function<void()> retry)
    : loop_(loop), guest_(guest), disk_(disk), stats_(stats), retry_(std::move(retry)) {
  again_.owner = hook_.owner = this;
  again_.fire = [](io::Timer* timer) {
    auto* self = static_cast<QueueSet*>(timer->owner);
    self->retry_();
    self->serve_all();
  };
  hook_.run = [](io::TurnHook* hook) { static_cast<QueueSet*>(hook->owner)->end_turn(); };
  disk_.request_ended = [this] { request_ended(); };
}

QueueSet::~QueueSet() {
  disk_.request_ended = nullptr;
  disk_.orphan_all();
  loop_.disarm(&again_);
  end_turn();
}

QueueSet::Slot& QueueSet::slot(uint32_t index) {
  assert(index < kQueuesMax);
  while (slots_.size() <= index) slots_.emplace_back(slots_.size(), guest_, disk_, stats_);
  return slots_[index];
}

void QueueSet::set_kick(uint32_t index, Descriptor kick) {
  Slot& mine = slot(index);
  mine.kicks = std::make_unique<Watch>(loop_, kick, [this, &mine] { kicked(mine); });
  mine.kick = std::move(kick);
  mine.kicks->arm();
  if (!(guest_.features & kFeatureProtocol)) mine.enabled = true;
}

// The front end may have stopped reading the old eventfd before the server's last call.
void QueueSet::set_call(uint32_t index, Descriptor call) {
  Slot& mine = slot(index);
  mine.call = std::move(call);
  if (mine.queue.running()) notify(mine.call);
}

void QueueSet::memory_changed() {
  for (Slot& each : slots_) each.queue.memory_changed();
}

// A predecessor's requests count as taken: the in-flight area does not migrate with the guest.
bool QueueSet::drain(uint32_t index) {
  Slot& mine = slot(index);
  mine.draining = true;
  const bool recovered =
      !mine.kick || CURVE_MUTANT("r22_stop_forgets_recovery") || mine.queue.recover();
  if (recovered && mine.queue.idle()) return true;
  awaits_disk_ = true;
  return false;
}

bool QueueSet::drain_all() {
  bool idle = true;
  for (Slot& each : slots_) {
    each.draining = true;
    idle &= each.queue.idle();
  }
  awaits_disk_ |= !idle;
  return idle;
}

uint16_t QueueSet::stop(uint32_t index) {
  Slot& mine = slot(index);
  if (mine.queue.take_interrupt()) notify(mine.call);
  mine.kicks.reset();
  mine.kick = {};
  return mine.queue.stop();
}

void QueueSet::stop_all() {
  for (const Slot& each : slots_) stop(each.index);
}

void QueueSet::resume() {
  for (Slot& each : slots_) each.draining = false;
  serve_all();
  call_at_end_of_turn();
}

// O_NONBLOCK would also change the front end's descriptor, so the read has RWF_NOWAIT instead.
void QueueSet::kicked(Slot& slot) {
  eventfd_t count = 0;
  const iovec into{&count, sizeof count};
  const ssize_t result = preadv2(slot.kick, &into, 1, -1, RWF_NOWAIT);
  if (result == 0 || (result < 0 && errno != EAGAIN))
    return report_fault(slot, "the descriptor for kicks is no eventfd");
  slot.kicks->arm();
  serve(slot);
}

void QueueSet::serve(Slot& slot) {
  if (!slot.kick || !slot.enabled || slot.draining || slot.queue.fault()) return;
  if (guest_.log.awaits_bitmap() && !CURVE_MUTANT("r22_serves_before_the_log")) return;
  const Queue::Awaits awaited = slot.queue.serve();
  if (awaited == Queue::Awaits::kDisk) awaits_disk_ = true;
  if (awaited == Queue::Awaits::kNothing) loop_.arm(&again_, loop_.now_ns());
  if (slot.queue.fault()) report_fault(slot, slot.queue.fault());
}

// The queues take turns at being first, so that none starves while the disk is at its limit.
void QueueSet::serve_all() {
  ++first_served_;
  for (size_t i = 0; i < slots_.size(); ++i) serve(slots_[(first_served_ + i) % slots_.size()]);
}

void QueueSet::report_fault(const Slot& slot, Fault fault) {
  notify(slot.error);
  if (!is_worth_logging(++stats_.faults)) return;
  base::log(base::LogLevel::kError, "vhost_queue_stopped",
            {{"queue", uint64_t{slot.index}},
             {"cause", fault},
             {"remedy", "check that all of the guest's memory is shared, and restart the guest"}});
}

void QueueSet::request_ended() {
  if (std::exchange(awaits_disk_, false)) loop_.arm(&again_, loop_.now_ns());
  stats_.reads < announced_reads_ + kBatchReads ? call_at_end_of_turn() : end_turn();
}

void QueueSet::call_at_end_of_turn() {
  if (!hook_.linked()) loop_.add_turn_hook(&hook_);
}

void QueueSet::end_turn() {
  announced_reads_ = stats_.reads;
  loop_.remove_turn_hook(&hook_);
  for (Slot& each : slots_) {
    if (each.queue.take_interrupt()) notify(each.call);
  }
}

}  // namespace curve::exports::vhost
