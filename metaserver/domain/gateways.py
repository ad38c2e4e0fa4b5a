"""The registered gateways, and which of them an export has.

Part of the state machine (machine.py); must not know time, randomness, the network (R16).
Invariants: a name belongs to one process at a time; every path of an export names a registered
gateway and has a slot of its own; the active gateway is one of the paths. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from curve_py.addresses import is_loopback
from curve_py.nvme import SLOTS
from metaserver.domain import commands as cmd
from metaserver.domain.entities import (
    Done,
    Export,
    ExportPath,
    Gateway,
    Reason,
    RefusedError,
    Result,
)
from metaserver.domain.export_takeover import store
from metaserver.domain.state import MetaState

GATEWAYS_MAX = 64
EXPORTS_MAX = 256  # of one gateway, active and standby together
PATHS_MAX = 4
PATHS_WANTED = 2  # of an export whose gateways were not named
START_ONE = "Start curve-gateway, or enable the gateways in the Helm chart."


def register_gateway(state: MetaState, command: cmd.RegisterGateway) -> Result:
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
        store(state, export, has_restarted=export.active == command.name)
    return Done(changed=True)


def remove_gateway(state: MetaState, command: cmd.RemoveGateway) -> Result:
    if command.name not in state.gateways:
        return Done(changed=False)
    for export in state.exports_on(command.name):
        kept = [name for name in export.gateways if name != command.name]
        store(state, replace(_with_paths(export, kept), pinned=export.pinned and bool(kept)))
    del state.gateways[command.name]
    state.next_version()
    return Done(changed=True)


def add_paths(state: MetaState, command: cmd.AddExportPaths) -> Result:
    export = state.exports.get(command.volume_id)
    if export is None or not (added := missing_gateways(state, export, command.up)):
        return Done(changed=False)
    store(state, _with_paths(export, [*export.gateways, *added]))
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
