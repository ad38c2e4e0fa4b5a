// A packed page against its naive twin, an array: what it lost, a simulated disk would heal.
#include "native/sim/page.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "native/sim/random.h"

namespace curve::sim {
namespace {

PageBytes progressions(Random& random) {
  PageBytes bytes{};
  for (size_t at = 0; at < kPageBytes; at += kPartBytes) {
    if (random.chance(0.8))
      Progression{random.next(), random.next(), random.next()}.fill(&bytes[at]);
  }
  return bytes;
}

TEST(Progression, IsItsWords) {
  std::array<uint64_t, Progression::kBytes / 8> words;
  const auto bytes = std::as_writable_bytes(std::span(words));
  Progression{7, 100, 3}.fill(bytes.data());
  EXPECT_EQ(words[0], 7u);
  for (size_t i = 1; i < words.size(); ++i) EXPECT_EQ(words[i], 97 + 3 * i);
  EXPECT_TRUE(Progression::guess(bytes.data()).matches(bytes.data()));
}

TEST(Page, KeepsEveryFlippedBit) {
  Random random(1);
  const PageBytes regular = progressions(random);
  Page page;
  for (size_t bit = 0; bit < kPageBytes * 8; ++bit) {
    PageBytes written = regular, found;
    written[bit / 8] ^= std::byte{1} << bit % 8;
    page.write(0, written);
    page.read(0, found);
    ASSERT_TRUE(found == written) << bit;
  }
}

TEST(Page, EqualsAnArray) {
  Random random(2);
  Page page;
  PageBytes twin{};
  for (int step = 0; step < 5000; ++step) {
    const bool whole = random.chance(0.5);
    const size_t at = whole ? 0 : random.below(kPageBytes);
    const size_t count = whole ? kPageBytes : random.between(1, kPageBytes - at);
    PageBytes bytes = progressions(random);
    if (random.chance(0.5)) {
      page.read(at, std::span(bytes).first(count));
      ASSERT_TRUE(std::equal(bytes.begin(), bytes.begin() + count, twin.begin() + at)) << step;
    } else if (random.chance(0.8)) {
      page.write(at, std::span(bytes).first(count));
      std::copy_n(bytes.begin(), count, twin.begin() + at);
    } else {
      page.unpack()[at] = twin[at] = ~twin[at];
    }
  }
}

TEST(Page, ACopyKeepsItsContentWhenTheOriginalChanges) {
  Page original;
  original.unpack()[700] = std::byte{1};
  Page copy = original;
  original.unpack()[700] = std::byte{2};
  EXPECT_EQ(copy.unpack()[700], std::byte{1});
  EXPECT_EQ(original.unpack()[700], std::byte{2});
}

}  // namespace
}  // namespace curve::sim
