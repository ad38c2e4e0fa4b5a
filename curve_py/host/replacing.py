"""`curve disk remove` and `curve disk replace`.

Invariants: a new disk is checked before the old one is touched. A store that works keeps its
replicas until they are complete elsewhere. Both commands can be repeated. Blocks.
"""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from pathlib import Path

from curve_py.client import ChunkserverInfo
from curve_py.errors import ConflictError, NotFoundError
from curve_py.host import own_disks
from curve_py.host.chunkserver_step import set_up_chunkserver
from curve_py.host.disks import is_same, live_disks, plan_disks, resolved
from curve_py.host.host import Host
from curve_py.host.record import DiskRecord
from curve_py.host.retiring import Consent, await_empty, retire_stores, settled_stores
from curve_py.host.taking_back import check_taken_back
from curve_py.user_files import read_toml

_DETECTED_CLASSES = ("nvme", "ssd", "hdd")


@dataclass(frozen=True, slots=True)
class NewDisk:
    path: Path
    size_bytes: int | None
    disk_class: str
    erase: bool  # it may hold the old store


def remove_disk(host: Host, disk: DiskRecord, consent: Consent, *, erase: bool = False) -> None:
    """Raises CurveError, OSError."""
    if store := own_disks.store_of(host, disk):
        retire_stores(host.cluster, [store.store_id], consent, host.note)
    own_disks.take_off(host, disk, erase=erase)


def replace_disk(host: Host, old_name: str, new: NewDisk) -> DiskRecord:
    """Returns the new disk. Without systemd, its chunkserver has yet to be started, and an old
    disk that works stays until the command is repeated. Raises CurveError, OSError.
    """
    path = resolved(new.path)
    settled_stores(host.cluster)
    live = live_disks(host.layout, host.record.disks)
    try:
        old = own_disks.find_disk(host, old_name)
    except NotFoundError:
        # An earlier run has given the old number to the new disk. If that run ended before it had
        # partitioned the disk, the disk is checked and planned again.
        begun = next((disk for disk in live if not disk.initialized and disk.path == path), None)
        if not (begun or any(is_same(disk, path) for disk in live)):
            raise
        return _add(host, begun, new)
    store = own_disks.store_of(host, old)
    is_in_place = path == own_disks.present_path(host, old).resolve()
    is_gone = old not in live and (store is None or store.life == "removed")
    if is_gone or (is_in_place and _is_replacement(old, path, store, new.erase)):
        return _add(host, old, new)
    if store and store.state == "up" and store.life != "removed" and not is_in_place:
        added = _add(host, old, new)
        if (successor := own_disks.store_of(host, added)) and successor.state == "up":
            remove_disk(host, old, Consent())
        return added
    if not own_disks.holds(path, store):
        _plan(host, old, new)
    elif not new.erase:
        raise ConflictError(
            f"{path} still holds the store of {old.service}.",
            "Swap the disk first. To make a new store on the same disk, give --erase.",
        )
    new = NewDisk(path, new.size_bytes, new.disk_class or _class_of(host, old), new.erase)
    remove_disk(host, old, Consent(lost=True), erase=new.erase and is_in_place)
    return _add(host, old, new)


def await_rebuild(host: Host) -> None:
    """Returns when the replicas of this host's lost stores exist again."""
    for store in host.cluster.chunkservers():
        if store.life == "removed" and store.server == host.record.name:
            await_empty(host.cluster, store.store_id, host.note)


def _is_replacement(
    disk: DiskRecord, path: Path, store: ChunkserverInfo | None, erase: bool
) -> bool:
    """Whether an earlier run has already put this disk in the place of the old one."""
    if not disk.initialized or store is None:
        return is_same(disk, path)
    is_sound = store.state == "up" or not (store.assigned_count or erase)
    return is_sound and store.life != "removed" and own_disks.holds(path, store)


def _plan(host: Host, old: DiskRecord | None, new: NewDisk) -> DiskRecord:
    """Plans as if the old disk were gone, unless it is the new one."""
    path, size_bytes = resolved(new.path), new.size_bytes
    known = [disk for disk in host.record.disks if disk is not old]
    if size_bytes is None and old and path.is_dir() and not path.is_mount():
        size_bytes = old.size_bytes
    [disk] = plan_disks(host.layout, known, [path], size_bytes, host.record.cluster_id)
    check_taken_back(host.cluster, [disk])
    if disk.kind == "directory":
        host.services.check_reachable(path)
    return disk


def _add(host: Host, old: DiskRecord | None, new: NewDisk) -> DiskRecord:
    live, path = live_disks(host.layout, host.record.disks), resolved(new.path)
    disk = next((each for each in live if is_same(each, path)), None) or _plan(host, old, new)
    set_up_chunkserver(host, disk, new.disk_class or (_class_of(host, old) if old else ""))
    if not host.services.uses_systemd:
        host.note(f"Keep this running: {shlex.join(host.services.command(disk.service))}")
    return disk


def _class_of(host: Host, disk: DiskRecord) -> str:
    """The class that the operator gave it, and not a detected one."""
    if (settings := host.layout.settings_file(disk.service)).exists():
        return str(read_toml(settings).get("disk_class", ""))
    store = own_disks.store_of(host, disk)
    return store.disk_class if store and store.disk_class not in _DETECTED_CLASSES else ""
