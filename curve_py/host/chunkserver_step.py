"""Turns one planned disk into a running chunkserver. Every part can be repeated. Blocks."""

from __future__ import annotations

import json
import os
from pathlib import Path

from curve_py.client.discovery.host_layout import chunkserver_ports
from curve_py.host.disks import check_blank, store_path
from curve_py.host.host import Host
from curve_py.host.network import listen_addresses
from curve_py.host.partitions import erase_headers, find_partitions, write_table
from curve_py.host.record import DiskRecord
from curve_py.host.services import unit_word
from curve_py.linux.copy_on_write import copy_on_write_warning
from curve_py.linux.signatures import holds_store, partition_table_id

_FORMAT_SECONDS = 3600  # a slow disk writes a WAL of 16 GiB


def set_up_chunkserver(host: Host, disk: DiskRecord, disk_class: str) -> None:
    """Raises CurveError, OSError."""
    store = store_path(host.layout, disk)
    identity_file = store / "identity.json"
    if not disk.initialized:
        verb = "Taking back the store on" if disk.taken_back else "Formatting"
        host.note(f"{verb} {disk.path} for {disk.service}.")
        others = [other for other in host.record.disks if other.number != disk.number]
        host.record.disks = [*others, disk]
        host.save()
        _write_files(host, disk, store, disk_class)
        if disk.taken_back:
            host.services.own_files(store)
        else:
            host.services.initialize(disk.service, "--format-once", identity_file, _FORMAT_SECONDS)
        disk.initialized = True
        host.save()

    def is_up() -> bool:
        store_id = disk.taken_back or json.loads(identity_file.read_text())["store_id"]
        return any(s.store_id == store_id and s.state == "up" for s in host.cluster.chunkservers())

    host.start(disk.service, is_up)


def _write_files(host: Host, disk: DiskRecord, store: Path, disk_class: str) -> None:
    devices = _prepare_devices(host, disk)
    if disk.kind == "device":
        host.note(f"{disk.path} is not a whole disk, so its WAL is a file in {store}.")
    if any(device.parent == Path("/dev") for device in devices.values()):
        host.note(
            f"udev has no stable name for {disk.path}. If its name changes, correct "
            f"{host.layout.settings_file(disk.service)} and the unit's disk.conf."
        )
    host.services.own_directory(store)
    if disk.kind != "disk" and (warning := copy_on_write_warning(store)):
        host.note(f"Warning: {warning}")
    keys = {
        "cluster_id": host.record.cluster_id,
        "metaservers": host.cluster.metaservers,
        "server": host.record.name,
        "zone": host.record.zone,
        **({"disk_class": disk_class} if disk_class else {}),
        **({"shared_disk": disk.table_id} if disk.store_count > 1 else {}),
        "store_path": store,
        **devices,
        **({} if devices else {"data_bytes": disk.size_bytes}),
        **listen_addresses(host.record.address, chunkserver_ports(disk.number)),
    }
    if preallocation := os.environ.get("CURVE_PREALLOCATION"):  # The chunkserver checks the value.
        keys["preallocation"] = preallocation
    host.services.write_settings(disk.service, keys)
    drop_in = f"[Unit]\nRequiresMountsFor={unit_word(store)}\n"
    if devices:  # The group may open all disks, and DeviceAllow narrows that to the store's own.
        drop_in += "\n[Service]\nSupplementaryGroups=disk\n"
        drop_in += "".join(f"DeviceAllow={unit_word(device)} rw\n" for device in devices.values())
    host.services.write_drop_in(disk.service, drop_in)


def _prepare_devices(host: Host, disk: DiskRecord) -> dict[str, Path]:
    if disk.kind != "disk":
        return {"data_device": disk.path} if disk.kind == "device" else {}
    if partition_table_id(disk.path) != disk.table_id:
        check_blank(disk.path)  # again: two names may be two paths to one disk
        write_table(disk)
    wal, data = find_partitions(host.layout, disk.path, disk)
    if disk.store_count > 1 and not (disk.taken_back or holds_store(data)):
        erase_headers(wal)  # it may be that of a store which was erased alone
    return {"wal_device": wal, "data_device": data}
