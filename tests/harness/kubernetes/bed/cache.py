"""The directory in which the test bed keeps what it downloads and builds.

All checkouts of a user share the directory. Each entry has a stamp with a digest of its inputs, and
is built again when the digest changes. Removing the directory is safe while no bed is up.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.kubernetes.bed.commands import note

CHECKOUT = Path(__file__).resolve().parents[4]
CACHE = Path(
    os.environ.get("CURVE_KUBERNETES_DIR") or Path.home() / ".cache/curve/kubernetes"
).resolve()


@contextmanager
def locked(name: str) -> Iterator[None]:
    """Makes other processes wait that want the lock of the same name."""
    path = CACHE / "locks" / name
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def cached(name: str, inputs: object, build: Callable[[Path], object]) -> Path:
    """Returns the entry `name`. If `repr(inputs)` is new, `build` first fills it from empty."""
    entry = CACHE / name
    stamp = entry.with_name(entry.name + ".stamp")
    digest = hashlib.sha256(repr(inputs).encode()).hexdigest()
    with locked(name):
        if not (entry.exists() and stamp.exists() and stamp.read_text() == digest):
            note(f"   building {name}")
            begin = time.monotonic()
            stamp.unlink(missing_ok=True)
            shutil.rmtree(entry, ignore_errors=True)
            entry.mkdir(parents=True)
            build(entry)
            stamp.write_text(digest)
            note(f"   built {name} in {time.monotonic() - begin:.0f} s")
    return entry


def file_digest(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
