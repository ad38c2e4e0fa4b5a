"""What a device's settings are worth to applications on ext4, beside those of version 0.3.0.

One device of a new cluster alternates between the settings that the agent gave it and the earlier
ones. docs/reference/benchmarks.md defines the figures. Needs root. May block. Main thread.
"""

from __future__ import annotations

import contextlib
import os
import time
from dataclasses import dataclass, replace
from pathlib import Path

from curve_py.bench import fio
from curve_py.bench.bad_link import Network
from curve_py.bench.ending import output_of
from curve_py.bench.file_system import filled_file, mounted, mounted_ext4
from curve_py.bench.host import Watch
from curve_py.bench.observer import Observer
from curve_py.bench.paths import plain_fio
from curve_py.bench.suites import IoPath, Job
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.bench.verdict import Figure, Target
from curve_py.errors import CurveError, UnsupportedError
from curve_py.linux.read_ahead import (
    KERNEL_BYTES,
    SYSFS_REMEDY,
    is_sysfs_writable,
    read_ahead_of,
    set_read_ahead,
)
from curve_py.parsing.sizes import format_size

CHUNKSERVERS = 3
_MIB = 1024**2
_SPARE_BYTES = 512 * _MIB  # of each volume; XFS needs 300 MiB
_RATIO_MIN = 0.5  # leaves room for noise
_COMMIT_BYTES = 132 << 10

_CAT = {"rw": "read", "bs": "128k"}
# Without fadvise_hint=0, fio would tell the kernel not to read ahead.
_RANDOM = {"rw": "randread", "bs": "4k", "fadvise_hint": "0"}
_MMAP = _RANDOM | {"ioengine": "mmap"}
_ADVISED = _MMAP | {"fadvise_hint": "1"}
_ETCD = {"rw": "write", "bs": "2300", "fdatasync": "1", "unlink": "1"}
_APPEND = {"rw": "write", "bs": "4k", "fsync": "1", "fallocate": "none", "unlink": "1"}
_COMMITS = {"rw": "write", "bs": str(_COMMIT_BYTES), "direct": "1", "fdatasync": "1"}


@dataclass(frozen=True, slots=True)
class _Side:
    """A file system, and the settings that its device has during a run."""

    directory: Path
    device: str
    cache_mode: str
    read_ahead_bytes: int | None

    @classmethod
    def found(cls, directory: Path, device: str) -> _Side:
        return cls(directory, device, _cache_file(device).read_text(), read_ahead_of(device))

    def apply(self) -> None:
        if _cache_file(self.device).read_text() != self.cache_mode:
            _cache_file(self.device).write_text(self.cache_mode)
        set_read_ahead(self.device, self.read_ahead_bytes)


def _cache_file(device: str) -> Path:
    return Path("/sys/block", Path(device).name, "queue/write_cache")


def _ratio(name: str, title: str, must: float | None = None) -> Target:
    return Target(name, title, "x", must, at_most=False)


@dataclass(frozen=True, slots=True)
class _Runs:
    observer: Observer
    system: CurveSystem
    count: int
    file_bytes: int

    def once(self, side: _Side, options: dict[str, str], io_bytes: int) -> fio.FioResult:
        side.apply()
        with open(side.directory / "file", "ab") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        name, size_bytes = ("log", io_bytes) if "unlink" in options else ("file", self.file_bytes)
        path = str(side.directory / name).replace(":", r"\:")
        job = Job("job", options=options | {"io_size": str(io_bytes)})
        reached = fio.Fio(plain_fio(), [[f"filename={path}"]])
        return fio.run(reached, job, size_bytes, 0, self.system.directory)

    def compare(
        self, options: dict[str, str], io_bytes: int, base: _Side, sides: dict[Target, _Side]
    ) -> list[Figure]:
        self.observer.note(next(iter(sides)).title)
        turns = [base, *sides.values()]
        rates: list[list[float]] = [[] for _ in turns]
        for number in range(self.count):
            for step in range(len(turns)):  # each run begins with another side
                turn = (number + step) % len(turns)
                rates[turn].append(self.once(turns[turn], options, io_bytes).measures["iops"])
        return [t.compare("IOPS", own, rates[0]) for t, own in zip(sides, rates[1:], strict=True)]

    def reads(self, former: _Side, now: _Side, large_bytes: int) -> list[Figure]:
        large = replace(now, read_ahead_bytes=large_bytes)
        label = f"read-ahead {format_size(large_bytes)}"
        sides = {
            _ratio("cat", "cat", _RATIO_MIN): now,
            _ratio("cat_large", f"cat, {label}", _RATIO_MIN): large,
        }
        figures = self.compare(_CAT, self.file_bytes, former, sides)
        # So few reads rarely meet cached pages, as in a file that is larger than memory.
        io_bytes = self.file_bytes // _MIB * 4096
        for name, title, options, must in (
            ("random", "random reads", _RANDOM, _RATIO_MIN),
            ("mmap_advised", "mmap with MADV_RANDOM", _ADVISED, _RATIO_MIN),
            ("mmap", "mmap without advice", _MMAP, None),
        ):
            sides = {
                _ratio(name, title, _RATIO_MIN): now,
                _ratio(f"{name}_large", f"{title}, {label}", must): large,
            }
            figures += self.compare(options, io_bytes, former, sides)
        return figures

    def amplification(self, side: _Side) -> Figure:
        target = Target("commit_bytes", "disk bytes per byte of 132 KiB commits", must=5.5)
        self.observer.note(target.title)
        with Watch(self.system.directory) as watch:
            watch.follow("chunkserver", *self.system.processes()["chunkserver"])
            begin_ns = time.time_ns()
            done = self.once(side, _COMMITS, self.file_bytes // 4 // _COMMIT_BYTES * _COMMIT_BYTES)
            self.system.wait_drained()
        disk_bytes = watch.between(begin_ns, time.time_ns()).role_bytes.get("chunkserver")
        if not disk_bytes:
            raise UnsupportedError(
                f"The kernel counts no writes to {self.system.directory}.",
                "Name a directory on a disk in TMPDIR.",
            )
        return target.judge(disk_bytes / done.written_bytes)


def measure(
    observer: Observer, count: int, file_bytes: int, large_bytes: int, network: Network | None
) -> tuple[list[Figure], str]:
    """Returns the figures and the device's type. `large_bytes` is the read-ahead that a user has
    asked for. Raises CurveError.
    """
    if not is_sysfs_writable():
        raise UnsupportedError("The device's settings cannot be changed.", SYSFS_REMEDY)
    store_bytes, place = 2 * file_bytes + 2048 * _MIB, network.place if network else None
    syncs = file_bytes // _MIB
    with contextlib.ExitStack() as stack:
        enter = stack.enter_context
        local = enter(temporary_cluster(observer, CHUNKSERVERS, store_bytes, place=place))
        system = CurveSystem(local, IoPath.DEVICE)
        reached = enter(system.reach(enter(system.volumes(3, 2 * file_bytes + _SPARE_BYTES)), ""))
        plain, fast, xfs = reached.devices
        runs, work = _Runs(observer, system, count, file_bytes), system.directory
        now = _Side.found(enter(mounted_ext4(plain, work)), plain)
        # The kernel cannot give the other types a write cache again.
        is_loop = reached.device_type == "fuse"
        mode = "write back\n" if is_loop else now.cache_mode
        former = replace(now, cache_mode=mode, read_ahead_bytes=KERNEL_BYTES)
        filled_file(now.directory, file_bytes, work)
        system.wait_drained()
        figures = runs.reads(former, now, large_bytes)
        figures.append(runs.amplification(now))
        point = enter(mounted_ext4(fast, work, "-O", "fast_commit"))
        others = {"fast_commit": _Side.found(point, fast)}
        try:
            output_of(["mkfs.xfs", "-q", xfs])
            others["XFS"] = _Side.found(enter(mounted(xfs, "xfs", work)), xfs)
        except CurveError as error:
            observer.note(f"XFS is not measured: {error.message}")
        etcd = _ratio("etcd", "etcd's log", _RATIO_MIN)
        for target, options, io_bytes in (
            (etcd, _ETCD, 2 * syncs * 2300),
            (_ratio("append", "append and fsync"), _APPEND, syncs * 4096),
        ):
            sides = {target: now} | {
                _ratio(f"{target.name}_{name.lower()}", f"{target.title}, {name}"): side
                for name, side in others.items()
            }
            figures += runs.compare(options, io_bytes, former, sides)
        return figures, reached.device_type
