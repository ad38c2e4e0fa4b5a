"""Reads how much memory this process uses, and how much its host and its cgroups have left.

Page cache counts as free, because the kernel reclaims it. Swap does not count, because a server
that is swapped out misses its leases. A limit that cannot be read is left out.
In each function, `root` contains proc and sys. Blocks (procfs, cgroupfs); any thread.
"""

from __future__ import annotations

import contextlib
import hashlib
import re
import socket
from dataclasses import dataclass
from pathlib import Path

from curve_py.service.cgroups import own_cgroups, read_numbers, read_text

_UNLIMITED_BYTES = 2**62  # cgroup v1 shows "no limit" as a number just below 2**63
_FIELD = re.compile(r"^(\w+):?\s+(\d+)( kB)?$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class MemoryLimit:
    """The memory of the host, or of one cgroup that has a limit."""

    id: int  # 64 bits; equal for all processes that share this memory, also across containers
    is_cgroup: bool
    total_bytes: int
    free_bytes: int


def used_memory_bytes(root: Path = Path("/")) -> int:
    """Returns this process's resident memory, without the pages of files."""
    status = _fields(root / "proc/self/status")
    return status.get("RssAnon", 0) + status.get("RssShmem", 0)


def memory_limits(root: Path = Path("/")) -> list[MemoryLimit]:
    kernel = read_text(root / "proc/sys/kernel/random/boot_id") or socket.gethostname()
    limits = []
    host = _fields(root / "proc/meminfo")
    if "MemTotal" in host and "MemAvailable" in host:
        limits.append(MemoryLimit(_id(kernel), False, host["MemTotal"], host["MemAvailable"]))
    for group in own_cgroups(root):
        # Above memory.high the kernel throttles a process so much that it cannot serve.
        bounds = read_numbers(group, "memory.max", "memory.high", "memory.limit_in_bytes")
        total = min(bounds, default=_UNLIMITED_BYTES)
        if total < _UNLIMITED_BYTES:
            with contextlib.suppress(OSError):
                # Unlike its path, a cgroup's inode is the same in every cgroup namespace.
                identity = _id(f"{kernel} {group.stat().st_ino}")
                limits.append(MemoryLimit(identity, True, total, max(0, total - _held(group))))
    return limits


def _held(group: Path) -> int:
    """Returns the bytes of a cgroup and its descendants that the kernel cannot reclaim."""
    charged = sum(read_numbers(group, "memory.current", "memory.usage_in_bytes"))
    stat = _fields(group / "memory.stat")
    # In v1, only the fields named total_* include the descendants.
    names = ("active_file", "inactive_file", "slab_reclaimable")
    return max(0, charged - sum(stat.get(f"total_{name}", stat.get(name, 0)) for name in names))


def _fields(path: Path) -> dict[str, int]:
    found = _FIELD.findall(read_text(path))
    return {name: int(number) * (1024 if unit else 1) for name, number, unit in found}


def _id(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:8])
