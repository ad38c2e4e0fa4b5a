"""Checks with the cluster the stores that a host brings along, as after a reinstallation.

Invariant (R1): a store comes back only as itself, and never beside another copy that still runs.
Changes nothing. Blocks (network).
"""

from __future__ import annotations

import time
from collections.abc import Sequence

from curve_py.client import ChunkserverInfo, Cluster
from curve_py.errors import ConflictError, ExistsError
from curve_py.host.disks import erase_command
from curve_py.host.record import DiskRecord

_SILENCE_SECONDS = 15  # until a store that has just stopped counts as down


def check_taken_back(cluster: Cluster, disks: Sequence[DiskRecord]) -> dict[int, ChunkserverInfo]:
    """Returns what the cluster knows of these stores, by disk number. Raises CurveError."""
    coming = [disk for disk in disks if disk.taken_back and not disk.initialized]
    if len({disk.taken_back for disk in coming}) < len(coming):
        raise ExistsError("Two of the disks hold copies of one store.", "Name only the newer one.")
    deadline, found = time.monotonic() + _SILENCE_SECONDS, {}
    for disk in coming:
        while (store := _known(cluster, disk)) and store.state == "up":
            if time.monotonic() > deadline:
                raise ExistsError(
                    f"{disk.path} holds a copy of the store that runs at {store.data_address}.",
                    f"To destroy the copy, run: {erase_command(disk.path)}",
                )
            time.sleep(0.5)
        if store:
            found[disk.number] = store
    return found


def _known(cluster: Cluster, disk: DiskRecord) -> ChunkserverInfo | None:
    store = next((s for s in cluster.chunkservers() if s.store_id == disk.taken_back), None)
    if store and store.life == "removed" and disk.store_count > 1:
        raise ConflictError(
            f"Partition {2 * disk.position + 2} of {disk.path} holds the store {store.store_id}, "
            "which was removed from the cluster.",
            "To use it for a new store, erase that partition alone, which `lsblk` names: "
            "dd if=/dev/zero of=PARTITION bs=1M count=1 conv=fsync",
        )
    if store and store.life == "removed":
        raise ConflictError(
            f"{disk.path} holds the store {store.store_id}, which was removed from the cluster.",
            f"To use the disk for a new store, first run: {erase_command(disk.path)}",
        )
    return store
