"""Finds the cgroups that confine this process, in v1 and v2, and reads their files.

A file that is missing or cannot be read counts as empty, because each version and each container
shows other files. Blocks (procfs, cgroupfs); any thread.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path


def own_cgroups(root: Path) -> Iterator[Path]:
    """Yields this process's cgroups and their ancestors. `root` contains proc and sys."""
    for line in read_text(root / "proc/self/cgroup").splitlines():
        _, controllers, path = line.split(":", 2)
        own = Path(path.lstrip("/"))
        for group in (own, *own.parents):
            yield root / "sys/fs/cgroup" / controllers / group


def read_numbers(group: Path, *files: str) -> list[int]:
    """Leaves out `max` and -1, which mean that there is no limit."""
    words = (word for file in files for word in read_text(group / file).split())
    return [int(word) for word in words if word.isdigit()]


def read_text(path: Path) -> str:
    try:
        return path.read_text(errors="surrogateescape")
    except OSError:
        return ""
