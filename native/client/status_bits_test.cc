// Compares the operations on bitmaps with a loop over single bits.
#include "native/client/status_bits.h"

#include <gtest/gtest.h>

#include <random>
#include <vector>

namespace curve::client {
namespace {

TEST(StatusBits, AgreeWithALoopOverSingleBits) {
  constexpr uint64_t kBits = 400;
  std::mt19937 random(1);
  const auto runs = [&] {
    std::vector<uint8_t> bits(kBits / 8);
    const uint64_t length = 2 + random() % 200;
    bool value = random() % 2 == 0;
    for (uint64_t at = 0; at < kBits; ++at)
      set_bit(bits.data(), at, value ^= random() % length == 0);
    return bits;
  };
  for (int round = 0; round < 5000; ++round) {
    const uint64_t at = random() % kBits, count = random() % (kBits - at + 1);
    const auto from = runs(), before = runs();
    auto copied = before, cleared = before;
    copy_bits(copied.data(), at, from.data(), count);
    clear_bits(cleared.data(), at, count);
    for (uint64_t i = 0; i < kBits; ++i) {
      const bool inside = at <= i && i < at + count, old = bit_at(before.data(), i);
      ASSERT_EQ(bit_at(copied.data(), i), inside ? bit_at(from.data(), i - at) : old);
      ASSERT_EQ(bit_at(cleared.data(), i), !inside && old);
    }
    const bool value = round % 2 == 0;
    uint64_t end = at;
    while (end < at + count && bit_at(before.data(), end) == value) ++end;
    ASSERT_EQ(end_of_run(before.data(), at, at + count, value), end);
  }
}

}  // namespace
}  // namespace curve::client
