"""Who may use the files and folders of a repository in a directory.

They hold users' data, so the umask has no say. They belong to the owner of the repository's
directory, because root and the workers' user write the same repository. That directory's group has
them too if it was shared on purpose. Calls block and raise OSError.
"""

from __future__ import annotations

import contextlib
import os
import stat
from pathlib import Path


def create_folder(folder: Path, top: os.stat_result) -> None:
    """`top` describes the repository's directory, or the one in which that is created."""
    with contextlib.suppress(FileExistsError):
        folder.mkdir(0o700)
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            _take_after(descriptor, top, 0o700, stat.S_ISGID | 0o070)
        finally:
            os.close(descriptor)


def create_file(path: Path, top: os.stat_result, *, is_public: bool) -> int:
    """Returns a descriptor for writing."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    _take_after(descriptor, top, 0o644 if is_public else 0o600, 0o060)
    return descriptor


def _take_after(descriptor: int, top: os.stat_result, mode: int, group_mode: int) -> None:
    """Some network file systems have no owners or modes, and refuse these changes."""
    # A lax umask also leaves a directory writable for its group, but neither setgid nor closed.
    is_deliberate = top.st_mode & stat.S_ISGID or not top.st_mode & stat.S_IRWXO
    with contextlib.suppress(OSError):
        os.fchown(descriptor, -1 if os.geteuid() else top.st_uid, top.st_gid)
        mode |= group_mode if top.st_mode & stat.S_IWGRP and is_deliberate else 0
    with contextlib.suppress(OSError):
        os.fchmod(descriptor, mode)
