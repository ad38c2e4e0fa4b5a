"""The serials of cuts, which also tell a restore of the metadata whether a snapshot is hidden.

The stores keep nothing else that differs between a user's snapshot and one that a move or a clone
has taken. Thread: the asyncio loop.
"""

from __future__ import annotations

from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.state import MetaState

_HIDDEN_MULTIPLE = 64


def is_hidden_serial(serial: int) -> bool:
    """Only for a serial that was given at version 14 of the log or later."""
    return serial % _HIDDEN_MULTIPLE == 0


def cut_serial(state: MetaState, *, hidden: bool = False) -> int:
    serial = state.next_version()
    while state.log_version >= LOG_0_7 and is_hidden_serial(serial) != hidden:
        serial = state.next_version()
    return serial
