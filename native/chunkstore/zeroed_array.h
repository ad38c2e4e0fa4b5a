// ZeroedArray is an array of fixed size whose elements start as zero bytes. The kernel provides its
// memory at the first touch, so the store can size an array for the largest possible map and pay
// only for the part in use. The array never moves. One thread.
#pragma once

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>
#include <cstddef>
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

  // For an array that will be filled: the kernel then takes far fewer faults to provide it.
  void use_huge_pages(bool wanted = true) const {
    if (data_ != nullptr)
      ::madvise(data_, size_ * sizeof(T), wanted ? MADV_HUGEPAGE : MADV_NOHUGEPAGE);
  }
  // The content of these elements is undefined afterwards.
  void release_memory(size_t first, size_t count) const {
    const auto page = static_cast<size_t>(::getpagesize());
    const size_t from = (first * sizeof(T) + page - 1) / page * page;
    const size_t end = (first + count) * sizeof(T) / page * page;
    if (from < end)
      ::madvise(reinterpret_cast<std::byte*>(data_) + from, end - from, MADV_DONTNEED);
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
