"""How far the metadata has come, in a form that chunkservers keep and show again (R19).

Metaservers that are reverted together, or a single one, have no peer that could notice it. Their
log index proves nothing, because elections raise it. Pure, any thread.
"""

from __future__ import annotations

import struct

from metaserver.domain.state import MetaState

# Big-endian, so that bytes compare like the numbers. The count of ids precedes the version, because
# a restore always raises it, and RaiseVersions never does.
_PROGRESS = struct.Struct(">QQQ")
_FOUNDED = slice(0, 8)


def position_of(state: MetaState) -> tuple[int, int]:
    """The count of ids, and the version."""
    counters = state.counters
    unused_ids = sum(ids.left for ids in state.volume_ids.values())
    return counters.next_volume_id - unused_ids + counters.next_attachment_id, counters.version


def progress_of(state: MetaState) -> bytes:
    return _PROGRESS.pack(state.cluster.created_at_ms if state.cluster else 0, *position_of(state))


def is_behind(state: MetaState, witnessed: bytes) -> bool:
    """Progress of a cluster that was founded at another time says nothing."""
    if len(witnessed) != _PROGRESS.size:
        return False
    own = progress_of(state)
    return witnessed[_FOUNDED] == own[_FOUNDED] and witnessed > own
