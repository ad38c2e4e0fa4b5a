"""The operations that check whether a volume's replicas are reachable and equal.

The metaservers pass the requests on, so the client needs no connection to the chunkservers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from curve_py.base.types import uuid_text
from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import UnavailableError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.by_name import record_from

_LOOK_SECONDS = 2.0
_STATES_DOWN = frozenset(
    {pb.CHUNKSERVER_STATE_DOWN, pb.CHUNKSERVER_STATE_GONE, pb.CHUNKSERVER_STATE_FAILED}
)


@dataclass(frozen=True, slots=True)
class ReplicaDifference:
    copyset_id: int
    store_id: str
    chunk: int
    missing: bool  # always False: see `CopysetCheck.unheard`
    blocks: int
    damaged_blocks: int


@dataclass(frozen=True, slots=True)
class CopysetCheck:
    """What the replicas of one copyset hold of a volume."""

    copyset_id: int
    chunks: int
    replicas: int
    differences: tuple[ReplicaDifference, ...]
    error: str  # not empty: why it was not compared to its end
    unheard: tuple[str, ...] = ()  # the stores whose replicas were not compared; `error` says so


def _missing(copyset: pb.Copyset) -> list[str]:
    """Addresses of chunkservers that are down, if it has no majority without them."""
    down = [r.data_address for r in copyset.replicas if r.state in _STATES_DOWN]
    is_led = bool(copyset.leader_store_id)
    return down if down and not is_led and 2 * len(down) >= len(copyset.replicas) else []


def _copysets_of(name: str) -> Operation[Sequence[pb.Copyset]]:
    """Returns the copysets that the volume depends on."""
    volume = yield Rpc("GetVolume", pb.GetVolumeRequest(name=name))
    request = pb.ListCopysetsRequest(pool_id=volume.pool_id, volume_id=volume.id)
    answer = yield Rpc("ListCopysets", request)
    return sorted(answer.copysets, key=lambda copyset: copyset.id)


def check_attachable(name: str) -> Operation[None]:
    """Raises UnavailableError if a copyset of the volume has no majority, for which an attach
    would wait a minute (R12). If no metaserver answers soon, the check passes and the attach waits.
    """
    request = pb.ListChunkserversRequest()
    try:
        answer = yield Rpc("ListChunkservers", request, _LOOK_SECONDS)
    except UnavailableError:
        return
    if not any(chunkserver.state in _STATES_DOWN for chunkserver in answer.chunkservers):
        return
    copysets = yield from _copysets_of(name)
    missing = [down for copyset in copysets if (down := _missing(copyset))]
    if missing:
        addresses = ", ".join(sorted(set().union(*missing)))
        raise UnavailableError(
            f"Volume '{name}' cannot be attached: {len(missing)} of {len(copysets)} copysets have "
            f"no majority, since these chunkservers are down: {addresses}.",
            "Start them again. If their disks are lost, see: curve copyset recover --help",
        )


def check(name: str, progress: Callable[[int, int], None]) -> Operation[tuple[CopysetCheck, ...]]:
    """Compares the replicas of one copyset after the other."""
    copysets = yield from _copysets_of(name)
    checks = []
    for copyset in copysets:
        checks.append((yield from _check_copyset(name, copyset.id)))
        progress(len(checks), len(copysets))
    return tuple(checks)


def _check_copyset(name: str, copyset_id: int) -> Operation[CopysetCheck]:
    listed = yield Rpc("ListCopysets", pb.ListCopysetsRequest(copyset_id=copyset_id))
    if missing := [address for copyset in listed.copysets for address in _missing(copyset)]:
        error = f"It has no majority while these chunkservers are down: {', '.join(missing)}."
        return CopysetCheck(copyset_id, 0, 0, (), error)
    request = pb.CheckCopysetRequest(name=name, copyset_id=copyset_id)
    answer = yield Rpc("CheckCopyset", request)
    unheard = sorted({each.store_id for each in answer.differences if each.missing})
    return CopysetCheck(
        copyset_id,
        answer.chunks,
        answer.replicas,
        tuple(
            record_from(
                ReplicaDifference, each, copyset_id=copyset_id, store_id=uuid_text(each.store_id)
            )
            for each in answer.differences
            if not each.missing
        ),
        answer.error or _unheard_text(unheard, listed.copysets),
        tuple(map(uuid_text, unheard)),
    )


def _unheard_text(store_ids: Sequence[bytes], copysets: Sequence[pb.Copyset]) -> str:
    if not store_ids:
        return ""
    addresses = {r.store_id: r.data_address for copyset in copysets for r in copyset.replicas}
    places = ", ".join(addresses.get(each) or uuid_text(each) for each in store_ids)
    return (
        f"Not compared: no answer from {places}, which may be down, restarting or catching up. "
        "Check again later."
    )
