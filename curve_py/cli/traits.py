"""How `--if-needed` compares sizes, places and volumes with a command line. See repeat.py."""

from __future__ import annotations

from curve_py.cli.repeat import Traits, given
from curve_py.client import Cluster, VolumeInfo
from curve_py.parsing.sizes import (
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
    """Compares two repositories or objects, each of which is a name, a URL or a path.

    The cluster has stored `present` with its endpoint. That of `wanted` may be in the AWS settings.
    """
    from curve_py.backup.location import is_name, parse_location

    if not (present and wanted) or (present == wanted and is_name(present)):
        return present, wanted
    one, other = (
        parse_location(cluster.repositories().get(text).url if is_name(text) else text)
        for text in (present, wanted.strip())
    )
    if other.bucket and not other.endpoint and not is_name(wanted.strip()):
        from curve_py.backup.s3 import Bucket  # boto3 takes long to import

        other = Bucket(other).location
        wanted = str(other)
    is_same = (one.bucket, one.path, one.endpoint) == (other.bucket, other.path, other.endpoint)
    return present, present if is_same else wanted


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


def label_traits(volume: VolumeInfo, labels: dict[str, str]) -> Traits:
    return {f"label {key}": (volume.labels.get(key), value) for key, value in labels.items()}
