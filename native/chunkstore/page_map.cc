// See page_map.h.
#include "native/chunkstore/page_map.h"

#include <algorithm>
#include <cassert>
#include <cstring>

#include "native/base/mutant.h"
#include "native/base/prefetch.h"

namespace curve::chunkstore {

namespace {

// 1: a sparse map. 48 and 52: what a fully mapped chunk needs (four pages of 52, one of 48).
constexpr std::array<uint8_t, 9> kCapacities = {1, 4, 8, 16, 24, 32, 40, 48, 52};

uint8_t capacity_for(uint32_t entries) {
  return *std::lower_bound(kCapacities.begin(), kCapacities.end(), entries);
}

}  // namespace

PageMap::PageMap(uint32_t pages, uint32_t pages_max)
    : mask_(std::bit_ceil(std::max<uint64_t>(4ull * pages, 16)) - 1),
      pages_(std::make_unique<Pages>(std::max(pages, pages_max))),
      table_(mask_ + 1),
      free_(pages_->all.size()),
      empties_(pages_->all.size()),
      nodes_(std::make_unique<std::pmr::unsynchronized_pool_resource>()),
      order_(std::make_unique<Order>(Less{pages_->all.data()}, nodes_.get())) {
  add_numbers(0, pages);
}

void PageMap::add_numbers(uint32_t first, uint32_t count) {
  for (uint32_t i = 0; i < count; ++i) free_.set(first + i);
  capacity_ += count;
}

bool PageMap::are_free(uint32_t first, uint32_t count) const {
  for (uint32_t i = 0; i < count; ++i)
    if (!free_.test(first + i)) return false;
  return true;
}

void PageMap::remove_numbers(uint32_t first, uint32_t count) {
  assert(are_free(first, count));
  for (uint32_t i = 0; i < count; ++i) free_.reset(first + i);
  capacity_ -= count;
}

uint64_t PageMap::hash_of(const PageId& id) {
  return mix64(id.chunk.volume * 0x9e3779b97f4a7c15ull + (uint64_t{id.chunk.chunk} << 3 | id.page) +
               mix64(id.copyset));
}

uint32_t PageMap::find(const PageId& id) const {
  for (uint32_t link = table_[hash_of(id) & mask_]; link != 0; link = page(link - 1).next_plus_1)
    if (page(link - 1).id == id) return link - 1;
  return kNone;
}

void PageMap::prefetch(std::span<const PageId> ids) const {
  for (const PageId& id : ids) base::prefetch(table_[hash_of(id) & mask_]);
  for (const PageId& id : ids)
    if (const uint32_t link = table_[hash_of(id) & mask_]) base::prefetch(page(link - 1));
}

void PageMap::start(uint32_t number, const PageId& id) {
  Page& created = page(number);
  const uint32_t life = created.life + 1;
  created = Page{};
  created.id = id;
  created.life = life;
  created.live = true;
  ids_.toggle(number, id);
  created.use = &volumes_[{id.copyset, id.chunk.volume}];
  if (created.use->pages++ == 0) {
    created.use->copyset = &copysets_[id.copyset];
    ++created.use->copyset->volumes;
  }
  ++created.use->copyset->pages;
  set_empty(created, true);
  free_.reset(number);
  end_ = std::max(end_, number + 1);
  pages_->used = std::max(pages_->used, end_);
  created.next_plus_1 = std::exchange(table_[hash_of(id) & mask_], number + 1);
  // Pages come in ascending order when a store is opened: the end is then the right hint, and
  // otherwise a harmless one.
  order_->insert(order_->end(), number);
}

uint32_t PageMap::create(const PageId& id) {
  const uint64_t number = free_.next(0);
  if (number == BitTree::kNone) return kNone;
  start(static_cast<uint32_t>(number), id);
  return static_cast<uint32_t>(number);
}

bool PageMap::create_at(uint32_t number, const PageId& id) {
  if (page(number).live || find(id) != kNone) return false;
  start(number, id);
  return true;
}

void PageMap::remove(uint32_t number) {
  Page& gone = page(number);
  assert(gone.live && gone.present == 0 && !gone.newer && !gone.cached);
  uint32_t* link = &table_[hash_of(gone.id) & mask_];
  while (*link != number + 1) link = &page(*link - 1).next_plus_1;
  *link = gone.next_plus_1;
  order_->erase(order_->find(number));
  ids_.toggle(number, gone.id);
  --gone.use->copyset->pages;
  if (--gone.use->pages == 0) {
    if (--gone.use->copyset->volumes == 0) copysets_.erase(gone.id.copyset);
    volumes_.erase({gone.id.copyset, gone.id.chunk.volume});
  }
  resize(gone, 0);
  free_holes(gone);
  const uint32_t life = gone.life;
  gone = Page{};
  gone.life = life;
  set_empty(gone, false);
  CURVE_MUTANT("r8_removed_page_is_free") ? free_.set(number) : removed_.push_back(number);
  while (end_ > 0 && !page(end_ - 1).live) --end_;
}

void PageMap::begin_checkpoint() {
  assert(covered_.empty());
  covered_.swap(removed_);
}

bool PageMap::checkpoint_durable(size_t pages_max) {
  for (; pages_max != 0 && !covered_.empty(); --pages_max) {
    free_.set(covered_.back());
    covered_.pop_back();
  }
  return covered_.empty();
}

void PageMap::load(Page& page, uint64_t present) {
  assert(page.present == 0);
  if (present == 0) return;
  const auto count = static_cast<uint32_t>(std::popcount(present));
  resize(page, capacity_for(count));
  set_empty(page, false);
  page.present = present;
  page.use->add_blocks(count);
  blocks_ += count;
}

Entry& PageMap::insert(Page& page, uint32_t slot) {
  const uint64_t bit = uint64_t{1} << slot;
  assert(slot < kBlocksPerPage && !(page.present & bit));
  const auto count = static_cast<uint32_t>(std::popcount(page.present));
  const auto rank = static_cast<uint32_t>(std::popcount(page.present & (bit - 1)));
  if (count == page.capacity) resize(page, capacity_for(count + 1));
  std::memmove(page.entries + rank + 1, page.entries + rank, (count - rank) * sizeof(Entry));
  if (count == 0) set_empty(page, false);
  page.present |= bit;
  page.use->add_blocks(1);
  ++blocks_;
  return page.entries[rank] = Entry{};
}

void PageMap::erase(Page& page, uint32_t slot) {
  const uint64_t bit = uint64_t{1} << slot;
  assert(page.present & bit);
  if (page.present == bit) return clear(page);
  const auto count = static_cast<uint32_t>(std::popcount(page.present));
  const auto rank = static_cast<uint32_t>(std::popcount(page.present & (bit - 1)));
  std::memmove(page.entries + rank, page.entries + rank + 1, (count - rank - 1) * sizeof(Entry));
  page.present &= ~bit;
  page.use->add_blocks(-uint64_t{1});
  --blocks_;
}

void PageMap::clear(Page& page) {
  if (page.present == 0) return;
  page.use->add_blocks(-static_cast<uint64_t>(std::popcount(page.present)));
  blocks_ -= static_cast<uint64_t>(std::popcount(page.present));
  page.present = 0;
  set_empty(page, page.holes == nullptr || CURVE_MUTANT("r15_page_with_holes_is_empty"));
  resize(page, 0);
}

void PageMap::count_cells(Page& page, uint32_t slot, int before, int after) {
  const auto saved = [](int cells) {
    return cells == 0 ? 0 : kSectorsPerBlock - static_cast<uint64_t>(cells);
  };
  page.use->saved_sectors += saved(after) - saved(before);
  page.use->copyset->saved_sectors += saved(after) - saved(before);
  page.packed = (page.packed & ~(uint64_t{1} << slot)) | uint64_t{after != 0} << slot;
}

void PageMap::set_holes(Page& page, uint32_t slot, uint16_t holes) {
  if (page.holes_of(slot) == holes) return;
  if (page.holes == nullptr) {
    page.holes = static_cast<uint16_t*>(std::calloc(kBlocksPerPage, sizeof(uint16_t)));
    if (page.holes == nullptr) std::abort();
    ++pages_with_holes_;
  }
  page.holes[slot] = holes;
  if (std::all_of(page.holes, page.holes + kBlocksPerPage, [](uint16_t mask) { return mask == 0; }))
    free_holes(page);
  set_empty(page, page.present == 0 &&
                      (page.holes == nullptr || CURVE_MUTANT("r15_page_with_holes_is_empty")));
}

void PageMap::free_holes(Page& page) {
  pages_with_holes_ -= page.holes != nullptr;
  std::free(std::exchange(page.holes, nullptr));
}

void PageMap::set_empty(const Page& page, bool empty) {
  const uint64_t number = number_of(page);
  if (empties_.test(number) == empty) return;
  empty ? empties_.set(number) : empties_.reset(number);
  empty ? ++empty_ : --empty_;
}

uint32_t PageMap::first_at_or_after(const PageId& id) const {
  const auto it = order_->lower_bound(id);
  return it == order_->end() ? kNone : *it;
}

uint32_t PageMap::first_after(const PageId& id) const {
  const auto it = order_->upper_bound(id);
  return it == order_->end() ? kNone : *it;
}

uint64_t PageMap::volume_blocks(CopysetId copyset, VolumeId volume) const {
  const auto it = volumes_.find({copyset, volume});
  if (it == volumes_.end()) return 0;
  return it->second.blocks - it->second.saved_sectors / kSectorsPerBlock;
}

CopysetUse PageMap::copyset_use(CopysetId copyset) const {
  const auto it = copysets_.find(copyset);
  return it == copysets_.end() ? CopysetUse{} : it->second;
}

void PageMap::resize(Page& page, uint8_t capacity) {
  entries_ = entries_ - std::exchange(page.capacity, capacity) + capacity;
  if (capacity == 0) return std::free(std::exchange(page.entries, nullptr));
  page.entries = static_cast<Entry*>(std::realloc(page.entries, capacity * sizeof(Entry)));
  if (page.entries == nullptr) std::abort();
}

PageMap::Pages::~Pages() {
  for (const Page& page : all.first(used)) {
    std::free(page.entries);
    std::free(page.newer);
    std::free(page.holes);
  }
}

uint64_t PageMap::memory_bytes() const {
  return entries_ * sizeof(Entry) + uint64_t{end_} * sizeof(Page) + (mask_ + 1) * sizeof(uint32_t) +
         order_->size() * 48 + pages_with_holes_ * kBlocksPerPage * sizeof(uint16_t);
}

}  // namespace curve::chunkstore
