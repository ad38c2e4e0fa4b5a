// EmptyChunks remembers which chunks the leaders have called empty, so that a discard, a zeroing or
// a block status sends nothing for them (docs/decisions/0014).
//
// Invariant: a request skips a chunk only on an answer to one of its own pieces, from that chunk's
// copyset. The chunk was then empty at a moment between the request's start and its end, and any
// write that the answer missed is concurrent with the request.
// Requests in flight may displace each other's entries, which only costs further pieces.
// Plain data; one thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "native/base/mutant.h"

namespace curve::client {

class EmptyChunks {
 public:
  explicit EmptyChunks(size_t copysets) : copysets_(copysets) {}

  // Returns the serial of a new request, which is never 0.
  uint64_t begin_request() {
    if (entries_.empty()) entries_.resize(std::max(kEntriesMin, copysets_));
    if (CURVE_MUTANT("r9_empty_chunks_outlast_the_request")) return 1;
    return ++serial_;
  }

  // The volume has other copysets now. Requests in flight keep their serials.
  void reset(size_t copysets) {
    copysets_ = copysets;
    if (!entries_.empty()) entries_.assign(std::max(kEntriesMin, copysets_), Entry{});
  }

  void note(uint64_t serial, uint32_t copyset, uint64_t first, uint64_t count) {
    Entry& entry = entries_[place(serial, copyset)];
    const uint64_t end = first + count;
    if (entry.serial == serial && first <= entry.end && entry.first <= end) {
      entry = {serial, std::min(first, entry.first), std::max(end, entry.end)};
    } else if (count != 0) {
      entry = {serial, first, end};
    }
  }

  // How many chunks from `chunk` on are known to have nothing in the copyset.
  uint64_t count_from(uint64_t serial, uint32_t copyset, uint64_t chunk) const {
    const Entry& entry = entries_[place(serial, copyset)];
    const bool known = entry.serial == serial && entry.first <= chunk && chunk < entry.end;
    return known ? entry.end - chunk : 0;
  }

 private:
  static constexpr size_t kEntriesMin = 1024;
  static constexpr uint64_t kStride = 67;  // keeps the entries of neighbouring requests apart
  struct Entry {
    uint64_t serial = 0, first = 0, end = 0;
  };

  // The copysets of one request never share an entry, so an entry need not name its copyset.
  size_t place(uint64_t serial, uint32_t copyset) const {
    return (serial * kStride + copyset) % entries_.size();
  }

  size_t copysets_;
  uint64_t serial_ = 0;
  std::vector<Entry> entries_;
};

}  // namespace curve::client
