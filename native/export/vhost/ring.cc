#include "native/export/vhost/ring.h"

#include "native/base/mutant.h"

namespace curve::exports::vhost {
namespace {

constexpr uint16_t kNoInterrupt = 1;
constexpr uint32_t kOpenNote = 0x4E45504F;  // "OPEN", which is no valid head

uint16_t* map_words(const GuestMemory& memory, uint64_t address, size_t count) {
  std::byte* first = memory.at_front_end(address, count * sizeof(uint16_t));
  if (reinterpret_cast<uintptr_t>(first) % alignof(uint16_t) != 0) return nullptr;
  return reinterpret_cast<uint16_t*>(first);
}

// Orders a store before a later load, which release and acquire do not. gcc rejects
// std::atomic_thread_fence under the thread sanitizer.
void full_barrier() { __sync_synchronize(); }

}  // namespace

void Ring::map(const GuestMemory& memory, uint32_t size, bool has_event_index) {
  size_ = size;
  has_event_index_ = has_event_index;
  descriptors_ = memory.at_front_end(addresses_.descriptors, size * sizeof(RingDescriptor));
  available_ = map_words(memory, addresses_.available, available_words());
  used_ = map_words(memory, addresses_.used, used_words());
  mapped_ = descriptors_ && available_ && used_;
}

// Without event indexes, the guest kicks for every request.
bool Ring::await_kick(uint16_t index) {
  if (!has_event_index_) return true;
  store_release(used_[used_words() - 1], index);
  mark_used(used_words() - 1, 1);
  full_barrier();
  return available_index() == index;
}

void Ring::put_used(uint16_t index, UsedElement element) {
  const size_t word = kEntries + position(index) * kElementWords;
  std::memcpy(&used_[word], &element, sizeof element);
  mark_used(word, kElementWords);
}

void Ring::note_open(uint16_t index) { put_used(index, {kOpenNote, index}); }

bool Ring::has_open_note(uint16_t index) const {
  UsedElement element{};
  copy_once(&element,
            reinterpret_cast<const std::byte*>(&used_[kEntries + position(index) * kElementWords]),
            sizeof element);
  return element.head == kOpenNote && element.written_bytes == index;
}

void Ring::publish(uint16_t index, UsedElement element) {
  put_used(index, element);
  store_release(used_[kIndex], index + 1);
  mark_used(kIndex, 1);
}

bool Ring::wants_interrupt(uint16_t index, uint64_t count) const {
  full_barrier();
  if (!has_event_index_) return !(load_acquire(available_[kFlags]) & kNoInterrupt);
  const uint16_t awaited = load_acquire(available_[available_words() - 1]);
  return static_cast<uint16_t>(index - awaited - 1) < count;
}

void Ring::mark_used(size_t word, size_t count) const {
  if ((addresses_.flags & RingAddresses::kLogsUsed) && !CURVE_MUTANT("r22_used_ring_is_not_logged"))
    log_.mark(addresses_.used_in_guest + word * sizeof(uint16_t), count * sizeof(uint16_t));
}

}  // namespace curve::exports::vhost
