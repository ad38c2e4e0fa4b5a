"""What chunkservers said of themselves lately. Soft: only the leader hears it, and it is not
replicated.

Owns: last heartbeats, who leads which copyset, and when a chunkserver counts as down or gone.
Thread: the asyncio loop.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Iterator, Mapping, Set
from dataclasses import dataclass, field, replace

from curve_py.base import clock
from curve_py.errors import BusyError, NoSpaceError, UnavailableError
from curve_py.proto import common_pb2 as pb
from curve_py.proto.meta_pb2 import ScrubFindings
from metaserver.domain.health_view import StoreState
from metaserver.features.chunkservers.records import Silence
from metaserver.features.pools.records import Copyset
from metaserver.service.attention import Attention, Lapses
from metaserver.service.listening import Listening
from metaserver.service.stalls import Stalls
from metaserver.service.sync_orders import SyncOrders

DOWN_AFTER_SECONDS = 5.0
GONE_AFTER_SECONDS = 600.0
# What earlier leaders have counted of a silence counts once this one has heard nothing for so long:
# who is there has said so by then.
OWN_SILENCE_SECONDS = 10.0
# A leader that is reached by so few for so long lets another metaserver lead.
CUT_OFF_AFTER_SECONDS = 15.0
# So long orders fail to a chunkserver that is heard, until others are to lead what it leads.
DEAF_AFTER_SECONDS = 15.0
# A chunkserver has noticed within this time that a peer has stopped.
_NOTICED_AFTER_SECONDS = 3.0
# How long the target of a move may be silent before another is looked for.
TARGET_PATIENCE_SECONDS = 30.0


@dataclass(frozen=True, slots=True)
class ReportOrder:
    """Where a report stands among those of its incarnation (docs/formats/control-plane.md).

    `number` 0: they are not counted, and each is whole. `since` 0: it is whole; else it has only
    what differs from report `since`, less the copysets that are `gone` since.
    """

    number: int = 0
    since: int = 0
    gone: tuple[int, ...] = ()


WHOLE = ReportOrder()


@dataclass(frozen=True, slots=True)
class Heartbeat:
    """The last one of a store. `replicas` are all that it has, whatever `report.replicas` named.

    Invariant: `replicas` is what the store had when it made report `number`. As long as nothing of
    it changes it stays the same object.
    """

    received_at: float  # monotonic seconds
    number: int
    incarnation: int
    topology_version: int
    report: pb.StoreReport
    replicas: dict[int, pb.ReplicaReport]
    pid: int
    hostname: str
    version: str = ""  # of the program
    scrub_findings: ScrubFindings | None = None

    @property
    def process(self) -> tuple[int, int]:
        """Differs for each start of the store, although a reverted one repeats an incarnation."""
        return self.incarnation, self.report.reverted_at_ms


@dataclass(frozen=True, slots=True)
class Heard:
    """Everything heard so far, as of one moment; any thread may look at it.

    Invariant: heartbeats and their messages are never changed after they were recorded.
    """

    now: float
    since: float  # when this node began to listen
    gone_after_seconds: float
    heartbeats: Mapping[bytes, Heartbeat]
    leaders: Mapping[int, tuple[int, bytes]]  # copyset -> (term, store)
    removed: Set[bytes] = frozenset()  # they never come back
    unanswered: Mapping[bytes, float] = field(default_factory=dict)  # since when orders fail
    silent_before: Mapping[bytes, float] = field(default_factory=dict)  # seconds, by other leaders
    in_maintenance: Set[bytes] = frozenset()  # no silence makes them gone
    # Of stores that have sent no heartbeat since: when each fault was last reported, and the fault.
    disk_faults: Mapping[bytes, tuple[float, pb.DiskFault]] = field(default_factory=dict)
    lagging: Set[tuple[bytes, int]] = frozenset()  # by store and copyset: it does not follow
    joined_at: Mapping[bytes, float] = field(default_factory=dict)  # stores newer than `since`
    lapses: Lapses = field(default_factory=Lapses)

    def disk_fault(self, store_id: bytes) -> pb.DiskFault | None:
        """It expires, because a chunkserver that has fallen silent will reopen nothing."""
        reported_at, fault = self.disk_faults.get(store_id, (0.0, None))
        is_fresh = self.now - reported_at <= DOWN_AFTER_SECONDS
        return fault if fault and (is_fresh or fault.given_up) else None

    def unheard_seconds(self, store_id: bytes) -> float:
        """By this metaserver, since it leads, and while it was able to hear."""
        heartbeat = self.heartbeats.get(store_id)
        since = heartbeat.received_at if heartbeat else self.joined_at.get(store_id, self.since)
        return self.lapses.attentive_seconds(since, self.now)

    def silent_seconds(self, store_id: bytes) -> float:
        """With what earlier leaders have counted."""
        unheard = self.unheard_seconds(store_id)
        if store_id in self.heartbeats or unheard <= OWN_SILENCE_SECONDS:
            return unheard
        return unheard + self.silent_before.get(store_id, 0.0)

    def state_of(self, store_id: bytes) -> StoreState:
        heartbeat = self.heartbeats.get(store_id)
        silent = self.silent_seconds(store_id)
        is_overdue = silent > max(self.gone_after_seconds, DOWN_AFTER_SECONDS)
        if store_id in self.removed or (is_overdue and store_id not in self.in_maintenance):
            return StoreState.GONE
        if heartbeat is not None and heartbeat.report.failure:
            return StoreState.FAILED
        if fault := self.disk_fault(store_id):
            return StoreState.FAILED if fault.given_up else StoreState.DOWN
        if silent > DOWN_AFTER_SECONDS:
            return StoreState.DOWN
        is_fresh = heartbeat is not None and self.now - heartbeat.received_at <= DOWN_AFTER_SECONDS
        return StoreState.UP if is_fresh else StoreState.UNKNOWN

    def is_deaf(self, store_id: bytes) -> bool:
        """It is heard, and takes no orders."""
        seconds = self.lapses.attentive_seconds(self.unanswered.get(store_id, self.now), self.now)
        return seconds > DEAF_AFTER_SECONDS and self.state_of(store_id) is StoreState.UP

    def leader_of(self, copyset_id: int) -> tuple[int, bytes] | None:
        """(term, store) as reported, of a store that is up and has not said otherwise since."""
        known = self.leaders.get(copyset_id)
        if known is None or self.state_of(known[1]) is not StoreState.UP:
            return None
        report = self.report_of(known[1], copyset_id)
        if report is not None and report.role != pb.REPLICA_ROLE_LEADER:
            return None  # it has lost its majority
        return known

    def unheard_leader_of(self, copyset: Copyset) -> bytes | None:
        """Returns a leader that a follower reports, but that sends no heartbeats because it reaches
        no metaserver.
        """
        for store_id in copyset.replicas:
            report = self.report_of(store_id, copyset.copyset_id)
            if (
                report is not None
                and report.role == pb.REPLICA_ROLE_FOLLOWER
                and not report.damaged
                and report.leader_store_id in copyset.replicas
                and self.state_of(store_id) is StoreState.UP
                and self.state_of(report.leader_store_id) in (StoreState.DOWN, StoreState.GONE)
            ):
                return report.leader_store_id
        return None

    def witnesses(self, store_ids: Iterable[bytes]) -> dict[bytes, set[bytes]]:
        """For each of these stores that is silent here but runs: the stores that still hear it.

        A report counts only if it is so much newer than the silence that it would show a stop.
        """
        silent = {
            each: self.unheard_seconds(each)
            for each in store_ids
            if self.state_of(each) in (StoreState.DOWN, StoreState.GONE)
            and each not in self.removed
            and not self.disk_fault(each)
        }
        found: dict[bytes, set[bytes]] = {}
        for witness in self.heartbeats if silent else ():
            if self.state_of(witness) is StoreState.UP:
                for peer in silent.keys() & self._peers_heard_by(witness):
                    if silent[peer] - self.unheard_seconds(witness) > _NOTICED_AFTER_SECONDS:
                        found.setdefault(peer, set()).add(witness)
        return found

    def _peers_heard_by(self, store_id: bytes) -> set[bytes]:
        peers: set[bytes] = set()
        for report in self.heartbeats[store_id].replicas.values():
            if report.role == pb.REPLICA_ROLE_FOLLOWER and not report.damaged:
                peers.add(report.leader_store_id)
            peers.update(peer.store_id for peer in report.peers if peer.active)
        return peers

    def is_cut_off(
        self, store_ids: Set[bytes], after_seconds: float = CUT_OFF_AFTER_SECONDS
    ) -> bool:
        """It is this metaserver that they do not reach: none of them does, or fewer than those who
        are well by what these say. (A chunkserver beside it has its clock, and needs no network.)
        """
        silent = {s for s in store_ids if self.unheard_seconds(s) > after_seconds}
        silent -= {s for s, (at, _) in self.disk_faults.items() if self.now - at <= after_seconds}
        heard = store_ids - silent
        if len(silent) <= len(heard):
            return False
        well: set[bytes] = set()
        for store_id in heard & self.heartbeats.keys():
            well |= self._peers_heard_by(store_id)
        return not heard or len(silent & well) > len(heard)

    def report_of(self, store_id: bytes, copyset_id: int) -> pb.ReplicaReport | None:
        heartbeat = self.heartbeats.get(store_id)
        return heartbeat.replicas.get(copyset_id) if heartbeat else None

    def unreadable(self) -> Iterator[tuple[bytes, pb.UnreadableRange]]:
        """With the store that reports each. Where a copyset has a leader, only its word counts."""
        for store_id, heartbeat in self.heartbeats.items():
            for each in heartbeat.report.unreadable:
                leader = self.leader_of(each.copyset_id)
                if leader is None or leader[1] == store_id:
                    yield store_id, each


class Health:
    """Emptied whenever this node begins to lead, but for what is replicated of silences."""

    def __init__(
        self,
        gone_after_seconds: float = GONE_AFTER_SECONDS,
        on_news: Callable[[], None] = lambda: None,
    ) -> None:
        """`on_news` is called when a store begins to be heard, was restarted, says that it failed
        or got another table of peers; not for what its replicas do.
        """
        self._gone_after_seconds = gone_after_seconds
        self._on_news = on_news
        self.attention = Attention()
        self.listening = Listening(attention=self.attention)
        self._heartbeats: dict[bytes, Heartbeat] = {}
        self._leaders: dict[int, tuple[int, bytes]] = {}
        self._since = clock.monotonic()
        self._removed: frozenset[bytes] = frozenset()
        self._unanswered: dict[bytes, float] = {}
        self._silent_before: dict[bytes, float] = {}
        self._joined_at: dict[bytes, float] = {}
        self._disk_faults: dict[bytes, tuple[float, pb.DiskFault]] = {}
        self.fence_refused: dict[int, NoSpaceError] = {}  # by volume: its last fence did not fit
        # Volumes whose deletion the copysets that they reached have applied, and others not yet.
        self.deleted_in_reach: set[int] = set()
        # Stores that have registered in an earlier state and sent no heartbeat since, each with the
        # copysets for whose sake it may not start (StoreMarks).
        self.reverted: dict[bytes, frozenset[int]] = {}
        # Of those copysets, the ones whose users were fenced because the store had gone on.
        self.went_on: dict[bytes, frozenset[int]] = {}
        self.stalls = Stalls()
        self.lagging: frozenset[tuple[bytes, int]] = frozenset()  # set by LagWatch
        self.expecting_space: frozenset[bytes] = frozenset()  # set by ReturningSpace
        self.sync_orders = SyncOrders()
        self.in_maintenance: frozenset[bytes] = (
            frozenset()
        )  # follows the state (follow_maintenance)

    def reset(self, removed: Iterable[bytes] = (), silences: Iterable[Silence] = ()) -> None:
        """`removed`: stores that were taken out of the cluster. `silences`: Silences."""
        self._silent_before = {s.store_id: s.silent_ms / 1000 for s in silences}
        self._removed = frozenset(removed)
        self._heartbeats = {}
        self._leaders = {}
        self._unanswered = {}
        self._disk_faults = {}
        self._joined_at = {}
        self.fence_refused.clear()
        self.deleted_in_reach.clear()
        self.reverted.clear()
        self.went_on.clear()
        self._since = clock.monotonic()

    def record(
        self,
        store_id: bytes,
        incarnation: int,
        topology_version: int,
        report: pb.StoreReport,
        pid: int,
        hostname: str,
        order: ReportOrder = WHOLE,
        version: str = "",
        scrub_findings: ScrubFindings | None = None,
    ) -> int:
        """The number of the report that is held afterwards: another than that of this one when it
        came late, or has differences from one that is not held. Such a one counts for nothing, and
        the store is to send a whole one.
        """
        before = self._heartbeats.get(store_id)
        held = before if before is not None and before.incarnation == incarnation else None
        if held is not None and order.number and order.number <= held.number:
            return held.number
        if order.since and (held is None or order.since != held.number):
            return held.number if held is not None else 0
        named = {replica.copyset_id: replica for replica in report.replicas}
        replicas = _replicas_after(before.replicas if before else {}, named, order)
        was_heard = self.state_of(store_id) in (StoreState.UP, StoreState.FAILED)
        if not was_heard:
            self._unanswered.pop(store_id, None)
        self.reverted.pop(store_id, None)
        self.went_on.pop(store_id, None)
        self._disk_faults.pop(store_id, None)
        self._heartbeats[store_id] = Heartbeat(
            clock.monotonic(),
            order.number,
            incarnation,
            topology_version,
            report,
            replicas,
            pid,
            hostname,
            version,
            scrub_findings,
        )
        if before is not None and replicas is not before.replicas:
            for copyset_id in before.replicas.keys() - replicas.keys():  # as after a revert
                if self._leaders.get(copyset_id, (0, b""))[1] == store_id:
                    del self._leaders[copyset_id]
        for replica in report.replicas:
            if replica.role == pb.REPLICA_ROLE_LEADER:
                self.note_leader(replica.copyset_id, replica.term, store_id)
        if (
            not was_heard
            or held is None
            or held.topology_version != topology_version
            or held.report.failure != report.failure
        ):
            self._on_news()
        return order.number

    def note_new_store(self, store_id: bytes) -> None:
        """Its silence counts from now, and not from the election."""
        self._joined_at = self._joined_at | {store_id: clock.monotonic()}  # views share the old one

    def note_disk_fault(
        self, store_id: bytes, pid: int, hostname: str, fault: pb.DiskFault
    ) -> None:
        """A fault is no heartbeat, so the store becomes gone if it lasts."""
        before, heartbeat = self.state_of(store_id), self._heartbeats.get(store_id)
        is_other = heartbeat is not None and (heartbeat.pid, heartbeat.hostname) != (pid, hostname)
        if is_other and before is StoreState.UP:
            return  # It is the disk of a copy.
        self._disk_faults[store_id] = clock.monotonic(), fault
        if self.state_of(store_id) is not before:
            self._on_news()

    def check_silent(self, store_id: bytes) -> None:
        """A store that is said to be lost, by a process that cannot open it, must not be heard from
        another process that serves it. Raises BusyError or UnavailableError until it is certain.
        """
        heartbeat = self._heartbeats.get(store_id)
        if heartbeat is not None and not heartbeat.incarnation:
            return
        self.check_heard([store_id])
        if self.live().state_of(store_id) is StoreState.UP:
            raise BusyError(
                "The store was heard a moment ago: only if it stays silent it counts as lost."
            )

    def may_be_served(self, store_id: bytes) -> bool:
        """It was heard a moment ago, or this node has listened for too short a time to know."""
        heartbeat = self._heartbeats.get(store_id)
        if heartbeat is not None and not heartbeat.incarnation:
            return False  # of one that could not open it
        unheard = self.live().unheard_seconds(store_id)
        return min(unheard, self.listening.silent_seconds()) <= DOWN_AFTER_SECONDS

    def note_leader(self, copyset_id: int, term: int, store_id: bytes) -> None:
        known = self._leaders.get(copyset_id)
        if known is None or (term >= known[0] and known != (term, store_id)):
            self._leaders[copyset_id] = (term, store_id)

    def note_order(self, store_id: bytes, *, answered: bool) -> None:
        """After one that failed it is asked again and again (Recovery.limit, limit)."""
        if answered:
            self._unanswered.pop(store_id, None)
        elif store_id not in self._unanswered:
            self._unanswered[store_id] = clock.monotonic()
            self._on_news()

    def is_unanswered(self, store_id: bytes) -> bool:
        return store_id in self._unanswered

    def hand_overs(
        self, store_id: bytes, copysets: Mapping[int, Copyset]
    ) -> Iterator[tuple[int, bytes]]:
        """What a store that takes no orders leads, each with a member that takes some: nothing
        could be attached, or moved, there.
        """
        heard = self.live()
        if not heard.is_deaf(store_id):
            return
        for copyset_id, report in self._heartbeats[store_id].replicas.items():
            if report.role != pb.REPLICA_ROLE_LEADER or copyset_id not in copysets:
                continue
            heirs = [
                member
                for member in copysets[copyset_id].replicas
                if (replica := heard.report_of(member, copyset_id)) is not None
                and replica.role == pb.REPLICA_ROLE_FOLLOWER
                and heard.state_of(member) is StoreState.UP
                and not heard.is_deaf(member)
            ]
            if heirs:
                yield copyset_id, random.choice(heirs)  # another the next time

    def forget(self, store_id: bytes) -> None:
        """It was taken out of the cluster."""
        self._removed |= {store_id}
        self._heartbeats.pop(store_id, None)
        self._disk_faults.pop(store_id, None)
        self.reverted.pop(store_id, None)
        self.went_on.pop(store_id, None)

    def heartbeat(self, store_id: bytes) -> Heartbeat | None:
        return self._heartbeats.get(store_id)

    def process_of(self, store_id: bytes) -> tuple[int, int] | None:
        """The `process` of the last heartbeat; None when there was none."""
        heartbeat = self._heartbeats.get(store_id)
        return heartbeat.process if heartbeat else None

    def age_ms(self, store_id: bytes) -> int:
        """Returns the age of the store's last heartbeat, or 0 if it has sent none."""
        heartbeat = self._heartbeats.get(store_id)
        return int((clock.monotonic() - heartbeat.received_at) * 1000) if heartbeat else 0

    def state_of(self, store_id: bytes) -> StoreState:
        return self.live().state_of(store_id)

    def check_heard(self, store_ids: Iterable[bytes]) -> None:
        """Raises UnavailableError when this node was elected or stalled a moment ago, and cannot
        know what they would say.
        """
        uncertain = {StoreState.UNKNOWN}
        if self.listening.silent_seconds() <= DOWN_AFTER_SECONDS:
            uncertain |= {StoreState.DOWN, StoreState.GONE}
        if any(self.state_of(s) in uncertain for s in store_ids if s not in self._removed):
            raise UnavailableError(
                "This metaserver was elected or stalled a moment ago "
                "and has not heard all chunkservers yet."
            )

    def leader_of(self, copyset_id: int) -> tuple[int, bytes] | None:
        return self.live().leader_of(copyset_id)

    def heard(self) -> Heard:
        """A view that does not change any more. Costs some shallow copies."""
        live = self.live()
        return replace(
            live,
            heartbeats=dict(live.heartbeats),
            leaders=dict(live.leaders),
            unanswered=dict(live.unanswered),
            disk_faults=dict(live.disk_faults),
        )

    def found_disks(self) -> dict[bytes, str]:
        """The disk that each store has found under itself."""
        return {store_id: each.report.disk for store_id, each in self._heartbeats.items()}

    def live(self) -> Heard:
        """The same without copies: good until the next await."""
        return Heard(
            clock.monotonic(),
            self._since,
            self._gone_after_seconds,
            self._heartbeats,
            self._leaders,
            self._removed,
            self._unanswered,
            self._silent_before,
            self.in_maintenance,
            self._disk_faults,
            self.lagging,
            joined_at=self._joined_at,
            lapses=self.attention.lapses,
        )


def _replicas_after(
    before: dict[int, pb.ReplicaReport], named: dict[int, pb.ReplicaReport], order: ReportOrder
) -> dict[int, pb.ReplicaReport]:
    """The same object as before if nothing differs."""
    if not order.since:
        return before if named == before else named
    if not named and not order.gone:
        return before
    gone = frozenset(order.gone)
    return {c: r for c, r in (before | named).items() if c not in gone}
