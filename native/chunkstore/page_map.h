// The map in memory: every page of the store, found by PageId and walked in order. It knows neither
// the disk nor which blocks are free: the store tells BlockSpace what changes here.
//
// A page holds entries only for the blocks that are mapped (6 bytes each), in arrays of nine sizes
// that grow with it, so that memory follows what is stored and not how it is spread. Its checksums
// belong to Checksums and ChecksumCache. docs/formats/store.md has the figures.
//
// Invariants: entry number popcount(present below the bit) belongs to the bit; a page is in the
// table and in the order if and only if it is live; numbers are places on the disk, in the page
// pool or in an extent; that of a removed page is free behind the next checkpoint that begins, for
// until then a restart brings the page back (R5), and what was promised since needs a place beside
// it (R8). Thread: the loop's. No allocation per call in steady state. The arrays are the heap's,
// which joins free ones: where pages grow side by side, nobody wants the sizes that they leave.
#pragma once

#include <bit>
#include <cstdint>
#include <cstdlib>
#include <deque>
#include <map>
#include <memory>
#include <memory_resource>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "native/chunkstore/bit_tree.h"
#include "native/chunkstore/layout.h"
#include "native/chunkstore/zeroed_array.h"

namespace curve::chunkstore {

#pragma pack(push, 2)
struct Entry {
  uint32_t physical;
  uint16_t written;
};
// A checksum that the page's slot lacks, or a part of the cells of a packed block (cells.h).
struct NewerField {
  uint32_t value;
  uint16_t position : 15;  // of the sector, in the page
  uint16_t changed : 1;    // since the last checkpoint
};
#pragma pack(pop)
static_assert(sizeof(Entry) == 6 && sizeof(NewerField) == 6);

struct CachedChecksums;

struct CopysetUse {
  uint64_t blocks = 0, volumes = 0, pages = 0;
  uint64_t saved_sectors = 0;  // that its packed blocks take less than whole ones
  uint64_t space_blocks() const { return blocks - saved_sectors / kSectorsPerBlock; }
};
struct VolumeUse {  // of a volume in a copyset
  uint64_t blocks = 0, pages = 0, saved_sectors = 0;
  CopysetUse* copyset = nullptr;

  void add_blocks(uint64_t change) {  // modulo 2^64
    blocks += change;
    copyset->blocks += change;
  }
};

struct Page {  // valid when all bytes are zero: not live
  PageId id;
  Index index;       // applied through
  uint64_t present;  // bit: the block has an entry
  uint64_t busy;     // bit: a write is in flight
  uint64_t packed;   // bit: the block's sectors are in cells
  uint64_t changed;  // bit: the block has changed since the last checkpoint
  Entry* entries;
  NewerField* newer;        // in the order of their positions
  CachedChecksums* cached;  // null: only the slot has the other checksums
  uint16_t* holes;          // a mask for each block; null if the page has no hole
  VolumeUse* use;
  uint32_t life;  // counts the lives of this number, so that a write in flight sees that its page
                  // is gone
  uint32_t next_plus_1;  // in its bucket of the table; 0: it is the last
  uint32_t logged_in;    // the oldest segment of the delta log that the page needs, if any
  uint8_t capacity;      // of entries
  bool live : 1;
  bool dirty : 1;
  bool whole : 1;     // the next checkpoint must write the page, and not a delta
  bool fetching : 1;  // its slot
  bool lost : 1;      // its entries count for nothing (lost_pages.cc)
  uint16_t newer_count;

  uint16_t holes_of(uint32_t slot) const { return holes ? holes[slot] : 0; }
  const Entry* find(uint32_t slot) const {
    const uint64_t bit = uint64_t{1} << slot;
    return present & bit ? entries + std::popcount(present & (bit - 1)) : nullptr;
  }
  Entry* find(uint32_t slot) { return const_cast<Entry*>(std::as_const(*this).find(slot)); }
};
static_assert(sizeof(Page) == 128);

class PageMap {
 public:
  static constexpr uint32_t kNone = UINT32_MAX;

  // The numbers below `pages` can be used. Those below `pages_max` can be added later.
  explicit PageMap(uint32_t pages = 0, uint32_t pages_max = 0);
  PageMap(PageMap&&) = default;
  PageMap& operator=(PageMap&&) = default;

  void add_numbers(uint32_t first, uint32_t count);
  bool are_free(uint32_t first, uint32_t count) const;
  void remove_numbers(uint32_t first, uint32_t count);  // which are free

  uint32_t find(const PageId& id) const;  // number or kNone
  // Brings what find() needs for these into the processor's cache, with all misses at once.
  void prefetch(std::span<const PageId> ids) const;
  Page& page(uint32_t number) { return pages_->all[number]; }
  const Page& page(uint32_t number) const { return pages_->all[number]; }
  uint32_t number_of(const Page& page) const {
    return static_cast<uint32_t>(&page - pages_->all.data());
  }
  static uint64_t hash_of(const PageId& id);
  // A new page with no entries at the lowest free number; kNone when the pool is full. `id` must be
  // absent.
  uint32_t create(const PageId& id);
  bool create_at(uint32_t number, const PageId& id);  // false: the number or the id is in use
  void remove(uint32_t number);                       // its entries and checksums are gone already
  void load(Page& page, uint64_t present);   // the page was empty; the caller fills its entries
  Entry& insert(Page& page, uint32_t slot);  // zeroed; absent before
  void erase(Page& page, uint32_t slot);
  void clear(Page& page);  // erases all entries
  // Counts the cells of a block that had `before` and now has `after`. 0 stands for a whole block.
  void count_cells(Page& page, uint32_t slot, int before, int after);
  void set_holes(Page& page, uint32_t slot, uint16_t holes);

  void begin_checkpoint();  // what was removed so far waits for this one
  // So many of those numbers are free now. False: there are more.
  bool checkpoint_durable(size_t pages_max);

  // In order of PageId. kNone at the end.
  uint32_t first_at_or_after(const PageId& id) const;
  uint32_t first_after(const PageId& id) const;
  uint64_t volume_blocks(CopysetId copyset, VolumeId volume) const;
  bool has_volume(CopysetId copyset, VolumeId volume) const {
    return volumes_.contains({copyset, volume});
  }
  CopysetUse copyset_use(CopysetId copyset) const;

  uint64_t blocks() const { return blocks_; }      // that have an entry
  uint32_t capacity() const { return capacity_; }  // numbers that can be used
  uint32_t live() const { return static_cast<uint32_t>(order_->size()); }
  uint32_t pending() const { return static_cast<uint32_t>(removed_.size() + covered_.size()); }
  uint32_t free() const { return capacity_ - live() - pending(); }
  uint32_t empty_pages() const { return empty_; }
  uint64_t next_empty(uint64_t from) const { return empties_.next(from); }  // or BitTree::kNone
  uint32_t numbers_end() const { return end_; }  // no live page has this number or a higher one
  uint64_t memory_bytes() const;
  const IdParity& ids() const { return ids_; }  // of the live pages

 private:
  struct Less {
    using is_transparent = void;
    const Page* pages;
    bool operator()(uint32_t a, uint32_t b) const { return pages[a].id < pages[b].id; }
    bool operator()(uint32_t a, const PageId& b) const { return pages[a].id < b; }
    bool operator()(const PageId& a, uint32_t b) const { return a < pages[b].id; }
  };
  using Order = std::pmr::set<uint32_t, Less>;
  struct Pages {
    explicit Pages(uint32_t count) : all(count) {}
    ~Pages();  // frees their arrays
    ZeroedArray<Page> all;
    uint32_t used = 0;  // numbers, ever
  };
  void start(uint32_t number, const PageId& id);
  void resize(Page& page, uint8_t capacity);
  void free_holes(Page& page);
  void set_empty(const Page& page, bool empty);

  uint32_t capacity_ = 0, end_ = 0, empty_ = 0;
  uint64_t mask_ = 0;
  std::unique_ptr<Pages> pages_;
  // The first page of each bucket, plus 1. The table never grows, since that would stop the loop.
  // It has four buckets per page of the pool, and the largest map has about four pages per bucket.
  ZeroedArray<uint32_t> table_;
  BitTree free_, empties_;  // page numbers; empties: live, without entries or holes
  // Page numbers that wait for the next checkpoint, and for the one that runs.
  std::deque<uint32_t> removed_, covered_;
  std::unique_ptr<std::pmr::unsynchronized_pool_resource> nodes_;
  std::unique_ptr<Order> order_;
  std::map<std::pair<CopysetId, VolumeId>, VolumeUse> volumes_;
  std::map<CopysetId, CopysetUse> copysets_;
  uint64_t blocks_ = 0;
  uint64_t entries_ = 0;  // capacity of all pages
  uint64_t pages_with_holes_ = 0;
  IdParity ids_{};
};

}  // namespace curve::chunkstore
