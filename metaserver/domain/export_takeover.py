"""Which gateway may attach an exported volume: the leader's choice, and the fence behind it (R12).

The commands are part of the state machine (machine.py), and the choice is a pure function.
Invariant: the fence of an exported volume admits at most one epoch, which the active gateway got
under the export's current generation. The generation changes whenever the active gateway or its
process changes, or a host loses a right. A gateway that is cut off or paused therefore cannot
write for a host that has moved to another path or was removed. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from metaserver.domain import commands as cmd
from metaserver.domain.entities import Done, Export, ExportHost, Reason, RefusedError, Result
from metaserver.domain.publications import without_attachments
from metaserver.domain.state import MetaState


class Trouble(StrEnum):
    """Why an export should get another active gateway."""

    VACANT = "no gateway is active"
    SILENT = "the active gateway misses its heartbeats"
    LEAVING = "the active gateway is stopping"
    FAILING = "the active gateway reports a failure"
    UNREACHED = "hosts are connected only to a standby gateway"


@dataclass(frozen=True, slots=True)
class Standby:
    """A gateway of the export that answers and could take it over."""

    host_count: int  # connected to it
    active_count: int  # of all its exports
    has_failed: bool  # it could not serve this export lately


def choose_active(active: str, trouble: Trouble, standbys: Mapping[str, Standby]) -> str:
    """The gateway that should be active, which may be the present one; empty for none.

    A silent gateway stays active if no other can take over, because it may still be serving.
    """
    ranked = [
        (standby.has_failed, -standby.host_count, standby.active_count, name)
        for name, standby in standbys.items()
        if not (standby.has_failed and trouble in (Trouble.FAILING, Trouble.UNREACHED))
        and (standby.host_count or trouble is not Trouble.UNREACHED)
    ]
    if ranked:
        return min(ranked)[-1]
    return "" if trouble is Trouble.LEAVING else active


def activate_gateway(state: MetaState, command: cmd.ActivateGateway) -> Result:
    export = state.exports.get(command.volume_id)
    if export is None or export.generation != command.generation:
        return Done(changed=False)
    if command.gateway and command.gateway not in export.gateways:
        return Done(changed=False)
    moved = bool(export.active) and command.gateway not in ("", export.active)
    store(state, replace(export, active=command.gateway, failovers=export.failovers + moved))
    return Done(changed=True)


def check_gateway_attach(state: MetaState, volume_id: int, command: cmd.AttachVolume) -> None:
    export = state.exports.get(volume_id)
    asked = command.gateway, command.gateway_generation
    if export is None or asked != (export.active, export.generation):
        raise RefusedError(
            Reason.FENCED,
            f"Gateway {command.gateway} is not active for volume "
            f"'{state.volumes[volume_id].name}' in generation {command.gateway_generation}.",
        )


def store(state: MetaState, export: Export, *, has_restarted: bool = False) -> None:
    """Stores the export as its next version, and fences where the invariant requires it."""
    before, version = state.exports.get(export.volume_id), state.next_version()
    if (
        before is None
        or has_restarted
        or before.active != export.active
        or _narrows(before, export)
    ):
        export = replace(export, generation=version)
        _fence(state, export.volume_id)
    state.put_export(replace(export, version=version))


def end(state: MetaState, volume_id: int) -> None:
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
    return has_same_keys and (old.read_only or not new.read_only)
