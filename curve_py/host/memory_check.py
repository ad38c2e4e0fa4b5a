"""Warns when a host has less memory than its stores will need once they are full.

It is only a warning, because the stores work until their data has outgrown the memory. It compares
with the total memory, since chunkservers that already run have taken a part of what is free.
Blocks (procfs, settings).
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from curve_py.base.types import log_bytes
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import CurveError
from curve_py.host.record import DiskRecord
from curve_py.parsing.sizes import format_size, parse_size
from curve_py.parsing.user_files import read_toml
from curve_py.rules.store_memory import CHECKSUM_CACHE_BYTES, memory_needed_bytes
from curve_py.service.memory_limits import memory_limits

RESERVED_BYTES = 512 * 1024**2  # for the kernel, a metaserver and the node agent


def memory_warning(disks: Sequence[DiskRecord], layout: Layout, *, uses_systemd: bool) -> str:
    """Returns "" if the memory is enough, or is not known."""
    # systemd starts the services outside of this command's cgroup.
    totals = [each.total_bytes for each in memory_limits() if not (each.is_cgroup and uses_systemd)]
    needed_bytes = RESERVED_BYTES + sum(_needed_full_bytes(disk, layout) for disk in disks)
    if not disks or not totals or needed_bytes <= min(totals):
        return ""
    return (
        f"Warning: This host has {format_size(min(totals))} of memory, and needs "
        f"{format_size(needed_bytes)} when its stores are full. Add memory before they fill up, or "
        "use fewer or smaller disks (docs/guides/sizing.md, Memory)."
    )


def _needed_full_bytes(disk: DiskRecord, layout: Layout) -> int:
    wal_bytes = log_bytes(disk.size_bytes)
    data_bytes = disk.size_bytes - (wal_bytes if disk.kind == "disk" else 0)
    return memory_needed_bytes(
        capacity_bytes=data_bytes,
        wal_bytes=wal_bytes,
        data_bytes=data_bytes,
        checksum_cache_bytes=_cache_bytes(layout.settings_file(disk.service)),
    )


def _cache_bytes(settings_file: Path) -> int:
    try:
        return parse_size(read_toml(settings_file)["options"]["checksum_cache_bytes"])
    except (CurveError, KeyError, TypeError):  # the chunkserver itself reports a bad file
        return CHECKSUM_CACHE_BYTES
