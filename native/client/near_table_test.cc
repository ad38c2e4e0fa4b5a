// R23: when a client may believe a follower.
#include "native/client/near_table.h"

#include <gtest/gtest.h>

namespace curve::client {
namespace {

struct NearTables : ::testing::Test {
  static constexpr base::ChunkRange kFirst{0, 0, 512}, kSecond{0, kBlockBytes, 512};
  static constexpr base::ChunkRange kBoth{0, kBlockBytes - 512, 1024};

  uint16_t ask() {
    const auto serial = table.ask_for_grant(now_ns);
    return serial ? *serial : table.ask_for_grant(now_ns).value_or(0);
  }
  void grant(Index index) { table.granted(ask(), term, index, now_ns); }
  void write(const base::ChunkRange& range, std::optional<Index> index) {
    table.change_begun(range);
    table.change_ended(range, term, index);
  }
  std::optional<Index> needed(const base::ChunkRange& range = kFirst) {
    return table.needed(range, term, now_ns);
  }

  NearTable table;
  Term term = 2;
  uint64_t now_ns = 10 * wire::kGrantNs;
};

TEST_F(NearTables, AWriteConcernsOnlyItsBlocks) {
  grant(10);
  table.change_begun(kSecond);
  write(kSecond, 12);
  EXPECT_EQ(needed(kBoth), std::nullopt);
  EXPECT_EQ(needed(kFirst), 10U);
  table.change_ended(kSecond, term, 11);
  EXPECT_EQ(needed(kBoth), 12U);
}

TEST_F(NearTables, AGrantCountsFromItsRequest) {
  const uint16_t serial = ask();
  now_ns += wire::kGrantNs - 1;
  table.granted(serial, term, 10, now_ns);
  EXPECT_EQ(needed(), 10U);
  ++now_ns;
  EXPECT_EQ(needed(), std::nullopt);
}

TEST_F(NearTables, OnlyAGapBetweenGrantsRaisesTheFloor) {
  grant(10);
  now_ns += wire::kGrantNs / 2;
  grant(20);
  EXPECT_EQ(needed(), 10U);
  now_ns += wire::kGrantNs;
  grant(30);
  EXPECT_EQ(needed(), 30U);
}

TEST_F(NearTables, AFailedWriteNeedsAGrantThatWasAskedForAfterIt) {
  grant(10);
  now_ns += wire::kGrantNs / 2;
  const uint16_t early = ask();
  write(kFirst, std::nullopt);
  table.granted(early, term, 10, now_ns);
  EXPECT_EQ(needed(), std::nullopt);
}

TEST_F(NearTables, ANewTermMayHaveAShorterLog) {
  grant(10);
  write(kFirst, 50);
  ++term;
  EXPECT_EQ(needed(), std::nullopt);
  now_ns += wire::kGrantNs / 2;
  grant(5);
  EXPECT_EQ(needed(), 5U);
}

TEST_F(NearTables, RareReadsAskForNoGrant) {
  EXPECT_FALSE(table.ask_for_grant(now_ns));
  EXPECT_FALSE(table.ask_for_grant(now_ns + 2 * wire::kGrantNs));
}

}  // namespace
}  // namespace curve::client
