"""Which sizes a volume may have. An *exact size* is a multiple of 512 bytes, but not of 4096.

Invariants: a volume with an exact size has sectors of 512 bytes, exists only in a log of version
11, and has no attachment of a client before version 0.4.0, which would reject its map. Pure.
"""

from __future__ import annotations

from typing import Protocol

from curve_py.base.types import SMALL_SECTOR_BYTES
from curve_py.parsing.sizes import is_exact_size, round_to_sectors
from metaserver.domain.limits import check_size, possible_size
from metaserver.domain.log_version import LOG_0_4
from metaserver.domain.results import refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.features.volumes.records import Volume


class SizeRequest(Protocol):
    size_bytes: int
    exact_size_bytes: int


def fitting_size(state: MetaState, size_bytes: int, sector_bytes: int) -> int:
    """The size itself if such a volume may have it, and otherwise the next multiple of 4096."""
    is_allowed = sector_bytes == SMALL_SECTOR_BYTES and state.log_version >= LOG_0_4
    return size_bytes if is_allowed and is_exact_size(size_bytes) else round_to_sectors(size_bytes)


def asked_size(state: MetaState, request: SizeRequest, sector_bytes: int) -> int:
    if round_to_sectors(request.exact_size_bytes) != request.size_bytes:
        return request.size_bytes
    return fitting_size(state, request.exact_size_bytes, sector_bytes)


def refuse_unfit_size(state: MetaState, size_bytes: int, sector_bytes: int) -> None:
    """Raises RefusedError."""
    if fitting_size(state, size_bytes, sector_bytes) == size_bytes:
        size_bytes = round_to_sectors(size_bytes)
    refuse_invalid(check_size(size_bytes), possible_size(size_bytes))


def older_holder(volume: Volume) -> str:
    """The holder of an attachment that rules an exact size out; empty if there is none."""
    return next((each.holder for each in volume.attachments if not each.knows_exact_size), "")
