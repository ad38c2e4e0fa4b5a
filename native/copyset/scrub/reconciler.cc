#include "native/copyset/scrub/reconciler.h"

#include <algorithm>
#include <vector>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/scrub/comparisons.h"
#include "native/copyset/sectors/lookup.h"

namespace curve::copyset {

namespace {

// The pause doubles with each attempt that repairs nothing, so all of them take about a minute.
constexpr uint64_t kFirstAttemptPauseNs = 500'000'000;
constexpr uint32_t kReconcileAttemptsMax = 7;
constexpr uint32_t kRestoresBeforeHandOver = 2;
constexpr uint32_t kHandOversMax = 6;
constexpr size_t kDifferencesMax = 1024;
constexpr uint64_t kFollowUpGapNs = 1'000'000, kFollowUpPollNs = 50'000'000;

void log_postponed(CopysetId copyset, const ChunkKey& chunk, const char* why) {
  base::log(base::LogLevel::kError, "difference_postponed",
            {{"copyset", copyset},
             {"volume", chunk.volume},
             {"chunk", uint64_t{chunk.chunk}},
             {"why", std::string(why)}});
}

void log_undecided(const Comparison& comparison, uint16_t block) {
  base::log(base::LogLevel::kError, "difference_not_repaired",
            {{"copyset", comparison.copyset},
             {"volume", comparison.chunk.volume},
             {"chunk", uint64_t{comparison.chunk.chunk}},
             {"block", uint64_t{block}},
             {"why", std::string("no content is held by a majority of the replicas")}});
}

}  // namespace

// The blocks of a chunk that differ, by who holds the majority's content.
struct Reconciler::Votes {
  std::vector<uint16_t> won, lost;  // by this store
  std::vector<uint16_t> undecided;  // no content has a majority
  std::map<StoreId, size_t> heirs;  // how many of the lost blocks each store could restore
  size_t decided() const { return won.size() + lost.size(); }
};

Reconciler::Reconciler(const Store& store, const Copysets& copysets, Restorer& restorer,
                       std::function<void(Copyset&, const ChunkKey&)> compare)
    : store_(store), copysets_(copysets), restorer_(restorer), compare_(std::move(compare)) {
  bind_timer<&Reconciler::tick>(timer_, this);
}

void Reconciler::stop() {
  stopped_ = true;
  if (timer_.armed()) store_.loop.disarm(&timer_);
}

Reconciler::Differences::iterator Reconciler::find(const Comparison& comparison) {
  return std::find_if(differences_.begin(), differences_.end(), [&](const Difference& each) {
    return each.copyset == comparison.copyset && each.chunk == comparison.chunk;
  });
}

Reconciler::Differences::iterator Reconciler::add(const Comparison& comparison) {
  if (differences_.size() == kDifferencesMax) {
    const Difference& oldest = differences_.front();
    log_postponed(oldest.copyset, oldest.chunk, "too many chunks differ at once");
    differences_.pop_front();
  }
  differences_.push_back({comparison.copyset, comparison.chunk, comparison.check});
  return differences_.end() - 1;
}

bool Reconciler::is_repetition(const Comparison& comparison) {
  return comparison.cause == Comparison::Cause::kFollowUp && find(comparison) != differences_.end();
}

Reconciler::Votes Reconciler::count_votes(const Comparison& comparison) const {
  Votes votes;
  const auto own = comparison.answers.find(store_.id);
  if (own == comparison.answers.end()) return votes;
  const auto agrees = [&](const auto& each) { return each.second.digests == own->second.digests; };
  if (std::all_of(comparison.answers.begin(), comparison.answers.end(), agrees)) return votes;
  const Digests wanted = Comparisons::most(comparison, store_.id);
  for (uint16_t block = 0; block < kBlocksPerChunk; ++block) {
    size_t same = 0;
    for (const auto& [store, answer] : comparison.answers)
      same += answer.digests[block] == wanted[block];
    if (same == comparison.answers.size()) continue;
    if (2 * same <= comparison.members.size() && !CURVE_MUTANT("r11_leader_wins_a_tie")) {
      votes.undecided.push_back(block);
    } else if (own->second.digests[block] == wanted[block] ||
               CURVE_MUTANT("r11_minority_restores")) {
      votes.won.push_back(block);
    } else {
      votes.lost.push_back(block);
      for (const auto& [store, answer] : comparison.answers)
        if (answer.digests[block] == wanted[block]) ++votes.heirs[store];
    }
  }
  return votes;
}

void Reconciler::compared(const Comparison& comparison, Code code) {
  using Cause = Comparison::Cause;
  if (stopped_) return;
  if (comparison.cause == Cause::kFollowUp) {
    comparing_ = false;
    arm(kFollowUpGapNs);
  }
  const Votes votes = code == Code::kOk ? count_votes(comparison) : Votes{};
  const bool complete = code == Code::kOk && comparison.answers.size() == comparison.members.size();
  auto difference = find(comparison);
  if (complete && votes.decided() == 0) {
    for (uint16_t block : votes.undecided) log_undecided(comparison, block);
    if (difference != differences_.end()) differences_.erase(difference);
    return;
  }
  if (difference == differences_.end()) {
    if (votes.decided() == 0 && votes.undecided.empty()) return;
    difference = add(comparison);
  }
  if (comparison.cause == Cause::kRequest) {
    hand_overs_.erase(comparison.copyset);
    difference->attempts = 0;
  }
  // The previous leader's scrub goes on, but can no longer compare the chunks of this copyset.
  if (comparison.cause == Cause::kNewLeader)
    sweeps_.try_emplace(comparison.copyset, before_first_page(comparison.copyset));
  if (complete && votes.decided() < difference->blocks) {
    difference->blocks = votes.decided();
    difference->attempts = 0;
  }
  if (difference->attempts == kReconcileAttemptsMax) {
    log_postponed(comparison.copyset, comparison.chunk,
                  !complete           ? "a replica does not answer"
                  : votes.won.empty() ? "no replica of the majority has taken over and repaired it"
                                      : "a block is unreadable, keeps changing or has no space");
    differences_.erase(difference);
    return;
  }
  const uint64_t due_ns = store_.now_ns() + (kFirstAttemptPauseNs << difference->attempts++);
  // Repeated volume checks must not keep putting the follow-up off.
  if (comparison.cause != Cause::kRequest || due_ns < difference->due_ns)
    difference->due_ns = due_ns;
  if (complete) repair(comparison, votes, *difference);
  arm(kFollowUpGapNs);
}

// A hand-over would abort this leader's restores, and a volume check would lose its report.
void Reconciler::repair(const Comparison& comparison, const Votes& votes,
                        const Difference& difference) {
  const bool restores_first = !votes.won.empty() && difference.attempts <= kRestoresBeforeHandOver;
  const bool checking = !difference.check.expired() || !comparison.check.expired();
  if (!votes.lost.empty() && !restores_first && !checking) hand_over(comparison, votes);
  for (uint16_t block : votes.won)
    restorer_.restore_block(comparison.copyset, comparison.chunk, block);
}

// The store that can restore the most is tried first, and each further hand-over tries the next.
void Reconciler::hand_over(const Comparison& comparison, const Votes& votes) {
  const Copyset* copyset = copysets_.find_led(comparison.copyset);
  uint32_t& used = hand_overs_[comparison.copyset];
  if (!copyset || (used >= kHandOversMax && !CURVE_MUTANT("r11_endless_hand_overs"))) return;
  std::vector<std::pair<StoreId, size_t>> heirs(votes.heirs.begin(), votes.heirs.end());
  std::stable_sort(heirs.begin(), heirs.end(),
                   [](const auto& a, const auto& b) { return a.second > b.second; });
  for (size_t i = 0; i < heirs.size(); ++i) {
    const StoreId& heir = heirs[(used + i) % heirs.size()].first;
    // A preferred leader must not take the leadership back in the middle of the repair.
    if (copyset->raft().transfer_to(heir, store_.now_ns(), /*for_long=*/true) != Code::kOk)
      continue;
    ++used;
    return base::log(base::LogLevel::kWarning, "leader_differs",
                     {{"copyset", comparison.copyset},
                      {"volume", comparison.chunk.volume},
                      {"chunk", uint64_t{comparison.chunk.chunk}},
                      {"now_leads", heir.text()}});
  }
}

void Reconciler::arm(uint64_t delay_ns) {
  if (stopped_ || (differences_.empty() && sweeps_.empty())) return;
  store_.loop.arm(&timer_, store_.now_ns() + delay_ns);
}

// One chunk is followed up at a time, which bounds the memory of the blocks being restored. A
// difference in a copyset that another store leads rests until this store leads it again.
void Reconciler::tick() {
  if (comparing_) return;
  if (!restorer_.idle()) return arm(kFollowUpPollNs);
  bool waiting = false;
  for (const Difference& each : differences_) {
    Copyset* copyset = copysets_.find_led(each.copyset);
    if (!copyset) continue;
    if (each.due_ns <= store_.now_ns() && each.check.expired())
      return follow_up(*copyset, each.chunk);
    waiting = true;
  }
  if (!sweep_next() && waiting) arm(kFollowUpPollNs);
}

// A sweep compares every chunk of a copyset. It uses the checksums in memory and reads no data.
bool Reconciler::sweep_next() {
  for (auto it = sweeps_.begin(); it != sweeps_.end(); it = sweeps_.erase(it)) {
    auto& [id, after] = *it;
    Copyset* copyset = copysets_.find_led(id);
    if (!copyset) continue;
    auto page = store_.chunks.next_page(id, after);
    while (page && page->chunk == after.chunk) page = store_.chunks.next_page(id, *page);
    if (!page) continue;
    after = *page;
    follow_up(*copyset, page->chunk);
    return true;
  }
  return false;
}

void Reconciler::follow_up(Copyset& copyset, ChunkKey chunk) {
  comparing_ = true;
  compare_(copyset, chunk);
}

}  // namespace curve::copyset
