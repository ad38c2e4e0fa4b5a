"""Stores and ends exports, so that only the active gateway can attach the volume (R12).

Invariant: the fence of an exported volume admits at most one epoch, which the active gateway got
under the export's current generation. The generation changes whenever the active gateway or its
process changes, or a host loses a right. A gateway that is cut off or paused therefore cannot
write for a host that has moved to another path or was removed.

A host that was cut off sends its queued writes to the subsystem that it knows. Invariant: the
admission of a private host, which names its subsystem, is never used again once it has ended.
Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from metaserver.domain.fencing import without_attachments
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.features.gateways.records import Export, ExportHost


def check_gateway_attach(state: MetaState, volume_id: int, gateway: str, generation: int) -> None:
    export = state.exports.get(volume_id)
    if export is None or (gateway, generation) != (export.active, export.generation):
        raise RefusedError(
            Reason.FENCED,
            f"Gateway {gateway} is not active for volume "
            f"'{state.volumes[volume_id].name}' in generation {generation}.",
        )


def store_export(state: MetaState, export: Export, *, has_restarted: bool = False) -> None:
    """Stores the export as its next version, and fences where the invariant requires it."""
    before, version = state.exports.get(export.volume_id), state.next_version()
    export = replace(export, hosts=_admitted(before, export, version), renews=0)
    if before is None or has_restarted or before.active != export.active:
        export = replace(export, generation=version)
        _fence(state, export.volume_id)
    elif _narrows(before, export):
        # The next version forgets `renews`, because it may admit the removed host again.
        renews = before.generation if state.log_version >= LOG_0_7 else 0
        export = replace(export, generation=version, renews=renews)
        _fence(state, export.volume_id)
    state.put_export(replace(export, version=version))


def _admitted(before: Export | None, after: Export, version: int) -> tuple[ExportHost, ...]:
    """The hosts of `after`. A private one keeps its admission, or else gets `version`."""
    known = {host.nqn: host.admission for host in before.hosts} if before else {}
    return tuple(
        replace(host, admission=known.get(host.nqn) or version) if host.private else host
        for host in after.hosts
    )


def readmitted(export: Export, version: int) -> Export:
    """With a new admission for each private host, for a state that may lack its removal."""
    return replace(export, hosts=_admitted(None, export, version))


def end_export(state: MetaState, volume_id: int) -> None:
    _fence(state, volume_id)
    state.drop_export(volume_id)


def _fence(state: MetaState, volume_id: int) -> None:
    volume = replace(state.volumes[volume_id], version=state.next_version())
    state.put_volume(without_attachments(volume, ()))


def _narrows(before: Export, after: Export) -> bool:
    """Whether a connection that `before` admitted may do something that `after` does not allow."""
    if before.any_host and not after.any_host:
        return True
    old, new = ({host.nqn: host for host in export.hosts} for export in (before, after))
    if before.any_host:
        old = {nqn: ExportHost(nqn) for nqn in new} | old
    return not all(nqn in new and _covers(new[nqn], host) for nqn, host in old.items())


def _covers(new: ExportHost, old: ExportHost) -> bool:
    has_same_keys = (new.key, new.controller_key) == (old.key, old.controller_key)
    has_same_subsystem = new.admission == old.admission
    return has_same_keys and has_same_subsystem and (old.read_only or not new.read_only)
