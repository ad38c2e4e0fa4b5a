"""A disk of this host, with what the cluster knows of its store."""

from typing import Any

from curve_py.host.host import Host
from curve_py.host.own_disks import present_path, store_of
from curve_py.host.record import DiskRecord


def disk_fields(host: Host, disk: DiskRecord) -> dict[str, Any]:
    """As in docs/reference/cli.md."""
    store = store_of(host, disk)
    return {
        "service": disk.service,
        "path": str(present_path(host, disk)),
        "kind": disk.kind,
        "size_bytes": disk.size_bytes,
        "store_id": store.store_id if store else "",
        "state": store.condition if store else "not registered",
        "used_bytes": store.used_bytes if store else 0,
    }
