"""`curve disk grow`: gives a store the space that its disk has gained.

The chunkserver grows its store at a start (docs/formats/store.md, "Growth"), so this prepares the
partition or the settings, and restarts it. It can be repeated. Blocks.
"""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from curve_py.client.chunkservers.stops import end_turn, request_stop
from curve_py.client.core.calls import run
from curve_py.errors import ConflictError, InvalidError
from curve_py.host import own_disks
from curve_py.host.disks import directory_bytes
from curve_py.host.host import WAIT_SECONDS, Host
from curve_py.host.partitions import (
    device_bytes,
    extend_data_partition,
    start_bytes,
    usable_end_bytes,
)
from curve_py.host.record import DiskRecord
from curve_py.host.retiring import settled_stores
from curve_py.linux.signatures import read_store
from curve_py.local.settings_files import set_key
from curve_py.parsing.sizes import format_size
from curve_py.parsing.user_files import read_toml
from curve_py.proto.meta_pb2 import STOP_NEED_MAJORITY
from curve_py.records.chunkservers import store_id_bytes

_MIB = 1024**2
_STEP_BYTES_MIN = 4 * _MIB  # less is the rounding of a partition table


@dataclass(frozen=True, slots=True)
class Growth:
    service: str
    from_bytes: int
    to_bytes: int  # equal to `from_bytes` if the disk has no more space


def grow_disk(host: Host, disk: DiskRecord, size_bytes: int | None) -> Growth:
    """Without systemd, the store grows at its next start. Raises CurveError, OSError."""
    settings_file = host.layout.settings_file(disk.service)
    settings = read_toml(settings_file)
    data = Path(settings.get("data_device") or disk.path / "data")
    had_bytes = _store_bytes(data, disk)
    to_bytes = _possible_bytes(host, disk, data, had_bytes, size_bytes)
    if to_bytes < had_bytes + _STEP_BYTES_MIN:
        run(host.cluster.client, end_turn(_holder(host, disk)))  # of an interrupted command
        return Growth(disk.service, had_bytes, had_bytes)
    with _standing_by(host, disk):
        host.note(f"Growing the store of {disk.service} to {format_size(to_bytes)}.")
        if disk.kind == "disk":
            extend_data_partition(own_disks.present_path(host, disk), disk.position)
        if disk.kind == "directory" or "data_bytes" in settings:
            set_key(settings_file, "data_bytes", to_bytes if disk.kind == "directory" else 0)
        disk.size_bytes = max(disk.size_bytes, to_bytes)
        host.save()
        if not host.services.uses_systemd:
            return Growth(disk.service, had_bytes, to_bytes)
        obstacle = _restart(host, disk)
    if obstacle:
        raise ConflictError(
            f"The store of {disk.service} runs, but has not grown: {obstacle}.",
            "Remove the cause, and repeat the command.",
        )
    return Growth(disk.service, had_bytes, _store_bytes(data, disk))


def _store_bytes(data: Path, disk: DiskRecord) -> int:
    if not data.exists() or (found := read_store(data)) is None:
        raise ConflictError(
            f"{data} does not hold the store of {disk.service}.",
            "Check that the right disk is there. For a new disk, use `curve disk replace`.",
        )
    return found.size_bytes


def _possible_bytes(
    host: Host, disk: DiskRecord, data: Path, had_bytes: int, size_bytes: int | None
) -> int:
    if disk.kind != "directory" and size_bytes is not None:
        raise InvalidError("--size is for a directory; a device is used whole.", "Leave it out.")
    if disk.kind == "device":
        return device_bytes(data)
    if not disk.is_last:
        return had_bytes
    if disk.kind == "disk":
        return usable_end_bytes(own_disks.present_path(host, disk)) - start_bytes(data)
    file_bytes = data.stat().st_size
    if size_bytes is None:
        if not disk.path.is_mount():
            return file_bytes
        wal_bytes = (disk.path / "wal").stat().st_size
        return max(file_bytes, directory_bytes(disk.path, file_bytes + wal_bytes, wal_bytes))
    if size_bytes < had_bytes:
        raise InvalidError(
            f"The store of {disk.service} has {format_size(had_bytes)}, and cannot shrink.",
            "Move its replicas to a smaller one with `curve disk replace`.",
        )
    if size_bytes - file_bytes > (free := shutil.disk_usage(disk.path).free):
        raise InvalidError(
            f"The store needs {format_size(size_bytes - file_bytes)} more in the file system of "
            f"{disk.path}, which has {format_size(free)} free.",
            "Enlarge the file system first, or give a lower --size.",
        )
    return size_bytes // _MIB * _MIB


@contextlib.contextmanager
def _standing_by(host: Host, disk: DiskRecord) -> Iterator[None]:
    """Takes the turn, and moves the leadership away for the time of a restart."""
    settled_stores(host.cluster)
    store = own_disks.store_of(host, disk)
    try:
        if host.services.uses_systemd and store and store.state == "up":
            host.note(f"Waiting until the cluster can spare {disk.service}.")
            request = request_stop(
                STOP_NEED_MAJORITY,
                {store_id_bytes(store.store_id)},
                holder=_holder(host, disk),
                hand_over=True,
                patience_seconds=WAIT_SECONDS,
            )
            run(host.cluster.client, request)
            if any(
                pool.replicas_fewest <= min(2, pool.min_replicas) for pool in host.cluster.pools()
            ):
                host.note(
                    "A pool has fewer than three replicas, so its I/O waits during the restart."
                )
        yield
    finally:
        run(host.cluster.client, end_turn(_holder(host, disk)))


def _holder(host: Host, disk: DiskRecord) -> str:
    return f"the growth of {disk.service} on {host.record.name}"


def _restart(host: Host, disk: DiskRecord) -> str:
    """Returns what has kept the store from growing, if anything has."""
    before = own_disks.store_of(host, disk)

    def is_restarted() -> bool:
        store = own_disks.store_of(host, disk)
        return bool(store and store.state == "up" and (before is None or store.pid != before.pid))

    host.services.restart(disk.service)
    host.wait_for(disk.service, is_restarted)
    store = own_disks.store_of(host, disk)
    return store.growth_obstacle if store else ""
