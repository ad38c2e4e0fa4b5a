"""Finds the disks of this host by the names that people know, and takes a retired one off it.

Invariant: a disk is erased only if it holds a store that the cluster has removed. Blocks.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from curve_py.base import clock
from curve_py.client import ChunkserverInfo
from curve_py.client.discovery.host_layout import chunkserver_ports
from curve_py.errors import ConflictError, CurveError, InvalidError, NotFoundError
from curve_py.host.disks import find_stores, is_same, live_disks, store_path
from curve_py.host.host import Host
from curve_py.host.network import check_ports, listen_addresses
from curve_py.host.partitions import erase_headers, find_partitions, whole_disk
from curve_py.host.record import DiskRecord
from curve_py.linux.programs import run_program
from curve_py.parsing.user_files import expand_home, read_toml

_PREFIX_CHARACTERS_MIN = 4
_EXIT_SECONDS = 30
_READ_SECONDS = 5.0
_STORE_FILES = (
    "peers.json",
    "instance.json",
    "metadata-progress",
    "prewrite",
    "wal",
    "identity.json",
    "data",
)


def find_disk(host: Host, text: str) -> DiskRecord:
    """One store. Raises CurveError."""
    found = find_disks(host, text)
    if len(found) > 1:
        raise _ambiguous(text, found)
    return found[0]


def find_disks(host: Host, text: str) -> list[DiskRecord]:
    """One store, or all of a disk that `text` names by its path. Retired ones count too, so that
    a command can be repeated. Raises CurveError.
    """
    live = live_disks(host.layout, host.record.disks)
    for disks in (live, host.record.disks):
        found = [disk for disk in disks if _is_named(host, disk, text)]
        on_one_disk = [disk for disk in found if disk.shares_disk_with(found[-1])]
        if on_one_disk != found and disks is live:
            raise _ambiguous(text, found)
        if found:
            return on_one_disk
    listed = ", ".join(f"{disk.service} on {disk.path}" for disk in live) or "none"
    raise NotFoundError(
        f"This host has no disk '{text}'. It has: {listed}.",
        "Run the command on the disk's host; `curve chunkserver list` names that as its server.",
    )


def whole_disk_of(host: Host, named: Sequence[DiskRecord]) -> list[DiskRecord]:
    """Adds the live stores that are on the disk of the named ones."""
    live = live_disks(host.layout, host.record.disks)
    return [*named, *(d for d in live if d not in named and d.shares_disk_with(named[0]))]


def store_of(host: Host, disk: DiskRecord) -> ChunkserverInfo | None:
    """None: it has never registered. A disk that is dead or swapped is known by its address."""
    stores = host.cluster.chunkservers()
    with contextlib.suppress(CurveError, OSError, ValueError, KeyError, TypeError):
        # Another program reads it, because the file may be on a disk that does not answer.
        file = store_path(host.layout, disk) / "identity.json"
        identity = run_program("cat", file, seconds=_READ_SECONDS).stdout
        store_id = json.loads(identity)["store_id"]
        return next((store for store in stores if store.store_id == store_id), None)
    address = listen_addresses(host.record.address, chunkserver_ports(disk.number))["data_listen"]
    there = [store for store in stores if store.data_address == address and disk.initialized]
    return max(there, key=lambda s: (s.life != "removed", s.assigned_count), default=None)


def present_path(host: Host, disk: DiskRecord) -> Path:
    """The kernel's name for a whole disk may have changed at a boot."""
    if disk.kind == "disk":
        with contextlib.suppress(CurveError, OSError, KeyError):
            settings = read_toml(host.layout.settings_file(disk.service))
            return whole_disk(Path(settings["data_device"]))
    return disk.path


def holds(path: Path, store: ChunkserverInfo | None) -> bool:
    """Whether this store is there and can be read."""
    with contextlib.suppress(OSError):
        return any(each and store and each.store_id == store.store_id for each in find_stores(path))
    return False


def take_off(host: Host, disk: DiskRecord, *, erase: bool = False) -> None:
    """Ends the chunkserver of a removed store. The disk is left blank if `erase` asks for that, or
    if the cluster has all its replicas elsewhere. Raises CurveError, OSError.
    """
    store, path = store_of(host, disk), present_path(host, disk)
    assert store is None or store.life == "removed"
    host.services.disable(disk.service)
    _await_exit(host, disk)
    if store and (erase or not store.assigned_count) and holds(path, store):
        _erase(host, path, disk)
    if disk.kind != "directory":
        shutil.rmtree(host.layout.store_dir(disk.number), ignore_errors=True)
    host.services.remove(disk.service)
    disk.initialized = True  # and so retired, even if its setup was interrupted
    host.save()


def _ambiguous(text: str, found: Sequence[DiskRecord]) -> InvalidError:
    services = " and ".join(disk.service for disk in found)
    return InvalidError(f"'{text}' means {services}.", "Name one of them.")


def _is_named(host: Host, disk: DiskRecord, text: str) -> bool:
    if text in (disk.service, f"curve-chunkserver@{disk.number}"):
        return True
    path = Path(os.path.realpath(expand_home(text)))
    if text and (is_same(disk, path) or path == present_path(host, disk)):
        return True
    store = store_of(host, disk)
    return store is not None and (
        text in (store.name, store.data_address, store.server)
        or (len(text) >= _PREFIX_CHARACTERS_MIN and store.store_id.startswith(text.lower()))
    )


def _await_exit(host: Host, disk: DiskRecord) -> None:
    """Without systemd, the chunkserver exits when it learns of its removal."""
    for _ in clock.attempts(_EXIT_SECONDS, 0.2):
        with contextlib.suppress(ConflictError):
            return check_ports(host.record.address, chunkserver_ports(disk.number).values())
    raise ConflictError(
        f"The store of {disk.service} is removed, but its process still runs.",
        "Stop it, and repeat the command.",
    )


def _erase(host: Host, path: Path, disk: DiskRecord) -> None:
    if disk.kind == "directory":
        for name in _STORE_FILES:  # the data is last, because it identifies the store
            (path / name).unlink(missing_ok=True)
    elif disk.kind == "device":
        erase_headers(path)
    elif any(each for at, each in enumerate(find_stores(path)) if at != disk.position):
        erase_headers(find_partitions(host.layout, path, disk)[1])
    else:
        run_program("wipefs", "--all", "--quiet", path)
