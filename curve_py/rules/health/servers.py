"""Decides why a chunkserver or a metaserver does not serve, and whether its whole host is down.

Invariant: a server has at most one such finding, from the first row of `CAUSES` that holds. A new
fault is a new row. The finding keeps the code that alerts know, whichever its cause is. Pure.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from curve_py.base.chart import RECOVERING
from curve_py.base.command_text import command_text
from curve_py.base.disk_faults import describe_fault
from curve_py.base.types import uuid_text
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.common_pb2 import DiskFault
from curve_py.proto.health_pb2 import DeviceTrouble, ServerPod
from curve_py.rules.health.clocks import Clocks, clock_remedies
from curve_py.rules.health.findings import ABSENT, Draft, finding
from curve_py.rules.health.losses import giving_up
from curve_py.rules.health.metaservers import SILENT, replacement
from curve_py.rules.health.remedies import (
    Action,
    Advice,
    after_return,
    do,
    if_lost,
    if_running,
    investigate,
    otherwise,
    placed,
    run,
    step,
    wait,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import (
    counted,
    host_of,
    in_its_log,
    is_own_machine,
    some,
    store_id,
)

_SILENCES = {
    pb.CHUNKSERVER_STATE_DOWN: ("chunkserver_down", "is down"),
    pb.CHUNKSERVER_STATE_GONE: (
        "chunkserver_gone",
        "is gone: it has been silent for too long, and counts as lost",
    ),
}


@dataclass(frozen=True, slots=True)
class _Server:
    """The evidence about one server, in the same terms for both roles."""

    role: str
    subject: str
    title: str  # begins a sentence
    last_resort: Advice
    host: str = ""  # "": unknown
    pod: ServerPod = field(default_factory=ServerPod)
    silence: tuple[str, str] | None = None  # the code and the predicate, if the leader misses it
    wrong_clock: str = ""  # the machine whose clock shuts it out
    fault: DiskFault | None = None
    failure: str = ""
    needed_version: str = ""
    crashes: bool = False
    broken_link: str = ""  # others hear its host
    refuses: bool = False

    def found(self, code: str, predicate: str, *remedies: Advice) -> Draft:
        message = f"{self.title} {predicate.rstrip('.')}."
        return finding(code, self.subject, message, *remedies).causing(ABSENT)

    def missed(self, *remedies: Advice) -> Draft:
        assert self.silence
        return self.found(*self.silence, *remedies)


def _shut_out(server: _Server) -> Draft:
    found = server.missed(*clock_remedies(server.wrong_clock))
    return found.due_to("clock_skew", server.wrong_clock)


def _faulty_disk(server: _Server) -> Draft:
    fault, subject, name = server.fault, server.subject, f"the {server.role}"
    assert fault is not None
    code, predicate = f"{server.role}_disk_fault", f"is out of service: {describe_fault(fault)}"
    first = step(Action.REPAIR_DISK, "that disk or its connection", subject)
    is_full = "(ENOSPC)" in fault.error or "(EDQUOT)" in fault.error
    if is_full and fault.kind == DiskFault.KIND_ERROR:
        first = step(Action.FREE_SPACE, "in the file system or thin pool below it", subject)
    then = wait(f"until {name} has reopened its store")
    if fault.given_up:
        code = "chunkserver_failed" if server.role == "chunkserver" else code
        attempts = counted(fault.attempts, "attempt")
        predicate += f". It has given up after {attempts} to reopen its store"
        then = step(Action.RESTART, name, subject)
    return server.found(code, predicate, do(first, then), server.last_resort)


def _failed_store(server: _Server) -> Draft:
    repair = step(Action.REPAIR_DISK, "its disk", server.subject)
    remedy = do(repair, step(Action.RESTART, "the chunkserver", server.subject))
    predicate = f"is out of service: {server.failure}"
    return server.found("chunkserver_failed", predicate, remedy, server.last_resort)


def _too_old(server: _Server) -> Draft:
    version = server.needed_version
    return server.found(
        "metaserver_down",
        "stops at each start, because its release is too old for the cluster's log. The cluster "
        "can no longer be downgraded to that release",
        do(
            placed(
                investigate(f"install version {version} on its host", server.subject),
                f"return to version {version} with `helm upgrade`",
            ),
            placed(step(Action.RESTART, "the metaserver", server.subject), ""),
        ),
    )


def _crashing(server: _Server) -> Draft:
    return _silent(server).due_to("crash_loop", server.subject)


def _cut_off(server: _Server) -> Draft:
    """It may be part of a majority that serves I/O, so no remedy stops or removes it."""
    subject = server.subject
    later = in_its_log("check its clock and its log", subject)
    if server.role == "metaserver":  # only the chunkservers of its host are known to run
        later = step(Action.START, "it", subject)
    repair = step(Action.REPAIR_NETWORK, server.broken_link, subject)
    return server.missed(do(repair), otherwise(later))


def _silent(server: _Server) -> Draft:
    subject = server.subject
    remedies = (
        do(step(Action.START, "it", subject)),
        if_running(subject, step(Action.REPAIR_NETWORK, "to it", subject)),
        otherwise(
            step(Action.REPAIR_DISK, "its disk if that is faulty or full", subject),
            step(Action.RESTART, f"the {server.role}", subject),
        ),
        otherwise(in_its_log("check its log and its clock", subject)),
        server.last_resort,
    )
    return server.missed(*after_return(server.pod, *remedies))


# Each cause: whether it holds for a server, and that server's finding.
CAUSES: dict[str, tuple[Callable[[_Server], object], Callable[[_Server], Draft]]] = {
    "clock": (lambda server: server.silence and server.wrong_clock, _shut_out),
    "disk": (lambda server: server.fault is not None, _faulty_disk),
    "store": (lambda server: server.failure, _failed_store),
    "version": (lambda server: server.silence and server.needed_version, _too_old),
    "crash loop": (lambda s: s.silence and s.crashes and not s.broken_link, _crashing),
    "partition": (lambda server: server.silence and server.broken_link, _cut_off),
    "refusal": (lambda server: server.refuses, _silent),
    "silence": (lambda server: server.silence, _silent),
}


def _cause(server: _Server) -> str:
    return next((name for name, (holds, _) in CAUSES.items() if holds(server)), "")


def server_findings(survey: Survey, clocks: Clocks) -> Iterator[Draft]:
    leader = survey.status.leader.grpc_address
    members = {uuid_text(each.node_id): each.grpc_address for each in survey.status.leader.members}
    crashing = {members.get(each.name) or each.name for each in survey.status.crash_loops}
    hosts: defaultdict[str, list[_Server]] = defaultdict(list)
    for seen in (*_chunkservers(survey), *_metaservers(survey)):
        wrong_clock = clocks.shut_out.get(seen.subject, "")
        server = replace(seen, wrong_clock=wrong_clock, crashes=seen.subject in crashing)
        hosts[server.host].append(server)
        if cause := _cause(server):
            found = CAUSES[cause][1](server).due_to("host_down", server.host)
            is_missed = server.role == "chunkserver" and server.silence and len(survey.stores) > 1
            yield found.due_to("chunkservers_unheard", leader) if is_missed else found
    if _hears_no_store(survey):
        yield from _unheard(survey, clocks)
        return
    for host, servers in hosts.items():
        are_silent = all(_cause(each) == "silence" for each in servers)
        if host and are_silent and _is_down(host, servers, survey):
            yield _host_down(host, servers)


def metaserver_disk_findings(nodes: Mapping[str, pb.NodeStatus | CurveError]) -> Iterator[Draft]:
    """For a client that no leader answers. Each metaserver answers for itself."""
    has_leader = any(isinstance(n, pb.NodeStatus) and n.leader_node_id for n in nodes.values())
    recover = placed(
        investigate("recover the metaservers as in docs/guides/recovery.md"),
        f"recover the metaservers as in {RECOVERING}",
    )
    for address, node in nodes.items():
        server = _metaserver(address, node)
        if server.fault is not None:
            alone = replace(server, last_resort=if_lost([address], recover))
            yield _faulty_disk(server if has_leader else alone)


def _chunkservers(survey: Survey) -> Iterator[_Server]:
    leader = survey.status.leader
    for store in survey.stores:
        subject, title = store_id(store), f"Chunkserver {store.data_address} on {store.server}"
        pod = survey.pod_of(store.store_id)
        server = _Server("chunkserver", subject, title, giving_up(store, survey), store.server, pod)
        if store.endangered_count:  # losses.py explains why it does not start
            yield server
        elif store.HasField("disk_fault"):
            yield replace(server, fault=store.disk_fault)
        elif store.heard_on_servers:
            predicate = (
                f"runs, and chunkservers on {some(store.heard_on_servers)} hear it, but it does "
                f"not reach the leading metaserver {leader.grpc_address}"
            )
            if store.state == pb.CHUNKSERVER_STATE_GONE:
                predicate += (
                    ". That has lasted so long that its replicas are rebuilt elsewhere if possible"
                )
            link = f"between {store.server} and {leader.hostname}"
            yield replace(server, silence=("chunkserver_cut_off", predicate), broken_link=link)
        elif store.state == pb.CHUNKSERVER_STATE_FAILED:
            yield replace(server, failure=store.failure or "its store has failed")
        else:
            is_excused = store.maintenance_until_ms and store.state == pb.CHUNKSERVER_STATE_DOWN
            yield replace(server, silence=None if is_excused else _SILENCES.get(store.state))


def _metaservers(survey: Survey) -> Iterator[_Server]:
    leader = survey.status.leader
    names = {host_of(each.data_address): each.server for each in survey.stores}
    cut_off = {host_of(each.data_address) for each in survey.stores if each.heard_on_servers}
    cut_off -= {host_of(leader.grpc_address)}
    for member in leader.members:
        address, pod = member.grpc_address, survey.pod_of(member.node_id)
        node, ip = survey.nodes.get(address), host_of(address)
        host = "" if is_own_machine(address) else names.get(ip, "")
        server = replace(_metaserver(address, node), pod=pod, host=pod.node or host)
        if not isinstance(node, CurveError) or member.state == pb.MEMBER_STATE_LEAVING:
            yield server
            continue
        why = "does not answer"
        if not isinstance(node, SILENT):
            why, server = f"refuses: {node.message}", replace(server, refuses=True)
        elif ip in cut_off:
            why += " the leader. Its host runs, but is cut off from the leader"
            server = replace(server, broken_link="between it and the other metaservers")
        version = leader.version if member.is_too_old else ""
        yield replace(server, silence=("metaserver_down", why), needed_version=version)


def _metaserver(address: str, node: pb.NodeStatus | CurveError | None) -> _Server:
    server = _Server("metaserver", address, f"Metaserver {address}", replacement(address))
    if isinstance(node, pb.NodeStatus) and node.HasField("disk_fault"):
        return replace(server, title=f"{server.title} on {node.hostname}", fault=node.disk_fault)
    return server


def _is_down(host: str, servers: Sequence[_Server], survey: Survey) -> bool:
    """One silent process says nothing about its host, and one that is heard shows that it runs."""
    troubles = (each for each in survey.status.device_troubles if each.node_id == host)
    is_agent_silent = any(each.kind == DeviceTrouble.KIND_SILENT for each in troubles)
    is_heard = any(each.is_host_heard for each in survey.stores if each.server == host)
    silent_count = len(servers) + 1 if is_agent_silent else len(servers)
    return silent_count > 1 and not is_heard


def _host_down(host: str, servers: Sequence[_Server]) -> Draft:
    subjects = [each.subject for each in servers]
    start = step(Action.START, f"the host {host} and its servers")
    node = (
        f"bring the node {host} back (`{command_text('kubectl describe node {}', host)}` says "
        "what it lacks)"
    )
    replacing = command_text(
        "add a node unless one is free, and run `$operator replace-node {}`", host
    )
    operand = ["--", host] if host.startswith("-") else [host]
    removal = placed(run("host remove --lost", *operand), replacing)
    remedies = after_return(
        servers[0].pod,
        do(*(placed(replace(start, subject=each), node) for each in subjects)),
        if_running(host, *(step(Action.REPAIR_NETWORK, "to it", each) for each in subjects)),
        if_lost(subjects, replace(removal, subject=subjects[0]), disks="it is"),
    )
    message = f"Host {host} is down: none of its services answers, and no other host hears them."
    return finding("host_down", host, message, *remedies)


def _hears_no_store(survey: Survey) -> bool:
    """A store that is held or has a faulty disk counts as down too, but has reported that."""
    return any(not each.maintenance_until_ms for each in survey.stores) and all(
        each.state in _SILENCES and not (each.HasField("disk_fault") or each.endangered_count)
        for each in survey.stores
    )


def _unheard(survey: Survey, clocks: Clocks) -> Iterator[Draft]:
    starts = [step(Action.START, "those that have stopped", store_id(s)) for s in survey.stores]
    for address in (m.grpc_address for m in survey.status.leader.members if m.is_leader):
        yield finding(
            "chunkservers_unheard",
            address,
            f"The leading metaserver {address} hears no chunkserver. Either all have stopped, or "
            "it is cut off from them. In that case I/O may go on, and the findings about "
            "chunkservers and copysets show only its own view.",
            do(step(Action.REPAIR_NETWORK, "between it and the chunkservers that run", address)),
            do(*starts),
            otherwise(investigate("check its clock", address)),
        ).due_to("clock_skew", clocks.shut_out.get(address, ""))
