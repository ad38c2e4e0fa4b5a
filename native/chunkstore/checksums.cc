#include "native/chunkstore/checksums.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/chunkstore/cells.h"

namespace curve::chunkstore {

namespace {

uint32_t position_of(const NewerField& field) { return field.position; }

std::span<NewerField> fields_in(const Page& page, uint32_t slot) {
  const std::span all(page.newer, page.newer_count);
  const auto first = std::ranges::lower_bound(all, slot * kSectorsPerBlock, {}, position_of);
  auto end = first;
  while (end != all.end() && end->position / kSectorsPerBlock == slot) ++end;
  return {first, end};
}

// A list of this length takes one of the heap's sizes, with little to spare.
size_t bytes_for(size_t fields) {
  const size_t step = fields <= 64 ? 16 : 384;
  return fields == 0 ? 0 : (fields * sizeof(NewerField) + 7 + step) / step * step - 8;
}

uint16_t cells_of(const Page& page, uint32_t slot) {
  return page.packed >> slot & 1 ? cell_fields(page.find(slot)->written) : uint16_t{0};
}

}  // namespace

uint16_t newer_fields(const Page& page, uint32_t slot, BlockChecksums& out) {
  uint16_t mask = 0;
  for (const NewerField& field : fields_in(page, slot)) {
    out[field.position % kSectorsPerBlock] = field.value;
    mask |= 1u << field.position % kSectorsPerBlock;
  }
  return mask;
}

uint16_t changed_fields(const Page& page, uint32_t slot) {
  uint16_t mask = 0;
  for (const NewerField& field : fields_in(page, slot))
    if (field.changed) mask |= 1u << field.position % kSectorsPerBlock;
  return mask;
}

uint32_t newer_checksums(const Page& page) {
  uint32_t count = page.newer_count;
  for (uint64_t left = page.packed; left != 0; left &= left - 1)
    count -= std::popcount(cells_of(page, static_cast<uint32_t>(std::countr_zero(left))));
  return count;
}

bool must_fetch(const Page& page) {
  if (page.cached != nullptr || page.lost) return false;
  const uint32_t newer = newer_checksums(page);
  uint32_t written = 0;
  for (const Entry& entry : std::span(page.entries, std::popcount(page.present)))
    if ((written += std::popcount(entry.written)) > newer) return true;
  return false;
}

uint16_t Checksums::get(const Page& page, uint32_t slot, uint16_t mask, BlockChecksums& out) {
  if (page.cached != nullptr) out = page.cached->of(slot);
  const uint16_t newer = newer_fields(page, slot, out);
  const bool has_slot = page.cached != nullptr || CURVE_MUTANT("r25_absent_checksum_is_given_out");
  const auto absent = static_cast<uint16_t>(has_slot ? 0 : mask & ~newer);
  if (copy_) compare(page, slot, mask & ~absent, out);
  return absent;
}

void Checksums::set(Page& page, uint32_t slot, uint16_t mask, const BlockChecksums& values) {
  change(page, slot, mask, &values);
  unsaved_bytes_ += std::popcount(mask) * sizeof(NewerField);
}

void Checksums::forget(Page& page, uint32_t slot, uint16_t mask) {
  change(page, slot, mask, nullptr);
}

// Without `values`, the fields of `mask` go.
void Checksums::change(Page& page, uint32_t slot, uint16_t mask, const BlockChecksums* values) {
  const std::span<NewerField> old = fields_in(page, slot);
  std::array<NewerField, kSectorsPerBlock> fresh;
  size_t count = 0;
  auto next = old.begin();
  for (uint32_t sector = 0; sector < kSectorsPerBlock; ++sector) {
    const auto position = static_cast<uint16_t>(slot * kSectorsPerBlock + sector);
    const NewerField* before = next != old.end() && next->position == position ? &*next++ : nullptr;
    if (!(mask >> sector & 1)) {
      if (before) fresh[count++] = *before;
      continue;
    }
    if (values) fresh[count++] = {(*values)[sector], position, true};
    if (copy_) (*copy_)[map_.number_of(page)][slot][sector] = values ? (*values)[sector] : 0;
  }
  replace(page, old, std::span(fresh).first(count));
}

// `old` is a part of the page's list.
void Checksums::replace(Page& page, std::span<NewerField> old, std::span<const NewerField> fresh) {
  const auto at = static_cast<size_t>(old.data() - page.newer);
  const size_t behind = page.newer_count - at - old.size();
  const size_t count = at + fresh.size() + behind;
  const size_t had = bytes_for(page.newer_count), needs = bytes_for(count);
  const auto resize = [&] {
    page.newer = static_cast<NewerField*>(std::realloc(page.newer, needs));
    if (page.newer == nullptr) std::abort();
  };
  bytes_ += needs - had;
  page.newer_count = static_cast<uint16_t>(count);
  if (count == 0) return std::free(std::exchange(page.newer, nullptr));
  if (needs > had) resize();
  if (fresh.size() != old.size())
    std::memmove(page.newer + at + fresh.size(), page.newer + at + old.size(),
                 behind * sizeof(NewerField));
  std::ranges::copy(fresh, page.newer + at);
  if (needs < had) resize();
}

void Checksums::drop(Page& page) {
  replace(page, {page.newer, page.newer_count}, {});
  if (copy_) copy_->erase(map_.number_of(page));
}

void Checksums::load(Page& page, const PageSlot& slot,
                     std::span<const uint16_t, kBlocksPerPage> newer) {
  std::array<NewerField, kBlocksPerPage * kSectorsPerBlock> fields;
  size_t count = 0;
  for (uint32_t at = 0; at < kBlocksPerPage; ++at) {
    uint16_t mask = CURVE_MUTANT("r25_start_forgets_newer_fields") ? 0 : newer[at];
    mask &= slot.written[at];
    if (slot.packed >> at & 1 && slot.written[at] != 0) mask |= cell_fields(slot.written[at]);
    for (; mask != 0; mask &= mask - 1) {
      const auto sector = static_cast<uint32_t>(std::countr_zero(mask));
      fields[count++] = {slot.crcs[at][sector],
                         static_cast<uint16_t>(at * kSectorsPerBlock + sector), false};
    }
  }
  replace(page, {}, std::span(fields).first(count));
  if (copy_) (*copy_)[map_.number_of(page)] = slot.crcs;
}

void Checksums::logged(Page& page) {
  for (NewerField& field : std::span(page.newer, page.newer_count)) field.changed = false;
}

void Checksums::merge(Page& page, PageChecksums& crcs) {
  std::array<NewerField, kBlocksPerPage*(kCellsMax + 1)> cells;
  size_t count = 0;
  for (uint32_t slot = 0; slot < kBlocksPerPage; ++slot) {
    const Entry* entry = page.find(slot);
    if (page.cached != nullptr) crcs[slot] = page.cached->of(slot);
    for (auto left = static_cast<uint16_t>(entry ? ~entry->written : UINT16_MAX); left != 0;
         left &= left - 1)
      crcs[slot][std::countr_zero(left)] = 0;
  }
  for (const NewerField& field : std::span(page.newer, page.newer_count)) {
    const uint32_t slot = field.position / kSectorsPerBlock;
    const uint32_t sector = field.position % kSectorsPerBlock;
    const bool names_cells = cells_of(page, slot) >> sector & 1;
    if (names_cells) cells[count++] = field;
    if (field.changed || names_cells || !CURVE_MUTANT("r25_merge_forgets_logged_fields"))
      crcs[slot][sector] = field.value;
  }
  replace(page, {page.newer, page.newer_count}, std::span(cells).first(count));
  for (uint32_t slot = 0; copy_ && slot < kBlocksPerPage; ++slot)
    compare(page, slot, UINT16_MAX, crcs[slot]);
}

std::optional<uint32_t> Checksums::in_copy(const Page& page, uint32_t slot, uint32_t sector) const {
  if (!copy_) return std::nullopt;
  const auto found = copy_->find(map_.number_of(page));
  return found == copy_->end() ? 0 : found->second[slot][sector];
}

void Checksums::compare(const Page& page, uint32_t slot, uint16_t mask,
                        const BlockChecksums& values) {
  const BlockChecksums& wanted = (*copy_)[map_.number_of(page)][slot];
  for (; mask != 0; mask &= mask - 1) {
    const auto sector = static_cast<uint32_t>(std::countr_zero(mask));
    if (values[sector] == wanted[sector] || ++differences_ != 1) continue;
    base::log(base::LogLevel::kError, "checksum_differs_from_copy",
              {{"copyset", page.id.copyset},
               {"volume", page.id.chunk.volume},
               {"chunk", uint64_t{page.id.chunk.chunk}},
               {"block", uint64_t{page.id.page} * kBlocksPerPage + slot},
               {"sector", uint64_t{sector}}});
  }
}

}  // namespace curve::chunkstore
