"""May these servers stop? The one rule for maintenances, upgrades, rollouts, drains and growth.

The rule judges each Raft group that would lose a member: the copysets, and the metaservers. A
member counts only on evidence that it could acknowledge a write now. The leader runs the rule
(docs/formats/control-plane.md, "Stopping a server"). Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import copyset_text
from curve_py.errors import ConflictError, CurveError
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.wording import host_of, is_own_machine

LAG_ENTRIES_MAX = 1024  # a follower under load is always behind by the writes in flight

Server = bytes | str  # a chunkserver's store id, or a metaserver's gRPC address

_NEEDS_OF_ALL = (pb.STOP_NEED_ALL, pb.STOP_NEED_NONE)
_OUT = "is down"  # its group works without it already
_SILENT = "is down or cut off"  # it may still serve its group
_BEHIND = "is catching up"
_FULL = "is full"
_UNLED = "knows no leader"  # by its own report, and no other replica says that it leads
_DEMOTED = "has not returned yet"
_WAIT = "Wait until the other servers serve again. `curve health` says what they need."


@dataclass(frozen=True, slots=True)
class Evidence:
    stores: Mapping[bytes, pb.Chunkserver]
    reports: Mapping[bytes, Mapping[int, common_pb2.ReplicaReport]]  # by store and copyset
    # Each copyset with its voters. One whose voters are changing appears with both sets.
    voters: Sequence[tuple[int, Sequence[bytes]]]
    nodes: Mapping[str, pb.NodeStatus | CurveError]  # what each metaserver has answered
    lagging: Set[tuple[bytes, int]] = frozenset()  # by store and copyset: behind for a long time
    # The copysets of two replicas whose ties are broken (R28): whether that is possible right now.
    pairs: Mapping[int, bool] = field(default_factory=dict)
    # The only current replica of each copyset that has lost the other. That one may be in `voters`.
    survivors: Mapping[int, bytes] = field(default_factory=dict)


def check_stop(
    evidence: Evidence,
    need: pb.StopNeed,
    stopping: Set[Server],
    leaving: Set[Server] = frozenset(),
    earlier: Evidence | None = None,
) -> None:
    """Raises ConflictError unless the cluster can spare `stopping`, which are in one failure
    domain. The servers in `leaving` look well, but may stop at any moment.

    A copyset looks unwell for a heartbeat while its leader or its voters change, and in a busy
    cluster some copyset always does. It also passes by the reports of the `earlier` look.
    """
    away = dict.fromkeys(leaving, "is being stopped")
    for store_id, store in evidence.stores.items():
        if store.maintenance_until_ms and store_id not in stopping and need != pb.STOP_NEED_NONE:
            away[store_id] = "is in maintenance"
            if need == pb.STOP_NEED_ALL:  # its whole host may stop, with a metaserver
                raise ConflictError(
                    f"{_name(evidence, store_id)} is in maintenance, so no other server restarts.",
                    command_text(
                        "When the work there is done, run: curve chunkserver maintenance off {}",
                        store_id.hex()[:8],
                    ),
                )
    passed: set[int] = set()
    if earlier:
        before = replace(evidence, reports=earlier.reports, voters=earlier.voters)
        passed = {each for each, voters in before.voters if _is_judged(need, stopping, voters)}
        passed -= {each for each, _ in _refusals(before, need, stopping, away)}
    for copyset_id, refusal in _refusals(evidence, need, stopping, away):
        if copyset_id not in passed:
            raise refusal


def _refusals(
    evidence: Evidence, need: pb.StopNeed, stopping: Set[Server], away: Mapping[Server, str]
) -> Iterator[tuple[int, ConflictError]]:
    arbiter_refusal = _arbiter_refusal(evidence, need, stopping, away)
    for copyset_id, seen in _groups(evidence, need, stopping):
        others = {each: away.get(each, why) for each, why in seen.items() if each not in stopping}
        own = {why for each, why in seen.items() if each in stopping}
        if own in ({_OUT}, {_DEMOTED}):
            continue
        is_pair, troubles = copyset_id in evidence.pairs, list(others.values())
        if evidence.survivors.get(copyset_id) in stopping:
            yield copyset_id, _survivor_refusal(evidence, copyset_id, others)
        elif is_pair and (own == {""} or need == pb.STOP_NEED_IO) and not any(troubles) and others:
            if not evidence.pairs[copyset_id]:
                yield copyset_id, _unbreakable_refusal(copyset_id)
            elif arbiter_refusal:
                yield copyset_id, arbiter_refusal
        elif not _suffices(need, len(seen), troubles, own):
            yield copyset_id, _refusal(evidence, need, copyset_id, len(seen), others)


def _arbiter_refusal(
    evidence: Evidence, need: pb.StopNeed, stopping: Set[Server], away: Mapping[Server, str]
) -> ConflictError | None:
    """One of two replicas goes on alone only by the word of a majority of the metaservers (R28)."""
    hosts: set[str] = set()
    if need == pb.STOP_NEED_IO:  # a maintenance may stop the whole host
        resting = (s.data_address for i, s in evidence.stores.items() if i in stopping or i in away)
        hosts = {host_of(each) for each in resting if each and not is_own_machine(each)}
    causes = []
    for address in evidence.nodes:
        why = away.get(address) or _node_trouble(evidence, address)
        if not why and (address in stopping or host_of(address) in hosts):
            why = "may stop too"
        if why:
            causes.append(f"{_name(evidence, address)} {why}.")
    if 2 * len(causes) < len(evidence.nodes):
        return None
    effect = "Without a majority of the metaservers, one of two replicas cannot go on alone."
    return ConflictError(
        " ".join([*causes, effect]),
        "Keep three metaservers running on three hosts. `curve health` says what they need.",
    )


def _survivor_refusal(
    evidence: Evidence, copyset_id: int, others: Mapping[Server, str]
) -> ConflictError:
    causes = [f"{_name(evidence, each)} {why}." for each, why in others.items()]
    survivor = _name(evidence, evidence.survivors[copyset_id])
    effect = f"{survivor} has the only current copy of copyset {copyset_text(copyset_id)}."
    return ConflictError(
        " ".join([*causes, effect]),
        "Wait until the second copy is back. `curve health` says what that needs.",
    )


def _unbreakable_refusal(copyset_id: int) -> ConflictError:
    return ConflictError(
        f"The voters of copyset {copyset_text(copyset_id)} are changing or unconfirmed, so one "
        "replica cannot go on alone.",
        "Try again in a moment. `curve task list` shows the moves.",
    )


def stragglers(evidence: Evidence) -> set[Server]:
    """The servers that keep others from stopping. They should restart first, because a new version
    or a larger store may be their cure.
    """
    groups = _groups(evidence, pb.STOP_NEED_NONE, frozenset())
    return {server for _, seen in groups for server, why in seen.items() if why}


def _suffices(need: pb.StopNeed, size: int, others: Sequence[str], own: Set[str]) -> bool:
    """`others` and `own` are the troubles of the members that stay, and of those that stop."""
    serving_count = others.count("")
    if need == pb.STOP_NEED_IO:
        return 2 * serving_count > size
    if need == pb.STOP_NEED_ALL and own and {*own, *others} == {_UNLED}:
        return True  # all are up and intact, yet serve nothing: a new version may be the cure
    # A full replica is no reason to wait if the stop costs no further write. Otherwise the stores
    # of a full pool could never grow.
    if need == pb.STOP_NEED_NONE or own == {_FULL} or 2 * len(others) <= size:
        serving_count += others.count(_FULL)
    # Two members that only a restart can cure must not wait for each other.
    takes_majority = need == pb.STOP_NEED_MAJORITY or (bool(own) and "" not in own)
    return serving_count == len(others) or (takes_majority and 2 * serving_count > size)


def _groups(
    evidence: Evidence, need: pb.StopNeed, stopping: Set[Server]
) -> Iterator[tuple[int, dict[Server, str]]]:
    """The groups to judge, each with the trouble of each member. The metaservers are group 0."""
    if need in _NEEDS_OF_ALL or not stopping.isdisjoint(evidence.nodes):
        yield 0, {address: _node_trouble(evidence, address) for address in evidence.nodes}
    up = {i for i, store in evidence.stores.items() if store.state == pb.CHUNKSERVER_STATE_UP}
    for copyset_id, voters in evidence.voters:
        if _is_judged(need, stopping, voters):
            reports = {i: evidence.reports.get(i, {}).get(copyset_id) for i in voters if i in up}
            leading = (
                r for r in reports.values() if r and r.role == common_pb2.REPLICA_ROLE_LEADER
            )
            led = max(leading, key=lambda report: report.term, default=None)
            seen: dict[Server, str] = {
                i: _trouble(evidence, i, reports.get(i), led) for i in voters
            }
            if survivor := evidence.survivors.get(copyset_id):
                seen |= {i: _DEMOTED for i in voters if i != survivor}
            yield copyset_id, seen


def _is_judged(need: pb.StopNeed, stopping: Set[Server], voters: Sequence[bytes]) -> bool:
    return not stopping.isdisjoint(voters) if stopping else need in _NEEDS_OF_ALL


def _trouble(
    evidence: Evidence,
    store_id: bytes,
    own: common_pb2.ReplicaReport | None,
    led: common_pb2.ReplicaReport | None,
) -> str:
    """Why a replica could not acknowledge a write, by its own report and that of its leader."""
    store = evidence.stores[store_id]
    peer = next((p for p in led.peers if p.store_id == store_id), None) if led else None
    if store.state != pb.CHUNKSERVER_STATE_UP:
        is_closed = store.state == pb.CHUNKSERVER_STATE_FAILED or store.HasField("disk_fault")
        return _OUT if is_closed or (peer and not peer.active) else _SILENT
    if own and own.damaged:
        return "has a damaged replica"
    if not own or own.role in (common_pb2.REPLICA_ROLE_SYNCING, common_pb2.REPLICA_ROLE_LEARNER):
        return _BEHIND
    if not led and not own.leader_store_id:
        return _UNLED
    if own is not led and not (peer and peer.active):
        return "does not answer the copyset's leader" if led else "has no leader"
    if store.usage.full:
        return _FULL
    lag_max = 0 if (store_id, own.copyset_id) in evidence.lagging else LAG_ENTRIES_MAX
    return _BEHIND if peer and (peer.syncing or peer.lag_entries > lag_max) else ""


def _node_trouble(evidence: Evidence, address: str) -> str:
    node = evidence.nodes[address]
    if isinstance(node, CurveError):
        return _SILENT
    if node.HasField("disk_fault"):
        return _OUT
    if not node.leader_node_id:
        return "has no leader"
    answers = [each for each in evidence.nodes.values() if isinstance(each, pb.NodeStatus)]
    if any(m.is_behind and m.grpc_address == address for each in answers for m in each.members):
        return _BEHIND
    newest = max(each.commit_index for each in answers)
    votes = node.role in (pb.NODE_ROLE_FOLLOWER, pb.NODE_ROLE_LEADER)
    return "" if votes and newest - node.applied_index <= LAG_ENTRIES_MAX else _BEHIND


def _refusal(
    evidence: Evidence, need: pb.StopNeed, copyset_id: int, size: int, others: Mapping[Server, str]
) -> ConflictError:
    causes = [f"{_name(evidence, each)} {why}." for each, why in others.items() if why]
    group = f"copyset {copyset_text(copyset_id)}" if copyset_id else "the metaservers' group"
    kept = f"{len(others) - len(causes)} of {size} replicas"
    effect, remedy = f"That leaves {group} with {kept}.", _WAIT
    if need == pb.STOP_NEED_IO:
        effect = f"Stopping now would stop the I/O of {group}, which would keep {kept}."
        if size < 3 and copyset_id not in evidence.pairs:
            remedy = "A pool with fewer than 3 replicas needs all of them. Drain the chunkserver."
        elif 2 * len(others) <= size and not (copyset_id in evidence.pairs and others):
            remedy = "Take one failure domain at a time."
    elif len(others) < size:
        effect = f"A stop would leave {group} with {kept}."
    return ConflictError(" ".join([*causes, effect]), remedy)


def _name(evidence: Evidence, server: Server) -> str:
    if isinstance(server, str):
        return f"Metaserver {server}"
    store = evidence.stores[server]
    return f"Chunkserver {store.data_address} on {store.server}"
