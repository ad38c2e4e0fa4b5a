"""Judges whether chunkservers have enough memory, from what their heartbeats report.

The chunkservers of one host, or of one cgroup, draw on the same memory. Their needs are therefore
added up, and they are short of memory together. `curve health` and the metaservers' metric both use
this verdict (docs/reference/health.md). Pure functions, any thread.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass

from curve_py.proto.common_pb2 import MemoryLimit, StoreMemory

# The data has grown so far that the operator must act, and can still grow by a third.
NEEDED_PERCENT_MAX = 75
# Whatever the formula says, the memory is nearly used up.
USED_PERCENT_MAX = 90
# For smaller stores the formula is mostly an allowance for load, which a cluster for development
# never takes. They are judged only by what they use.
FORECAST_CAPACITY_BYTES_MIN = 64 * 1024**3


@dataclass(frozen=True, slots=True)
class MemoryBudget:
    """The sums over the chunkservers that share one limit."""

    is_cgroup: bool  # otherwise the limit is the host's memory
    chunkserver_count: int
    used_bytes: int
    needed_bytes: int
    needed_full_bytes: int
    available_bytes: int  # what they use, and what is still free
    has_large_store: bool

    @property
    def is_too_small(self) -> bool:
        """Whether the memory will run out before the stores are full."""
        return self.has_large_store and self.needed_full_bytes > self.available_bytes

    @property
    def is_low(self) -> bool:
        """Whether the memory will run out soon."""
        is_near = 100 * self.needed_bytes >= NEEDED_PERCENT_MAX * self.available_bytes
        is_used_up = 100 * self.used_bytes >= USED_PERCENT_MAX * self.available_bytes
        return is_used_up or (self.is_too_small and is_near)


def tightest_budgets(stores: Mapping[bytes, tuple[int, StoreMemory]]) -> dict[bytes, MemoryBudget]:
    """Takes the capacity and the memory of each running store, by id, and returns the budget under
    which each is worst off. A store that reports no limit is left out.
    """
    members: defaultdict[int, dict[bytes, MemoryLimit]] = defaultdict(dict)
    for store_id, (_, memory) in stores.items():
        for limit in memory.limits:
            members[limit.id][store_id] = limit
    budgets: defaultdict[bytes, list[MemoryBudget]] = defaultdict(list)
    for limits in members.values():
        capacities, memories = zip(*(stores[store_id] for store_id in limits), strict=True)
        used_bytes = sum(each.used_bytes for each in memories)
        budget = MemoryBudget(
            is_cgroup=any(limit.is_cgroup for limit in limits.values()),
            chunkserver_count=len(limits),
            used_bytes=used_bytes,
            needed_bytes=sum(each.needed_bytes for each in memories),
            needed_full_bytes=sum(each.needed_full_bytes for each in memories),
            available_bytes=used_bytes + min(limit.free_bytes for limit in limits.values()),
            has_large_store=max(capacities) >= FORECAST_CAPACITY_BYTES_MIN,
        )
        for store_id in limits:
            budgets[store_id].append(budget)
    return {store_id: max(each, key=_tightness) for store_id, each in budgets.items()}


def _tightness(budget: MemoryBudget) -> tuple[bool, bool, int]:
    return budget.is_low, budget.is_too_small, budget.needed_full_bytes - budget.available_bytes
