// The parser of descriptor chains: it turns what a guest has put into a ring into checked buffers.
//
// Invariants (R22): each descriptor is copied once and then checked, every buffer lies in the
// guest's memory, and the work for one chain is bounded. A chain that is used again allocates
// nothing, unless it is longer than before.
#pragma once

#include <sys/uio.h>

#include <vector>

#include "native/export/vhost/dirty_log.h"
#include "native/export/vhost/guest_memory.h"

namespace curve::exports::vhost {

// A sentence that says how the guest has broken the rules of a ring. Null if it has not.
using Fault = const char*;

// The buffers of one direction as a stream of bytes. A driver may divide that stream as it likes.
class Buffers {
 public:
  void clear();
  void append(std::span<std::byte> part);
  std::span<const iovec> parts() const { return std::span(parts_).subspan(first_); }
  uint64_t bytes() const { return bytes_; }

  // Each of these removes bytes from the stream, which must have that many.
  void read_front(void* to, size_t bytes);
  void write_front(std::span<const std::byte> from);
  std::byte* take_last_byte();

 private:
  std::span<std::byte> take_front(size_t bytes_max);

  std::vector<iovec> parts_;
  size_t first_ = 0;
  uint64_t bytes_ = 0;
};

class Chain {
 public:
  static constexpr size_t kLengthMax = 1024;  // in descriptors, and also in buffers

  [[nodiscard]] Fault parse(const GuestMemory& memory, std::span<const std::byte> table,
                            uint16_t head);
  void mark_writable(const DirtyLog& log) const;  // also what was taken from the stream

  Buffers readable, writable;

 private:
  struct GuestRange {
    uint64_t address, bytes;
  };
  Fault append(const GuestMemory& memory, const RingDescriptor& descriptor);

  std::vector<GuestRange> writable_ranges_;
};

}  // namespace curve::exports::vhost
