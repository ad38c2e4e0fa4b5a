"""Classifies copysets as degraded, at risk or without a leader.

Owns: the definitions that `curve status`, `curve health` and the metrics share. Pure; it reads
copies that no longer change, so it may run off the loop.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Set
from dataclasses import dataclass

from metaserver.domain.health_view import CopysetView
from metaserver.domain.tables import Tables
from metaserver.domain.ties import with_returning
from metaserver.features.pools.records import Copyset
from metaserver.features.replicas.assess import assess
from metaserver.service.health import Heard


@dataclass(frozen=True, slots=True)
class CopysetCounts:
    """Invariant: each count includes the ones below it, but the last two exclude each other."""

    total: int = 0
    degraded: int = 0  # fewer healthy replicas than the pool wants, or no leader
    at_risk: int = 0  # no more than a bare majority is left, so one more failure stops it
    without_leader: int = 0
    cut_off: int = 0  # its leader or its majority runs, but this metaserver does not hear it

    @property
    def with_leader(self) -> int:
        """Those whose leader this metaserver hears."""
        return self.total - self.without_leader - self.cut_off

    def __add__(self, other: CopysetCounts) -> CopysetCounts:
        return CopysetCounts(
            self.total + other.total,
            self.degraded + other.degraded,
            self.at_risk + other.at_risk,
            self.without_leader + other.without_leader,
            self.cut_off + other.cut_off,
        )


def classify(
    wanted: int, healthy: int, has_leader: bool, count: int = 1, *, is_cut_off: bool = False
) -> CopysetCounts:
    """The counts for `count` copysets that have `healthy` of their `wanted` replicas.

    A copyset that has all its replicas is never at risk, even in a pool of one or two replicas.
    """
    degraded = not has_leader or healthy < wanted
    at_risk = not has_leader or (degraded and healthy <= wanted // 2 + 1)
    is_leaderless = not (has_leader or is_cut_off)
    return CopysetCounts(
        count,
        count if degraded else 0,
        count if at_risk else 0,
        count if is_leaderless else 0,
        count if is_cut_off else 0,
    )


def _is_cut_off(copyset: Copyset, seen: CopysetView, running: Set[bytes]) -> bool:
    """`running` are the silent stores that others hear. A majority of them can elect unseen."""
    if seen.leader is not None or not running:
        return False
    has_majority = 2 * len(running & {*copyset.replicas}) > len(copyset.replicas)
    return has_majority or seen.unheard_leader in running


def _wanted(tables: Tables, copyset: Copyset) -> int:
    """A copyset lists too few replicas after a recovery has kept one, or while its pool grows."""
    return max(len(copyset.replicas), tables.pools[copyset.copyset_id >> 32].replica_count)


def count_planned(tables: Tables, heard: Heard) -> Counter[int]:
    """By pool: the copysets that are led, and lack only replicas that are in maintenance."""
    resting = {i for i, store in tables.chunkservers.items() if store.maintenance_until_ms}
    if not resting:
        return Counter()
    view = assess(tables, heard)
    counts: Counter[int] = Counter()
    returning = {i for i, move in tables.moves.items() if move.target in resting}
    for copyset_id in returning.union(*(tables.held[store_id] for store_id in resting)):
        seen = view.copyset(copyset_id)
        if seen.leader is None:
            continue
        missing = {*with_returning(tables, tables.copysets[copyset_id])} - seen.healthy
        if missing and missing <= resting:
            counts[copyset_id >> 32] += 1
    return counts


def degraded_copysets(tables: Tables, heard: Heard) -> dict[int, CopysetCounts]:
    """By id. Call it in a thread, like `count_by_pool`."""
    view = assess(tables, heard)
    running = heard.witnesses(tables.chunkservers).keys()
    found = {}
    for copyset_id, copyset in tables.copysets.items():
        seen = view.copyset(copyset_id)
        counts = classify(
            _wanted(tables, copyset),
            len(seen.healthy),
            seen.leader is not None,
            is_cut_off=_is_cut_off(copyset, seen, running),
        )
        if counts.degraded:
            found[copyset_id] = counts
    return found


def count_by_pool(tables: Tables, heard: Heard) -> dict[int, CopysetCounts]:
    """The counts of each pool, by pool id. `sum(counts.values(), CopysetCounts())` is the total.

    Takes tens of milliseconds for thousands of copysets, so call it in a thread, with
    `Tables.of(state)` and `health.heard()`.
    """
    view = assess(tables, heard)
    running = heard.witnesses(tables.chunkservers).keys()
    kinds: Counter[tuple[int, int, int, bool, bool]] = Counter()
    for copyset_id, copyset in tables.copysets.items():
        seen = view.copyset(copyset_id)
        leadership = seen.leader is not None, _is_cut_off(copyset, seen, running)
        kinds[copyset_id >> 32, _wanted(tables, copyset), len(seen.healthy), *leadership] += 1
    counts: defaultdict[int, CopysetCounts] = defaultdict(CopysetCounts)
    for (pool_id, wanted, healthy, has_leader, is_cut_off), count in kinds.items():
        counts[pool_id] += classify(wanted, healthy, has_leader, count, is_cut_off=is_cut_off)
    return {pool_id: counts[pool_id] for pool_id in tables.pools}
