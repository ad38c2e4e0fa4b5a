// 512 bytes as three numbers: a first word of 64 bits, and 63 more that rise by a constant step.
// That is what simulated clients write (register_checker.h), and what zeros are, so a virtual disk
// keeps most of its content in a twentieth of the memory (page.h). Plain values, any thread.
#pragma once

#include <cstddef>
#include <cstdint>

namespace curve::sim {

struct Progression {
  static constexpr size_t kBytes = 512;
  uint64_t first = 0, second = 0, step = 0;

  // The only one that the kBytes at `bytes` can be; matches() tells whether they are.
  static Progression guess(const std::byte* bytes);
  bool matches(const std::byte* bytes) const;  // looks at every byte
  void fill(std::byte* bytes) const;
};

}  // namespace curve::sim
