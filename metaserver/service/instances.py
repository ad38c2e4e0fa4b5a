"""Decides which process has the name of a service, so that a second copy is refused.

Each call of a service names its instance (curve_py/service/instance.py). The instance that the
leader serves is the *holder*. An instance at another place is a *rival*, and gets the name only
after the holder has fallen silent. Nothing is replicated: a new leader learns the holders from
their calls. docs/formats/control-plane.md has the rules and the times.
Thread: the asyncio loop.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from curve_py.base import clock
from curve_py.proto import common_pb2 as pb
from curve_py.proto.health_pb2 import CrashLoop
from curve_py.proto.meta_pb2 import ServiceCopy
from curve_py.service.instance import INSTANCE_FILE, Service, boot_id
from metaserver.service.health import DOWN_AFTER_SECONDS, GONE_AFTER_SECONDS
from metaserver.service.listening import Listening
from metaserver.service.passes import every

COPY_AFTER_SECONDS = 15.0  # beside the holder; a shorter overlap may be a hand-over
_LATE_CALL_SECONDS = 1.0  # the last call of a dead holder can arrive after its successor's first
_RETRY_SECONDS = 1.0
_RIVAL_SECONDS = 5.0  # a rival that is silent for so long has stopped
_HOLD_SECONDS, _HOLD_SECONDS_MAX = 3.0, 10.0
_RESTART_SECONDS = 10.0  # that the services of a node may need to start again
_LATE_SECONDS = 1.5  # after which a call of HoldName is missed
_CRASHED_SECONDS = 60.0  # for which a loop is shown after the last call of its service
_NODES_PER_SECOND = 50  # in a larger cluster, the calls of HoldName become rarer
_NAMES_MAX = 100_000
_ERROR_CHARACTERS_MAX = 300
_RIVALS_MAX = 16  # of one name
# Their first calls can end the original's attachments, and nothing else would stop that.
_OF_NODES = (Service.AGENT, Service.CSI_NODE, Service.SHARE_SERVER)
_OWN_IDENTITY: dict[str, str] = {
    Service.METASERVER: "delete its data_dir and add it as a new metaserver",
    Service.CHUNKSERVER: "format a new store for it",
    Service.GATEWAY: "give it a name and an address of its own",
}

Agent = tuple[str, str]  # its node and its id; without an id, any agent of that node


class Name(NamedTuple):
    service: str
    name: str
    agent_id: str = ""
    key: str = ""  # set if the caller's key has no right to the name, so that it cannot take it


class Verdict(NamedTuple):
    standing: pb.Standing
    refusal: str = ""  # empty if the instance is served
    remedy: str = ""
    is_certain: bool = False  # the refused instance has run beside the holder


@dataclass(slots=True)
class _Process:
    place: tuple[str, str]
    called: str
    first_at: float  # monotonic seconds
    heard_at: float
    hostname: str = ""
    crash_count: int = 0
    log_version: int = 0
    exit_error: str = ""


@dataclass(slots=True)
class _Claims:
    holder: _Process | None = None
    is_confirmed: bool = False  # else the holder of an earlier leader may still turn up
    is_released: bool = False
    rivals: dict[bytes, tuple[_Process, Verdict]] = field(default_factory=dict)


class Instances:
    """One per process; `forget_old` is a duty of the leader."""

    def __init__(
        self, gateway_seconds: float, node_count: Callable[[], int], listening: Listening
    ) -> None:
        # The silence after which a service with heartbeats of its own has lost its name.
        self._heartbeat_seconds: dict[str, float] = {
            Service.CHUNKSERVER: DOWN_AFTER_SECONDS,
            Service.SHARE_SERVER: DOWN_AFTER_SECONDS,
            Service.GATEWAY: gateway_seconds,
        }
        self._node_count = node_count
        self._listening = listening
        # Calls are its ticks: a leader that hears no node at all may itself be cut off.
        self._hearing = Listening(_HOLD_SECONDS_MAX)
        self._boot_id = boot_id()
        self._names: dict[Name, _Claims] = {}

    async def forget_old(self) -> None:
        async def sweep() -> None:
            self._names = {
                name: claims
                for name, claims in self._names.items()
                if self._silent_seconds(claims) < GONE_AFTER_SECONDS
            }

        try:
            await every(GONE_AFTER_SECONDS, sweep)
        finally:
            self._names.clear()

    def judge(self, name: Name, instance: pb.ServiceInstance, address: str) -> Verdict:
        """Takes one call of `instance`, which has come from `address`."""
        self._listening.tick()
        if name.service != Service.METASERVER:
            self._hearing.tick()
        now = clock.monotonic()
        claims = self._names.get(name) or _Claims()
        if len(self._names) < _NAMES_MAX:
            self._names[name] = claims
        called = f"pid {instance.pid} on {instance.hostname} ({address})"
        process = _Process(
            (instance.boot_id, instance.place),
            called,
            now,
            now,
            instance.hostname,
            instance.crash_count,
            instance.log_version,
            instance.exit_error[:_ERROR_CHARACTERS_MAX],
        )
        claims.rivals = {
            i: each for i, each in claims.rivals.items() if now - each[0].heard_at < _RIVAL_SECONDS
        }
        standing = instance.standing
        if earlier := claims.rivals.pop(instance.process_id, None):
            process.first_at, standing = earlier[0].first_at, earlier[1].standing
        if not self._may_hold(name, claims, process, standing):
            verdict = _refusal(name, claims.holder, process, standing)
            if len(claims.rivals) < _RIVALS_MAX:
                claims.rivals[instance.process_id] = process, verdict
            return verdict
        claims.holder, claims.is_released = process, False
        has_listened = self._listening.silent_seconds() >= self._patience_seconds(name)
        claims.is_confirmed |= has_listened or standing == pb.STANDING_HOLDER
        return Verdict(pb.STANDING_HOLDER if claims.is_confirmed else standing)

    def is_free_for(self, name: Name, instance: pb.ServiceInstance) -> bool:
        """Whether an instance that now has another name can be the successor of that holder."""
        now = clock.monotonic()
        process = _Process((instance.boot_id, instance.place), "", now, now)
        claims = self._names.get(name) or _Claims()
        return self._may_hold(name, claims, process, pb.STANDING_REBOOTED)

    def release(self, name: Name) -> None:
        """The holder is exiting, so its successor need not wait."""
        if claims := self._names.get(name):
            claims.is_released = True

    def again_seconds(self, name: Name, verdict: Verdict) -> float:
        """The pause before an instance's next HoldName."""
        if verdict.refusal:
            return _RETRY_SECONDS
        if verdict.standing == pb.STANDING_HOLDER and name.service in self._heartbeat_seconds:
            return _HOLD_SECONDS_MAX
        return self._hold_seconds()

    def copies(self) -> Iterator[ServiceCopy]:
        now = clock.monotonic()
        for name, claims in self._names.items():
            for rival, verdict in claims.rivals.values():
                if verdict.is_certain and now - rival.heard_at < _RIVAL_SECONDS:
                    yield ServiceCopy(
                        name=name.name, refusal=verdict.refusal, remedy=verdict.remedy
                    )

    def heard_nodes(
        self, nodes: Iterable[str], stores: Iterable[tuple[str, float]], service: str = ""
    ) -> dict[str, bool]:
        """Whether a service runs on each node; it omits those for which that is not known.

        `stores` has the node and the time of each chunkserver's last heartbeat. With `service`,
        only the calls of that service count.
        """
        calls = []
        for name, claims in self._names.items():
            if name.service in _OF_NODES and not name.key and service in ("", name.service):
                rivals = [rival for rival, _ in claims.rivals.values()]
                calls += [(name.name, each.heard_at) for each in (claims.holder, *rivals) if each]
        if not service:
            calls += stores
        seconds = self._patience_seconds(Name(Service.AGENT, "")) + _RESTART_SECONDS
        since = clock.monotonic() - seconds
        heard = {node for node, heard_at in calls if heard_at > since}
        listened = min(self._listening.silent_seconds(-math.inf), self._hearing.silent_seconds())
        unsure = {n for n, at in calls if self._listening.silent_seconds(at) < seconds}
        return {
            node: node in heard
            for node in nodes
            if node in heard or (listened >= seconds and node not in unsure)
        }

    def crash_loops(self) -> Iterator[CrashLoop]:
        since = clock.monotonic() - _CRASHED_SECONDS
        looping = {}
        for known, claims in self._names.items():
            holder = claims.holder
            if holder and holder.crash_count and holder.heard_at > since and not known.key:
                looping[known.service, known.name] = holder
        for (service, name), each in looping.items():
            yield CrashLoop(
                service=service,
                name=name,
                hostname=each.hostname,
                crash_count=each.crash_count,
                exit_error=each.exit_error,
            )

    def is_too_old(self, metaserver: str, log_version: int) -> bool:
        """Whether that metaserver has lately started with a release that cannot read the log."""
        claims = self._names.get(Name(Service.METASERVER, metaserver))
        if claims is None or (holder := claims.holder) is None:
            return False
        is_recent = clock.monotonic() - holder.heard_at < _CRASHED_SECONDS
        return is_recent and holder.log_version < log_version

    def silent_agents(self, agents: Iterable[Agent]) -> list[Agent]:
        """Those that have not called for longer than a restart takes."""
        seconds = self._patience_seconds(Name(Service.AGENT, "")) + _RESTART_SECONDS
        heard = self._agents_heard_at()
        silence = self._listening.silent_seconds
        return [each for each in agents if silence(heard.get(each, -math.inf)) >= seconds]

    def late_agents(self, agents: Iterable[Agent]) -> list[Agent]:
        """Those whose last regular call is missing, or which this leader has not heard yet."""
        since = clock.monotonic() - self._hold_seconds() - _LATE_SECONDS
        heard = self._agents_heard_at()
        return [each for each in agents if heard.get(each, -math.inf) < since]

    def _agents_heard_at(self) -> dict[Agent, float]:
        heard: dict[Agent, float] = {}
        for name, claims in self._names.items():
            if name.service == Service.AGENT and not name.key and claims.holder:
                for agent in ((name.name, name.agent_id), (name.name, "")):
                    heard[agent] = max(heard.get(agent, -math.inf), claims.holder.heard_at)
        return heard

    def _may_hold(
        self, name: Name, claims: _Claims, process: _Process, standing: pb.Standing
    ) -> bool:
        if claims.holder is not None and claims.holder.place == process.place:
            return True
        if standing == pb.STANDING_COPY:  # it must not slip in while the original restarts
            return self._silent_seconds(claims) >= GONE_AFTER_SECONDS
        if claims.is_released or self._silent_seconds(claims) >= self._patience_seconds(name):
            return True
        if standing == pb.STANDING_HOLDER:
            return not claims.is_confirmed
        if claims.holder is not None:
            return False
        # This leader is too new to know the holder. Its own host is no copy, because it leads.
        is_own_host = standing == pb.STANDING_REBOOTED and process.place[0] == self._boot_id
        return is_own_host or standing == pb.STANDING_UNSPECIFIED or name.service not in _OF_NODES

    def _silent_seconds(self, claims: _Claims) -> float:
        heard_at = claims.holder.heard_at if claims.holder else -math.inf
        return self._listening.silent_seconds(heard_at)

    def _hold_seconds(self) -> float:
        return min(max(_HOLD_SECONDS, self._node_count() / _NODES_PER_SECOND), _HOLD_SECONDS_MAX)

    def _patience_seconds(self, name: Name) -> float:
        return self._heartbeat_seconds.get(name.service) or 3 * self._hold_seconds() + 1


def _refusal(
    name: Name, holder: _Process | None, rival: _Process, standing: pb.Standing
) -> Verdict:
    overlap_seconds = holder.heard_at - rival.first_at if holder else 0.0
    if overlap_seconds >= COPY_AFTER_SECONDS:
        standing = pb.STANDING_COPY
    elif standing == pb.STANDING_HOLDER:  # it was away, and has been replaced
        standing = pb.STANDING_MOVED
    subject = f"{name.service} {name.name}"
    if standing != pb.STANDING_COPY and overlap_seconds < _LATE_CALL_SECONDS:
        other = f": {holder.called}" if holder else ""
        return Verdict(
            standing,
            f"Another process may still run as {subject}{other}.",
            "After a reboot or a move, this process continues by itself within seconds.",
        )
    original = f" The original is {holder.called}." if holder else ""
    identity = _OWN_IDENTITY.get(name.service, "give its node a node_id of its own")
    forget = "" if name.service == Service.GATEWAY else f"delete its {INSTANCE_FILE} and "
    return Verdict(
        standing,
        f"A second copy of {subject} is refused: {rival.called}.{original}",
        f"Stop the copy, or {identity}. For the copy to replace an original that is gone for "
        f"good, {forget}restart it.",
        is_certain=True,
    )
