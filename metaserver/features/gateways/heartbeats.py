"""What the leader has heard from the gateways, and what that says about each export.

None of it is replicated. It holds only heartbeats of the process that is registered under a
gateway's name. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.proto import gateway_pb2 as pb
from metaserver.features.gateways.commands.gateways import Trouble
from metaserver.features.gateways.records import Export
from metaserver.features.volumes.records import Volume
from metaserver.service.server_heartbeats import Heartbeat, ServerHeartbeats

_NO_REPORT = pb.ExportReport()
# A host may have been disconnected on purpose during the outage, so it is not missed for ever.
LOST_SECONDS = 3600.0


class GatewayState(StrEnum):
    UNKNOWN = "unknown"
    STARTING = "starting"
    UP = "up"
    STOPPING = "stopping"
    DOWN = "down"


@dataclass(frozen=True, slots=True)
class GatewayHeartbeat(Heartbeat):
    instance_id: bytes
    number: int
    listening: bool
    stopped: bool
    reports: Mapping[int, pb.ExportReport]  # by volume


class GatewayHeartbeats(ServerHeartbeats[GatewayHeartbeat]):
    def reset(self) -> None:
        super().reset()
        self._unreached_since: dict[int, float] = {}  # by generation, which no two exports share
        self._last_running: dict[str, GatewayHeartbeat] = {}  # by gateway, until it goes down
        self._lost_until: dict[int, dict[str, float]] = {}  # by volume and host

    def hear(self, request: pb.GatewayHeartbeatRequest) -> None:
        last = self.servers.get(request.name)
        if last and last.instance_id == request.instance_id and last.number > request.number:
            return
        self.servers[request.name] = GatewayHeartbeat(
            clock.monotonic(),
            request.version,
            request.leaving or request.stopped,
            request.instance_id,
            request.number,
            request.listening,
            request.stopped,
            {report.volume_id: report for report in request.reports},
        )
        for report in request.reports:
            if report.failure:
                self._note_failure(report.volume_id, request.name)

    def state_of(self, name: str) -> GatewayState:
        last = self.servers.get(name)
        if self.is_server_silent(name) or (last and last.stopped):
            return GatewayState.DOWN
        if last is None or not self.is_up(name):
            return GatewayState.UNKNOWN
        if last.leaving:
            return GatewayState.STOPPING
        return GatewayState.UP if last.listening else GatewayState.STARTING

    def up(self) -> tuple[str, ...]:
        return tuple(sorted(n for n in self.servers if self.state_of(n) is GatewayState.UP))

    def report_of(self, export: Export, name: str) -> pb.ExportReport:
        """An empty one if that gateway is not up, or does not have the export."""
        reports = self.servers[name].reports if self.is_up(name) else {}
        return reports.get(export.volume_id, _NO_REPORT)

    def connected_hosts(self, export: Export) -> set[str]:
        return {h for name in export.gateways for h in self.report_of(export, name).connected_hosts}

    def watch_hosts(self, exports: Mapping[int, Export]) -> None:
        """Notes the hosts that lose their last path because a gateway goes down. A host that leaves
        a running gateway may do so on purpose, and is not noted. Call it in every pass.
        """
        now, earlier = clock.monotonic(), self._last_running
        self._last_running = {
            name: last
            for name, last in self.servers.items()
            if self.state_of(name) is not GatewayState.DOWN
        }
        for name, last in earlier.items():
            running = self._last_running.get(name)
            if running is None or running.instance_id != last.instance_id:
                for volume_id, report in last.reports.items():
                    hosts = dict.fromkeys(report.connected_hosts, now + LOST_SECONDS)
                    self._lost_until.setdefault(volume_id, {}).update(hosts)
        noted, self._lost_until = self._lost_until, {}
        for volume_id in noted.keys() & exports.keys():
            export, hosts = exports[volume_id], noted[volume_id]
            if GatewayState.DOWN in map(self.state_of, export.gateways):
                hosts = dict.fromkeys(hosts, now + LOST_SECONDS)
            missing = hosts.keys() - self.connected_hosts(export)
            if not export.any_host:
                missing &= {host.nqn for host in export.hosts}
            if lost := {nqn: hosts[nqn] for nqn in missing if hosts[nqn] > now}:
                self._lost_until[volume_id] = lost

    def lost_hosts(self, export: Export) -> list[str]:
        noted = self._lost_until.get(export.volume_id)
        return sorted(noted.keys() - self.connected_hosts(export)) if noted else []

    def troubles(self, exports: Mapping[int, Export]) -> dict[int, Trouble]:
        """The exports that should get another active gateway, by volume. Call it in every pass."""
        now, earlier = clock.monotonic(), self._unreached_since
        self._unreached_since = {}
        found = {}
        for volume_id, export in exports.items():
            last, report = self.servers.get(export.active), self.report_of(export, export.active)
            if not export.active:
                found[volume_id] = Trouble.VACANT
            elif last and last.leaving:
                found[volume_id] = Trouble.LEAVING
            elif self.is_server_silent(export.active):
                found[volume_id] = Trouble.SILENT
            elif report.failure:
                found[volume_id] = Trouble.FAILING
            elif not report.connected_hosts and self.connected_hosts(export):
                since = earlier.get(export.generation, now)
                self._unreached_since[export.generation] = since
                if self._listening.silent_seconds(since) >= self.failover_seconds:
                    found[volume_id] = Trouble.UNREACHED
        return found

    def path_state(self, export: Export, name: str) -> pb.PathState:
        state, report = self.state_of(name), self.report_of(export, name)
        if state is GatewayState.UNKNOWN:
            return pb.PATH_STATE_UNSPECIFIED
        if state is GatewayState.DOWN:
            return pb.PATH_STATE_DOWN
        if report.failure:
            return pb.PATH_STATE_FAILED
        if state is GatewayState.STARTING or report.version != export.version:
            return pb.PATH_STATE_STARTING
        if name != export.active:
            return pb.PATH_STATE_STANDBY
        is_attached = report.generation == export.generation
        return pb.PATH_STATE_ACTIVE if is_attached else pb.PATH_STATE_STARTING

    def is_ready(self, export: Export) -> bool:
        states = {self.path_state(export, name) for name in export.gateways}
        unsettled = {pb.PATH_STATE_STARTING, pb.PATH_STATE_UNSPECIFIED}
        return pb.PATH_STATE_ACTIVE in states and not states & unsettled

    def problem_of(self, export: Export, volume: Volume) -> str:
        """Why no gateway serves the export's I/O, with the remedy; empty if one does."""
        if not export.paths:
            return "All its gateways were removed. Start a gateway."
        if all(self.state_of(name) is GatewayState.DOWN for name in export.gateways):
            return (
                f"None of its gateways is up. Start {' or '.join(export.gateways)}, "
                + command_text("or choose others with `curve gateway move {}`.", volume.name)
            )
        state, report = self.state_of(export.active), self.report_of(export, export.active)
        if not export.active or state is GatewayState.DOWN:
            return "It is waiting for another gateway to take over."
        if report.failure:
            return f"Gateway {export.active} cannot serve it: {report.failure}"
        if volume.fenced_seq < volume.fence_seq:
            return (
                f"Gateway {export.active} waits for every copyset to confirm its attachment. If "
                "this lasts, check the chunkservers with `curve health`."
            )
        # A new leader has no report yet, and goes by the replicated state.
        is_unheard = state is GatewayState.UNKNOWN
        if report.generation == export.generation or (is_unheard and volume.attachments):
            return ""
        return f"Gateway {export.active} is attaching the volume."
