// Memory that the front end shares with the server, and the ways to access it. The other side can
// change such memory at any moment, so the server checks and uses only private copies.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstring>
#include <memory>
#include <span>

#include "native/base/status.h"
#include "native/export/vhost/protocol.h"

namespace curve::exports::vhost {

class SharedMemory {
 public:
  // The caller may close `fd` afterwards.
  static Result<SharedMemory> map(int fd, FileRange range);
  std::span<std::byte> bytes() const { return bytes_; }

 private:
  struct Unmap {
    size_t bytes;
    void operator()(void* pages) const;
  };
  std::unique_ptr<void, Unmap> pages_;
  std::span<std::byte> bytes_;
};

// The barrier keeps the compiler from reading the shared original again in place of the copy.
inline void copy_once(void* to, const void* shared, size_t bytes) {
  std::memcpy(to, shared, bytes);
  asm volatile("" : : "r"(to) : "memory");
}

template <class T>
T load_acquire(T& shared) {
  return std::atomic_ref(shared).load(std::memory_order_acquire);
}

template <class T>
void store_release(T& shared, std::type_identity_t<T> value) {
  std::atomic_ref(shared).store(value, std::memory_order_release);
}

}  // namespace curve::exports::vhost
