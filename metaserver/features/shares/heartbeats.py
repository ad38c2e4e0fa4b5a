"""What the leader has heard from share servers, and from the agents that follow shares.

None of it is replicated (service/server_heartbeats.py). Thread: the asyncio loop.
"""

from __future__ import annotations

import math
from collections.abc import Container, Mapping
from dataclasses import dataclass

from curve_py.access.host_keys import host_key_name
from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.chart import by_place
from curve_py.base.command_text import command_text
from curve_py.proto import share_pb2 as pb
from metaserver.features.access.records import KeyRecord
from metaserver.features.shares.records import Share, ShareStep
from metaserver.features.shares.stranded import StrandedMounts
from metaserver.features.volumes.records import Volume, freeing
from metaserver.service.server_heartbeats import FORGET_SECONDS, Heard, Heartbeat, ServerHeartbeats

HOME_WAIT_SECONDS = 600.0  # for which a share waits for `Share.home`: enough for a reboot
_BACKOFF_SECONDS_MAX = 120.0  # Linux's TCP_RTO_MAX


@dataclass(frozen=True, slots=True)
class ServerHeartbeat(Heartbeat):
    address: str
    reports: Mapping[int, pb.ShareReport]  # by volume, as is the next
    known_versions: Mapping[int, int]
    interfaces: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class _Follower(Heard):
    generations: Mapping[int, int]  # of the routes that are in force on the node, by volume


class ShareHeartbeats(ServerHeartbeats[ServerHeartbeat]):
    def reset(self) -> None:
        super().reset()
        self._followers: dict[str, _Follower] = {}
        self._began = clock.monotonic()
        self._waits_until: dict[int, float] = {}  # by volume, as is the next
        self._stranded: dict[int, StrandedMounts] = {}
        self._served_at: dict[int, float] = {}  # also by volume, as is the next
        self._backoff_until: dict[int, float] = {}
        self._had_key: set[str] = set()  # servers that were seen with a key of `curve join`

    def forget_old(self) -> None:
        super().forget_old()
        oldest = clock.monotonic() - FORGET_SECONDS
        self._followers = {n: each for n, each in self._followers.items() if each.heard_at > oldest}

    def hear_server(self, request: pb.ShareHeartbeatRequest) -> None:
        self.servers[request.node_id] = ServerHeartbeat(
            clock.monotonic(),
            request.version,
            request.leaving,
            request.address,
            {report.volume_id: report for report in request.reports},
            dict(request.known_versions),
            tuple(request.interfaces),
        )
        for report in request.reports:
            if report.failure:
                self._note_failure(report.volume_id, request.node_id)
            elif report.serving:
                self._served_at[report.volume_id] = clock.monotonic()

    def hear_follower(self, request: pb.FollowSharesRequest) -> None:
        generations = {route.volume_id: route.generation for route in request.applied}
        self._followers[request.node_id] = _Follower(clock.monotonic(), generations)

    # --- Mounts that were made by hand ----------------------------------------------------------

    def keep_only(self, volume_ids: Container[int]) -> None:
        for table in (self._waits_until, self._stranded, self._served_at, self._backoff_until):
            for volume_id in [each for each in table if each not in volume_ids]:
                del table[volume_id]

    def begin_backoff(self, share: Share, leaderless_seconds: float) -> int:
        """For how many seconds a living client may not notice that the share is served again.

        TCP doubles its pauses, so it retries at the latest after as long again as the outage has
        lasted. Clients behind an agent need no time, because the agent resets their connections.
        """
        if not share.allowed_networks:
            return 0
        volume_id, now = share.volume_id, clock.monotonic()
        outage = now - self._served_at.get(volume_id, self._began - leaderless_seconds)
        earlier = self._backoff_until.get(volume_id, now) - now
        seconds = max(earlier, min(outage, _BACKOFF_SECONDS_MAX))
        self._backoff_until[volume_id] = now + seconds
        return math.ceil(seconds)

    def watch_mounts(self, share: Share, keys: Mapping[str, KeyRecord]) -> None:
        """Begins and ends the share's wait for its home. Call it in every pass."""
        volume_id, home = share.volume_id, share.home
        is_retired = bool(home) and self._is_retired(home, keys)
        report = self.report_of(volume_id, share.server)
        if report and self.applied_version(share) and not report.failure:
            self._waits_until.pop(volume_id, None)
            stranded = self._stranded.get(volume_id)
            if stranded and stranded.origin != share.server:
                stranded.hear(mounted_by_hand(share, report))
        elif is_retired or (share.is_mounted_by_server_address and not share.taken_by):
            # A new share has no mounts until it has been served, so it does not wait either.
            self._waits_until[volume_id] = -math.inf
        elif home and volume_id not in self._waits_until:
            last = self.servers.get(home)
            since = last.heard_at if last else self._began
            self._waits_until[volume_id] = since + HOME_WAIT_SECONDS

    def _is_retired(self, node_id: str, keys: Mapping[str, KeyRecord]) -> bool:
        """A server that is taken out of the cluster loses its key. Some never had such a key."""
        key = keys.get(host_key_name(Role.SHARE_SERVER, node_id))
        if key is None:
            return node_id in self._had_key
        self._had_key.add(node_id)
        return not key.public_keys

    def wait_seconds(self, share: Share) -> float:
        """For how much longer the share would wait for its home; 0 if it may move."""
        if not share.home:
            return 0.0
        until = self._waits_until.get(share.volume_id)
        return HOME_WAIT_SECONDS if until is None else max(0.0, until - clock.monotonic())

    def note_move(self, share: Share, server: str) -> bool:
        """Returns whether the share's assignment to `server` can leave mounts behind."""
        volume_id, origin = share.volume_id, share.taken_by
        earlier = self._stranded.get(volume_id)
        if earlier and earlier.origin == server:
            del self._stranded[volume_id]
        # A share that got its floating address during the wait still has the older mounts.
        is_exposed = share.is_mounted_by_server_address or volume_id in self._waits_until
        if not (is_exposed and origin) or server in ("", origin):
            return False
        self._stranded[volume_id] = StrandedMounts(origin, set(self.stranded_mounts(share)))
        return True

    def stranded_mounts(self, share: Share) -> list[str]:
        stranded = self._stranded.get(share.volume_id)
        return sorted(stranded.addresses) if stranded else []

    # --- Questions ------------------------------------------------------------------------------

    def is_agent_silent(self, node_id: str) -> bool:
        return self._is_silent(self._followers.get(node_id))

    def has_applied_route(self, node_id: str, share: Share) -> bool:
        follower = self._followers.get(node_id)
        return follower is not None and (
            follower.generations.get(share.volume_id, share.generation) >= share.generation
        )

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
            remedy = freeing((), volume, stray)  # Pods reach a share only through its server
            return f"Its volume is attached by {stray.holder}. {remedy}."
        if wait := self._wait_text(share, volume):
            return wait
        if not share.server:
            if self.available_servers():
                return "It is being assigned to a share server."
            return "No share server is running. " + by_place(
                "Start one, or add one with `curve join --share-server` on a host.",
                "Check the chart's value shares.enabled, and the share servers' Pods.",
            )
        if self.is_server_silent(share.server):
            return (
                f"Its server {share.server} does not answer, and no other share server has taken "
                "it over."
            )
        report = self.report_of(share.volume_id, share.server)
        if report is not None and report.failure:
            return f"Its server {share.server} cannot serve it: {report.failure}"
        # A new leader has no report yet, and goes by the replicated state.
        is_unheard = not self.is_up(share.server)
        if share.step is ShareStep.SERVING and (is_unheard or (report and report.serving)):
            return ""
        return f"Its server {share.server} is starting it."

    def _wait_text(self, share: Share, volume: Volume) -> str:
        """Empty unless only the wait for its home keeps the share from moving."""
        home, available, seconds = share.home, self.available_servers(), self.wait_seconds(share)
        report = self.report_of(share.volume_id, share.server)
        if not seconds or not set(available) - {home}:
            return ""
        if report is not None and report.failure:
            cause = f"cannot serve it: {report.failure}"
        elif share.server and self.is_server_silent(home):
            cause = "does not answer. Start it."
        elif not share.server and home not in available:
            cause = "has stopped. Start it."
        else:
            return ""
        return (
            f"Its server {home} {cause} The share waits up to {math.ceil(seconds / 60)} more "
            f"min for {home}, because mounts of that address cannot follow a move. "
            + command_text(
                "It moves at once with `curve share update {} --address IP`.", volume.name
            )
        )


def mounted_by_hand(share: Share, report: pb.ShareReport) -> set[str]:
    """The addresses of the machines that have the share mounted without a publication."""
    return set(report.mounted_from).difference(client.address for client in share.clients)
