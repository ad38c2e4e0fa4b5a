// What formatting, opening and growing a store share. Everything here may block.
#pragma once

#include <cstdlib>
#include <cstring>

#include "native/chunkstore/layout.h"

namespace curve::chunkstore {

inline constexpr size_t kScanBytes = 4u << 20;  // of one sequential read
inline constexpr int kReadAttempts = 3;

inline Error io_error(const std::string& path, const std::string& what, uint64_t offset,
                      int error) {
  return {Code::kIo, path + ": " + what + " at offset " + std::to_string(offset) + ": " +
                         std::strerror(-error) + "; check the device"};
}

struct Aligned {  // start-up only
  explicit Aligned(size_t bytes)
      : data(static_cast<std::byte*>(std::aligned_alloc(4096, bytes))), size(bytes) {
    if (data == nullptr) std::abort();
    std::memset(data, 0, bytes);
  }
  ~Aligned() { std::free(data); }
  Aligned(const Aligned&) = delete;
  Aligned& operator=(const Aligned&) = delete;
  std::span<std::byte> span() { return {data, size}; }
  template <class T>
  T& as(size_t number = 0) {
    return reinterpret_cast<T*>(data)[number];
  }
  std::byte* data;
  size_t size;
};

// One after the other, `first` first: where a copy is bad it must be that one, so that at any
// moment one is whole.
inline Outcome write_superblocks(io::File& file, const std::string& path, Superblock superblock,
                                 int first) {
  superblock.crc = seal_of(superblock);
  Aligned bytes(kStructBytes);
  bytes.as<Superblock>() = superblock;
  for (int copy : {first, 1 - first}) {
    const uint64_t offset = kSuperblockOffsets[copy];
    if (int error = file.write_sync(offset, bytes.span()))
      return io_error(path, "cannot write the superblock", offset, error);
    if (int error = file.sync_sync())
      return io_error(path, "cannot sync the superblock", offset, error);
  }
  return {};
}

}  // namespace curve::chunkstore
