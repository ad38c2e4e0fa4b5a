// Holds on a page's checksums, and the reads of its slot that they need. See ChecksumHold in
// chunkstore.h.
//
// Invariants (R25):
//  - A fetched slot counts only if it matches the name that the page has both before and after the
//    read. If the name has changed, the mismatch is no corruption.
//  - No checksum is computed to replace one of a bad slot (R11). The page is lost instead.
// Thread: the loop's.
#include <cassert>
#include <cerrno>

#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/chunkstore/store_state.h"

namespace curve::chunkstore {

using State = ChunkStore::State;

bool ChunkStore::hold_checksums(ChecksumHold* hold) {
  State& s = *state_;
  assert(!hold->held);
  hold->held = true;
  hold->result = 0;
  s.cache.pin(hold->page);
  Page* page = s.find_page(hold->page);
  if (page == nullptr || !must_fetch(*page)) return true;
  if (s.failed) {
    s.complete_later(hold, -EIO);
    return false;
  }
  SlotFetch& fetch = s.fetch_of(*page);
  fetch.for_client |= !hold->background;
  fetch.holds.push_back(hold);
  return false;
}

void ChunkStore::release_checksums(ChecksumHold* hold) {
  if (std::exchange(hold->held, false)) state_->cache.unpin(hold->page);
}

// Begins one if none runs.
SlotFetch& State::fetch_of(Page& page) {
  const uint32_t number = map.number_of(page);
  if (page.fetching) {
    SlotFetch* running = fetches.front();
    while (running->number != number || running->life != page.life) running = fetches.next(running);
    return *running;
  }
  SlotFetch* fetch = idle_fetches.pop_front();
  if (fetch == nullptr) fetch = all_fetches.emplace_back(std::make_unique<SlotFetch>()).get();
  page.fetching = true;
  fetch->state = this;
  fetch->number = number;
  fetch->life = page.life;
  fetch->attempts = 0;
  fetch->for_client = false;
  fetch->buffer = pool.take(kStructBytes);
  fetches.push_back(fetch);
  read_slot(*fetch);
  return *fetch;
}

void State::read_slot(SlotFetch& fetch) {
  fetch.name = names[fetch.number];
  fetch.iov = {fetch.buffer.data(), kStructBytes};
  fetch.op.iov = {&fetch.iov, 1};
  fetch.op.offset_bytes = extents.page_offset(fetch.number, fetch.name.slot());
  fetch.op.owner = &fetch;
  fetch.op.done = on_slot_read;
  map_read_bytes += kStructBytes;
  file.read(&fetch.op);
}

bool State::is_named(const PageName& name, const PageSlot& slot) {
  return base::crc32c(std::as_bytes(std::span(&slot, 1))) == name.crc ||
         CURVE_MUTANT("r25_fetched_slot_is_not_verified");
}

// A page that has been dropped or written since needs nothing, because the holds pin its new array.
void State::on_slot_read(io::Op* file_op) {
  auto& fetch = *static_cast<SlotFetch*>(file_op->owner);
  State& self = *fetch.state;
  Page& page = self.map.page(fetch.number);
  if (!page.live || page.life != fetch.life) return self.end_fetch(fetch, 0);
  const auto& slot = *reinterpret_cast<const PageSlot*>(fetch.buffer.data());
  const bool same = self.names[fetch.number] == fetch.name || CURVE_MUTANT("r25_old_slot_counts");
  if (same && file_op->result >= 0 && is_named(fetch.name, slot)) {
    self.cache.install(page, slot, fetch.for_client);
  } else if (must_fetch(page)) {
    if (!same || ++fetch.attempts < kSlotReadAttempts) return self.read_slot(fetch);
    self.lose_slot(fetch.number, file_op->result);
  }
  page.fetching = false;
  self.end_fetch(fetch, must_fetch(page) ? -EIO : 0);
}

bool ChunkStore::has_lost_a_slot() const { return state_->has_lost_a_slot; }

// A read error may be of the whole device, and may pass. The next start can tell that from a bad
// slot, so no page is given up for it here.
void State::lose_slot(uint32_t number, int32_t result) {
  base::log(base::LogLevel::kError, "store_page_unreadable",
            {{"path", path},
             {"offset", extents.page_offset(number, names[number].slot())},
             {"errno", int64_t{result < 0 ? -result : EILSEQ}}});
  if (result >= 0) return mark_lost(number);
  failed = has_lost_a_slot = true;
}

void State::end_fetch(SlotFetch& fetch, int32_t result) {
  fetch.unlink();
  fetch.buffer = {};
  while (ChecksumHold* hold = fetch.holds.pop_front()) {
    hold->result = result;
    hold->done(hold);
  }
  idle_fetches.push_back(&fetch);
}

bool ChunkStore::read_checksums(ChecksumsOp* op) {
  State& s = *state_;
  op->result = 0;
  const Page* page = s.find_page(op->page);
  if (page == nullptr) return true;
  if (page->lost) {
    s.complete_later(op, -EAGAIN);
    return false;
  }
  uint16_t any_absent = 0;
  for (uint32_t slot = 0; slot < kBlocksPerPage; ++slot) {
    const Entry* entry = page->find(slot);
    op->absent[slot] = entry ? s.checksums.get(*page, slot, entry->written, op->crcs[slot]) : 0;
    any_absent |= op->absent[slot];
  }
  if (any_absent == 0) return true;
  op->store = this;
  op->number = s.map.number_of(*page);
  op->life = page->life;
  op->version = s.names[op->number].version_low();
  op->hold.page = op->page;
  op->hold.background = true;
  op->hold.owner = op;
  op->hold.done = State::on_checksums_held;
  return hold_checksums(&op->hold);
}

// The cached array is the slot, whatever has been written since the call.
void State::on_checksums_held(io::Op* hold) {
  auto* op = static_cast<ChecksumsOp*>(hold->owner);
  State& self = *op->store->state_;
  const Page& page = self.map.page(op->number);
  const bool same = page.live && page.life == op->life && page.cached != nullptr &&
                    self.names[op->number].version_low() == op->version;
  op->result = hold->result < 0 ? hold->result : same ? 0 : -EAGAIN;
  for (uint32_t slot = 0; op->result == 0 && slot < kBlocksPerPage; ++slot) {
    for (uint16_t left = op->absent[slot]; left != 0; left &= left - 1)
      op->crcs[slot][std::countr_zero(left)] = page.cached->of(slot)[std::countr_zero(left)];
  }
  op->store->release_checksums(&op->hold);
  op->done(op);
}

}  // namespace curve::chunkstore
