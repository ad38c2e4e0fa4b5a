"""`curve upgrade`: restarts the outdated services of all hosts, one at a time.

The command reaches its own host directly, and the others through their node agents. A host without
an agent takes no orders, so the command waits until that host has run it too.

Invariants: a server is restarted only in a turn that the leader has granted. The turn is named
after the service, so any command can finish the step of an interrupted one. Every command passes a
step only when that service is current and ready. Blocks.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from curve_py.base.command_text import command_text
from curve_py.base.version import VERSION
from curve_py.client import Cluster
from curve_py.client.chunkservers.stops import end_turn, gather, request_stop
from curve_py.client.core.calls import run
from curve_py.client.discovery.host_layout import METASERVER_PORTS, chunkserver_ports
from curve_py.errors import (
    ConflictError,
    CurveError,
    CurveTimeoutError,
    ForbiddenError,
    UnavailableError,
)
from curve_py.host.restarting import HostServices
from curve_py.host.services import kind_of
from curve_py.parsing.addresses import split_address
from curve_py.proto import host_pb2 as pb
from curve_py.proto import meta_pb2
from curve_py.rules.stopping import Server, stragglers

# The kinds after the metaservers, and the findings of `curve health` that hold each of them up.
_LATER_KINDS = {
    "chunkserver": (),
    "agent": (),
    "gateway": ("gateway_down", "export_path_unused"),
    "share-server": ("share_not_served",),
    "worker": (),
    "export": (),
}
_LOOK_SECONDS = 1.0
_QUIET_SECONDS = 15.0  # a shorter wait is not worth a line
_GATHER_SECONDS = 6.0  # until all agents have found a new leader
_ORDER_SECONDS = 40.0
_ABSENT_SECONDS = 40.0  # for which a leader must miss an agent, before its host is left out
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
    _refusals: dict[str, str] = field(default_factory=dict)  # by export, as in `restarted`
    _absent: set[str] = field(default_factory=set)  # hosts whose agents have stopped taking orders

    def run(self) -> Outcome:
        """Raises CurveError."""
        self._renew(self.name, "agent")  # so that this host takes the orders of other commands
        try:
            members = self.cluster.status().metaservers
        except ForbiddenError:
            self.note("This host has only a node's key, so it upgrades only itself.")
            self.outcome.left += [
                f"The {each.name} is outdated. Run the command on a host with servers."
                for each in self.local.report().services
                if each.outdated and each.name != "agent"
            ]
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
            self._leave_out(host)
        self._wait(partial(self._why_unsettled, "chunkserver"))
        running = (each for each in self.cluster.chunkservers() if each.state == "up")
        for host, version in sorted({(each.server, each.version) for each in running}):
            if version != VERSION:
                self.outcome.left.append(f"The host {host} has version {version}, not {VERSION}.")
        return self.outcome

    def _metaserver_step(self, address: str) -> str:
        if all(member.grpc_address != address for member in self.cluster.status().metaservers):
            return ""  # it was removed meanwhile
        host_address = split_address(address)[0]
        host = next((name for name, ip in self._hosts().items() if ip == host_address), None)
        if host is not None:
            self._renew(host, "metaserver")
            if host not in self._absent:
                return ""
        request = meta_pb2.GetNodeStatusRequest()
        try:
            node = self.cluster.client.ask(address, "GetNodeStatus", request, _ASK_SECONDS)
        except (UnavailableError, CurveTimeoutError):
            return f"The metaserver {address} does not answer. {_start_or_remove(host_address)}"
        return "" if node.version == VERSION else _run_there(host_address)

    def _chunkserver_step(self, host: str) -> str:
        known = [each for each in self.cluster.chunkservers() if each.server == host]
        stores = [each for each in known if each.life != "removed"]
        if host in self._hosts() and (stores or not known):
            self._renew(host, "chunkserver")
            if host not in self._absent:
                return ""
        if all(each.version == VERSION for each in stores):
            return ""
        if any(each.state == "up" for each in stores):
            return _run_there(host)
        return f"No chunkserver of {host} is up. {_start_or_remove(host)}"

    def _renew(self, host: str, kind: str) -> None:
        """Returns when the host's services of this kind are current and ready, or must be left."""
        self._wait(partial(self._next_of, host, kind))

    def _next_of(self, host: str, kind: str, only: str = "") -> str:
        """Begins the next restart if that is safe. Returns what it waits for, or ""."""
        is_server = kind in ("metaserver", "chunkserver")
        if not self._takes_orders(host):
            if kind == "agent" and f"agent on {host}" in self.outcome.restarted:
                return (  # the new version may be the cause, and would stop the next agent too
                    f"The agent on {host} has not come back. See its log there. If that host is "
                    "gone, interrupt the command and repeat it."
                )
            if not is_server:  # the step of a server goes on by its version
                self._leave_out(host)
            return ""
        services = [each for each in self._order(host).services if kind_of(each.name) == kind]
        services = [each for each in services if only in ("", each.name)]
        for service in sorted(services, key=lambda each: each.name):
            called = f"{service.name} on {host}"
            obstacle = service.obstacle or self._refusals.get(called)
            if obstacle or (service.stopped and called not in self.outcome.restarted):
                sentence = f"The {called} was not restarted. {obstacle}"
                if obstacle and sentence not in self.outcome.left:
                    self.outcome.left.append(sentence)
            elif service.outdated and called in self.outcome.restarted and service.ready:
                return f"The {called} is still outdated. Check which program its unit starts."
            elif service.outdated:
                cause = (
                    self._take_turn(host, service.name) if is_server else self._why_unsettled(kind)
                )
                if cause:
                    if kind == "chunkserver" and not only:
                        self._renew_stragglers()
                    return f"The {called} cannot be spared yet. {cause}"
                return self._restart(host, service.name, called)
            elif not service.ready:
                return f"The {called} is not ready. See its log there: journalctl -u 'curve-*'"
            if is_server:
                run(self.cluster.client, end_turn(_holder(host, service.name)))
        return ""

    def _takes_orders(self, host: str) -> bool:
        """Gives an agent time to restart, or to find a new leader, but only once."""
        deadline = time.monotonic() + _ABSENT_SECONDS
        while host != self.name and host not in self._hosts():
            if host in self._absent or time.monotonic() > deadline:
                self._absent.add(host)
                return False
            time.sleep(_LOOK_SECONDS)
        self._absent.discard(host)
        return True

    def _leave_out(self, host: str) -> None:
        sentence = (
            f"The agent of {host} takes no orders. Run the command there, unless that host has "
            "left the cluster."
        )
        if sentence not in self.outcome.left:
            self.outcome.left.append(sentence)

    def _restart(self, host: str, service: str, called: str) -> str:
        """Returns what the step waits for next."""
        if kind_of(service) == "export":
            for each in self._order(host, service).services:
                if each.name == service and each.obstacle:
                    self._refusals[called] = each.obstacle
                    return f"The {called} was not restarted. {each.obstacle}"
            self.note(f"Restarting the {called}.")
        else:
            self.note(f"Restarting the {called}.")
            with contextlib.suppress(UnavailableError):  # an agent cannot report its own end
                self._order(host, service)
        self.outcome.restarted.append(called)
        return f"The {called} is restarting."

    def _renew_stragglers(self) -> None:
        """Restarts the outdated chunkservers that hold the next one up, ahead of the order."""
        evidence = run(self.cluster.client, gather())
        found = stragglers(evidence)
        hosts = {store.server for store in evidence.stores.values() if store.store_id in found}
        for host in sorted(hosts.intersection(self._hosts())):
            for service in self._order(host).services:
                if (
                    service.outdated
                    and kind_of(service.name) == "chunkserver"
                    and found & self._servers_of(host, service.name)
                    and not self._take_turn(host, service.name)
                ):
                    self._wait(partial(self._next_of, host, "chunkserver", service.name))

    def _take_turn(self, host: str, service: str) -> str:
        """Returns why the server may not stop, or ""."""
        stopping, holder = self._servers_of(host, service), _holder(host, service)
        request = request_stop(meta_pb2.STOP_NEED_ALL, stopping, holder=holder, hand_over=True)
        try:
            run(self.cluster.client, request)
        except ConflictError as refusal:
            return f"{refusal.message} {refusal.remedy}"
        return ""

    def _servers_of(self, host: str, service: str) -> set[Server]:
        """Empty if its usual address does not identify it. The turn is then for any one server."""
        status = self.cluster.client.call("GetClusterStatus", meta_pb2.GetClusterStatusRequest())
        ip = self._hosts().get(host)
        if service == "metaserver":
            place = ip, METASERVER_PORTS["grpc_listen"]
            addresses = filter(None, (member.grpc_address for member in status.leader.members))
            return {address for address in addresses if split_address(address) == place}
        place = ip, chunkserver_ports(int(service.rpartition("-")[2]))["data_listen"]
        there = [
            store.store_id
            for store in status.chunkservers
            if split_address(store.data_address) == place
            and store.life != meta_pb2.CHUNKSERVER_LIFE_REMOVED
        ]
        return set(there if len(there) == 1 else ())

    def _why_unsettled(self, kind: str) -> str:
        if kind == "agent":  # its successor must attach the volumes again, which needs an answer
            self.cluster.client.call("GetClusterInfo", meta_pb2.GetClusterInfoRequest())
            return ""
        run(self.cluster.client, request_stop(meta_pb2.STOP_NEED_NONE))
        findings = self.cluster.health().findings if _LATER_KINDS[kind] else ()
        return next((each.message for each in findings if each.code in _LATER_KINDS[kind]), "")

    def _hosts(self) -> dict[str, str]:
        """The addresses of the hosts that take orders, by name."""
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

    def _progress(self) -> int:
        return len(self.outcome.restarted) + len(self._refusals)

    def _wait(self, step: Callable[[], str]) -> None:
        """Repeats `step` until it names nothing that it waits for."""
        began, progress, told = time.monotonic(), self._progress(), ""
        while True:
            try:
                cause = step()
            except _StuckError:
                raise
            except CurveError as error:  # servers restart all along
                cause = error.message
            if not cause:
                return
            if progress != self._progress():
                began, progress = time.monotonic(), self._progress()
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


def _holder(host: str, service: str) -> str:
    return f"the upgrade of {service} on {host}"


def _start_or_remove(host: str) -> str:
    return command_text(
        "Start it. If its host is gone for good, run `curve host remove {} --lost`.", host
    )


def _run_there(host: str) -> str:
    return f"The host {host} is next. Install version {VERSION} there, and run `curve upgrade` too."
