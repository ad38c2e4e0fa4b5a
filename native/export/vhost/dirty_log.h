// The bitmap that tells a migrating front end which pages of the guest the server has changed.
// Invariant (R22): a page is marked after it was written. The front end clears a bit before it
// copies the page, so an earlier mark could be gone before the data arrives.
#pragma once

#include <algorithm>

#include "native/export/vhost/shared_memory.h"

namespace curve::exports::vhost {

class DirtyLog {
 public:
  static constexpr uint64_t kPageBytes = 4096;  // whatever pages the host has

  void set_bitmap(SharedMemory bitmap) { bitmap_ = std::move(bitmap); }
  void set_enabled(bool enabled) { enabled_ = enabled; }
  // When QEMU reconnects during a migration, it starts the queues before it sends the bitmap.
  bool awaits_bitmap() const { return enabled_ && bitmap_.bytes().empty(); }

  // `bytes` is not 0. Pages beyond the bitmap are not part of the migration.
  void mark(uint64_t guest_address, uint64_t bytes) const {
    if (!enabled_) return;
    auto* bits = reinterpret_cast<uint8_t*>(bitmap_.bytes().data());
    const uint64_t end =
        std::min((guest_address + bytes - 1) / kPageBytes + 1, bitmap_.bytes().size() * 8);
    for (uint64_t page = guest_address / kPageBytes; page < end; ++page)
      std::atomic_ref(bits[page / 8]).fetch_or(1U << page % 8, std::memory_order_release);
  }

 private:
  SharedMemory bitmap_;
  bool enabled_ = false;
};

}  // namespace curve::exports::vhost
