"""Stand-ins for the native parts, for tests of the Python layers; process tests run the real.

`Group` is a raft group that never fails by itself: tests say who leads and what is lost.
`FakeStore` is a store whose copysets are led where the test says.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator
from typing import Any

from curve_py.base.features import STORE_FORMATS
from curve_py.errors import CurveIoError
from metaserver.domain.ports import (
    Committed,
    InstallSnapshot,
    LeaderChanged,
    NodeView,
    ProposalFailed,
    QueueFullError,
    RaftEvent,
    ReadFailed,
    ReadReady,
    SnapshotWanted,
)


class Group:
    """The log that all nodes share, and who leads."""

    def __init__(self) -> None:
        self.log: list[tuple[int, bytes]] = []  # (term, command); index 1 first
        self.term = 0
        self.leader: FakeNode | None = None
        self.nodes: list[FakeNode] = []
        self.holding = False  # proposals are taken but not committed
        self.held: list[tuple[FakeNode, bytes, int]] = []

    def node(self, node_id: bytes) -> FakeNode:
        node = FakeNode(self, node_id)
        self.nodes.append(node)
        return node

    def elect(self, node: FakeNode | None) -> None:
        self.term += 1
        self.leader = node
        held, self.held = self.held, []
        for owner, _, ticket in held:
            owner.push(ProposalFailed(ticket, "lost"))
        for each in self.nodes:
            each.announce_leader()

    def commit(self, owner: FakeNode, command: bytes, ticket: int) -> None:
        self.log.append((self.term, command))
        index = len(self.log)
        for node in self.nodes:
            if node.started:
                node.push(Committed(index, self.term, command, ticket if node is owner else 0))


class FakeNode:
    """ports.RaftNode in memory."""

    def __init__(self, group: Group, node_id: bytes) -> None:
        self.group = group
        self.node_id = node_id
        self.started = False
        self.busy = False
        self.full = ""  # why there is no room for a snapshot, and the log takes no entry
        self.snapshots: list[bytes] = []
        self.snapshot_path: tuple[int, int, str] | None = None
        self._events: list[RaftEvent] = []
        self._descriptor = os.eventfd(0, os.EFD_NONBLOCK)
        self._ticket = 0
        self._snapshot = b""

    def start(self) -> None:
        self.started = True
        first = 1
        if self.snapshot_path:
            self.push(InstallSnapshot(*self.snapshot_path))
            first = self.snapshot_path[0] + 1
        for index in range(first, len(self.group.log) + 1):
            term, command = self.group.log[index - 1]
            self.push(Committed(index, term, command, 0))
        self.announce_leader()

    def stop(self) -> None:
        self.started = False
        self._events.clear()  # they end with the process

    def close(self) -> None:
        os.close(self._descriptor)

    def fileno(self) -> int:
        return self._descriptor

    def push(self, event: RaftEvent) -> None:
        self._events.append(event)
        os.eventfd_write(self._descriptor, 1)

    def announce_leader(self) -> None:
        leader = self.group.leader
        if self.started:
            leader_id = leader.node_id if leader else None
            self.push(LeaderChanged(self.group.term, leader_id, leader is self))

    def poll(self, max_events: int) -> list[RaftEvent]:
        events, self._events = self._events[:max_events], self._events[max_events:]
        if not self._events:
            with contextlib.suppress(BlockingIOError):
                os.eventfd_read(self._descriptor)
        return events

    def propose(self, command: bytes) -> int:
        if self.busy:
            raise QueueFullError
        self._ticket += 1
        if self.group.leader is not self or self.full:
            self.push(ProposalFailed(self._ticket, "not_leader"))
        elif self.group.holding:
            self.group.held.append((self, command, self._ticket))
        else:
            self.group.commit(self, command, self._ticket)
        return self._ticket

    def read_index(self) -> int:
        self._ticket += 1
        leads = self.group.leader is self
        self.push(ReadReady(self._ticket) if leads else ReadFailed(self._ticket))
        return self._ticket

    def transfer(self, node_id: bytes, for_long: bool) -> None:
        if self.group.leader is self:
            heir = next(node for node in self.group.nodes if node.node_id == node_id)
            self.group.elect(heir)

    def set_keyring(self, keyring: Any) -> None: ...

    def set_members(self, members: Any, applied_term: int) -> None: ...

    def want_snapshot(self) -> None:
        self.push(SnapshotWanted(len(self.group.log)))

    def snapshot_begin(self, index: int, term: int) -> None:
        self._snapshot = b""

    def snapshot_write(self, data: bytes) -> None:
        if self.full:
            raise CurveIoError(self.full)
        self._snapshot += data

    def snapshot_commit(self) -> None:
        self.snapshots.append(self._snapshot)

    def status(self) -> NodeView:
        leader = self.group.leader
        return NodeView(
            role="leader" if leader is self else "follower",
            term=self.group.term,
            leader_id=leader.node_id if leader else None,
            commit_index=len(self.group.log),
            applied_index=len(self.group.log),
            first_index=1,
            last_index=len(self.group.log),
            wal_bytes=0,
            lag_entries=tuple((n.node_id, 0) for n in self.group.nodes if n is not self),
            voters=tuple(n.node_id for n in self.group.nodes),
        )


class FakeStatus:
    """chunkserver.ports.NativeStatus."""

    def __init__(self, status: dict[str, Any]) -> None:
        self._copysets = {copyset["id"]: copyset for copyset in status.pop("copysets")}
        self._summary = status

    def summary(self) -> dict[str, Any]:
        return self._summary

    def copysets(self, since: FakeStatus | None) -> list[dict[str, Any]]:
        before = since._copysets if since else {}
        return [c for c in self._copysets.values() if before.get(c["id"]) != c]

    def is_like(self, since: FakeStatus) -> bool:
        return self._copysets == since._copysets

    def gone(self, since: FakeStatus) -> list[int]:
        return [copyset for copyset in since._copysets if copyset not in self._copysets]


class FakeStore:
    """chunkserver.ports.NativeStore in memory. `leads` says which copysets it leads."""

    def __init__(self, store_id: bytes, cluster_id: bytes) -> None:
        self.store_id = store_id
        self.cluster_id = cluster_id
        self.incarnation = 1
        self.peers: list[tuple[bytes, str]] = []
        self.stopped_peers: set[bytes] = set()  # it reports none of them as its leader
        self.formed: dict[int, tuple[list[tuple[bytes, str]], bytes]] = {}
        self.leads: Callable[[int], bool] = lambda copyset: (
            self.formed[copyset][1] == self.store_id if copyset in self.formed else False
        )
        self.leader_of: Callable[[int], bytes | None] = lambda copyset: (
            self.formed[copyset][1] if copyset in self.formed else None
        )
        self.no_space = False  # for fences
        self.fences: dict[tuple[int, int], tuple[int, int, list[int]]] = {}
        self.deleted: set[tuple[int, int]] = set()
        self.joined: set[int] = set()
        self.changes: list[tuple[int, str, bytes, int]] = []
        self.limits = (0, 0)
        self.orders = 0
        self.scrubs: list[int] = []  # rates
        self.differences: list[dict[str, Any]] = []  # what a check finds
        self.features_enabled = 0
        self.deaf = False  # takes orders and never answers
        self._events: list[tuple[Any, ...]] = []
        self._descriptor = os.eventfd(0, os.EFD_NONBLOCK)
        self._ticket = 0

    def start(self) -> None: ...

    def stop(self) -> None: ...

    def fileno(self) -> int:
        return self._descriptor

    def poll(self, max_events: int) -> list[tuple[Any, ...]]:
        events, self._events = self._events[:max_events], self._events[max_events:]
        if not self._events:
            with contextlib.suppress(BlockingIOError):
                os.eventfd_read(self._descriptor)
        return events

    def _answer(self, name: str, *fields: Any) -> int:
        self._ticket += 1
        self.orders += 1
        if not self.deaf:
            self._events.append((name, self._ticket, *fields))
            os.eventfd_write(self._descriptor, 1)
        return self._ticket

    def set_access(self, *rules: Any) -> None: ...

    def admit(self) -> None: ...

    def went_on(self) -> bool:
        return False

    def awaits_admission(self) -> bool:
        return False

    def exchange_marks(self, seen: bytes) -> bytes:
        return b""

    def expect_space(self, seconds: float) -> None: ...

    def set_tie_pools(self, pool_ids: list[int]) -> None:
        self.tie_pools = pool_ids

    def break_ties(self, ties: list[Any]) -> int:
        return self._answer("TiesDone", [copyset for copyset, _, _ in ties])

    def refusals(self) -> dict[str, Any]:
        return {"count": 0}

    def set_peers(self, peers: list[tuple[bytes, str]]) -> None:
        self.peers = peers

    def form_copysets(
        self, copysets: list[tuple[int, list[tuple[bytes, str]], bytes, bool]]
    ) -> int:
        for copyset, voters, preferred, _ in copysets:
            self.formed.setdefault(copyset, (voters, preferred))
        return self._answer("FormDone", [copyset for copyset, *_ in copysets])

    def fence(
        self,
        volume_id: int,
        floor: int,
        ceiling: int,
        revoked: list[int],
        copysets: list[int],
        version: int,
    ) -> int:
        led = [copyset for copyset in copysets if self.leads(copyset)]
        if self.no_space:
            return self._answer("FenceDone", [], [c for c in copysets if c not in led], led)
        for copyset in led:
            self.fences[copyset, volume_id] = (floor, ceiling, revoked)
        return self._answer("FenceDone", led, [c for c in copysets if c not in led])

    def delete_volume(self, volume_id: int, copysets: list[int]) -> int:
        led = [copyset for copyset in copysets if self.leads(copyset)]
        self.deleted.update((copyset, volume_id) for copyset in led)
        return self._answer("DeleteDone", led, [c for c in copysets if c not in led])

    def enable_features(self, features: int) -> int:
        self.features_enabled |= features
        return self._answer("FeaturesDone", True)

    def change_ids(
        self, step: str, version: int, copysets: list[int], dead: list[int], *listed: Any
    ) -> int:
        led = [copyset for copyset in copysets if self.leads(copyset)]
        if step != "prune":
            self.deleted.update((copyset, volume_id) for copyset in led for volume_id in dead)
        return self._answer("LayersDone", led, [c for c in copysets if c not in led])

    def join_copysets(self, copysets: list[int], again: bool) -> int:
        self.joined.update(copysets)
        return self._answer("FormDone", copysets)

    def change_members(
        self, copyset: int, change: str, store_id: bytes, voters_min: int, config_index: int
    ) -> int:
        self.changes.append((copyset, change, store_id, voters_min))
        if not self.leads(copyset):
            return self._answer("MembersDone", False, self.leader_of(copyset), "", 3, [], [])
        members = [store for store, _ in self.formed[copyset][0]]
        return self._answer("MembersDone", True, self.store_id, "", 4, members, [store_id])

    def remove_replica(self, copyset: int, config_index: int, leader_term: int) -> int:
        removed = config_index >= 4 and leader_term == 9
        if removed:
            self.formed.pop(copyset, None)
        return self._answer("RemoveDone", removed)

    def transfer(self, copyset: int, store_id: bytes) -> int:
        leader = self.leader_of(copyset)
        return self._answer("TransferDone", self.leads(copyset), leader)

    def set_limits(self, sync_bytes_per_second: int, syncs_at_once: int) -> None:
        self.limits = (sync_bytes_per_second, syncs_at_once)

    def mapped_bytes(self, volume_ids: list[int]) -> list[int]:
        return [65536 * volume_id for volume_id in volume_ids]

    def count_space(self, copyset: int) -> Iterator[Any]:
        yield None
        yield 0, {}

    def scrub(self, bytes_per_second: int) -> None:
        self.scrubs.append(bytes_per_second)

    def cancel(self, ticket: int) -> None:
        pass

    def check(self, *part: int) -> int:
        """`part`: the fields of chunkserver.ports.VolumePart."""
        chunks, copyset = part[2], part[6]
        report: dict[str, Any] = {
            "code": "ok",
            "leader": bytes(16),
            "chunks": chunks,
            "replicas": 3,
            "differences": self.differences,
        }
        if not self.leads(copyset):
            report |= {"code": "not_leader", "leader": self.leader_of(copyset) or bytes(16)}
        return self._answer("CheckDone", report)

    def look(self) -> FakeStatus:
        return FakeStatus(self.status())

    def status(self) -> dict[str, Any]:
        return {
            "scrub": {"running": bool(self.scrubs), "blocks_total": 7},
            "counters": {"damaged_sectors": 2},
            "capacity_bytes": 1 << 40,
            "features_supported": STORE_FORMATS,
            "features_enabled": self.features_enabled,
            "used_bytes": 1 << 30,
            "copysets": [
                {
                    "id": copyset,
                    "role": "leader" if self.leads(copyset) else "follower",
                    "term": 1,
                    "leader": None
                    if self.leader_of(copyset) in self.stopped_peers
                    else self.leader_of(copyset),
                    "commit_index": 5,
                    "applied_index": 5,
                    "last_index": 5,
                    "peers": [],
                }
                for copyset in self.formed
            ],
        }


@contextlib.contextmanager
def made_group() -> Iterator[Group]:
    made = Group()
    yield made
    for node in made.nodes:
        node.close()
