// Lists all that a copyset knows about volumes, so that metaservers which were restored from an
// older backup can learn what has happened since. It answers from memory, one page at a time, so
// that neither the answer nor the pause of the event loop grows with the number of volumes.
#pragma once

#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

CopysetDescription describe_copyset(const Store& store, const Copyset& copyset, uint64_t from_id);

}  // namespace curve::copyset
