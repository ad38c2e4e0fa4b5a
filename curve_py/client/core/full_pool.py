"""Names a full pool as the cause of failed writes.

The data path knows a volume and its pool only by number, and answers a write with a bare "no
space". The operations here ask the metaservers for the names. `FullPoolWatch` is for
devices and exports, whose users get only ENOSPC: it puts the explanation into the service's log.
"""

from __future__ import annotations

import logging

from curve_py.base import clock
from curve_py.client.core.attachment import Attached
from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import CurveError, NoSpaceError, pool_full_error
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volume_map import decode
from curve_py.rules.health.space import is_full

_log = logging.getLogger(__name__)
_ASK_SECONDS = 2.0
_SUSPECT_LOOKS = 3  # the metaservers learn of a full store only with its next heartbeat
_REPEAT_SECONDS = 60.0


def pool_number(attachment: Attached) -> str:
    """Stands in for the pool's name when no metaserver answers."""
    return f"#{decode(attachment.encoded_map).pool_id}"


def names(attachment: Attached, volume_name: str) -> Operation[tuple[str, str]]:
    """The names of the volume's pool and of the volume. Does not fail."""
    try:
        volume: pb.Volume = yield _get_volume(attachment)
    except CurveError:
        return pool_number(attachment), volume_name
    return volume.pool_name, volume.name


def _get_volume(attachment: Attached) -> Rpc:
    return Rpc("GetVolume", pb.GetVolumeRequest(volume_id=attachment.volume_id), _ASK_SECONDS)


def _error_if_full(attachment: Attached) -> Operation[NoSpaceError | None]:
    """None also when no metaserver answers."""
    try:
        answer = yield Rpc("ListChunkservers", pb.ListChunkserversRequest(), _ASK_SECONDS)
        full = {each.store_id for each in answer.chunkservers if is_full(each)}
        if not full:
            return None
        volume: pb.Volume = yield _get_volume(attachment)
        pools = yield Rpc("ListPools", pb.ListPoolsRequest(), _ASK_SECONDS)
    except CurveError:
        return None
    stores = {s for pool in pools.pools if pool.id == volume.pool_id for s in pool.store_ids}
    return pool_full_error(volume.pool_name, volume.name) if stores & full else None


class FullPoolWatch:
    """Follows the count of failed requests of one volume, and logs a full pool at most once a
    minute. It asks the metaservers only after requests have failed.
    """

    def __init__(self, errors: int = 0) -> None:
        self._errors = errors
        self._looks_left = 0
        self._quiet_until = 0.0
        self._found: NoSpaceError | None = None

    def look(self, attachment: Attached, errors: int) -> Operation[None]:
        """Call it every few seconds with the present count."""
        if errors != self._errors:
            self._errors, self._looks_left = errors, _SUSPECT_LOOKS
        if not self._looks_left or clock.monotonic() < self._quiet_until:
            return
        self._looks_left -= 1
        if found := (yield from _error_if_full(attachment)):
            self._found, self._looks_left = found, 0
            self._quiet_until = clock.monotonic() + _REPEAT_SECONDS
            _report("writes fail because the pool is full", found)

    def last_look(self, attachment: Attached, errors: int) -> Operation[None]:
        """When the device or export ends. Its user's cache may have held the refused writes."""
        if self._found is None:
            yield from self.look(attachment, errors)
        if self._found is not None:
            _report("the volume is detached, and may lack writes that were refused", self._found)


def _report(what: str, error: NoSpaceError) -> None:
    _log.error(what, extra={"error": error.message, "remedy": error.remedy})
