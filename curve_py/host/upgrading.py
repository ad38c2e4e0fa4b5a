"""`curve upgrade`: restarts the outdated services of all hosts, one at a time.

The command reaches its own host directly, and the others through their node agents. A host of an
earlier release takes no orders, so the command waits until that host has run it too.

Invariants: a service is restarted only while the cluster can spare it. Every command takes the
steps in one fixed order, and passes a step only when that service is current and ready. Several
commands at once therefore need no lock, and an interrupted one can be repeated. Blocks.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from curve_py.client import Cluster
from curve_py.errors import (
    CurveError,
    CurveTimeoutError,
    ForbiddenError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.host.restarting import HostServices, kind_of
from curve_py.proto import host_pb2 as pb
from curve_py.proto import meta_pb2
from curve_py.version import VERSION
from curve_py.volume_map import split_address

# The kinds after the metaservers, and the findings of `curve health` that hold each of them up.
_LATER_KINDS = {
    "chunkserver": (),
    "agent": (),
    "gateway": ("gateway_down", "export_path_unused"),
    "share-server": ("share_not_served",),
    "worker": (),
}
_LOOK_SECONDS = 1.0
_QUIET_SECONDS = 15.0  # a shorter wait is not worth a line
_GATHER_SECONDS = 6.0  # until all agents have found a new leader
_ORDER_SECONDS = 40.0
_ASK_SECONDS = 2.0


@dataclass(slots=True)
class Outcome:
    restarted: list[str] = field(default_factory=list)  # such as "agent on host1"
    left: list[str] = field(default_factory=list)  # sentences about services that stay outdated


@dataclass(slots=True)
class Upgrade:
    """One run. `name` and `address` are this host's."""

    cluster: Cluster
    local: HostServices
    name: str
    address: str
    seconds: float  # that one step may wait
    note: Callable[[str], None]
    outcome: Outcome = field(default_factory=Outcome)

    def run(self) -> Outcome:
        """Raises CurveError."""
        self._renew(self.name, "agent")  # so that this host takes the orders of other commands
        try:
            members = self.cluster.status().metaservers
        except ForbiddenError:
            self.note("This host has only a node's key, so it upgrades only itself.")
            return self.outcome
        for address in sorted(filter(None, (member.grpc_address for member in members))):
            self._wait(partial(self._metaserver_step, address))
        time.sleep(_GATHER_SECONDS)
        stores = {each.server for each in self.cluster.chunkservers() if each.state == "up"}
        hosts = self._hosts()
        for host in sorted(stores.union(hosts)):
            self._wait(partial(self._chunkserver_step, host))
        for kind in list(_LATER_KINDS)[1:]:
            for host in sorted(hosts | self._hosts()):
                self._renew(host, kind)
        for host in sorted(stores.difference(self._hosts())):
            self.outcome.left.append(f"The agent of {host} takes no orders. Run the command there.")
        self._wait(partial(self._why_not_spare, "chunkserver"))
        running = (each for each in self.cluster.chunkservers() if each.state == "up")
        for host, version in sorted({(each.server, each.version) for each in running}):
            if version != VERSION:
                self.outcome.left.append(f"The host {host} has version {version}, not {VERSION}.")
        return self.outcome

    def _metaserver_step(self, address: str) -> str:
        host_address = split_address(address)[0]
        host = next((name for name, ip in self._hosts().items() if ip == host_address), None)
        if host is not None:
            self._renew(host, "metaserver")
            return ""
        request = meta_pb2.GetNodeStatusRequest()
        node = self.cluster.client.ask(address, "GetNodeStatus", request, _ASK_SECONDS)
        return "" if node.version == VERSION else _run_there(host_address)

    def _chunkserver_step(self, host: str) -> str:
        if host in self._hosts():
            self._renew(host, "chunkserver")
            return ""
        stores = (each for each in self.cluster.chunkservers() if each.server == host)
        is_done = all(each.version == VERSION for each in stores if each.life != "removed")
        return "" if is_done else _run_there(host)

    def _renew(self, host: str, kind: str) -> None:
        """Returns when the host's services of this kind are current and ready, or must be left."""
        self._wait(partial(self._next_of, host, kind))

    def _next_of(self, host: str, kind: str) -> str:
        """Begins the next restart if that is safe. Returns what it waits for, or ""."""
        services = [each for each in self._order(host).services if kind_of(each.name) == kind]
        for service in sorted(services, key=lambda each: each.name):
            called = f"{service.name} on {host}"
            if service.stopped or service.obstacle:
                sentence = f"The {called} was not restarted. {service.obstacle}"
                if service.obstacle and sentence not in self.outcome.left:
                    self.outcome.left.append(sentence)
            elif service.outdated and called in self.outcome.restarted and service.ready:
                return f"The {called} is still outdated. Check which program its unit starts."
            elif service.outdated:
                if cause := self._why_not_spare(kind):
                    return f"The {called} cannot be spared yet. {cause}"
                self.note(f"Restarting the {called}.")
                with contextlib.suppress(UnavailableError):  # an agent cannot report its own end
                    self._order(host, service.name)
                self.outcome.restarted.append(called)
                return f"The {called} is restarting."
            elif not service.ready:
                return f"The {called} is not ready. See its log there: journalctl -u 'curve-*'"
        return ""

    def _why_not_spare(self, kind: str) -> str:
        if kind == "agent":  # its successor must attach the volumes again, which needs an answer
            self.cluster.client.call("GetClusterInfo", meta_pb2.GetClusterInfoRequest())
            return ""
        members = self.cluster.membership().list().members
        if down := [each.grpc_address for each in members if not each.is_up]:
            return f"The metaserver {down[0]} is down."
        status = self.cluster.status()
        if kind == "metaserver":
            unready = [m for m in status.metaservers if m.state not in ("leader", "follower")]
            return f"The metaserver {unready[0].grpc_address} is catching up." if unready else ""
        if status.copysets_degraded:
            return f"{status.copysets_degraded} copysets are degraded. See: curve health"
        findings = self.cluster.health().findings if _LATER_KINDS[kind] else ()
        return next((each.message for each in findings if each.code in _LATER_KINDS[kind]), "")

    def _hosts(self) -> dict[str, str]:
        """The addresses of the hosts that take orders, by name."""
        found: dict[str, str] = {}
        with contextlib.suppress(UnsupportedError):  # the leader is of an earlier release
            found = dict(self.cluster.client.call("ListHosts", pb.ListHostsRequest()).addresses)
        return found | {self.name: self.address}

    def _order(self, host: str, restart: str = "") -> pb.HostReport:
        if host == self.name:
            return self.local.report(restart)
        request = pb.OrderHostRequest(node_id=host, restart=restart)
        report: pb.HostReport = self.cluster.client.call("OrderHost", request, _ORDER_SECONDS)
        if report.error:
            raise UnavailableError(f"The host {host} has not reported. {report.error}")
        return report

    def _wait(self, step: Callable[[], str]) -> None:
        """Repeats `step` until it names nothing that it waits for."""
        began, restart_count, told = time.monotonic(), len(self.outcome.restarted), ""
        while True:
            try:
                cause = step()
            except _StuckError:
                raise
            except CurveError as error:  # servers restart all along
                cause = error.message
            if not cause:
                return
            if restart_count != len(self.outcome.restarted):
                began, restart_count = time.monotonic(), len(self.outcome.restarted)
            waited_seconds = time.monotonic() - began
            if waited_seconds > self.seconds:
                raise _StuckError(
                    f"The upgrade has stopped after a wait of {self.seconds:g} s. {cause}",
                    "Remove the cause, and repeat the command. It continues where it has stopped.",
                )
            if waited_seconds > _QUIET_SECONDS and cause != told:
                self.note(f"Waiting. {cause}")
                told = cause
            time.sleep(_LOOK_SECONDS)


class _StuckError(CurveTimeoutError):
    """A step has waited for too long."""


def _run_there(host: str) -> str:
    return f"The host {host} is next. Install version {VERSION} there, and run `curve upgrade` too."
