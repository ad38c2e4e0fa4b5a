"""The findings about the metaservers, also for a client that no leader answers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from curve_py.base.chart import RECOVERING
from curve_py.base.types import uuid_text
from curve_py.errors import CurveError, CurveTimeoutError, UnavailableError
from curve_py.parsing.sizes import format_size
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.health_pb2 import Crowding, FileSystemSpace
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import (
    Action,
    Advice,
    after_return,
    do,
    if_decided,
    if_lost,
    investigate,
    otherwise,
    placed,
    run,
    step,
    wait,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import host_of, in_its_log, in_their_logs, some

_FREE_BYTES_MIN = 512 << 20
SILENT = (UnavailableError, CurveTimeoutError)
_WITHOUT_METASERVERS = "I/O does not need them, but nothing can be attached, changed or rebuilt."
_RUNBOOK = "(docs/guides/recovery.md)"
_CHANGES = {
    pb.MEMBER_STATE_BEING_FILLED: "being filled",
    pb.MEMBER_STATE_JOINING: "joining",
    pb.MEMBER_STATE_LEAVING: "leaving",
}


def not_served(error: CurveError, nodes: Mapping[str, pb.NodeStatus | CurveError]) -> Draft:
    """Explains why a request failed with `error`, given what each metaserver said afterwards."""
    silent = [address for address, node in nodes.items() if isinstance(node, SILENT)]
    refusals = [n for n in (error, *nodes.values()) if isinstance(n, CurveError)]
    if refusal := next((each for each in refusals if not isinstance(each, SILENT)), None):
        logs = in_their_logs("see the log of the metaservers", "metaserver")
        remedy = investigate(refusal.remedy) if refusal.remedy else logs
        return finding("metaservers_refuse", "", refusal.message, do(remedy))
    answers = [each for each in nodes.values() if isinstance(each, pb.NodeStatus)]
    if answers and all(each.awaits_restore for each in answers):
        return finding(
            "metaservers_refuse",
            "",
            f"The metaservers are empty, and wait for a restore. {_WITHOUT_METASERVERS}",
            if_decided(
                "the earlier metaservers are lost for good",
                step(Action.RESTORE_METADATA, f"with `curve metadata restore` {_RUNBOOK}"),
            ),
        )
    whom = "them" if len(silent) == len(nodes) else "the silent ones"
    starts = [step(Action.START, whom, each) for each in silent]
    repairs = [
        step(Action.REPAIR_NETWORK, "to and between the metaservers", each) for each in nodes
    ]
    disks = [step(Action.REPAIR_DISK, "their disks", each) for each in silent]
    faulty = [address for address, node in nodes.items() if _has_faulty_disk(node)]
    out = [*faulty, *silent]
    rescues = [step(Action.RESCUE_METASERVER, "them", each) for each in out]
    restore = step(Action.RESTORE_METADATA, f"from its copy on the stores {_RUNBOOK}")
    if leader := _leader_out_of_reach(nodes):
        return _leader_unreachable(leader, silent)
    if len(silent) == len(nodes):
        return finding(
            "metaservers_unreachable",
            "",
            f"No metaserver answers: {some(silent)}. {_WITHOUT_METASERVERS}",
            do(*starts),
            otherwise(*repairs),
            otherwise(*disks, *starts),
            if_lost(silent, restore, disks="their disks are"),
        )
    last_resorts = [otherwise(*disks, *starts)] if silent else []
    last_resorts.append(
        otherwise(in_their_logs("check their logs and their peer addresses", "metaserver"))
    )
    if len(out) == len(nodes):
        last_resorts.append(if_lost(out, restore, disks="their disks are"))
    elif 2 * len(out) >= len(nodes):  # otherwise a majority has its data, and needs no rescue
        elected = wait(f"for a leader {_RUNBOOK}")
        last_resorts.append(if_lost(out, *rescues, elected, disks="their disks are"))
    detail = f"no answer from {some(silent)}" if silent else "they answer, but no leader does"
    until = "for the election"
    if faulty:
        detail = f"a faulty disk at {some(faulty)}" + (f", and {detail}" if silent else "")
        until = "until the disks work again"
    return finding(
        "metaservers_no_quorum",
        "",
        f"The metaservers have no quorum: {detail}. {_WITHOUT_METASERVERS}",
        do(*starts or [wait(until)]),
        otherwise(*repairs),
        *last_resorts,
    )


def _leader_out_of_reach(nodes: Mapping[str, pb.NodeStatus | CurveError]) -> str:
    """A follower forgets a leader that has stopped, and a leader without a quorum steps down."""
    answers = [each for each in nodes.values() if isinstance(each, pb.NodeStatus)]
    followers = [each for each in answers if each.leader_address]
    newest = max(followers, key=lambda each: each.term, default=None)
    if newest is None or any(each.node_id == newest.leader_node_id for each in answers):
        return ""
    return newest.leader_address


def _leader_unreachable(leader: str, silent: Sequence[str]) -> Draft:
    others = [each for each in silent if each != leader]
    also = f" Nor does it get one from {some(others)}." if others else ""
    return finding(
        "metaserver_leader_unreachable",
        leader,
        f"The metaservers have a leader, {leader}, but this machine gets no answer from it.{also} "
        "Nothing can be attached or changed from here.",
        do(step(Action.REPAIR_NETWORK, f"between this machine and {leader}", leader)),
        otherwise(
            in_its_log("run `curve health` on another host, and check the leader's log", leader)
        ),
    )


def replacement(address: str) -> Advice:
    host = host_of(address)
    if host.startswith("127."):  # `curve up` starts the new metaserver itself
        return if_lost([address], run("metaserver replace", address))
    return if_lost(
        [address],
        placed(step(Action.STOP, "it", address), ""),
        placed(investigate("move its data directory aside", address), ""),
        placed(
            run("join --replace-metaserver", address, host=host),
            f"follow 'Replacing a metaserver' in {RECOVERING}, or if the whole node is lost, run "
            "`$operator replace-node $node`",
        ),
    )


def _has_faulty_disk(node: pb.NodeStatus | CurveError | None) -> bool:
    return isinstance(node, pb.NodeStatus) and node.HasField("disk_fault")


def _crowded(address: str, crowding: Crowding) -> Draft:
    busiest = crowding.busiest_address
    raise_limit = placed(
        investigate("raise the metaserver's limit of open files (LimitNOFILE in systemd)", address),
        "raise the limit of open files in the container runtime of the node $node",
    )
    return finding(
        "metaserver_crowded",
        address,
        f"Metaserver {address} has {crowding.count:,} of at most {crowding.limit:,} connections, "
        f"and {crowding.busiest_count:,} of them come from {busiest}. At the limit, it closes a "
        "connection of the busiest address for each new one.",
        do(investigate(f"find the program on {busiest} that leaves clients open, and restart it")),
        otherwise(raise_limit, step(Action.RESTART, "the metaserver", address)),
    )


def metaserver_findings(survey: Survey) -> Iterator[Draft]:
    for member in survey.status.leader.members:
        address = member.grpc_address or uuid_text(member.node_id)
        node = survey.nodes.get(address)
        is_down = isinstance(node, CurveError) and member.state != pb.MEMBER_STATE_LEAVING
        if is_down or _has_faulty_disk(node):  # servers.py names it
            continue
        reconnect = step(Action.REPAIR_NETWORK, "between it and the other metaservers", address)
        if member.state in _CHANGES:
            same_list = investigate("check that all metaservers have the same list of members")
            yield finding(
                "metaserver_changing",
                address,
                f"Metaserver {address} is {_CHANGES[member.state]}.",
                *after_return(survey.pod_of(member.node_id), do(wait()), otherwise(same_list)),
            )
        elif isinstance(node, pb.NodeStatus) and not (node.leader_node_id or node.contradicted):
            message = f"Metaserver {address} runs, but knows no leader."
            yield finding("metaserver_cut_off", address, message, do(reconnect))
        elif member.is_behind:
            message = f"Metaserver {address} runs, but does not keep up with the leader's log."
            repair = step(Action.REPAIR_DISK, "its disk", address)
            restart = step(Action.RESTART, "the metaserver", address)
            yield finding(
                "metaserver_lagging", address, message, do(reconnect), otherwise(repair, restart)
            )
        if isinstance(node, pb.NodeStatus) and node.HasField("crowding"):
            yield _crowded(address, node.crowding)
        if isinstance(node, pb.NodeStatus) and node.snapshot_failure:
            yield finding(
                "metaserver_snapshot_failing",
                address,
                f"Metaserver {address} cannot write its snapshot. {node.snapshot_failure}",
                do(step(Action.FREE_SPACE, "under its data directory", address)),
                otherwise(step(Action.REPAIR_DISK, "its disk", address)),
            )
        elif isinstance(node, pb.NodeStatus) and _is_low(node.space):
            yield finding(
                "metaserver_disk_low",
                address,
                f"Metaserver {address} has only {format_size(node.space.free_bytes)} free in the "
                f"file system of {node.space.path}. It needs space for its snapshots, and an agent "
                "on that file system for each attach.",
                do(step(Action.FREE_SPACE, "under its data directory", address)),
            )


def _is_low(space: FileSystemSpace) -> bool:
    return space.free_bytes < min(space.total_bytes // 10, _FREE_BYTES_MIN)
