"""Chooses how many I/O threads the agent may start when its settings do not say.

Each thread locks buffers of its own, and threads beyond a CPU quota would only be throttled. The
choice therefore respects the limits of this process's cgroup and its ancestors, in v1 and v2.
"""

from __future__ import annotations

import math
from pathlib import Path

from curve_py.service.cgroups import own_cgroups, read_numbers

THREADS_MAX = 16  # VolumeNode::kThreadsMax
_AUTOMATIC_MAX = 4
_CPUS_PER_THREAD = 2  # the users of the devices need CPUs too
_MEMORY_BYTES_PER_THREAD = 256 << 20


def automatic_threads(cpus: int, root: Path = Path("/")) -> int:
    """`cpus`: how many this process may run on. `root` contains proc and sys."""
    bounds = [_AUTOMATIC_MAX, cpus // _CPUS_PER_THREAD]
    for group in own_cgroups(root):
        match read_numbers(group, "cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"):
            case [quota, period]:
                bounds.append(math.ceil(quota / period))
        for limit_bytes in read_numbers(group, "memory.max", "memory.limit_in_bytes"):
            bounds.append(limit_bytes // _MEMORY_BYTES_PER_THREAD)
    return max(1, min(bounds))
