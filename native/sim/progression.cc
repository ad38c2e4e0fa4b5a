#include "native/sim/progression.h"

#include <cstring>

namespace curve::sim {
namespace {

// As many words as the processor that this is compiled for takes at once.
#ifdef __AVX2__
using Words = uint64_t __attribute__((vector_size(32)));
constexpr Words kPlaces{0, 1, 2, 3};
#else
using Words = uint64_t __attribute__((vector_size(16)));
constexpr Words kPlaces{0, 1};
#endif
constexpr size_t kWords = sizeof(Words) / sizeof(uint64_t);

// Calls fn(offset in bytes, the words that stand there).
template <class Fn>
void each_words(const Progression& progression, Fn fn) {
  Words words = progression.second + (kPlaces - 1) * progression.step;
  Words head = words;
  head[0] = progression.first;
  fn(0, head);
#pragma GCC unroll 32
  for (size_t at = sizeof words; at < Progression::kBytes; at += sizeof words) {
    words += kWords * progression.step;
    fn(at, words);
  }
}

}  // namespace

Progression Progression::guess(const std::byte* bytes) {
  uint64_t words[3];
  std::memcpy(words, bytes, sizeof words);
  return {words[0], words[1], words[2] - words[1]};
}

bool Progression::matches(const std::byte* bytes) const {
  Words differ{};
  each_words(*this, [&](size_t at, Words expected) {
    Words found;
    std::memcpy(&found, bytes + at, sizeof found);
    differ |= found ^ expected;
  });
  uint64_t any = 0;
  for (size_t i = 0; i < kWords; ++i) any |= differ[i];
  return any == 0;
}

void Progression::fill(std::byte* bytes) const {
  each_words(*this, [&](size_t at, Words words) { std::memcpy(bytes + at, &words, sizeof words); });
}

}  // namespace curve::sim
