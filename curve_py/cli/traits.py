"""How `--if-needed` compares sizes, places and volumes with a command line. See repeat.py."""

from __future__ import annotations

from collections.abc import Callable

from curve_py.cli.output import Output
from curve_py.cli.repeat import Traits, given
from curve_py.client import Cluster, VolumeInfo
from curve_py.proto import meta_pb2, transfer_pb2
from curve_py.sizes import (
    format_size,
    parse_device_sector,
    parse_sector_size,
    parse_size,
    parse_volume_size,
)

Pair = tuple[object, object]


def sizes(present_bytes: int, wanted_bytes: int | None) -> Pair:
    def text(size_bytes: int) -> str:
        short = format_size(size_bytes)
        if not size_bytes:
            return "none"
        return short if parse_size(short) == size_bytes else f"{size_bytes} bytes"

    return text(present_bytes), None if wanted_bytes is None else text(wanted_bytes)


def places(cluster: Cluster, present: str, wanted: str | None) -> Pair:
    """Of two repositories, each of which is a name, a URL or a path."""
    from curve_py.backup.location import is_name, parse_location

    if not (present and wanted) or present == wanted:
        return present, wanted
    one, other = (
        parse_location(cluster.repositories().get(text).url if is_name(text) else text)
        for text in (present, wanted.strip())
    )
    is_same = (one.bucket, one.path) == (other.bucket, other.path)
    return present, present if is_same and other.endpoint in ("", one.endpoint) else wanted


def volume_traits(
    volume: VolumeInfo,
    size: str | None,
    pool: str,
    sector_size: str | None = None,
    header_bytes: int = 0,
) -> Traits:
    wanted_bytes = None if size is None else parse_volume_size(size) + header_bytes
    if wanted_bytes and parse_sector_size(wanted_bytes) == volume.size_bytes:
        wanted_bytes = volume.size_bytes  # it was rounded up
    return {
        "being a snapshot": (volume.is_snapshot, False),
        "being a standby": (volume.is_standby, False),
        "size": sizes(volume.size_bytes, wanted_bytes),
        "pool": (volume.moving_to or volume.pool, pool or None),
        "sector size": (volume.sector_bytes, parse_device_sector(sector_size) or None),
    }


def stripe_traits(volume: VolumeInfo, unit: str, count: int) -> Traits:
    return {
        "stripe unit": sizes(volume.stripe_unit_bytes, given("stripe_unit", parse_size(unit))),
        "stripe count": (volume.stripe_count, given("stripe_count", count)),
    }


def source_traits(
    cluster: Cluster,
    volume: VolumeInfo,
    wanted: str,
    compare: Callable[[transfer_pb2.Transfer], Traits],
    output: Output,
) -> Traits:
    """Of a volume that should have been loaded. `compare` gets the task that has loaded it."""
    request = transfer_pb2.ListTransfersRequest(volume_id=volume.volume_id)
    for task in cluster.client.call("ListTransfers", request).transfers:
        if task.kind == "load" and task.volume_id == volume.volume_id:
            return compare(task)
    stored = cluster.client.call("GetVolume", meta_pb2.GetVolumeRequest(name=volume.name))
    if volume.source or not stored.was_loaded:
        return {"source": (volume.source, wanted)}
    output.warn(f"The source of '{volume.name}' is not compared, because its task is forgotten.")
    return {}
