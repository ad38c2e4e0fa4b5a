// The regions of a guest's memory, and the translation of addresses into pointers of this process.
// Invariant: the regions are sorted by guest address, and neither overlap nor wrap around.
// A pointer stays valid until its region is removed.
#pragma once

#include <vector>

#include "native/export/vhost/shared_memory.h"

namespace curve::exports::vhost {

class GuestMemory {
 public:
  static constexpr size_t kRegionsMax = 512;

  Outcome add(const MemoryRegion& region, int fd);
  Outcome remove(const MemoryRegion& region);
  void clear() { regions_.clear(); }

  // The part of the range that lies in the region of its first byte. Empty if there is none.
  std::span<std::byte> at_guest(uint64_t address, uint64_t bytes) const;
  // Null unless one region holds the whole range.
  std::byte* at_front_end(uint64_t address, uint64_t bytes) const;
  // Copies a range that may span regions. False if a part of it is missing.
  [[nodiscard]] bool copy(uint64_t guest_address, std::span<std::byte> to) const;

 private:
  struct Region : MemoryRegion {
    SharedMemory memory;
  };
  std::vector<Region> regions_;
};

}  // namespace curve::exports::vhost
