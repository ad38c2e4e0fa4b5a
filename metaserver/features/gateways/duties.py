"""The leader's part in serving exports: it registers gateways, and chooses the active ones.

Gateways poll, and the leader holds each poll until it has news for that gateway. Invariant: only
the process that is registered under a name learns that gateway's exports and their generations.
Timing decides only when a takeover begins; domain/export_fencing.py makes it safe. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import Counter
from collections.abc import Iterator
from itertools import starmap

from curve_py.base.version import release_of
from curve_py.errors import (
    ConflictError,
    ExistsError,
    NoPlacementError,
    NotFoundError,
    UnavailableError,
)
from curve_py.proto import gateway_pb2 as pb
from metaserver.domain.command import Command
from metaserver.features.gateways.commands.gateways import (
    PATHS_WANTED,
    START_ONE,
    ActivateGateway,
    AddExportPaths,
    RegisterGateway,
    RemoveGateway,
    Standby,
    choose_active,
    missing_gateways,
)
from metaserver.features.gateways.heartbeats import GatewayHeartbeats, GatewayState
from metaserver.features.gateways.records import Export, ExportHost, Gateway
from metaserver.service.metaserver import Metaserver
from metaserver.service.passes import Pace, on_change, repeat, until

_log = logging.getLogger(__name__)

_POLL_SECONDS = 0.5
_ATTACHING_POLL_SECONDS = 0.1  # so that the gateway soon reports that it has attached
_PASS_SECONDS = 0.2
_DISCONNECT_SECONDS = 1.5  # until a gateway has reported that a host has disconnected
_PRIVATE_HOSTS_VERSION = "0.7.0"


class Gateways:
    """One per process; `supervise` is a duty of the leader."""

    def __init__(self, metaserver: Metaserver, failover_seconds: float) -> None:
        self.heartbeats = GatewayHeartbeats(failover_seconds, metaserver.health.attention)
        self._meta = metaserver
        self._replicator = metaserver.replicator

    # --- Moving the active role -----------------------------------------------------------------

    async def supervise(self) -> None:
        self.heartbeats.reset()

        async def one_pass() -> Pace:
            self.heartbeats.begin_pass()
            self.heartbeats.watch_hosts(self._replicator.state.exports)
            await asyncio.gather(*starmap(self._replicator.submit, self._decide()))
            return Pace(_PASS_SECONDS) if self._replicator.state.gateways else on_change()

        await repeat(one_pass, self._replicator.watches.everything())

    def _decide(self) -> Iterator[tuple[Command[object], str]]:
        """Each command comes with its reason."""
        state, heartbeats = self._replicator.state, self.heartbeats
        up = heartbeats.up()
        available = set(up).intersection(heartbeats.available_servers())
        counts = Counter(export.active for export in state.exports.values())
        for volume_id, trouble in heartbeats.troubles(state.exports).items():
            export, failed = state.exports[volume_id], heartbeats.failed_servers(volume_id)
            standbys = {
                name: Standby(
                    len(heartbeats.report_of(export, name).connected_hosts),
                    counts[name],
                    name in failed,
                )
                for name in export.gateways
                if name in available and name != export.active
            }
            if (chosen := choose_active(export.active, trouble, standbys)) != export.active:
                about = {"volume": state.volumes[volume_id].name, "to": chosen, "why": trouble}
                _log.info("active gateway changed", extra=about)
                counts[chosen] += 1
                yield ActivateGateway(volume_id, export.generation, chosen), trouble.value
        for export in state.exports.values():
            if missing_gateways(state, export, up):
                yield AddExportPaths(export.volume_id, up), "it has too few gateways"

    # --- Requests -------------------------------------------------------------------------------

    def candidates(self) -> tuple[str, ...]:
        """The gateways for a new export. Raises CurveError if there are none, or they are not
        known yet.
        """
        up = self.heartbeats.up()
        states = set(map(self.heartbeats.state_of, self._replicator.state.gateways))
        if len(up) < PATHS_WANTED and GatewayState.UNKNOWN in states:
            raise UnavailableError("The leader is new, and has not heard all gateways yet.")
        if not up:
            raise NoPlacementError("No gateway is up.", START_ONE)
        return up

    def servable(self, hosts: tuple[ExportHost, ...]) -> tuple[ExportHost, ...]:
        """Raises ConflictError for a private host while a gateway is too old. That one would
        report the export as ready without the host's subsystem, and could take any export over.
        """
        for name in self._replicator.state.gateways if any(h.private for h in hosts) else ():
            last = self.heartbeats.servers.get(name)
            if last and release_of(last.version) < release_of(_PRIVATE_HOSTS_VERSION):
                raise ConflictError(
                    f"Gateway {name} has version {last.version:.20}, and a private host needs "
                    f"{_PRIVATE_HOSTS_VERSION} or later.",
                    "Upgrade all gateways first (docs/guides/upgrading.md).",
                )
        return hosts

    async def wait_ready(self, volume_id: int, seconds: float) -> None:
        def is_settled() -> bool:
            export = self._replicator.state.exports.get(volume_id)
            return export is None or self.heartbeats.is_ready(export)

        await until(self._replicator, is_settled, seconds)

    async def check_disconnected(
        self, export: Export, name: str, among: set[str] | None = None
    ) -> None:
        """Raises ConflictError if a host, or one `among` these, is connected to the export of the
        volume `name`.
        """
        if GatewayState.UNKNOWN in map(self.heartbeats.state_of, export.gateways):
            raise UnavailableError("The leader is new, and has not heard all gateways yet.")

        def connected() -> set[str]:
            hosts = self.heartbeats.connected_hosts(export)
            return hosts if among is None else hosts & among

        if not await until(self._replicator, lambda: not connected(), _DISCONNECT_SECONDS):
            raise ConflictError(
                f"Volume '{name}' is in use by {', '.join(sorted(connected())[:5])}.",
                "Run `nvme disconnect` there first; --force ends the export all the same.",
            )

    async def remove(self, command: RemoveGateway) -> None:
        state = await self._replicator.read_barrier()
        if command.request_id not in state.remembered:
            if command.name not in state.gateways:
                raise NotFoundError(
                    f"There is no gateway '{command.name}'.", "See: curve gateway list"
                )
            if self.heartbeats.state_of(command.name) is not GatewayState.DOWN:
                raise ConflictError(
                    f"Gateway {command.name} is running, or was a moment ago.",
                    "Stop it first, because it would register again.",
                )
        await self._meta.change(command)

    # --- Polls ----------------------------------------------------------------------------------

    async def poll(self, request: pb.GatewayHeartbeatRequest) -> list[Export]:
        """Takes a gateway's heartbeat, and returns its exports. Call it after a read barrier."""
        replicator, name = self._replicator, request.name
        known = replicator.state.gateways.get(name)
        if known is None or known.instance_id != request.instance_id:
            if request.stopped:
                return []
            await self._register(request, known)
        exports = self._exports_of(request)
        self.heartbeats.hear(request)
        versions = {report.volume_id: report.version for report in request.reports}
        if request.listening and versions == {e.volume_id: e.version for e in exports}:
            attached = {report.generation for report in request.reports}
            is_attaching = any(e.active == name and e.generation not in attached for e in exports)
            await self._hold(name, _ATTACHING_POLL_SECONDS if is_attaching else _POLL_SECONDS)
        return self._exports_of(request)

    async def _register(self, request: pb.GatewayHeartbeatRequest, known: Gateway | None) -> None:
        for other in self._replicator.state.gateways.values():
            collides = other is known or other.address == request.address
            if collides and self.heartbeats.state_of(other.name) is not GatewayState.DOWN:
                raise _taken(other)
        replaces = known.instance_id if known else b""
        await self._meta.change(
            RegisterGateway(request.name, request.address, request.instance_id, replaces)
        )
        self._replicator.watches.notify_everything()

    def _exports_of(self, request: pb.GatewayHeartbeatRequest) -> list[Export]:
        state = self._replicator.state
        gateway = state.gateways.get(request.name)
        if gateway is None:
            raise UnavailableError(f"Gateway {request.name} was removed a moment ago.")
        if gateway.instance_id != request.instance_id:
            raise _taken(gateway)
        return state.exports_on(request.name)

    async def _hold(self, name: str, seconds: float) -> None:
        changes = self._replicator.state.export_changes
        seen = changes[name]
        with (
            self._replicator.watches.everything() as changed,
            self.heartbeats.holding(changed),
            contextlib.suppress(TimeoutError),
        ):
            async with asyncio.timeout(seconds):
                while changes[name] == seen and not self.heartbeats.is_asked(name):
                    await changed.wait()
                    changed.clear()
        self._replicator.require_leader()


def _taken(gateway: Gateway) -> ExistsError:
    return ExistsError(
        f"Another process runs as gateway {gateway.name} at {gateway.address}, or did a moment "
        "ago.",
        "Give each gateway a name and an address of its own. After a crash, the name is free "
        "within gateway_failover_seconds.",
    )
