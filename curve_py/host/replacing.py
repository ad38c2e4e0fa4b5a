"""`curve disk remove` and `curve disk replace`.

Invariants: a new disk is checked before the old one is touched. A store that works keeps its
replicas until they are complete elsewhere. Both commands can be repeated. A new disk replaces all
stores of the old one; only on the same disk is one store replaced alone. Blocks.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from curve_py.base.command_text import command_text
from curve_py.client import ChunkserverInfo
from curve_py.errors import ConflictError, NotFoundError
from curve_py.host import own_disks
from curve_py.host.chunkserver_step import set_up_chunkserver
from curve_py.host.disks import is_partitioned, is_same, live_disks, plan_disks, resolved
from curve_py.host.host import Host
from curve_py.host.record import DiskRecord
from curve_py.host.retiring import Consent, await_empty, retire_stores, settled_stores
from curve_py.host.taking_back import check_taken_back
from curve_py.parsing.user_files import read_toml

_DETECTED_CLASSES = ("nvme", "ssd", "hdd")


@dataclass(frozen=True, slots=True)
class NewDisk:
    path: Path
    size_bytes: int | None
    disk_class: str
    erase: bool  # it may hold the old store
    store_count: int | None = None  # None: as many as the old disk had


def remove_disks(
    host: Host, disks: Sequence[DiskRecord], consent: Consent, *, erase: bool = False
) -> None:
    """They drain together, so that no replica moves between them. Raises CurveError, OSError."""
    stores = [own_disks.store_of(host, disk) for disk in disks]
    store_ids = [store.store_id for store in stores if store]
    if store_ids:
        retire_stores(host.cluster, store_ids, consent, host.note)
    for disk in disks:
        own_disks.take_off(host, disk, erase=erase)


def replace_disk(host: Host, old_name: str, new: NewDisk) -> list[DiskRecord]:
    """Returns the stores of the new disk. Without systemd, their chunkservers have yet to be
    started, and an old disk that works stays until the command is repeated. Raises CurveError,
    OSError.
    """
    path = resolved(new.path)
    settled_stores(host.cluster)
    live = live_disks(host.layout, host.record.disks)
    try:
        named = own_disks.find_disks(host, old_name)
    except NotFoundError:
        # An earlier run has given the old number to the new disk. If that run ended before it had
        # partitioned the disk, the disk is checked and planned again.
        begun = [disk for disk in live if not disk.initialized and disk.path == path]
        if not (begun or any(is_same(disk, path) for disk in live)):
            raise
        return _add(host, begun, new)
    if not is_same(named[0], path):
        named = own_disks.whole_disk_of(host, named)
    is_in_place = any(path == own_disks.present_path(host, disk).resolve() for disk in named)
    olds, stores = [], []
    for disk in named:
        store = own_disks.store_of(host, disk)
        is_gone = disk not in live and (store is None or store.life == "removed")
        if not (is_gone or (is_in_place and _is_replacement(disk, path, store, new.erase))):
            olds.append(disk)
            stores.append(store)
    if not olds:
        return _add(host, named, new)
    working = [_works(store) for store in stores]
    if any(working) and not is_in_place:
        added = _add(host, olds, new)
        if all(_works(own_disks.store_of(host, disk)) for disk in added):
            remove_disks(host, olds, Consent(lost=not all(working)))
        return added
    if not any(own_disks.holds(path, store) for store in stores):
        _plan(host, olds, new)
    elif not new.erase:
        raise ConflictError(
            f"{path} still holds the store of {olds[0].service}.",
            "Swap the disk first. To make a new store on the same disk, give --erase.",
        )
    new = replace(new, path=path, disk_class=new.disk_class or _class_of(host, olds[0]))
    remove_disks(host, olds, Consent(lost=True), erase=new.erase and is_in_place)
    return _add(host, olds, new)


def await_rebuild(host: Host) -> None:
    """Returns when the replicas of this host's lost stores exist again."""
    for store in host.cluster.chunkservers():
        if store.life == "removed" and store.server == host.record.name:
            await_empty(host.cluster, store.store_id, host.note)


def _works(store: ChunkserverInfo | None) -> bool:
    return store is not None and store.state == "up" and store.life != "removed"


def _is_replacement(
    disk: DiskRecord, path: Path, store: ChunkserverInfo | None, erase: bool
) -> bool:
    """Whether an earlier run has already put this disk in the place of the old one."""
    if not disk.initialized or store is None:
        return is_same(disk, path)
    is_sound = store.state == "up" or not (store.assigned_count or erase)
    return is_sound and store.life != "removed" and own_disks.holds(path, store)


def _plan(host: Host, olds: Sequence[DiskRecord], new: NewDisk) -> list[DiskRecord]:
    """Plans as if the old stores were gone."""
    path, size_bytes, count = resolved(new.path), new.size_bytes, new.store_count
    known = [disk for disk in host.record.disks if all(disk is not old for old in olds)]
    if size_bytes is None and olds and path.is_dir() and not path.is_mount():
        size_bytes = olds[0].size_bytes
    if count is None and olds and olds[0].store_count > 1 and not is_partitioned(path):
        count = olds[0].store_count
    disks = plan_disks(host.layout, known, [path], size_bytes, host.record.cluster_id, count)
    check_taken_back(host.cluster, disks)
    if disks[0].kind == "directory":
        host.services.check_reachable(path)
    return disks


def _add(host: Host, olds: Sequence[DiskRecord], new: NewDisk) -> list[DiskRecord]:
    live, path = live_disks(host.layout, host.record.disks), resolved(new.path)
    disks = [each for each in live if is_same(each, path)]
    if not disks or len(disks) < disks[0].store_count:
        disks = _plan(host, [old for old in olds if old not in disks], new)
    disk_class = new.disk_class or (_class_of(host, olds[0]) if olds else "")
    for disk in disks:
        set_up_chunkserver(host, disk, disk_class)
        if not host.services.uses_systemd:
            host.note(
                command_text("Keep this running: {}", list(host.services.command(disk.service)))
            )
    return disks


def _class_of(host: Host, disk: DiskRecord) -> str:
    """The class that the operator gave it, and not a detected one."""
    if (settings := host.layout.settings_file(disk.service)).exists():
        return str(read_toml(settings).get("disk_class", ""))
    store = own_disks.store_of(host, disk)
    return store.disk_class if store and store.disk_class not in _DETECTED_CLASSES else ""
