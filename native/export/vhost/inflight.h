// The in-flight area records which requests the server has taken and not yet answered. Requests end
// in any order, so the ring alone cannot tell. The front end keeps the area and gives it to the
// next server, which repeats those requests.
//
// Invariant (R22): the process may die between any two stores, and recover() still returns exactly
// the requests that were taken and are not in the used ring.
// Format page: docs/formats/vhost-user.md.
#pragma once

#include <optional>
#include <vector>

#include "native/export/descriptor.h"
#include "native/export/vhost/shared_memory.h"

namespace curve::exports::vhost {

struct InflightHeader {
  uint64_t features;
  uint16_t version;  // 0 until the queue has first started
  uint16_t ring_size, last_head, used_index;
};
struct InflightEntry {
  uint8_t inflight;
  uint64_t order;
};
static_assert(sizeof(InflightHeader) == 16 && sizeof(InflightEntry) == 16);

// One queue's part of the area. The default object stands for a front end without an area.
class InflightRecord {
 public:
  InflightRecord() = default;
  InflightRecord(InflightHeader* header, std::span<InflightEntry> entries)
      : header_(header), entries_(entries) {}

  // Returns the heads of the unanswered requests, the oldest first, or nothing for a new record.
  std::optional<std::vector<uint16_t>> recover(uint16_t used_index);
  void taken(uint16_t head);
  // These two calls enclose the store that publishes the used index.
  void answering(uint16_t head);
  void answered(uint16_t head, uint16_t used_index);

 private:
  InflightHeader* header_ = nullptr;
  std::span<InflightEntry> entries_;  // by head
  uint64_t last_order_ = 0;
};

class InflightArea {
 public:
  // Creates the file of an empty area, and sets `layout.range`.
  static Result<Descriptor> create(InflightLayout& layout);
  Outcome adopt(const InflightLayout& layout, int fd);  // invalidates all records
  // Returns nothing if the area is too small for such a queue.
  std::optional<InflightRecord> record(uint32_t queue, uint32_t ring_size) const;

 private:
  SharedMemory memory_;
  InflightLayout layout_;
};

}  // namespace curve::exports::vhost
