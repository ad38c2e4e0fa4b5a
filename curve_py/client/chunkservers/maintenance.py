"""The operations that begin and end the maintenance of chunkservers."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.base import clock
from curve_py.client.chunkservers import operations as chunkserver_operations
from curve_py.client.chunkservers.stops import request_stop
from curve_py.client.core.calls import Operation, Pause, Rpc
from curve_py.errors import ConflictError, CurveTimeoutError, InvalidError
from curve_py.parsing.durations import parse_duration
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import ChunkserverInfo, chunkserver_info, store_id_bytes

_HAND_OVER_SECONDS = 120.0
_SETTLE_SECONDS = 5.0  # a copyset looks unwell while its leadership moves
_POLL_SECONDS = 0.25


def begin(
    store_ids: Sequence[str], duration: int | str, wait: bool
) -> Operation[list[ChunkserverInfo]]:
    seconds = parse_duration(duration)
    if not seconds:  # on the wire, 0 selects the default
        raise InvalidError("A maintenance lasts at least a second.", "Write a time like 30m.")
    servers = yield from _change(store_ids, pb.SetMaintenanceRequest(seconds=seconds))
    if wait:
        yield from _check_again(servers)
        servers = yield from _await_hand_over({each.store_id for each in servers})
        yield from _check_again(servers)
    return servers


def end(store_ids: Sequence[str]) -> Operation[list[ChunkserverInfo]]:
    return (yield from _change(store_ids, pb.SetMaintenanceRequest(off=True)))


def _change(
    store_ids: Sequence[str], request: pb.SetMaintenanceRequest
) -> Operation[list[ChunkserverInfo]]:
    wanted = set(map(store_id_bytes, [store_ids] if isinstance(store_ids, str) else store_ids))
    request.store_ids.extend(sorted(wanted))
    answer = yield Rpc("SetMaintenance", request)
    return [chunkserver_info(each) for each in answer.chunkservers if each.store_id in wanted]


def _check_again(servers: Sequence[ChunkserverInfo]) -> Operation[None]:
    """Another store may have failed since the maintenance began."""
    stopping = {store_id_bytes(each.store_id) for each in servers if each.state == "up"}
    try:
        yield from request_stop(pb.STOP_NEED_IO, stopping, patience_seconds=_SETTLE_SECONDS)
    except ConflictError as error:
        raise ConflictError(
            f"The maintenance is in force, but do not stop yet. {error.message}",
            "See `curve health`, then repeat the command.",
        ) from None


def _await_hand_over(store_ids: set[str]) -> Operation[list[ChunkserverInfo]]:
    deadline = clock.monotonic() + _HAND_OVER_SECONDS
    while True:
        known = yield from chunkserver_operations.chunkservers()
        servers = [each for each in known if each.store_id in store_ids]
        if not all(each.maintenance_until_ms for each in servers):
            raise ConflictError(
                "The maintenance ended before the leadership had moved.",
                "Begin it again, for a longer time.",
            )
        # A new leader of the metaservers does not know yet what a chunkserver leads.
        leading = [each for each in servers if each.leader_count or each.state == "unknown"]
        if not leading:
            return servers
        if clock.monotonic() > deadline:
            raise CurveTimeoutError(
                f"Chunkserver {leading[0].data_address} is in maintenance, but still leads "
                f"{leading[0].leader_count} copysets after {_HAND_OVER_SECONDS:g} s.",
                "Do not stop it yet. See `curve health`, then repeat the command.",
            )
        yield Pause(_POLL_SECONDS)
