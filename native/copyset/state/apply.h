// The state machine of a copyset: what a committed log entry does to the overlay, the fences and
// the table of layers.
// Every replica applies the same entries in index order and reaches the same state (R6). Applying
// does no I/O and cannot run out of space.
#pragma once

#include <optional>
#include <span>

#include "native/copyset/state/commands.h"
#include "native/copyset/state/copyset.h"

namespace curve::copyset {

// The outcome of an entry, and what the parts outside the state machine must hear of it.
struct Applied {
  enum class Effect : uint8_t { kNone, kZeroed, kLayersDropped, kDigestWanted, kUnknown };
  Code code = Code::kOk;  // the answer for the entry's proposer
  Effect effect = Effect::kNone;
  VolumeId writer = 0;  // not 0: the entry was a write of this volume
};

// The caller advances copyset.applied.
Applied apply_entry(Copyset& copyset, const replica::Entry& entry);

// The entry's payload has moved to another place in the WAL (R7).
void follow_moved_entry(Copyset& copyset, const replica::Entry& entry);

// Applies the head to `fences` if it is that of a fence or a deletion.
void raise_fences(Fences& fences, std::span<const std::byte> head);

// The most that an entry with this head adds to the copyset's record in a checkpoint (R8).
uint64_t record_growth_bytes(const Copyset& copyset, std::span<const std::byte> head);

}  // namespace curve::copyset
