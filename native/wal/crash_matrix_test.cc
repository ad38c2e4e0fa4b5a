// R3, R7: random appends and releases, a kill or a power cut at every kind of moment (also in the
// middle of recovery), writes in flight torn and dropped by the disk, bits flipped; what comes back
// is compared with what was promised.
#include <gtest/gtest.h>

#include <algorithm>
#include <optional>

#include "native/wal/testing/test_log.h"

namespace curve::wal {
namespace {

struct Matrix {
  explicit Matrix(uint64_t seed)
      : random(sim::Random(seed).split("matrix")),
        log(seed, {.segment_bytes = 64 * 1024 * random.between(1, 3),
                   .segments = random.between(5, 9),
                   .inflight_appends_max = static_cast<uint32_t>(random.between(1, 4))}) {}

  // Appends and releases until a random moment.
  void work() {
    const uint64_t steps = random.skewed(120);
    for (uint64_t i = 0; i < steps; ++i) {
      const uint64_t what = random.below(10);
      if (what < 6) {
        if (log.append(next_id)) ++next_id;
      } else if (what == 6) {
        log.settle_externals();
      } else if (what == 7 && !log.releasing() && random.chance(0.3)) {
        release();
      } else {
        log.run_for(random.skewed(sim::kMillisecond * 8));
      }
      if (!log.can_append(next_id) && log.wal().ready()) release();
    }
  }
  // All of it is durable, and the watermark says so.
  void work_and_publish() {
    work();
    log.settle();
    log.run_for(sim::kSecond);
  }
  void release() {
    if (log.releasing()) return;
    const uint64_t start = log.wal().start_position(), head = log.wal().head_position();
    log.release(start + random.below((head - start) / 2 + head % 2 + 1), random.chance(0.5));
  }
  sim::Random random;
  TestLog log;
  uint64_t next_id = 1;
};

TEST(CrashMatrix, NothingAcknowledgedIsLostNothingDeadComesBack) {
  uint64_t torn = 0, cut = 0;
  for (uint64_t seed = 1; seed <= seeds(60); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Matrix m(seed);
    for (int round = 0; round < 12; ++round) {
      SCOPED_TRACE("round " + std::to_string(round));
      m.work();
      m.log.crash(m.random.chance(0.5) ? sim::CrashKind::kPower : sim::CrashKind::kKill);
      // Recovery itself may be cut short, several times.
      while (m.random.chance(0.3)) {
        m.log.crash_in_recovery(m.random.between(1, 40));
        if (m.log.start()) {
          m.log.crash(sim::CrashKind::kPower);
          break;
        }
      }
      ASSERT_TRUE(m.log.start()) << m.log.refusal();
      cut += m.log.report().torn_tail;
      const auto first = m.log.seen_ids();
      m.log.check();
      if (m.random.chance(0.5)) {  // twice in a row, the same
        m.log.restart(m.random.chance(0.5) ? sim::CrashKind::kPower : sim::CrashKind::kKill);
        EXPECT_EQ(m.log.seen_ids(), first);
        m.log.check();
      }
      if (m.random.chance(0.2)) m.log.check_reads();
      if (testing::Test::HasFailure()) return;
    }
    torn += m.log.node().disk->torn_writes();
  }
  EXPECT_GT(torn, 50u);  // the adversary did something
  EXPECT_GT(cut, 20u);
}

// Many starts within what the log retains, each after a few appends: cuts follow cuts, also across
// the end of a segment, and the anchor forgets boundaries. Footers are lost on the way.
struct ShortLives {
  explicit ShortLives(uint64_t seed)
      : random(sim::Random(seed).split("lives")),
        log(seed, {.segments = random.between(5, 24),
                   .inflight_appends_max = static_cast<uint32_t>(random.between(1, 4))}) {}

  // The power goes with the last appends in flight.
  void live() {
    const uint64_t start = log.wal().start_position(), segment_bytes = log.wal().segment_bytes();
    if (log.wal().head_position() + 2 * segment_bytes > start + log.wal().capacity_bytes())
      log.release(start + segment_bytes);
    for (uint64_t left = random.chance(0.3) ? random.between(1, 3) : 0; left > 0; --left) {
      if (log.append(next_id++)) log.settle();
    }
    for (uint64_t left = random.below(4); left > 0; --left) log.append(next_id++);
    log.run_for(random.below(100 * sim::kMicrosecond));
    retained_from = log.wal().start_position();
    const uint64_t head_segment = log.wal().head_position() / segment_bytes;
    log.crash(sim::CrashKind::kPower);
    if (hidden_footer && random.chance(0.3)) show_footer();
    if (random.chance(0.3)) hide_footer(head_segment + 1 - random.skewed(head_segment));
  }
  // A footer cannot be read; if it is the one that was hidden last, perhaps only for a while.
  void hide_footer(uint64_t segment) {
    const uint64_t offset = log.file_offset((segment + 1) * Shape().segment_bytes - kSectorBytes);
    if (std::memcmp(page_at(offset).data(), &kFooterMagic, sizeof kFooterMagic) != 0) return;
    log.flip(offset);
    hidden_footer = {offset, page_at(offset)};
  }
  void show_footer() {
    if (page_at(hidden_footer->first) == hidden_footer->second) log.flip(hidden_footer->first);
    hidden_footer.reset();
  }
  sim::PageBytes page_at(uint64_t offset) {
    sim::PageBytes page;
    log.file().read(offset, page);
    return page;
  }
  // One append that an earlier start has taken cannot be read, or can be read again.
  void harm_or_mend() {
    const auto& model = log.model();
    if (!harmed.empty() && random.chance(0.5)) {
      const auto which = harmed.begin() + static_cast<ptrdiff_t>(random.below(harmed.size()));
      if (which->position >= retained_from) log.flip_header(*which);
      harmed.erase(which);
    } else if (!model.empty()) {
      const Known& k = model[model.size() - random.skewed(model.size())];
      if (!k.recovered || k.position < retained_from || is_harmed(k.id)) return;
      log.flip_header(k);
      harmed.push_back(k);
      ever_harmed = true;
    }
  }
  bool is_harmed(uint64_t id) const {
    return std::ranges::any_of(harmed, [id](const Known& k) { return k.id == id; });
  }
  // What is harmed may be missing if the start says so, and stays in the model.
  void check() {
    std::vector<uint64_t> lost;
    if (ever_harmed && log.report().damaged) {
      lost.push_back(0);  // damage is remembered, also when nothing is missing any more
      for (const Known& k : harmed) lost.push_back(k.id);
    }
    log.check(lost);
    auto& model = log.model();
    for (const Known& k : harmed) {
      const auto at = std::ranges::lower_bound(model, k.sequence, {}, &Known::sequence);
      if (at == model.end() || at->id != k.id) model.insert(at, k);
    }
  }

  sim::Random random;
  TestLog log;
  uint64_t next_id = 1, retained_from = 0;
  std::vector<Known> harmed;
  bool ever_harmed = false;
  std::optional<std::pair<uint64_t, sim::PageBytes>> hidden_footer;  // offset, as it is now
};

void live_short_lives(double harm_chance) {
  uint64_t cut = 0;
  for (uint64_t seed = 1; seed <= seeds(20); ++seed) {
    ShortLives lives(seed);
    for (int life = 0; life < 200; ++life) {
      SCOPED_TRACE("seed " + std::to_string(seed) + ", life " + std::to_string(life));
      lives.live();
      if (lives.random.chance(harm_chance)) lives.harm_or_mend();
      ASSERT_TRUE(lives.log.start()) << lives.log.refusal();
      cut += lives.log.report().torn_tail;
      lives.check();
      if (testing::Test::HasFailure()) return;
    }
  }
  EXPECT_GT(cut, 10 * seeds(20));
}

TEST(CrashMatrix, ShortLivesLoseNothingAndReviveNothing) { live_short_lives(0); }

TEST(CrashMatrix, ShortLivesBesideDamageThatComesAndGoes) { live_short_lives(0.2); }

// R7: the log is full, a release is under way, and the power goes at some moment of it.
TEST(CrashMatrix, ASegmentIsUsedAgainOnlyAfterItsAnchorIsDurable) {
  uint64_t released = 0;
  for (uint64_t seed = 1; seed <= seeds(60); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Matrix m(2000 + seed);
    // Full to the last sector: none of many sizes fits any more.
    for (int refused = 0; refused < 30; ++m.next_id) {
      if (!m.log.can_append(m.next_id)) {
        ++refused;
        continue;
      }
      m.log.append_and_settle(m.next_id);
      refused = 0;
    }
    m.log.release(m.log.wal().start_position() + 2 * m.log.wal().segment_bytes(), false);
    for (uint64_t left = m.random.below(8); left > 0; --left) {
      if (m.log.append(m.next_id)) ++m.next_id;
      m.log.run_for(m.random.below(150 * sim::kMicrosecond));
    }
    released += !m.log.releasing();
    m.log.crash(sim::CrashKind::kPower);
    ASSERT_TRUE(m.log.start()) << m.log.refusal();
    m.log.check();
    if (testing::Test::HasFailure()) return;
  }
  EXPECT_GT(released, 3u);
  EXPECT_LT(released, seeds(60));
}

TEST(CrashMatrix, AFullLogThatEndsWithItsLastSegmentIsNotWrittenOver) {
  // Headers that fill their sector leave no footer: segments are used to the last sector, and the
  // watermark that the idle log publishes takes the very last one of the lap.
  TestLog log(17, {.segment_bytes = 64 * 1024, .segments = 4});
  const std::vector<std::byte> head(3900, std::byte{7});
  Append append;
  bool done = false;
  uint64_t appends = 0;
  append.owner = &done;
  append.done = [](Append* a) { *static_cast<bool*>(a->owner) = true; };
  auto fill = [&] {
    while (log.wal().has_room(0, 1, head.size(), 0)) {
      append.records.assign(1, {});
      append.records[0].type = RecordType::kLocal;
      append.records[0].head = head;
      done = false;
      log.wal().append(&append);
      ASSERT_TRUE(log.world().run_until([&] { return done; }, sim::kSecond));
      ++appends;
    }
  };
  fill();
  log.run_for(sim::kSecond);  // publishes
  append.header = {};
  ++appends;
  const uint64_t start = log.wal().start_position();
  EXPECT_EQ(log.wal().head_position(), start + log.wal().capacity_bytes());
  EXPECT_EQ(appends, log.wal().capacity_bytes() / kSectorBytes);
  for (int i = 0; i < 3; ++i) {
    log.restart(i % 2 ? sim::CrashKind::kKill : sim::CrashKind::kPower);
    EXPECT_EQ(log.report().appends, appends);
    EXPECT_FALSE(log.report().damaged || log.report().torn_tail);
    fill();  // nothing fits
    log.run_for(sim::kSecond);
    EXPECT_EQ(log.wal().head_position(), start + log.wal().capacity_bytes());
  }
  log.release(start + log.wal().segment_bytes());
  fill();
  append.header = {};
  log.restart();
  EXPECT_EQ(log.report().appends, appends - log.wal().segment_bytes() / kSectorBytes);
  EXPECT_FALSE(log.report().damaged);
}

TEST(CrashMatrix, AFlippedBitBelowTheWatermarkIsNeverSilent) {
  uint64_t reported = 0;
  for (uint64_t seed = 1; seed <= seeds(80); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Matrix m(1000 + seed);
    m.work_and_publish();
    auto& model = m.log.model();
    std::vector<const Known*> retained;
    for (const Known& k : model)
      if (k.position >= m.log.wal().start_position()) retained.push_back(&k);
    if (retained.empty()) continue;
    const Known harmed = *retained[m.random.below(retained.size())];
    m.log.crash(m.random.chance(0.5) ? sim::CrashKind::kPower : sim::CrashKind::kKill);
    m.log.flip_at(harmed.position + m.random.below(sizeof(AppendHeader) + sizeof(RecordHead)));
    ASSERT_TRUE(m.log.start()) << m.log.refusal();
    // Lost and said so, or still there (the bit was padding, or a footer knew).
    const auto seen = m.log.seen_ids();
    const bool there = std::find(seen.begin(), seen.end(), harmed.id) != seen.end();
    EXPECT_NE(there, m.log.report().damaged) << "append " << harmed.id;
    reported += m.log.report().damaged;
    m.log.check({harmed.id});
    if (testing::Test::HasFailure()) return;
  }
  EXPECT_GT(reported, 10u);
}

TEST(CrashMatrix, AReadErrorIsDamageAndNeverSilent) {
  uint64_t errors = 0;
  for (uint64_t seed = 1; seed <= seeds(160); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Matrix m(3000 + seed);
    m.work_and_publish();
    m.log.crash(sim::CrashKind::kKill);
    m.log.node().disk->faults.read_error_chance = 0.7;
    if (!m.log.start()) continue;  // no anchor could be read: refused
    m.log.node().disk->faults.read_error_chance = 0;
    const bool damaged = m.log.report().damaged;
    errors += damaged;
    const uint64_t end = m.log.wal().head_position();
    std::vector<uint64_t> lost{0};  // perhaps only an append that published a watermark
    const auto seen = m.log.seen_ids();
    for (const Known& k : m.log.model())
      if (std::find(seen.begin(), seen.end(), k.id) == seen.end()) lost.push_back(k.id);
    m.log.check(m.log.report().damaged ? lost : std::vector<uint64_t>{});
    if (testing::Test::HasFailure()) return;
    m.log.restart();
    // What can be read again comes back in its place (it is part of the log); what was cut does
    // not.
    const auto again = m.log.seen_ids();
    EXPECT_TRUE(std::includes(again.begin(), again.end(), seen.begin(), seen.end()));
    EXPECT_TRUE(m.log.seen().empty() || m.log.seen().back().position < end);
    EXPECT_EQ(m.log.report().damaged, damaged);
  }
  EXPECT_GT(errors, 2u);
}

}  // namespace
}  // namespace curve::wal
