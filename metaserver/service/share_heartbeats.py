"""What the leader has heard from share servers, and from the agents that follow shares.

None of it is replicated: a new leader starts empty. Invariant: silence counts only while the leader
was listening, so that neither an election nor a stall of the leader makes a node look dead.
Thread: the asyncio loop.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from curve_py.proto import share_pb2 as pb
from metaserver.domain.entities import Share, ShareStep, Volume, freeing

_FORGET_SECONDS = 600.0
# A server that could not serve a share does not get it back from another such server for this long.
_FAILED_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class ServerHeartbeat:
    heard_at: float  # monotonic seconds
    address: str
    version: str
    leaving: bool
    reports: Mapping[int, pb.ShareReport]  # by volume, as is the next
    known_versions: Mapping[int, int]


@dataclass(frozen=True, slots=True)
class _Follower:
    heard_at: float
    generations: Mapping[int, int]  # of the routes that are in force on the node, by volume


class ShareHeartbeats:
    def __init__(
        self, failover_seconds: float, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self.failover_seconds = failover_seconds
        self.servers: dict[str, ServerHeartbeat] = {}
        self._clock = clock
        self._followers: dict[str, _Follower] = {}
        self._failed_at: dict[int, dict[str, float]] = {}  # by volume and server
        self._listening_since = clock()

    def reset(self) -> None:
        """At the start of a leadership."""
        self.servers, self._followers, self._failed_at = {}, {}, {}
        self.listen_anew()

    def listen_anew(self) -> None:
        """After a stall of the leader: all silence so far is forgiven."""
        self._listening_since = self._clock()

    def forget_old(self) -> None:
        oldest = self._clock() - _FORGET_SECONDS
        self.servers = {n: each for n, each in self.servers.items() if each.heard_at > oldest}
        self._followers = {n: each for n, each in self._followers.items() if each.heard_at > oldest}
        self._failed_at = {i: at for i, at in self._failed_at.items() if max(at.values()) > oldest}

    def hear_server(self, request: pb.ShareHeartbeatRequest) -> None:
        now = self._clock()
        self.servers[request.node_id] = ServerHeartbeat(
            now,
            request.address,
            request.version,
            request.leaving,
            {report.volume_id: report for report in request.reports},
            dict(request.known_versions),
        )
        for report in request.reports:
            if report.failure:
                self._failed_at.setdefault(report.volume_id, {})[request.node_id] = now

    def hear_follower(self, request: pb.FollowSharesRequest) -> None:
        generations = {route.volume_id: route.generation for route in request.applied}
        self._followers[request.node_id] = _Follower(self._clock(), generations)

    # --- Questions ------------------------------------------------------------------------------

    def age_seconds(self, heartbeat: ServerHeartbeat) -> float:
        return self._clock() - heartbeat.heard_at

    def is_up(self, node_id: str) -> bool:
        """Whether that share server was heard lately. It can be neither up nor silent."""
        heartbeat = self.servers.get(node_id)
        return heartbeat is not None and self.age_seconds(heartbeat) < self.failover_seconds

    def available_servers(self) -> list[str]:
        """Those that can take a share. One that may have died together with another is not."""
        return [
            node_id
            for node_id, heartbeat in self.servers.items()
            if not heartbeat.leaving and self.age_seconds(heartbeat) < self.failover_seconds / 2
        ]

    def is_server_silent(self, node_id: str) -> bool:
        return self._is_silent(self.servers.get(node_id))

    def is_agent_silent(self, node_id: str) -> bool:
        return self._is_silent(self._followers.get(node_id))

    def _is_silent(self, last: ServerHeartbeat | _Follower | None) -> bool:
        since = max(self._listening_since, last.heard_at if last else 0.0)
        return self._clock() - since >= self.failover_seconds

    def has_listened_enough(self) -> bool:
        return self._is_silent(None)

    def has_applied_route(self, node_id: str, share: Share) -> bool:
        follower = self._followers.get(node_id)
        return follower is not None and (
            follower.generations.get(share.volume_id, share.generation) >= share.generation
        )

    def failed_servers(self, volume_id: int) -> list[str]:
        oldest = self._clock() - _FAILED_SECONDS
        return [node for node, at in self._failed_at.get(volume_id, {}).items() if at > oldest]

    def report_of(self, volume_id: int, node_id: str) -> pb.ShareReport | None:
        """None if that server is not up, or does not have the share."""
        return self.servers[node_id].reports.get(volume_id) if self.is_up(node_id) else None

    def applied_version(self, share: Share) -> int:
        """The version that the running Ganesha of the share has; 0 if none is known to run."""
        report = self.report_of(share.volume_id, share.server)
        is_current = report is not None and report.serving and report.generation == share.generation
        return report.applied_version if report is not None and is_current else 0

    def problem_of(self, share: Share, volume: Volume) -> str:
        """Why the share is not being served, with the remedy; empty if it is."""
        if stray := volume.stray_attachment():
            return f"Its volume is attached by {stray.holder}. {freeing(volume, stray)}."
        if not share.server:
            if self.available_servers():
                return "It is being assigned to a share server."
            return (
                "No share server is running. Start curve-share-server on a node with an agent; on "
                "Kubernetes, check `shares.enabled` and the share server Pods."
            )
        if self.is_server_silent(share.server):
            return (
                f"Its server {share.server} does not answer, and no other share server has taken "
                "it over. Start one."
            )
        report = self.report_of(share.volume_id, share.server)
        if report is not None and report.failure:
            return f"Its server {share.server} cannot serve it: {report.failure}"
        # A new leader has no report yet, and goes by the replicated state.
        is_unheard = not self.is_up(share.server)
        if share.step is ShareStep.SERVING and (is_unheard or (report and report.serving)):
            return ""
        return f"Its server {share.server} is starting it."
