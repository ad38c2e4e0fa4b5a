// What a filling (sync.h) has to fetch, and what to take away: the leader's list of pages against
// those that are here (R10). One loop thread.
#include <algorithm>
#include <bit>
#include <cstring>

#include "native/base/mutant.h"
#include "native/copyset/sync.h"
#include "native/raft/config.h"

namespace curve::copyset {

namespace {

constexpr size_t kWantedMax = 1 << 20;  // looked for what gives blocks back

}  // namespace

// A damaged replica may lack what it says it has applied (R3). After a write-off its pages may be
// complete through indexes of a log that is no more (decisions/0018).
bool SyncTarget::doubts_its_pages() const {
  const raft::Group& raft = copyset_.group->raft();
  const bool is_new = copyset_.applied == 0 && !raft::is_voter(raft.config(), server_.identity.id);
  const bool written_off =
      !is_new && raft::history_may_be_lost(raft.term_at(copyset_.applied), raft.term());
  return raft.damaged() || (written_off && !CURVE_MUTANT("r10_pages_outlive_a_write_off"));
}

// What a pass of this attempt has filled in is not in doubt.
Index SyncTarget::unchanged_since() const {
  return std::max(passed_, doubts_its_pages() ? 0 : copyset_.applied);
}

bool SyncTarget::on_pages(const SyncReplyBody& reply, std::span<const std::byte> rest) {
  if (!listing_ || rest.size() != reply.count * sizeof(SyncPage)) return false;
  listing_ = false;
  // plan() compares them with what is here, side by side.
  chunkstore::PageId before = pages_.empty() ? last_page_ : id_of(pages_.back());
  for (uint32_t i = 0; i < reply.count; ++i) {
    SyncPage page;
    std::memcpy(&page, rest.data() + i * sizeof(SyncPage), sizeof page);
    const chunkstore::PageId id = id_of(page);
    if (page.page >= chunkstore::kPagesPerChunk || !(before < id)) return false;
    pages_.push_back(page);
    before = id;
  }
  holds_ = std::max(holds_, reply.index);
  listed_ += reply.count;
  all_listed_ = reply.count == 0;
  pump();
  return true;
}

chunkstore::PageId SyncTarget::id_of(const SyncPage& page) const {
  return {copyset_.id, {page.volume, page.chunk}, static_cast<uint8_t>(page.page)};
}

void SyncTarget::want(const chunkstore::PageId& page, uint64_t blocks) {
  if (blocks == 0) return;
  const auto count = static_cast<uint32_t>(std::popcount(blocks));
  pages_left_[page] += count;
  pass_blocks_ += count;
  for (; blocks != 0; blocks &= blocks - 1) {
    const uint32_t k = static_cast<uint32_t>(std::countr_zero(blocks));
    wanted_.push_back(
        {page.chunk, static_cast<uint16_t>(page.page * chunkstore::kBlocksPerPage + k)});
  }
}

// Blocks that the leader had not when it made its list: whatever it has written to them behind S
// comes with the log.
void SyncTarget::take_away(const chunkstore::PageId& page, uint64_t blocks) {
  if (blocks == 0 && server_.store->page_index(page) <= index_) return;
  ++pages_left_[page];
  gone_.push_back({page, blocks});
}

// Compares the leader's list with what is here: some pages at a time, since there may be hundreds
// of thousands, and as long as there is little to ask for. Where space is short, what gives some
// back may be further on.
void SyncTarget::plan() {
  const uint64_t enough =
      waits_for_space_ ? kWantedMax : server_.options.sync_bytes_inflight_max / kBlockBytes;
  for (uint32_t left = kSyncPagesAtOnce; left > 0 && wanted_.size() < enough && !all_planned_;
       --left) {
    if (pages_.empty() && !all_listed_) return;
    const auto here = server_.store->next_page(copyset_.id, last_page_);
    chunkstore::PageId next{copyset_.id, {UINT64_MAX, UINT32_MAX}, 255};
    if (!pages_.empty()) next = id_of(pages_.front());
    if (here && *here < next) {
      take_away(*here, server_.store->mapped_in_page(*here));
      last_page_ = *here;
    } else if (pages_.empty()) {
      all_planned_ = true;
    } else {
      plan_page(pages_.front());
      pages_.pop_front();
      last_page_ = next;
    }
  }
}

// Only what changed where that is known: what both have and the leader has not changed since this
// replica applied it, or since an earlier attempt completed the page, stays.
void SyncTarget::plan_page(const SyncPage& page) {
  const chunkstore::PageId id = id_of(page);
  const Index here = std::max(unchanged_since(), server_.store->page_index(id));
  // Index 0 here: none, or one that an earlier attempt did not complete; it may have been lost
  // (R5), so that what this replica has applied says nothing of it. Index 0 there: the leader has
  // unmapped the whole page since, and lists it for what is in its overlay only.
  const bool whole = passed_ != 0 || !doubts_its_pages();
  const bool known = server_.store->page_index(id) != 0 && whole &&
                     (page.index != 0 || CURVE_MUTANT("r10_absent_page_is_unchanged"));
  constexpr uint64_t kAll = (uint64_t{1} << chunkstore::kBlocksPerPage) - 1;
  constexpr uint32_t kInLastPage =
      kBlocksPerChunk - (chunkstore::kPagesPerChunk - 1) * chunkstore::kBlocksPerPage;
  const uint64_t possible =
      page.page + 1 == chunkstore::kPagesPerChunk ? (uint64_t{1} << kInLastPage) - 1 : kAll;
  const bool unchanged = known && page.index <= here;
  const uint64_t there = page.blocks | page.recent;
  want(id, (unchanged ? page.recent : there) & possible);
  if (!unchanged) take_away(id, server_.store->mapped_in_page(id) & ~there);
}

}  // namespace curve::copyset
