"""The leader's part in serving shares: it moves them, and answers share servers and agents.

Share servers and agents poll, and the leader holds each poll until it has news for that node.
Invariants: agents are told to forward only to a server whose Ganesha has answered; the old server
is fenced only after the agents have turned away from it, or the wait for them is over. The steps
are in docs/decisions/0021-shares.md. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from ipaddress import IPv4Interface
from itertools import starmap

from curve_py.errors import ConfigError, ConflictError, CurveTimeoutError, InvalidError
from curve_py.parsing.addresses import floating_subnet
from curve_py.proto import share_pb2 as pb
from metaserver.domain.command import Command
from metaserver.features.attachments.commands.publications import UnpublishVolume
from metaserver.features.shares.commands.shares import (
    ConfirmDirectoriesRemoved,
    SetShareClientAddress,
    UnpublishShare,
    needs_address,
)
from metaserver.features.shares.commands.takeover import (
    AssignShare,
    ConfirmServing,
    Servers,
    TakeShare,
    choose_server,
)
from metaserver.features.shares.heartbeats import ShareHeartbeats
from metaserver.features.shares.records import Share, ShareChanged, ShareStep
from metaserver.service.listening import TICK_SECONDS
from metaserver.service.metaserver import Metaserver
from metaserver.service.passes import Pace, repeat, until
from metaserver.service.watches import Waiters

_log = logging.getLogger(__name__)

_SERVER_POLL_SECONDS = 0.5
_AGENT_POLL_SECONDS = 1.0
_PASS_SECONDS = 0.25
_LOOK_SECONDS = 0.02
_UNMOUNT_SECONDS = 1.5  # until a share server has reported an unmount


class Shares:
    """One per process; `supervise` is a duty of the leader."""

    def __init__(self, metaserver: Metaserver, failover_seconds: float) -> None:
        self.heartbeats = ShareHeartbeats(failover_seconds, metaserver.health.attention)
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._polls = Waiters()  # that are being held, by node

    # --- Moving shares --------------------------------------------------------------------------

    async def supervise(self) -> None:
        self.heartbeats.reset()
        seen: dict[int, Share] = {}

        async def one_pass() -> Pace:
            nonlocal seen
            shares = dict(self._replicator.state.shares)
            for volume_id in shares.keys() | seen.keys():
                before, now = seen.get(volume_id), shares.get(volume_id)
                if before is not now:
                    self._wake(share for share in (before, now) if share is not None)
            seen = shares
            self.heartbeats.begin_pass()
            await asyncio.gather(*starmap(self._replicator.submit, self._decide()))
            return Pace(_LOOK_SECONDS, _PASS_SECONDS) if shares else Pace(0.0, TICK_SECONDS)

        await repeat(one_pass, self._replicator.watches.everything())

    def _decide(self) -> list[tuple[Command[object], str]]:
        """Each command comes with its reason."""
        state, heartbeats = self._replicator.state, self.heartbeats
        counts = Counter(share.server for share in state.shares.values())
        available = {node: counts[node] for node in heartbeats.available_servers()}
        commands: list[tuple[Command[object], str]] = []
        heartbeats.keep_only(state.shares)
        for share in state.shares.values():
            volume = state.volumes[share.volume_id]
            heartbeats.watch_mounts(share, state.keys)
            failed = heartbeats.failed_servers(share.volume_id)
            servers = Servers(available, failed, is_home_awaited=heartbeats.wait_seconds(share) > 0)
            if present := heartbeats.servers.get(share.server):
                report = present.reports.get(share.volume_id)
                is_failing = report is not None and bool(report.failure)
                servers = replace(servers, is_leaving=present.leaving, is_failing=is_failing)
            servers = replace(servers, is_silent=heartbeats.is_server_silent(share.server))
            chosen = choose_server(share, volume, servers)
            heartbeat = heartbeats.servers.get(chosen)
            address = heartbeat.address if heartbeat else share.server_address if chosen else ""
            if (chosen, address) != (share.server, share.server_address):
                why = heartbeats.problem_of(share, volume) or "Its server is stopping."
                if heartbeats.note_move(share, chosen):
                    why = f"Mounts of the address of {share.taken_by} must be made again. {why}"
                _log.info("share assigned", extra={"share": volume.name, "to": chosen, "why": why})
                assign = AssignShare(share.volume_id, share.generation, chosen, address)
                commands.append((assign, why))
                if chosen in available:
                    available[chosen] += 1
            elif not chosen and volume.publications and not volume.attachments:
                # The last server has let go. Without its publication, an operator can attach.
                unpublish = UnpublishVolume(b"", share.volume_id, share.taken_by)
                commands.append((unpublish, "The share has no server."))
        return commands

    async def take(self, command: TakeShare, seconds: float) -> pb.TakeShareResponse:
        """Fences the previous server (R12), once the clients have been turned away from it."""
        await self._replicator.read_barrier()
        await until(
            self._replicator,
            lambda: self._is_released(command),
            min(seconds - 0.5, self.heartbeats.failover_seconds),
        )
        before = self._replicator.state.shares.get(command.volume_id)
        result = await self._meta.change(command)
        share = self._replicator.state.shares.get(command.volume_id)
        taken = pb.TakeShareResponse(generation=result.generation)
        if share is not None:
            taken.dead_addresses.extend(self._dead_addresses(share))
        if before is not None and before.taken_by:  # a new share has had no outage
            leaderless_seconds = self._replicator.leaderless_seconds
            taken.backoff_seconds = self.heartbeats.begin_backoff(before, leaderless_seconds)
        return taken

    def _is_released(self, command: TakeShare) -> bool:
        """Whether no client would notice the fence, as far as the living nodes can tell."""
        share, heartbeats = self._replicator.state.shares.get(command.volume_id), self.heartbeats
        if share is None or command.node_id != share.server or share.taken_by in ("", share.server):
            return True
        return heartbeats.report_of(share.volume_id, share.taken_by) is None and all(
            heartbeats.has_applied_route(client.node_id, share)
            or heartbeats.is_agent_silent(client.node_id)
            for client in share.clients
            if client.address
        )

    def _dead_addresses(self, share: Share) -> list[str]:
        """A living client whose record is dropped loses its locks. A silent agent alone may only
        be restarting, so its node counts as dead only if the share server there is silent too.
        """
        node_id, heartbeats = share.taken_from, self.heartbeats
        if not (heartbeats.is_server_silent(node_id) and heartbeats.is_agent_silent(node_id)):
            return []
        return sorted({c.address for c in share.clients if c.node_id == node_id and c.address})

    async def unpublish(self, command: UnpublishShare, seconds: float) -> None:
        """Returns once no Ganesha of the share admits the node under that publication."""
        result = await self._meta.change(command)
        if not isinstance(result, ShareChanged):
            return
        if not await until(
            self._replicator, lambda: self._is_in_force(command.volume_id, result), seconds
        ):
            state = self._replicator.state
            volume = state.volumes[command.volume_id]
            problem = self.heartbeats.problem_of(state.shares[volume.volume_id], volume)
            raise CurveTimeoutError(
                f"Share '{volume.name}' has not confirmed yet that it refuses the node.",
                problem or "Ask again.",
            )

    def _is_in_force(self, volume_id: int, change: ShareChanged) -> bool:
        state, heartbeats = self._replicator.state, self.heartbeats
        share = state.shares.get(volume_id)
        if share is None or not state.volumes[volume_id].publications:
            return True
        if heartbeats.applied_version(share) >= change.version:
            return True
        # A server that cannot start Ganesha admits no client, and will start with what it knows.
        report = heartbeats.report_of(volume_id, share.server)
        return (
            report is not None
            and bool(report.failure)
            and not report.serving
            and heartbeats.servers[share.server].known_versions.get(volume_id, 0) >= change.version
        )

    async def check_unmounted(self, name: str, volume_id: int, remedy: str) -> None:
        """Raises ConflictError if the volume is a share that a machine has mounted by hand. Nodes
        with a publication are the state machine's concern.
        """
        state = self._replicator.state
        volume = state.find_volume(name, volume_id)
        share = state.shares.get(volume.volume_id) if volume else None
        if volume is None or share is None or share.clients or not share.allowed_networks:
            return
        await self._check_no_lease(share, volume.name, lambda _: True, remedy)

    async def check_unmounted_on(self, volume_id: int, node_id: str) -> None:
        """Raises ConflictError if that node of the share, or without one any, has it mounted."""
        state = self._replicator.state
        if share := state.shares.get(volume_id):
            addresses = {each.address for each in share.clients if node_id in ("", each.node_id)}
            remedy = "Unmount it there first. If its users may lose unsaved writes, add --force."
            name = state.volumes[volume_id].name
            await self._check_no_lease(share, name, lambda each: each in addresses, remedy)

    async def _check_no_lease(
        self, share: Share, name: str, counts: Callable[[str], bool], remedy: str
    ) -> None:
        def mounted_from() -> Sequence[str]:
            report = self.heartbeats.report_of(share.volume_id, share.server)
            return list(filter(counts, report.mounted_from)) if report else ()

        if not await until(self._replicator, lambda: not mounted_from(), _UNMOUNT_SECONDS):
            raise ConflictError(
                f"Share '{name}' is mounted by {', '.join(mounted_from()[:5])}.", remedy
            )

    async def check_new_address(self, share: Share, address: str) -> None:
        """Raises InvalidError if that floating address would leave the share without a server."""
        heartbeats = self.heartbeats
        if not share.server or address in ("", share.floating_address):
            return
        await until(  # a new leader has yet to hear the servers
            self._replicator,
            lambda: heartbeats.is_up(share.server) or heartbeats.is_server_silent(share.server),
            heartbeats.failover_seconds,
        )
        refusal = None
        for node_id, heartbeat in heartbeats.servers.items():
            if heartbeat.leaving or not heartbeats.is_up(node_id):
                continue
            try:
                if own := [IPv4Interface(text) for text in heartbeat.interfaces]:
                    floating_subnet(address, own, f"node {node_id}")
            except ConfigError as error:
                refusal = InvalidError(error.message, error.remedy)
            else:
                return
        if refusal is not None:
            raise refusal

    # --- Polls ----------------------------------------------------------------------------------

    async def poll_assignments(self, request: pb.ShareHeartbeatRequest) -> list[Share]:
        """Takes a share server's heartbeat, and returns the shares that it is to serve."""
        self._replicator.require_leader()
        node_id, heartbeats = request.node_id, self.heartbeats
        before = heartbeats.servers.get(node_id)
        heartbeats.hear_server(request)
        if before is None or before.leaving != request.leaving:
            self._replicator.watches.notify_everything()
        await self._replicator.read_barrier()

        def assigned() -> list[Share]:
            return self._replicator.state.shares_served_by(node_id)

        reports = {report.volume_id: report for report in request.reports}
        for share in assigned():
            if report := reports.get(share.volume_id):
                await self._note_report(share, report)
                earlier = before.reports.get(share.volume_id) if before else None
                if earlier is None or earlier.applied_version != report.applied_version:
                    self._wake([share])  # a client may be admitted now
        shares = assigned()

        def has_news() -> bool:
            return heartbeats.is_asked(node_id) or assigned() != shares

        if all(request.known_versions.get(s.volume_id) == s.version for s in shares):
            await self._hold(node_id, has_news, _SERVER_POLL_SECONDS)
        return assigned()

    async def _note_report(self, share: Share, report: pb.ShareReport) -> None:
        if report.generation != share.generation:
            return
        if report.serving and share.step is ShareStep.STARTING:
            await self._replicator.submit(ConfirmServing(share.volume_id, share.generation))
        if report.removed_directory_ids:
            deleting = {d.directory_id for d in share.directories if d.deleting}
            if removed := tuple(sorted(deleting.intersection(report.removed_directory_ids))):
                await self._replicator.submit(ConfirmDirectoriesRemoved(share.volume_id, removed))

    async def poll_routes(self, request: pb.FollowSharesRequest) -> list[pb.ShareRoute]:
        """Takes an agent's heartbeat, and returns where its node has to forward each share."""
        self._replicator.require_leader()
        node_id = request.node_id
        self.heartbeats.hear_follower(request)
        published = (await self._replicator.read_barrier()).shares_published_to(node_id)
        if any(needs_address(share, node_id, request.address) for share in published):
            await self._replicator.submit(SetShareClientAddress(node_id, request.address))
        if applied := list(request.applied):
            await self._hold(node_id, lambda: self._routes(node_id) != applied, _AGENT_POLL_SECONDS)
        return self._routes(node_id)

    def _routes(self, node_id: str) -> list[pb.ShareRoute]:
        routes = []
        for share in self._replicator.state.shares_published_to(node_id):
            applied = self.heartbeats.applied_version(share)
            clients = (client for client in share.clients if client.node_id == node_id)
            routes.append(
                pb.ShareRoute(
                    volume_id=share.volume_id,
                    port=share.port,
                    server_address=share.server_address if share.step is ShareStep.SERVING else "",
                    generation=share.generation,
                    admitted=all(
                        client.address and client.version <= applied for client in clients
                    ),
                )
            )
        return routes

    async def _hold(self, node_id: str, has_news: Callable[[], bool], seconds: float) -> None:
        with (
            self._polls.watch(node_id) as woken,
            self.heartbeats.holding(woken),
            contextlib.suppress(TimeoutError),
        ):
            async with asyncio.timeout(seconds):
                while not has_news():
                    await woken.wait()
                    woken.clear()
        self._replicator.require_leader()

    def _wake(self, shares: Iterable[Share]) -> None:
        for share in shares:
            self._polls.wake([share.server, *(client.node_id for client in share.clients)])
