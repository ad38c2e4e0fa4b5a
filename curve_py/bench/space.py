"""How much room a suite takes: volumes that it fills, their stores, the whole disk. Pure."""

from __future__ import annotations

from curve_py.base.types import log_bytes
from curve_py.bench import floor
from curve_py.bench.suites import Suite

CHUNKSERVERS = 3
_MIB = 1024**2
_STORE_BYTES_MIN = 256 * _MIB
_BESIDE_BYTES = 512 * _MIB  # metaservers, logs of services and of fio


def volume_counts(suite: Suite) -> list[int]:
    """Returns the number of volumes in each group, in the order of filling: baselines first."""
    counts = sorted({1 if job.beside else job.volumes for job in suite.jobs})
    return counts + sorted({job.volumes for job in suite.jobs} - set(counts))


def share(size_bytes: int, volumes: int) -> int:
    """Returns the size of each volume of a group, rounded down to whole MiB."""
    return max(size_bytes // volumes // _MIB, 1) * _MIB


def store_bytes(suite: Suite, volume_bytes: int) -> int:
    """Returns the size of each store, which has a replica of every group of `volume_bytes`."""
    filled = sum(count * share(volume_bytes, count) for count in volume_counts(suite))
    least = suite.store_bytes if volume_bytes >= suite.volume_bytes else _STORE_BYTES_MIN
    return max(least, filled * 5 // 4)


def store_remarks(suite: Suite, volume_bytes: int) -> list[str]:
    """Says how the suite's stores differ from those of `curve up`, for the titles of its jobs."""
    default_bytes = log_bytes(store_bytes(suite, volume_bytes))
    remarks = {
        "enlarged log": suite.wal_bytes > default_bytes,
        "reduced log": 0 < suite.wal_bytes < default_bytes,
        "pre-written stores": suite.preallocation == "full",
        "in memory": suite.in_memory,
        "on loop devices": suite.on_devices,
    }
    return [remark for remark, applies in remarks.items() if applies]


def disk_bytes(suite: Suite, volume_bytes: int, with_floor: bool) -> int:
    """Returns the disk space for the suite's cluster, its WALs and the files of the floor."""
    store = store_bytes(suite, volume_bytes)
    needed = CHUNKSERVERS * (store + max(suite.wal_bytes, log_bytes(store))) + _BESIDE_BYTES
    operations = {job.floor for job in suite.jobs if job.floor} if with_floor else ()
    files = (floor.file_mib(operation, volume_bytes) * _MIB for operation in operations)
    return needed + floor.FILES * max(files, default=0)
