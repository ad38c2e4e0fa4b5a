// ZeroedArray is an array of fixed size whose elements start as zero bytes. The kernel provides its
// memory at the first touch, so the store can size an array for the largest possible map and pay
// only for the part in use. The array never moves. One thread.
#pragma once

#include <sys/mman.h>

#include <algorithm>
#include <cassert>
#include <cstdlib>
#include <span>
#include <type_traits>
#include <utility>

namespace curve::chunkstore {

template <class T>
class ZeroedArray {
  static_assert(std::is_trivially_copyable_v<T>);

 public:
  ZeroedArray() = default;
  explicit ZeroedArray(size_t size) : size_(size) {
    if (size == 0) return;
    void* memory = ::mmap(nullptr, size * sizeof(T), PROT_READ | PROT_WRITE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (memory == MAP_FAILED) std::abort();  // as BufferPool: the store cannot go on
    data_ = static_cast<T*>(memory);
  }
  ZeroedArray(ZeroedArray&& other) noexcept { *this = std::move(other); }
  ZeroedArray& operator=(ZeroedArray&& other) noexcept {
    std::swap(data_, other.data_);
    std::swap(size_, other.size_);
    return *this;
  }
  ~ZeroedArray() {
    if (data_ != nullptr) ::munmap(data_, size_ * sizeof(T));
  }

  size_t size() const { return size_; }
  T* data() const { return data_; }
  std::span<T> first(size_t count) const {
    assert(count <= size_);
    return {data_, count};
  }
  T& operator[](size_t index) const {
    assert(index < size_);
    return data_[index];
  }

 private:
  T* data_ = nullptr;
  size_t size_ = 0;
};

}  // namespace curve::chunkstore
