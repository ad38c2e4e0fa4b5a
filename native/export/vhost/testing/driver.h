// A guest for tests: its memory, and a virtio-blk driver for one ring. Neither reuses anything, so
// a test can look at every request afterwards.
#pragma once

#include <linux/virtio_blk.h>
#include <sys/eventfd.h>
#include <sys/mman.h>

#include <string>
#include <vector>

#include "native/export/descriptor.h"
#include "native/export/vhost/shared_memory.h"

namespace curve::exports::vhost {

// An address of the guest is an offset in the file.
class TestMemory {
 public:
  static constexpr uint64_t kFrontEndBase = 0x7f0000000000;

  explicit TestMemory(uint64_t bytes) : file(memfd_create("guest", MFD_CLOEXEC)) {
    if (ftruncate(file, static_cast<off_t>(bytes)) != 0) std::abort();
    shared = std::move(*SharedMemory::map(file, {bytes, 0}));
  }
  static MemoryRegion region(uint64_t address, uint64_t bytes) {
    return {address, bytes, kFrontEndBase + address, address};
  }
  uint64_t allocate(uint64_t bytes) {
    return std::exchange(next, (next + bytes + alignment - 1) / alignment * alignment);
  }
  template <class T>
  T& at(uint64_t address) const {
    return *reinterpret_cast<T*>(&shared.bytes()[address]);
  }
  RingDescriptor buffer(const std::string& content, uint16_t flags = 0) {
    const uint64_t address = allocate(content.size());
    content.copy(&at<char>(address), content.size());
    return {address, static_cast<uint32_t>(content.size()), flags};
  }
  RingDescriptor space(size_t bytes) {
    return buffer(std::string(bytes, '?'), RingDescriptor::kWritable);
  }
  std::string text(const RingDescriptor& part) const {
    return {&at<char>(part.address), part.bytes};
  }

  Descriptor file;
  SharedMemory shared;
  uint64_t next = 0, alignment = 4096;
};

template <class T>
std::string text_of(const T& value) {
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

using Parts = std::vector<RingDescriptor>;

class Driver {
 public:
  Driver(TestMemory& memory, uint32_t the_index, uint32_t the_size = 64)
      : index(the_index),
        size(the_size),
        table(memory.allocate(16 * size)),
        available(memory.allocate(6 + 2 * size)),
        used(memory.allocate(6 + 8 * size)),
        memory_(memory) {}

  RingAddresses addresses(uint32_t flags = 0) const {
    constexpr uint64_t kBase = TestMemory::kFrontEndBase;
    return {index, flags, kBase + table, kBase + used, kBase + available, used};
  }
  RingDescriptor& descriptor(uint16_t i) { return memory_.at<RingDescriptor>(table + 16 * i); }
  uint16_t& available_flags() { return memory_.at<uint16_t>(available); }
  uint16_t& available_index() { return memory_.at<uint16_t>(available + 2); }
  uint16_t& used_event() { return memory_.at<uint16_t>(available + 4 + 2 * size); }
  uint16_t& used_index() { return memory_.at<uint16_t>(used + 2); }
  uint16_t available_event() { return memory_.at<uint16_t>(used + 4 + 8 * size); }
  UsedElement answer(uint16_t i) { return memory_.at<UsedElement>(used + 4 + 8 * (i % size)); }

  // Puts a header before the data, and a status byte after it.
  Parts request(uint32_t type, uint64_t sector, Parts data) {
    data.insert(data.begin(), memory_.buffer(text_of(virtio_blk_outhdr{type, 0, sector})));
    data.push_back(memory_.space(1));
    return data;
  }
  RingDescriptor indirect(const Parts& parts) {
    const auto bytes = static_cast<uint32_t>(16 * parts.size());
    const uint64_t address = memory_.allocate(bytes);
    link(parts, address, 0);
    return {address, bytes, RingDescriptor::kIndirect};
  }
  // Returns the head.
  uint16_t post(const Parts& parts) {
    const uint16_t head = std::exchange(next_head_, next_head_ + parts.size());
    link(parts, table, head);
    offer(head);
    return head;
  }
  // Kicks only if the server has asked for it, as a real driver does.
  void offer(uint16_t head) {
    const uint16_t position = available_index()++;
    memory_.at<uint16_t>(available + 4 + 2 * (position % size)) = head;
    if (!has_event_index || available_event() == position) eventfd_write(kick, 1);
  }

  const uint32_t index, size;
  uint64_t table, available, used;
  bool has_event_index = true;
  Descriptor kick{eventfd(0, 0)}, call{eventfd(0, EFD_NONBLOCK)}, error{eventfd(0, EFD_NONBLOCK)};

 private:
  void link(const Parts& parts, uint64_t into, uint16_t first) {
    for (size_t i = 0; i < parts.size(); ++i) {
      auto& linked = memory_.at<RingDescriptor>(into + 16 * (first + i)) = parts[i];
      if (i + 1 < parts.size()) linked.flags |= RingDescriptor::kNext;
      linked.next = first + i + 1;
    }
  }

  TestMemory& memory_;
  uint16_t next_head_ = 0;
};

}  // namespace curve::exports::vhost
