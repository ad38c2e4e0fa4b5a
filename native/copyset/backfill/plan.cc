#include "native/copyset/backfill/plan.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"
#include "native/raft/config.h"

namespace curve::copyset {

void BackfillPlan::reset(Index passed) {
  passed_ = passed;
  wanted.clear();
  gone.clear();
  parts_left_.clear();
  pages_.clear();
  last_page_ = before_first_page(copyset_.id);
  listed_ = 0;
  all_listed_ = all_compared_ = false;
}

bool BackfillPlan::part_done(const chunkstore::PageId& page) {
  const auto left = parts_left_.find(page);
  if (left == parts_left_.end() || --left->second != 0) return false;
  parts_left_.erase(left);
  return true;
}

// A replica with a corrupt log may lack what it says it has applied (R3), whereas a reverted
// one has that, as after a crash (R19). After a forced reconfiguration, its pages may carry indexes
// of a log that no longer exists (docs/decisions/0018).
bool BackfillPlan::doubts_own_pages() const {
  const raft::Group& raft = copyset_.raft();
  const bool is_new = copyset_.applied == 0 && !raft::is_voter(raft.config(), store_.id);
  const bool written_off =
      !is_new && raft::history_may_be_lost(raft.term_at(copyset_.applied), raft.term());
  const bool is_corrupt = raft.damaged() && !store_.replica.witness().is_merely_behind(copyset_.id);
  return is_corrupt || (written_off && !CURVE_MUTANT("r10_pages_outlive_a_write_off"));
}

// What an earlier pass of this attempt has fetched is never in doubt.
Index BackfillPlan::unchanged_since() const {
  return std::max(passed_, doubts_own_pages() ? 0 : copyset_.applied);
}

bool BackfillPlan::add_pages(std::span<const std::byte> pages, uint32_t count) {
  // The comparison relies on the order of the list.
  chunkstore::PageId before = pages_.empty() ? last_page_ : id_of(pages_.back());
  for (uint32_t i = 0; i < count; ++i) {
    SyncPage page;
    std::memcpy(&page, pages.data() + i * sizeof(SyncPage), sizeof page);
    const chunkstore::PageId id = id_of(page);
    if (page.page >= chunkstore::kPagesPerChunk || !(before < id)) return false;
    pages_.push_back(page);
    before = id;
  }
  listed_ += count;
  all_listed_ = count == 0;
  return true;
}

chunkstore::PageId BackfillPlan::id_of(const SyncPage& page) const {
  return {copyset_.id, {page.volume, page.chunk}, static_cast<uint8_t>(page.page)};
}

void BackfillPlan::want(const chunkstore::PageId& page, uint64_t blocks, bool only_changed) {
  if (blocks == 0) return;
  const auto count = static_cast<uint32_t>(std::popcount(blocks));
  parts_left_[page] += count;
  for (; blocks != 0; blocks &= blocks - 1) {
    const uint32_t k = static_cast<uint32_t>(std::countr_zero(blocks));
    wanted.push_back({page.chunk, static_cast<uint16_t>(page.page * chunkstore::kBlocksPerPage + k),
                      only_changed});
  }
}

// The leader did not have these blocks when it made its list. Later writes to them come with the
// log.
void BackfillPlan::take_away(const chunkstore::PageId& page, uint64_t blocks) {
  if (blocks == 0 && store_.chunks.page_index(page) <= copyset_.backfill->index) return;
  ++parts_left_[page];
  gone.push_back({page, blocks});
}

void BackfillPlan::compare_some(size_t enough) {
  for (uint32_t left = kBackfillPagesPerTurn; left > 0 && wanted.size() < enough && !all_compared_;
       --left) {
    if (pages_.empty() && !all_listed_) return;
    const auto here = store_.chunks.next_page(copyset_.id, last_page_);
    chunkstore::PageId next{copyset_.id, {UINT64_MAX, UINT32_MAX}, 255};
    if (!pages_.empty()) next = id_of(pages_.front());
    if (here && *here < next) {
      take_away(*here, store_.chunks.covered_in_page(*here));
      last_page_ = *here;
    } else if (pages_.empty()) {
      all_compared_ = true;
    } else {
      compare_page(pages_.front());
      pages_.pop_front();
      last_page_ = next;
    }
  }
}

// A page stays if the leader has not changed it since this replica applied it, or since an earlier
// attempt completed it.
void BackfillPlan::compare_page(const SyncPage& page) {
  const chunkstore::PageId id = id_of(page);
  const Index here = std::max(unchanged_since(), store_.chunks.page_index(id));
  // A local index of 0 means that the page is absent, incomplete or lost (R5), so the applied index
  // says nothing about it. A listed index of 0 means that the leader has unmapped the whole page,
  // and lists it only for its overlay.
  const bool whole = passed_ != 0 || !doubts_own_pages();
  const bool known = store_.chunks.page_index(id) != 0 && whole &&
                     (page.index != 0 || CURVE_MUTANT("r10_absent_page_is_unchanged"));
  constexpr uint64_t kAll = (uint64_t{1} << chunkstore::kBlocksPerPage) - 1;
  constexpr uint32_t kInLastPage =
      kBlocksPerChunk - (chunkstore::kPagesPerChunk - 1) * chunkstore::kBlocksPerPage;
  const uint64_t possible =
      page.page + 1 == chunkstore::kPagesPerChunk ? (uint64_t{1} << kInLastPage) - 1 : kAll;
  const bool unchanged = known && page.index <= here;
  const uint64_t there = page.blocks | page.recent;
  want(id, (unchanged ? page.recent : there) & possible,
       unchanged || CURVE_MUTANT("r10_changes_fill_an_unknown_page"));
  if (!unchanged) take_away(id, store_.chunks.covered_in_page(id) & ~there);
}

}  // namespace curve::copyset
