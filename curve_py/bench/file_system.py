"""ext4 on a volume's block device, which is how most Pods use a PersistentVolumeClaim.

Formats and mounts the device for a measurement, and lets fio use a file in any directory, so that
the same job can run on the local disk. Mounting needs root. May block. Main thread.
"""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from curve_py.bench import fio
from curve_py.bench.ending import output_of
from curve_py.bench.paths import plain_fio
from curve_py.bench.suites import Job

# A discard would undo the fill of the volume, and lazy initialization would write during the runs.
_MKFS_OPTIONS = ("-q", "-F", "-b", "4096", "-m", "0", "-E", "nodiscard,lazy_itable_init=0")


@contextlib.contextmanager
def mounted_ext4(device: str, parent: Path) -> Iterator[Path]:
    """Formats the device, and mounts it on a new directory in `parent`. Raises CurveError."""
    output_of(["mkfs.ext4", *_MKFS_OPTIONS, device])
    point = Path(tempfile.mkdtemp(prefix="ext4-", dir=parent))
    try:
        output_of(["mount", "-t", "ext4", device, str(point)])
        yield point
    finally:
        if point.is_mount():
            output_of(["umount", str(point)])
        point.rmdir()


def filled_file(
    directory: Path, size_bytes: int, work: Path, servers: Sequence[int] = (), device_type: str = ""
) -> fio.Fio:
    """Writes a file in `directory` once, and returns how fio reaches it. Raises CurveError."""
    name = str(directory.absolute() / "file").replace(":", r"\:")  # fio splits names at colons
    options = ["ioengine=psync", f"filename={name}"]
    reached = fio.Fio(plain_fio(), [options], servers=servers, device_type=device_type)
    fill = Job("fill", options={"rw": "write", "bs": "1M", "end_fsync": "1"})
    fio.run(reached, fill, size_bytes, 0, work)
    return reached
