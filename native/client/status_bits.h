// Operations on the bitmap of a block status: one bit per sector, least significant first. They
// take whole bytes or words where they can, because a GiB has 262,144 sectors. Positions and counts
// are in bits. Pure functions, any thread.
#pragma once

#include <cstdint>
#include <cstring>

namespace curve::client {

inline bool bit_at(const uint8_t* bits, uint64_t at) { return (bits[at / 8] >> at % 8 & 1) != 0; }

inline void set_bit(uint8_t* bits, uint64_t at, bool value) {
  bits[at / 8] = static_cast<uint8_t>((bits[at / 8] & ~(1u << at % 8)) | unsigned{value} << at % 8);
}

// The first position in [at, end) whose bit is not `value`, or `end`.
inline uint64_t end_of_run(const uint8_t* bits, uint64_t at, uint64_t end, bool value) {
  const uint64_t same = value ? UINT64_MAX : 0;
  for (; at < end && at % 8 != 0; ++at)
    if (bit_at(bits, at) != value) return at;
  while (end - at >= 64 && std::memcmp(bits + at / 8, &same, sizeof same) == 0) at += 64;
  while (at < end && bit_at(bits, at) == value) ++at;
  return at;
}

inline void clear_bits(uint8_t* bits, uint64_t at, uint64_t count) {
  const uint64_t end = at + count;
  for (; at < end && at % 8 != 0; ++at) set_bit(bits, at, false);
  const uint64_t bytes = (end - at) / 8;
  std::memset(bits + at / 8, 0, bytes);
  for (at += 8 * bytes; at < end; ++at) set_bit(bits, at, false);
}

// Copies the first `count` bits of `from` to position `at` of `to`.
inline void copy_bits(uint8_t* to, uint64_t at, const uint8_t* from, uint64_t count) {
  const uint64_t bytes = count / 8, shift = at % 8;
  uint8_t* out = to + at / 8;
  if (shift == 0) {
    std::memcpy(out, from, bytes);
  } else if (bytes != 0) {
    unsigned carry = out[0] & ((1u << shift) - 1);
    for (uint64_t i = 0; i < bytes; ++i, carry >>= 8) {
      carry |= unsigned{from[i]} << shift;
      out[i] = static_cast<uint8_t>(carry);
    }
    out[bytes] = static_cast<uint8_t>(out[bytes] >> shift << shift | carry);
  }
  for (uint64_t i = 8 * bytes; i < count; ++i) set_bit(to, at + i, bit_at(from, i));
}

}  // namespace curve::client
