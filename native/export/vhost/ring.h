// The layout and the memory ordering of a split virtqueue (virtio 1.2, section 2.7). The guest runs
// on other processors at the same time. This class knows no requests and keeps no position.
//
// Invariants: an entry is read after the index that announces it, and written before it. Each side
// stores its own index before it loads the other's, so that one of the two sees the new work and no
// notification is lost. Every store is marked in the dirty log.
#pragma once

#include "native/export/vhost/dirty_log.h"
#include "native/export/vhost/guest_memory.h"

namespace curve::exports::vhost {

class Ring {
 public:
  // `addresses` is a reference because a migration turns the log on while the ring runs.
  Ring(const DirtyLog& log, const RingAddresses& addresses) : log_(log), addresses_(addresses) {}

  // `size` is a power of two. The other methods need a ring that is mapped.
  void map(const GuestMemory& memory, uint32_t size, bool has_event_index);
  bool mapped() const { return mapped_; }

  std::span<const std::byte> descriptors() const {
    return {descriptors_, size_ * sizeof(RingDescriptor)};
  }
  uint16_t available_index() const { return load_acquire(available_[kIndex]); }
  uint16_t head_at(uint16_t index) const {
    return load_acquire(available_[kEntries + position(index)]);
  }
  // Asks for a kick when the entry `index` becomes available. False if it is available already.
  bool await_kick(uint16_t index);

  uint16_t used_index() const { return load_acquire(used_[kIndex]); }
  void publish(uint16_t index, UsedElement element);
  // Notes in the free entry `index` that requests are open. Their first answer overwrites the note.
  // Unlike the in-flight area, it migrates with the guest.
  void note_open(uint16_t index);
  bool has_open_note(uint16_t index) const;
  // Whether the guest wants an interrupt for the `count` entries before the used index `index`.
  bool wants_interrupt(uint16_t index, uint64_t count) const;
  void mark_all_used() const { mark_used(0, used_words()); }

 private:
  // Both rings are addressed in words of 16 bits.
  static constexpr size_t kFlags = 0, kIndex = 1, kEntries = 2, kElementWords = 4;

  size_t position(uint16_t index) const { return index & (size_ - 1); }
  size_t available_words() const { return kEntries + size_ + has_event_index_; }
  size_t used_words() const { return kEntries + size_ * kElementWords + has_event_index_; }
  void put_used(uint16_t index, UsedElement element);
  void mark_used(size_t word, size_t count) const;

  const DirtyLog& log_;
  const RingAddresses& addresses_;
  const std::byte* descriptors_ = nullptr;
  uint16_t* available_ = nullptr;
  uint16_t* used_ = nullptr;
  uint32_t size_ = 0;
  bool has_event_index_ = false, mapped_ = false;
};

}  // namespace curve::exports::vhost
