// NearTable is what a sole writer must remember about one copyset to judge a follower's data (R23):
// its changes in flight, the log indexes of those that have ended, and the leader's grant. Blocks
// share slots, which can only send more reads to the leader.
//
// Invariant: while needed() returns an index, no entry behind it has changed that range.
// Plain data; one thread.
#pragma once

#include <algorithm>
#include <array>
#include <optional>

#include "native/base/mutant.h"
#include "native/base/placement.h"
#include "native/wire/frame.h"

namespace curve::client {

class NearTable {
 public:
  void change_begun(const base::ChunkRange& range) {
    for_slots(range, [](Slot& slot) { ++slot.changes; });
  }

  // A change that failed may still have taken effect, at an index that nobody has named.
  void change_ended(const base::ChunkRange& range, Term term, std::optional<Index> index) {
    enter(term);
    if (!index && !CURVE_MUTANT("r23_failed_write_keeps_the_grant")) give_up_grant();
    for_slots(range, [&](Slot& slot) {
      --slot.changes;
      if (!CURVE_MUTANT("r23_write_leaves_no_index"))
        slot.index = std::max(slot.index, index.value_or(0));
    });
  }

  // Returns the number of a request for a grant, if one is due now. A grant would expire unused
  // between rare reads.
  std::optional<uint16_t> ask_for_grant(uint64_t now_ns) {
    const bool is_rare = now_ns > std::exchange(read_ns_, now_ns) + wire::kGrantNs;
    if (is_rare || now_ns < asked_ns_ + wire::kGrantNs / 3) return std::nullopt;
    asked_ns_ = now_ns;
    return ++serial_;
  }

  // Another attachment can write only while this one has no grant. After a gap, a follower
  // therefore needs everything that the leader had.
  void granted(uint16_t serial, Term term, Index index, uint64_t now_ns) {
    if (serial != serial_ || term < term_) return;
    enter(term);
    if (CURVE_MUTANT("r23_lapse_keeps_the_floor") ? until_ns_ == 0 : now_ns >= until_ns_)
      floor_ = index;
    until_ns_ = (CURVE_MUTANT("r23_grant_from_arrival") ? now_ns : asked_ns_) + wire::kGrantNs;
  }

  // The index that a follower in `term` must have applied, or nothing if only the leader will do.
  std::optional<Index> needed(const base::ChunkRange& range, Term term, uint64_t now_ns) {
    if (term != term_ && !CURVE_MUTANT("r23_index_of_another_term")) return std::nullopt;
    if (CURVE_MUTANT("r23_grant_never_expires") ? until_ns_ == 0 : now_ns >= until_ns_)
      return std::nullopt;
    Slot all{.index = floor_};
    for_slots(range, [&](const Slot& slot) {
      all = {std::max(all.index, slot.index), all.changes | slot.changes};
    });
    if (all.changes != 0 && !CURVE_MUTANT("r23_read_beside_a_write")) return std::nullopt;
    return all.index;
  }

 private:
  static constexpr uint32_t kSlots = 1024;
  struct Slot {
    Index index = 0;
    uint32_t changes = 0;
  };

  void for_slots(const base::ChunkRange& range, auto visit) {
    const uint64_t first = mix64(range.chunk);
    const uint32_t last = (range.offset_bytes + range.bytes - 1) / kBlockBytes;
    for (uint32_t block = range.offset_bytes / kBlockBytes; block <= last; ++block)
      visit(slots_[(first + block) % kSlots]);
  }

  // After a forced reconfiguration, the log may continue from a lower index.
  void enter(Term term) {
    if (term <= term_) return;
    term_ = term;
    for (Slot& slot : slots_) slot.index = 0;
    until_ns_ = 0;
  }

  void give_up_grant() {
    until_ns_ = 0;
    ++serial_;  // and the one that is on its way
  }

  std::array<Slot, kSlots> slots_{};
  Term term_ = 0;
  Index floor_ = 0;
  uint64_t until_ns_ = 0, asked_ns_ = 0, read_ns_ = 0;
  uint16_t serial_ = 0;
};

}  // namespace curve::client
