"""The draft of a plan: what the policies of one pass have decided so far, within the limits.

A pass must end soon, because a lost chunkserver waits for it. It looks for places for about as many
moves as may start, and only counts or estimates what will have to move later. Any thread.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Mapping

from curve_py.base.types import copyset_text
from metaserver.domain.disks import count_disks, on_found_disks
from metaserver.domain.health_view import HealthView, StoreState
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.pools.records import FailureDomain
from metaserver.features.replicas.commands import StartMove
from metaserver.features.replicas.records import MoveReason
from metaserver.features.replicas.scheduler.board import Board, Store
from metaserver.features.replicas.scheduler.decisions import (
    NO_NEED,
    Decision,
    Limits,
    Need,
    NewLeader,
)

_NAMED_MAX = 4  # copysets named in a note; the rest are counted
# Chunkservers that a pass looks at to find places for replicas that are lost or have to leave:
# about 0.1 s.
LOOKS_MAX = 100_000


def _on_their_disks(tables: Tables, health: HealthView) -> Mapping[bytes, Chunkserver]:
    found = {store_id: health.store(store_id).disk for store_id in tables.chunkservers}
    stores = on_found_disks(tables.chunkservers.values(), found)
    are_enough = all(
        count_disks(filter(pool.settings.accepts, stores.values()), found) >= pool.replica_count
        for pool in tables.pools.values()
    )
    return stores if are_enough else tables.chunkservers


class Draft:
    def __init__(
        self, tables: Tables, health: HealthView, limits: Limits, seed: int, now_ms: int
    ) -> None:
        self.tables, self.health, self.limits, self.now_ms = tables, health, limits, now_ms
        self.rng = random.Random(seed)
        barred = tables.barred(now_ms, limits.bar_seconds)
        stores = _on_their_disks(tables, health)
        self.board = Board(
            stores,
            tables.pools,
            tables.copysets,
            health,
            self.rng,
            barred,
            tables.held,
            limits.replace_percent,
        )
        self.decisions: list[Decision] = []
        self.notes: dict[str, list[int]] = {}
        self.needs: dict[str, Need] = {}  # in the order of `notes`
        self.is_moving = False  # some replica is on its way, and its copyset is led
        self.running = 0  # moves that are being filled
        self.queued = self.queued_bytes = self.looks = 0
        self.urgent = False  # a replacement or a drain runs, or is wanted and can be done

    def in_turn(self, copyset_ids: Collection[int]) -> list[int]:
        """By id; where there are too many to look at, those come first that have luck."""
        order = sorted(copyset_ids)
        if len(order) * len(self.board.usable) > LOOKS_MAX:
            self.rng.shuffle(order)
        return order

    def led(self) -> dict[bytes, dict[int, None]]:
        """By store: the copysets that it is to lead after the decisions so far."""
        new = {d.copyset_id: d.store_id for d in self.decisions if isinstance(d, NewLeader)}
        led: dict[bytes, dict[int, None]] = {store_id: {} for store_id in self.board.stores}
        for copyset_id, copyset in self.tables.copysets.items():
            led[new.get(copyset_id, copyset.preferred_leader)][copyset_id] = None
        return led

    def why_kept(self, copyset_id: int, store: Store) -> str:
        """Empty if the replica may go (R21)."""
        if store.store_id not in self.health.copyset(copyset_id).kept:
            return ""
        ends = "let it catch up, or overwrite the ranges that curve health names"
        if store.view.state is not StoreState.UP:
            ends = "bring it back, overwrite the ranges that curve health names, or give it up"
        return f"{store.name} may have the last copy of some sectors: {ends}"

    def domain_needed(self, copyset_id: int, source: bytes) -> tuple[str, Need] | None:
        """None unless the copyset lacks a zone or a server for a replica (R26)."""
        board, pool = self.board, self.tables.pools[copyset_id >> 32]
        members = board.members[copyset_id]
        others = (
            store for store in board.usable_for(pool.pool_id) if store.store_id not in members
        )
        closed = sorted(each[-1] for each in board.closed_domains(copyset_id, source))
        is_by_disk = pool.failure_domain is FailureDomain.CHUNKSERVER
        if is_by_disk or not closed or board.apart(copyset_id, source, others):
            return None
        disk_class = pool.settings.disk_class
        of_class = f"of class '{disk_class}' " if disk_class else ""
        where = f"{of_class}in a {pool.failure_domain} other than {' and '.join(closed)}"
        text = f"pool '{pool.name}' needs a chunkserver {where}: add one"
        return text, Need("domain", pool.name, where)

    def is_removed(self, store_id: bytes) -> bool:
        return self.tables.chunkservers[store_id].is_removed

    def start(
        self,
        copyset_id: int,
        source: Store | None,
        target: Store | None,
        reason: MoveReason,
        why: str,
    ) -> bool:
        """Now if the limits allow it, else later. Without a source it adds a replica, and without a
        target it drops one. False: the source must stay, and a note says why.
        """
        if source and (kept := self.why_kept(copyset_id, source)):
            self.note(kept, copyset_id)
            self.board.moving.add(copyset_id)
            return False
        per_store = self.per_store_max(reason)
        sender = self.board.sender(copyset_id)
        size = self.board.size_of(copyset_id) if target else 0
        source_id, target_id = (store.store_id if store else b"" for store in (source, target))
        self.board.move(copyset_id, source_id, target_id)
        is_crowded = target is not None and (
            target.filling >= per_store or (sender is not None and sender.sending >= per_store)
        )
        if self.running >= self.running_max(reason) or is_crowded:
            self.queue(1, size)
            return True
        self.running += 1
        pool = self.tables.pools[copyset_id >> 32]
        if target:
            self.board.occupy(copyset_id, target_id)
        unformed = pool.unformed_for(copyset_id)
        others = {*self.board.members[copyset_id]} & {*unformed}  # those that are removed
        self.decisions.append(
            StartMove(
                copyset_id,
                source_id,
                target_id,
                reason,
                why,
                size,
                self.now_ms,
                unformed=bool(unformed),
                without_removed=bool(others),
                changes_count=not (source and target),
            )
        )
        return True

    def missing(self, copyset_id: int) -> int:
        """How many replicas it lacks of its pool's count; negative if it has more."""
        return self.tables.pools[copyset_id >> 32].replica_count - len(
            self.board.members[copyset_id]
        )

    def running_max(self, reason: MoveReason) -> int:
        return max(1, self.limits.moves_max // _share(reason))

    def per_store_max(self, reason: MoveReason) -> int:
        return max(1, self.limits.syncs_per_store_max // _share(reason))

    def queue(self, count: int, size_bytes: int) -> None:
        self.queued += count
        self.queued_bytes += size_bytes

    def estimate(self, count: int) -> None:
        """So many more will have to move; they are as large as others."""
        replicas = sum(store.load for store in self.board.usable)
        # A copyset whose volumes were deleted while it moves counts with what it had.
        used_bytes = max(0, sum(store.used_bytes for store in self.board.usable))
        self.queue(count, count * used_bytes // max(replicas, 1))

    def note(self, text: str, copyset_id: int, need: Need = NO_NEED) -> None:
        self.note_once(text, need)
        self.notes[text].append(copyset_id)

    def note_once(self, text: str, need: Need = NO_NEED) -> None:
        self.notes.setdefault(text, [])
        self.needs[text] = need

    def sentences(self) -> tuple[str, ...]:
        return tuple(_sentence(text, copysets) for text, copysets in self.notes.items())


def _share(reason: MoveReason) -> int:
    """What is not urgent leaves half of everything free."""
    return 1 if reason in (MoveReason.REPLACE, MoveReason.DRAIN, MoveReason.SPACE) else 2


def _sentence(text: str, copyset_ids: list[int]) -> str:
    if not copyset_ids:
        return f"{text}."
    named = ", ".join(copyset_text(copyset_id) for copyset_id in sorted(copyset_ids)[:_NAMED_MAX])
    more = len(copyset_ids) - _NAMED_MAX
    plural = "s" if len(copyset_ids) > 1 else ""
    return f"Copyset{plural} {named}{f' and {more} more' if more > 0 else ''}: {text}."
