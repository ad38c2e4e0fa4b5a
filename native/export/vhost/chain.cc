#include "native/export/vhost/chain.h"

#include <algorithm>
#include <cassert>

#include "native/base/mutant.h"

namespace curve::exports::vhost {

void Buffers::clear() {
  parts_.clear();
  first_ = bytes_ = 0;
}

void Buffers::append(std::span<std::byte> part) {
  parts_.push_back({part.data(), part.size()});
  bytes_ += part.size();
}

std::span<std::byte> Buffers::take_front(size_t bytes_max) {
  assert(bytes_ > 0);
  iovec& part = parts_[first_];
  const std::span taken(static_cast<std::byte*>(part.iov_base), std::min(part.iov_len, bytes_max));
  part = {taken.data() + taken.size(), part.iov_len - taken.size()};
  if (part.iov_len == 0) ++first_;
  bytes_ -= taken.size();
  return taken;
}

void Buffers::read_front(void* to, size_t bytes) {
  for (size_t done = 0; done < bytes;) {
    const auto part = take_front(bytes - done);
    copy_once(static_cast<std::byte*>(to) + done, part.data(), part.size());
    done += part.size();
  }
}

void Buffers::write_front(std::span<const std::byte> from) {
  while (!from.empty()) {
    const auto part = take_front(from.size());
    std::memcpy(part.data(), from.data(), part.size());
    from = from.subspan(part.size());
  }
}

std::byte* Buffers::take_last_byte() {
  assert(bytes_ > 0);
  iovec& part = parts_.back();
  std::byte* last = static_cast<std::byte*>(part.iov_base) + --part.iov_len;
  if (part.iov_len == 0) parts_.pop_back();
  --bytes_;
  return last;
}

Fault Chain::parse(const GuestMemory& memory, std::span<const std::byte> table, uint16_t head) {
  readable.clear();
  writable.clear();
  writable_ranges_.clear();
  bool is_indirect = false;
  uint64_t indirect_address = 0, table_bytes = table.size();
  uint16_t index = head;
  for (size_t length = 0; length < kLengthMax; ++length) {
    RingDescriptor descriptor;
    const uint64_t offset = index * sizeof descriptor;
    if (offset >= table_bytes && !CURVE_MUTANT("r22_descriptor_is_not_checked"))
      return "a descriptor index is beyond its table";
    if (!is_indirect) {
      copy_once(&descriptor, table.data() + offset, sizeof descriptor);
    } else if (!memory.copy(indirect_address + offset,
                            std::as_writable_bytes(std::span(&descriptor, 1)))) {
      return "an indirect table is outside the shared memory";
    }
    const bool has_next = descriptor.flags & RingDescriptor::kNext;
    if (descriptor.flags & RingDescriptor::kIndirect) {
      if (is_indirect || has_next || descriptor.bytes % sizeof descriptor != 0)
        return "an indirect table is nested, has a successor, or ends within a descriptor";
      is_indirect = true;
      indirect_address = descriptor.address;
      table_bytes = descriptor.bytes;
      index = 0;
      continue;
    }
    if (Fault fault = append(memory, descriptor)) return fault;
    if (!has_next) return nullptr;
    index = descriptor.next;
  }
  if (CURVE_MUTANT("r22_endless_chain_is_served")) return nullptr;
  return "a descriptor chain is a loop, or too long";
}

// A buffer that is contiguous for the guest can span several regions.
Fault Chain::append(const GuestMemory& memory, const RingDescriptor& descriptor) {
  const bool is_writable = descriptor.flags & RingDescriptor::kWritable;
  if (!is_writable && writable.bytes() > 0) return "a readable buffer follows a writable one";
  if (readable.bytes() + writable.bytes() + descriptor.bytes > UINT32_MAX)
    return "a request has 4 GiB or more";
  for (uint64_t done = 0; done < descriptor.bytes;) {
    const auto part = memory.at_guest(descriptor.address + done, descriptor.bytes - done);
    if (part.empty()) return "a buffer is outside the shared memory";
    if (readable.parts().size() + writable.parts().size() == kLengthMax)
      return "a request has too many buffers";
    (is_writable ? writable : readable).append(part);
    if (is_writable) writable_ranges_.push_back({descriptor.address + done, part.size()});
    done += part.size();
  }
  return nullptr;
}

void Chain::mark_writable(const DirtyLog& log) const {
  for (const GuestRange& range : writable_ranges_) log.mark(range.address, range.bytes);
}

}  // namespace curve::exports::vhost
