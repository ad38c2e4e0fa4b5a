#include "native/export/vhost/guest_memory.h"

#include <algorithm>

namespace curve::exports::vhost {

Outcome GuestMemory::add(const MemoryRegion& region, int fd) {
  if (regions_.size() == kRegionsMax) return Error{Code::kInvalid, "all memory slots are in use"};
  const uint64_t end = region.guest_address + region.bytes;
  const auto overlaps = [&](const Region& other) {
    return other.guest_address < end && region.guest_address < other.guest_address + other.bytes;
  };
  if (end < region.guest_address || std::ranges::any_of(regions_, overlaps))
    return Error{Code::kInvalid, "a memory region overlaps another, or wraps around"};
  auto memory = SharedMemory::map(fd, {region.bytes, region.file_offset_bytes});
  if (!memory) return memory.error();
  const auto next =
      std::ranges::upper_bound(regions_, region.guest_address, {}, &Region::guest_address);
  regions_.insert(next, Region{region, std::move(*memory)});
  return {};
}

Outcome GuestMemory::remove(const MemoryRegion& region) {
  const size_t removed = std::erase_if(regions_, [&](const Region& each) {
    return each.guest_address == region.guest_address && each.bytes == region.bytes;
  });
  if (removed == 0) return Error{Code::kNotFound, "the memory region to remove is unknown"};
  return {};
}

std::span<std::byte> GuestMemory::at_guest(uint64_t address, uint64_t bytes) const {
  const auto next = std::ranges::upper_bound(regions_, address, {}, &Region::guest_address);
  if (next == regions_.begin()) return {};
  const Region& region = *std::prev(next);
  const uint64_t offset = address - region.guest_address;
  if (offset >= region.bytes) return {};
  return region.memory.bytes().subspan(offset, std::min(bytes, region.bytes - offset));
}

std::byte* GuestMemory::at_front_end(uint64_t address, uint64_t bytes) const {
  for (const Region& region : regions_) {
    const uint64_t offset = address - region.front_end_address;
    if (offset < region.bytes && bytes <= region.bytes - offset)
      return &region.memory.bytes()[offset];
  }
  return nullptr;
}

bool GuestMemory::copy(uint64_t guest_address, std::span<std::byte> to) const {
  while (!to.empty()) {
    const auto part = at_guest(guest_address, to.size());
    if (part.empty()) return false;
    copy_once(to.data(), part.data(), part.size());
    guest_address += part.size();
    to = to.subspan(part.size());
  }
  return true;
}

}  // namespace curve::exports::vhost
