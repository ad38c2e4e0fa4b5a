"""First large writes to stores in files on a journalling file system. May block.

A large write always takes new blocks, also when it overwrites data of its volume. The baseline is
therefore a cluster with full preallocation, in which every write overwrites a part of the file.
"""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from curve_py.base import clock
from curve_py.base.types import log_bytes
from curve_py.bench.ending import output_of
from curve_py.bench.space import CHUNKSERVERS
from curve_py.bench.suites import Job
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import check_space, sparse_device
from curve_py.errors import CurveTimeoutError, UnsupportedError
from curve_py.local.cluster import STORE_BYTES_MIN

from bench.features.everyday.devices import Device, new_device, new_system, sysfs_directory
from bench.features.everyday.rounds import Measures, Options, alternate, at_least
from bench.features.targets import Figure

_MIB = 1024**2
_DEFAULT = "background"  # of a chunkserver; `curve up` chooses another value
_WRITING_SECONDS_MAX = 600
_SPARE_BYTES = 1024 * _MIB  # for the metaservers and the file system
# A discard would punch holes into the loop file, and lazy initialization would write during runs.
_EXT4_OPTIONS = "nodiscard,lazy_itable_init=0,lazy_journal_init=0"
_FORMAT_COMMANDS = {
    "xfs": ("mkfs.xfs", "-q", "-f", "-K"),
    "ext4": ("mkfs.ext4", "-qF", "-m0", "-Tlargefile", "-Ohas_journal", f"-E{_EXT4_OPTIONS}"),
}
_LOADS = (("1M", 16, 3), ("64k", 1, 1))  # block size, depth, and quarters of a run's bytes


def measure(options: Options) -> Iterator[Figure]:
    # A store that is nearly full sends large writes through its WAL.
    store_bytes = options.runs * options.small_volume_bytes * 5 // 4 + STORE_BYTES_MIN
    disk_bytes = 2 * CHUNKSERVERS * (store_bytes + log_bytes(store_bytes)) + _SPARE_BYTES
    with _written_disk(disk_bytes // _MIB) as disk:
        for kind in _FORMAT_COMMANDS:
            with _mounted(disk, kind) as mount:
                yield from _measure_on(options, kind, mount, store_bytes)


def _measure_on(options: Options, kind: str, mount: Path, store_bytes: int) -> Iterator[Figure]:
    run_bytes = options.small_volume_bytes
    volume_bytes = options.runs * run_bytes
    with (
        new_system(options, store_bytes, parent=mount, preallocation="full") as written,
        new_device(written, volume_bytes, filled=False) as baseline,
        new_system(options, store_bytes, parent=mount, preallocation=_DEFAULT) as default,
        new_device(default, volume_bytes, filled=False) as measured,
    ):
        _wait_until_written(default)
        offsets = {measured.node: 0, baseline.node: 0}

        def run(device: Device) -> Measures:
            rates = {}
            for block, depth, quarters in _LOADS:
                shape = {"rw": "write", "bs": block, "iodepth": str(depth)}
                job = Job("write", options=shape | {"offset": str(offsets[device.node])})
                part = replace(device, size_bytes=quarters * run_bytes // 4)
                rates[block] = part.run(job).measures["mib_per_second"]
                offsets[device.node] += part.size_bytes
            device.system.wait_drained()
            return rates

        rounds = alternate(options, f"first writes on {kind}", (measured, baseline), run)
    for block, depth, _ in _LOADS:
        title = f"first {block} writes at depth {depth} on {kind}"
        yield rounds.ratio(at_least(f"first_{block}_{kind}", title, 0.8, 1.0), block, "MiB/s")


def _wait_until_written(system: CurveSystem) -> None:
    directory = system.local.directory
    logs = [directory.log_file(each.name) for each in directory.load().chunkservers]

    def is_written() -> bool:
        return all("store_file_written" in log.read_text() for log in logs)

    if not clock.poll(is_written, _WRITING_SECONDS_MAX, 0.5):
        raise CurveTimeoutError(
            "The stores have not finished writing their files.", "Give a smaller --volume-size."
        )


@contextlib.contextmanager
def _written_disk(size_mib: int) -> Iterator[Path]:
    """The loop file is written once, so that the file system below it adds no cost of its own."""
    check_space(size_mib * _MIB, "The row new-files")
    with sparse_device(size_mib * _MIB) as disk:
        if (sysfs_directory(disk) / "loop/dio").read_text().strip() != "1":
            raise UnsupportedError(
                "The loop device does not use direct I/O.", "Name a directory on a disk in TMPDIR."
            )
        zeros = ("if=/dev/zero", "bs=16M", f"count={size_mib * _MIB}", "iflag=count_bytes")
        output_of(["dd", *zeros, f"of={disk}", "oflag=direct", "conv=fsync,nocreat"])
        yield disk


@contextlib.contextmanager
def _mounted(disk: Path, kind: str) -> Iterator[Path]:
    output_of([*_FORMAT_COMMANDS[kind], str(disk)])
    point = Path(tempfile.mkdtemp(prefix=f"curve-bench-{kind}-"))
    try:
        output_of(["mount", "-t", kind, str(disk), str(point)])
        yield point
    finally:
        if point.is_mount():
            output_of(["umount", "--lazy", str(point)])
        point.rmdir()
