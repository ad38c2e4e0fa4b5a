"""How a full store of terabytes behaves, beside the same store with a small working set. May block.

docs/reference/benchmarks.md defines the figures.
"""

from __future__ import annotations

import dataclasses
import tempfile
from pathlib import Path

from curve_py.base.types import SECTOR_BYTES, log_bytes
from curve_py.bench import fio
from curve_py.bench.host import process_cpu_seconds
from curve_py.bench.observer import Observer
from curve_py.bench.suites import Job
from curve_py.bench.temporary import check_memory, check_space, sparse_device
from curve_py.parsing.sizes import format_size
from curve_py.rules.store_memory import memory_needed_bytes

from bench.features.sparse_store import (
    VOLUME,
    WAL_BYTES,
    SparseStore,
    device_bytes_for,
    sparse_store,
)
from bench.features.targets import Figure, Target

SMALL_BYTES = 2 * 1024**3
_MIB, _TIB = 1024**2, 1024**4
_MAP_SLOTS_SHARE = 300  # both slots of all pages take less than this part of the volume

TARGETS = (
    Target("small_iops", "4k writes over 2 GiB", "IOPS"),
    Target("iops", "4k writes over the whole volume", "IOPS"),
    Target("raw_ratio", "the same ratio on the bare device", "x"),
    Target("ratio", "rate beside 2 GiB, corrected", "x", 0.3, at_most=False),
    Target("longest_write_ms", "longest write", "ms", 2000),
    Target("map_sectors", "map sectors per write", "", 0.5),
    Target("longest_turn_ms", "longest turn of the loop", "ms", 250),
    Target("start_seconds", "start, processor time per TiB", "s", 25),
    Target("discarded_share", "discarded after deletion", "x", 0.9, at_most=False),
    Target("map_reads", "map sectors read per write", "", 0.5),
    Target("small_read_us", "processor time per read over 2 GiB", "us"),
    Target("read_us", "the same over the whole volume", "us"),
    Target("miss_share", "of those reads, misses of the cache"),
    Target("resident_mib", "memory under random writes", "MiB"),
    Target("cache_mib", "of that, cached checksums", "MiB"),
    Target("peak_mib", "peak memory until then", "MiB"),
    Target("unflushed_mib", "unflushed WAL at SIGKILL", "MiB"),
    Target("delta_log_mib", "delta log at SIGKILL", "MiB"),
    Target("start_peak_mib", "peak memory of the next start", "MiB"),
    Target("memory_share", "higher peak beside the formula", "x", 1.2),
)


@dataclasses.dataclass(frozen=True, slots=True)
class Plan:
    volume_bytes: int
    writes: int  # Each measurement has so many writes, and as many reads.
    replicas: int = 1
    has_default_wal: bool = False

    @property
    def wal_bytes(self) -> int:
        return log_bytes(device_bytes_for(self.volume_bytes)) if self.has_default_wal else WAL_BYTES

    @property
    def memory_bytes(self) -> int:
        """The memory of one chunkserver, by the formula."""
        return memory_needed_bytes(
            capacity_bytes=device_bytes_for(self.volume_bytes),
            wal_bytes=self.wal_bytes,
            data_bytes=self.volume_bytes,
            alone_bytes=self.volume_bytes if self.replicas == 1 else 0,
        )

    def job(self, kind: str) -> Job:
        options = {"rw": kind, "bs": "4k", "iodepth": "32", "norandommap": "1", "randrepeat": "0"}
        return Job(kind, options=options | {"io_size": str(self.writes * SECTOR_BYTES)})


def measure(observer: Observer, plan: Plan) -> list[Figure]:
    """Returns a figure for each of TARGETS, from a cluster of its own. Raises CurveError."""
    volume_bytes, size = plan.volume_bytes, format_size(plan.volume_bytes)
    _check_machine(plan)
    with sparse_store(
        observer, volume_bytes, replicas=plan.replicas, wal_bytes=plan.wal_bytes
    ) as store:
        empty_seconds = store.restart()
        observer.note(f"{size}: mapping the volume")
        store.inflate()
        store.wait_for_discards()
        observer.note(f"{size}: random reads and writes")
        with store.system.reach([VOLUME], "") as reached:
            figures = _measure_reads(store, reached, plan) | _measure_writes(store, reached, plan)
            turns = store.system.metrics("longest_turn_seconds")
            observer.note(f"{size}: a start after SIGKILL, and the deletion")
            figures |= _measure_crash(store, reached, plan)
        store.system.wait_drained()
        turns += store.system.metrics("longest_turn_seconds")
        figures["start_seconds"] = max(store.restart() - empty_seconds, 0) * _TIB / volume_bytes
        store.wait_for_discards()
        figures["discarded_share"] = _measure_deletion(store)
        turns += store.system.metrics("longest_turn_seconds")
    figures["longest_turn_ms"] = 1000 * max(turns)
    peak_mib = max(figures["peak_mib"], figures["start_peak_mib"])
    figures["memory_share"] = peak_mib * _MIB / plan.memory_bytes
    observer.note(f"{size}: the same writes on a bare device")
    figures["raw_ratio"] = _raw_ratio(reached, plan.job("randwrite"), volume_bytes)
    # A bare device that is faster over the whole volume is no reason to expect that of the store.
    figures["ratio"] = figures["iops"] / figures["small_iops"] / min(figures["raw_ratio"], 1)
    return [target.judge(figures[target.name], volume_bytes=volume_bytes) for target in TARGETS]


def _check_machine(plan: Plan) -> None:
    what = f"A sparse store of {format_size(plan.volume_bytes)}"
    written_bytes = 3 * plan.writes * SECTOR_BYTES
    store_bytes = plan.volume_bytes // _MAP_SLOTS_SHARE + plan.wal_bytes + written_bytes
    check_space(plan.replicas * store_bytes + WAL_BYTES, what)
    check_memory(plan.replicas * plan.memory_bytes, what)


def _measure_reads(store: SparseStore, reached: fio.Fio, plan: Plan) -> dict[str, float]:
    def read(size_bytes: int) -> tuple[float, float]:
        """Returns the stores' microseconds and misses per read. Their followers are idle."""

        def totals() -> tuple[float, float]:
            misses = sum(store.system.metrics("checksum_misses_total"))
            return sum(map(process_cpu_seconds, store.pids())), misses

        before = totals()
        ios = fio.run(reached, plan.job("randread"), size_bytes, 0, store.system.directory).ios
        after = totals()
        return 1e6 * (after[0] - before[0]) / ios, (after[1] - before[1]) / ios

    small_us, _ = read(SMALL_BYTES)
    whole_us, miss_share = read(store.volume_bytes)
    return {"small_read_us": small_us, "read_us": whole_us, "miss_share": miss_share}


def _measure_writes(store: SparseStore, reached: fio.Fio, plan: Plan) -> dict[str, float]:
    job = plan.job("randwrite")
    small = fio.run(reached, job, SMALL_BYTES, 0, store.system.directory)
    store.system.wait_drained()
    written, read = store.metric("map_written_bytes_total"), store.metric("map_read_bytes_total")
    whole = fio.run(reached, job, store.volume_bytes, 0, store.system.directory)
    resident_bytes, _ = store.memory_bytes()
    cache_bytes = max(store.system.metrics("checksum_cache_used_bytes"))
    store.system.wait_drained()
    return {
        "small_iops": small.measures["iops"],
        "iops": whole.measures["iops"],
        "longest_write_ms": whole.measures["max_us"] / 1000,
        "map_sectors": (store.metric("map_written_bytes_total") - written) / whole.written_bytes,
        "map_reads": (store.metric("map_read_bytes_total") - read) / whole.written_bytes,
        "resident_mib": resident_bytes / _MIB,
        "cache_mib": cache_bytes / _MIB,
        "peak_mib": store.memory_bytes()[1] / _MIB,
    }


def _measure_crash(store: SparseStore, reached: fio.Fio, plan: Plan) -> dict[str, float]:
    """Kills the stores while their WALs hold unflushed writes, and their delta logs deltas."""
    fio.run(reached, plan.job("randwrite"), store.volume_bytes, 0, store.system.directory)
    figures = {
        "unflushed_mib": store.metric("wal_undrained_bytes") / _MIB,
        "delta_log_mib": store.metric("delta_log_bytes") / _MIB,
    }
    store.restart()
    store.system.wait_drained()
    return figures | {"start_peak_mib": store.memory_bytes()[1] / _MIB}


def _measure_deletion(store: SparseStore) -> float:
    before = store.device_counts().discarded_bytes
    store.delete_volume()
    store.wait_for_discards()
    return (store.device_counts().discarded_bytes - before) / store.volume_bytes


def _raw_ratio(reached: fio.Fio, job: Job, volume_bytes: int) -> float:
    """Scattered writes cost a sparse file more than close ones, which a real disk does not show."""
    with sparse_device(volume_bytes) as device, tempfile.TemporaryDirectory() as work:
        options = ["ioengine=io_uring", "direct=1", "end_fsync=1", f"filename={device}"]
        bare = dataclasses.replace(reached, volumes=[options])
        small, whole = (
            fio.run(bare, job, size, 0, Path(work)).measures["iops"]
            for size in (SMALL_BYTES, volume_bytes)
        )
    return whole / small
