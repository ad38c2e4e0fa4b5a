// Admission takes a range into the leader's log, for clients and for layer jobs alike. It applies
// the backpressure of the WAL, the flush and a backfill, and it reserves space (R8).
#pragma once

#include "native/copyset/backfill/source.h"
#include "native/copyset/flush/flusher.h"

namespace curve::copyset {

class Admission {
 public:
  struct Verdict {
    bool waits = false;     // the caller asks again from the WaitQueue
    Code code = Code::kOk;  // otherwise; kBusy: there is no space now, but some may come
    uint32_t new_blocks = 0;

    bool admitted() const { return !waits && code == Code::kOk; }
    bool lacks_space() const { return !waits && (code == Code::kBusy || code == Code::kNoSpace); }
  };

  Admission(const Store& store, Reservations& reservations, const Shortage& shortage,
            Flusher& flusher, BackfillSource& backfill)
      : store_(store),
        reservations_(reservations),
        shortage_(shortage),
        flusher_(flusher),
        backfill_(backfill) {}

  // `pays_back`: see Reservations::reserve_as_leader().
  Verdict ask(const Copyset& copyset, const RangeCommand& range, bool pays_back = false) {
    Verdict verdict;
    if (CURVE_MUTANT("r8_set_aside_while_waiting"))
      (void)reservations_.reserve_as_leader(copyset, range, verdict.new_blocks);
    if (copyset.is_blocked()) return {.code = Code::kBusy};
    if (!backfill_.admits_write(copyset)) return {.waits = true};
    const uint64_t bytes = payload_bytes(range);
    const Code code = store_.replica.may_propose(*copyset.group, bytes, sizeof range);
    if (code != Code::kOk && code != Code::kBusy) return {.code = code};
    const bool wal_full =
        !store_.replica.has_room(bytes, sizeof range) || !flusher_.backpressure().admits_write();
    if (wal_full) flusher_.hurry();
    if (code == Code::kBusy || wal_full) return {.waits = true};
    const SpaceVerdict space =
        reservations_.reserve_as_leader(copyset, range, verdict.new_blocks, pays_back);
    verdict.waits = space == SpaceVerdict::kWait;
    if (space == SpaceVerdict::kFull)
      verdict.code =
          shortage_.of(copyset) == Shortage::Kind::kLasting ? Code::kNoSpace : Code::kBusy;
    return verdict;
  }

  // Must follow the ask() that admitted the range at once.
  Index append(Copyset& copyset, const RangeCommand& range, const Verdict& verdict,
               base::Buffer payload, std::span<const uint32_t> crcs, Proposal* proposal) {
    const Index index = reservations_.append(copyset, range, verdict.new_blocks, std::move(payload),
                                             crcs, proposal);
    backfill_.proposed(copyset, range, payload_bytes(range));
    return index;
  }

 private:
  const Store store_;
  Reservations& reservations_;
  const Shortage& shortage_;
  Flusher& flusher_;
  BackfillSource& backfill_;
};

}  // namespace curve::copyset
