// 4 KiB of a virtual disk, packed without loss. A run writes hundreds of megabytes; as plain bytes
// they fit into no cache of the processor, and waiting for memory is then most of what it does.
//
// Invariant: the page begins with `plain_`, whole parts; each part behind them is its progression.
// A new page is zeros. Plain value, one thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "native/sim/progression.h"

namespace curve::sim {

inline constexpr uint32_t kPageBytes = 4096;
inline constexpr uint32_t kPartBytes = Progression::kBytes;  // the unit of tearing

using PageBytes = std::array<std::byte, kPageBytes>;

class Page {
 public:
  // Any bytes; `offset` and size stay within kPageBytes.
  void read(size_t offset, std::span<std::byte> into) const;
  void write(size_t offset, std::span<const std::byte> from);
  // All of it, to be read or changed in place until the page is written or copied.
  std::byte* unpack();

 private:
  std::shared_ptr<std::byte[]> plain_;  // copies share it until one of them changes
  size_t plain_bytes_ = 0;
  std::array<Progression, kPageBytes / kPartBytes> parts_;
};

}  // namespace curve::sim
