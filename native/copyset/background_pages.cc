// What goes from the store's map with a background pass, and costs no I/O: blocks that were
// discarded, and metadata pages. A large volume has very many: some go in each turn of the loop.
#include <algorithm>

#include "native/base/mutant.h"
#include "native/copyset/background.h"

namespace curve::copyset {

namespace {

constexpr uint32_t kPagesAtOnce = 64;  // in a turn: a fifth of a millisecond

}  // namespace

// More where somebody waits for the end of the pass.
uint32_t Background::in_a_turn(uint32_t usual) const { return waited_for() ? 4 * usual : usual; }

// Deleted volumes and removed replicas, which nobody reaches any more. A checkpoint has all of
// their pages or none (R5): the log behind it does not name them again. False: there are more.
bool Background::drop_pages() {
  uint32_t left = in_a_turn(kPagesAtOnce);
  if (CURVE_MUTANT("r8_removed_replica_leaks"))
    std::erase_if(dropping_, [](const Dropped& each) { return !each.volume; });
  while (!dropping_.empty() && left != 0) {
    const auto& [copyset, volume] = dropping_.back();
    const uint32_t dropped = volume ? server_.store->drop_volume(copyset, *volume, left)
                                    : server_.store->drop_copyset(copyset, left);
    if (dropped < left || CURVE_MUTANT("r5_checkpoint_amid_a_drop")) dropping_.pop_back();
    left -= std::min(left, dropped + 1);  // to look for one counts, too
  }
  return dropping_.empty();
}

// Blocks of which the overlay has zeros only. Some go with each window of the log: a pass that has
// the log before it is not kept from it, and they do not all wait for its end. False: there are
// more.
bool Background::clear_blocks() {
  for (size_t left = in_a_turn(kBlocksAtOnce); !clearing_.empty() && left != 0;
       clearing_.pop_back()) {
    const auto [copyset, chunk] = clearing_.back();
    scratch_.clear();
    copyset->overlay.frozen_blocks(chunk, scratch_);
    for (const Overlay::FrozenBlock& frozen : scratch_) {
      const OverlayBlock& block = copyset->overlay.block(frozen.id);
      if (block.data()) continue;
      ++server_.counters.background_blocks;
      server_.store->clear(copyset->id, chunk, frozen.block, block.zero, cut_applied_[copyset->id]);
      server_.settle_block(*copyset, chunk, frozen.block);
    }
    left -= std::min(left, scratch_.size());
  }
  return clearing_.empty();
}

// Those that discards have emptied go back to the pool; sync lists what exists, so it needs no
// trace of them.
void Background::forget_pages() {
  const auto goes = [this](const chunkstore::PageId& page, Index index) {
    const auto cut = cut_applied_.find(page.copyset);
    return cut != cut_applied_.end() && index <= cut->second &&
           !server_.copyset_of(page.copyset).relies_on(page.chunk, page.page);
  };
  forget_from_ = server_.store->forget_empty_pages(forget_from_, in_a_turn(kPagesAtOnce), goes);
  if (forget_from_ == 0) return release_wal();
  server_.loop.arm(&forget_, server_.loop.now_ns() + 1);
}

}  // namespace curve::copyset
