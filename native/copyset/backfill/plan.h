// BackfillPlan compares the leader's list of pages with the pages of this replica, and says which
// blocks one pass of a backfill must fetch and which it must remove (R10). It changes nothing on
// the store.
#pragma once

#include <deque>
#include <map>
#include <span>

#include "native/copyset/backfill/messages.h"
#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

class BackfillPlan {
 public:
  struct Want {
    ChunkKey chunk;
    uint16_t block;
    bool only_changed = false;  // the block's other sectors are here already
  };
  // Blocks that are here and not on the leader.
  struct Gone {
    chunkstore::PageId page;
    uint64_t blocks;
  };

  BackfillPlan(const Store& store, const Copyset& copyset) : store_(store), copyset_(copyset) {}

  // Begins a pass. Everything through `passed` is here from the pass before; 0: there was none.
  void reset(Index passed);
  // Pages that the leader has not changed since this index need not be fetched.
  Index unchanged_since() const;

  // Takes the next part of the leader's list; an empty part ends it. False: malformed.
  bool add_pages(std::span<const std::byte> pages, uint32_t count);
  bool needs_pages() const { return pages_.empty() && !all_listed_; }
  uint32_t pages_listed() const { return listed_; }
  // Compares some more pages, until `wanted` has `enough` blocks.
  void compare_some(size_t enough);
  bool all_compared() const { return all_compared_; }
  // One wanted block or one Gone of the page is done. True: that was the last one.
  bool part_done(const chunkstore::PageId& page);

  // The target takes its work from these.
  std::deque<Want> wanted;
  std::deque<Gone> gone;

 private:
  chunkstore::PageId id_of(const SyncPage& page) const;
  bool doubts_own_pages() const;
  void compare_page(const SyncPage& page);
  void want(const chunkstore::PageId& page, uint64_t blocks, bool only_changed);
  void take_away(const chunkstore::PageId& page, uint64_t blocks);

  const Store store_;
  const Copyset& copyset_;
  Index passed_ = 0;
  std::deque<SyncPage> pages_;  // listed and not yet compared
  chunkstore::PageId last_page_;
  uint32_t listed_ = 0;
  bool all_listed_ = false, all_compared_ = false;
  std::map<chunkstore::PageId, uint32_t> parts_left_;
};

}  // namespace curve::copyset
