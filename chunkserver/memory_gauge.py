"""Samples what the chunkserver's memory is and will be, for its heartbeats and its metrics.

A chunkserver in a container cannot see the other chunkservers of its host. It therefore only names
the limits that it is under, and curve_py/rules/memory_budget.py adds up the servers that share one.
Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from curve_py.base import clock
from curve_py.proto import common_pb2 as pb
from curve_py.rules.store_memory import CHECKSUM_CACHE_BYTES, memory_needed_bytes
from curve_py.service.memory_limits import memory_limits, used_memory_bytes

_SAMPLE_SECONDS = 5.0  # a sample opens dozens of files, and heartbeats can be 50 ms apart


class MemoryGauge:
    def __init__(self, options: Mapping[str, int], root: Path = Path("/")) -> None:
        self._cache_bytes = options.get("checksum_cache_bytes", CHECKSUM_CACHE_BYTES)
        self._root = root
        self._sample = pb.StoreMemory()
        self._expires_at = 0.0  # monotonic seconds

    def sample(self, summary: Mapping[str, Any]) -> pb.StoreMemory:
        """`summary` is a NativeStatus summary (report.py). The result must not be changed."""
        if clock.monotonic() >= self._expires_at:
            self._sample = self._measure(summary)
            self._expires_at = clock.monotonic() + _SAMPLE_SECONDS
        return self._sample

    def _measure(self, summary: Mapping[str, Any]) -> pb.StoreMemory:
        capacity, wal = summary.get("capacity_bytes", 0), summary.get("wal_capacity_bytes", 0)
        used = used_memory_bytes(self._root)
        # The forecast assumes that copysets with one voter keep their share of the data.
        stored = summary.get("used_bytes", 0)
        alone = min(summary.get("alone_bytes", 0), stored)

        def needed(data_bytes: int) -> int:
            by_formula = memory_needed_bytes(
                capacity_bytes=capacity,
                wal_bytes=wal,
                data_bytes=data_bytes,
                checksum_cache_bytes=self._cache_bytes,
                alone_bytes=data_bytes * alone // max(stored, 1),
            )
            return max(used, by_formula)  # scattered blocks take more than the formula says

        return pb.StoreMemory(
            used_bytes=used,
            needed_bytes=needed(stored),
            needed_full_bytes=needed(capacity),
            limits=[
                pb.MemoryLimit(id=each.id, is_cgroup=each.is_cgroup, free_bytes=each.free_bytes)
                for each in memory_limits(self._root)
            ],
        )
