"""The registered gateways, which of them an export has, and which one is active.

Invariants: a name belongs to one process at a time; every path of an export names a registered
gateway and has a slot of its own; the active gateway is one of the paths.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from curve_py.base.chart import by_place
from curve_py.parsing.addresses import is_loopback
from curve_py.records.nvme import SLOTS
from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text
from metaserver.domain.export_fencing import store_export
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING, VOLUME_ID
from metaserver.features.gateways.records import Export, ExportPath, Gateway

GATEWAYS_MAX = 64
EXPORTS_MAX = 256  # of one gateway, active and standby together
PATHS_MAX = 4
PATHS_WANTED = 2  # of an export whose gateways were not named
START_ONE = by_place(
    "Start a stopped gateway, or run `curve join --gateway` on a host.",
    "Check the chart's value gateways.enabled, and the gateways' Pods.",
)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RegisterGateway(Command[Done]):
    """Gives the name to a new process, and fences the attachments of the previous one (R12)."""

    name: str
    address: str
    instance_id: bytes
    replaces: bytes  # changes nothing unless this process has the name; empty: none has
    request_id: bytes = b""


def _registered(_: MetaState, command: RegisterGateway) -> Text:
    return Text("gateway.register", command.name, command.address)


@handles(RegisterGateway, NOTHING, fates.REPORTED, _registered, asked=True)
def register_gateway(state: MetaState, command: RegisterGateway) -> Done:
    known = state.gateways.get(command.name)
    if (known.instance_id if known else b"") != command.replaces:
        return Done(changed=False)
    if known is None and len(state.gateways) >= GATEWAYS_MAX:
        raise RefusedError(
            Reason.FULL,
            f"A cluster has at most {GATEWAYS_MAX} gateways.",
            "Remove those that are gone with `curve gateway remove NAME`.",
        )
    state.gateways[command.name] = Gateway(command.name, command.address, command.instance_id)
    state.next_version()
    for export in state.exports_on(command.name):  # their other gateways learn the address
        store_export(state, export, has_restarted=export.active == command.name)
    return Done(changed=True)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RemoveGateway(Command[Done]):
    request_id: bytes
    name: str


@handles(RemoveGateway, NOTHING, fates.EXPORTS, lambda _, c: Text("gateway.remove", c.name))
def remove_gateway(state: MetaState, command: RemoveGateway) -> Done:
    if command.name not in state.gateways:
        return Done(changed=False)
    for export in state.exports_on(command.name):
        kept = [name for name in export.gateways if name != command.name]
        store_export(state, replace(_with_paths(export, kept), pinned=export.pinned and bool(kept)))
    del state.gateways[command.name]
    state.next_version()
    return Done(changed=True)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class AddExportPaths(Command[Done]):
    """Gives an export that has too few gateways the least loaded of `up`."""

    volume_id: int
    up: tuple[str, ...]
    request_id: bytes = b""


@handles(AddExportPaths, VOLUME_ID, fates.REPORTED, QUIET)
def add_paths(state: MetaState, command: AddExportPaths) -> Done:
    export = state.exports.get(command.volume_id)
    if export is None or not (added := missing_gateways(state, export, command.up)):
        return Done(changed=False)
    store_export(state, _with_paths(export, [*export.gateways, *added]))
    return Done(changed=True)


def missing_gateways(state: MetaState, export: Export, up: Iterable[str]) -> list[str]:
    """The least loaded of the gateways `up` that bring the export to the paths that it wants."""
    if export.pinned or len(export.paths) >= PATHS_WANTED:
        return []
    loads = sorted(
        (state.export_count(name), name)
        for name in _reachable(state, up)
        if name not in export.gateways
    )
    return [name for count, name in loads if count < EXPORTS_MAX][
        : PATHS_WANTED - len(export.paths)
    ]


def _reachable(state: MetaState, up: Iterable[str]) -> list[str]:
    """A gateway on a loopback address, as on a SmartNIC, serves only its own machine. It must be
    named, unless the cluster has no other kind.
    """
    remote = {name for name, each in state.gateways.items() if not is_loopback(each.address)}
    return [name for name in up if name in (remote or state.gateways)]


def placed(state: MetaState, export: Export, up: Sequence[str]) -> Export:
    """The new export on the least loaded of the gateways `up`. Raises RefusedError."""
    if not _reachable(state, up):
        raise RefusedError(
            Reason.NO_PLACEMENT, "No gateway is up that other machines can reach.", START_ONE
        )
    names = missing_gateways(state, export, up)
    if not names:
        raise RefusedError(
            Reason.FULL,
            f"Each gateway that is up has {EXPORTS_MAX} exports, as many as it may.",
            "Start more gateways.",
        )
    return replace(_with_paths(export, names), active=min(names, key=state.active_count))


def pinned(state: MetaState, export: Export, names: Sequence[str]) -> Export:
    """The export on exactly these gateways. Raises RefusedError."""
    if len(names) > PATHS_MAX:
        raise RefusedError(
            Reason.INVALID, f"An export has at most {PATHS_MAX} gateways.", "Name fewer."
        )
    for name in names:
        if name not in state.gateways:
            raise RefusedError(
                Reason.NOT_FOUND, f"There is no gateway '{name}'.", "See: curve gateway list"
            )
        if name not in export.gateways and state.export_count(name) >= EXPORTS_MAX:
            raise RefusedError(
                Reason.FULL,
                f"Gateway {name} has {EXPORTS_MAX} exports, as many as it may.",
                "Name another gateway.",
            )
    return replace(_with_paths(export, names), pinned=True)


def _with_paths(export: Export, names: Sequence[str]) -> Export:
    """Slots rotate, because a host may still have a controller on a gateway that was taken out."""
    slots, slot = {path.gateway: path.slot for path in export.paths}, export.next_slot
    for name in names:
        while name not in slots:
            if slot not in slots.values():
                slots[name] = slot
            slot = (slot + 1) % SLOTS
    return replace(
        export,
        paths=tuple(ExportPath(name, slots[name]) for name in sorted(set(names))),
        next_slot=slot,
        active=export.active if export.active in names else "",
    )


# --- Failover -------------------------------------------------------------------------------------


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


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ActivateGateway(Command[Done]):
    """Fences the active gateway (R12). Changes nothing unless the export has this generation."""

    volume_id: int
    generation: int
    gateway: str  # empty: none
    request_id: bytes = b""


@handles(
    ActivateGateway,
    VOLUME_ID,
    fates.REPORTED,
    "export.activate",
    lambda c: f"on {c.gateway or 'no gateway'}",
)
def activate_gateway(state: MetaState, command: ActivateGateway) -> Done:
    export = state.exports.get(command.volume_id)
    if export is None or export.generation != command.generation:
        return Done(changed=False)
    if command.gateway and command.gateway not in export.gateways:
        return Done(changed=False)
    failovers = export.failovers
    if export.active and command.gateway not in ("", export.active):
        failovers += 1
    store_export(state, replace(export, active=command.gateway, failovers=failovers))
    return Done(changed=True)
