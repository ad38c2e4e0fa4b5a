"""The directories of a share that are claims: creation, XFS project quotas, usage and removal.

Clients may change the export at any time, so no command follows a symbolic link in it. A directory
is complete once it has an extended attribute with its id, which NFS clients cannot see or change.
Invariant: files are removed only from a directory with the id that is being deleted. Every command
blocks; any thread.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import stat
from pathlib import Path
from typing import NamedTuple

from csi_driver.mounter.programs import CommandError, run, summary
from csi_driver.share_server.paths import NEW_DIRECTORY_MODE, SharePaths

BYTES_PER_INODE = 4096  # the quota for blocks does not count inodes
INODES_MIN = 1024
_ID_ATTRIBUTE = "trusted.curve.directory"
_QUOTA_SECONDS = 30.0
_ADOPT_SECONDS = 3600.0
_REPORT_LINE = re.compile(r"^#(\d+) +(\d+) +\d+ +(\d+) +\S+ +\[.*?\] +(\d+) +\d+ +(\d+) ", re.M)


class Project(NamedTuple):
    """A limit of 0 is none."""

    used_bytes: int = 0
    bytes_max: int = 0
    used_inodes: int = 0
    inodes_max: int = 0


def create_directories(paths: SharePaths, names: dict[int, str]) -> dict[int, str]:
    """Creates or adopts each directory, given by id and name. Returns the failures, with reasons.

    An existing directory is adopted with its files, owner and mode: it was kept when an earlier
    claim of that name was deleted, or an operator has filled it in advance.
    """
    failures = {}
    for number, name in names.items():
        try:
            path = _path_of(paths, name)
            if _id_of(path) != number:
                _make(path, number)
                _assign_project(paths, name, number)
                os.setxattr(path, _ID_ATTRIBUTE, b"%d" % number, follow_symlinks=False)
        except OSError as error:
            failures[number] = str(error.strerror)
        except CommandError as error:
            failures[number] = error.message.rstrip(".")
    return failures


def _path_of(paths: SharePaths, name: str) -> Path:
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]*", name):
        raise OSError(errno.EINVAL, "It is not a valid name")
    return paths.export / name


def _id_of(path: Path) -> int:
    """0 if it does not exist, or is not a complete directory of a claim."""
    try:
        return int(os.getxattr(path, _ID_ATTRIBUTE, follow_symlinks=False))
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENODATA):
            return 0
        raise


def _make(path: Path, number: int) -> None:
    try:
        path.mkdir()
    except FileExistsError:
        if not stat.S_ISDIR(path.lstat().st_mode):  # a client would mount what a link points to
            path.rename(f"{path}~{number}")
            path.mkdir()
    directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        with os.scandir(directory) as entries:
            if next(entries, None) is None:
                os.fchmod(directory, NEW_DIRECTORY_MODE)
    finally:
        os.close(directory)


def _assign_project(paths: SharePaths, name: str, number: int) -> None:
    """Also on a kernel without quotas, so that they apply once the share moves to another. Each
    directory needs a process of its own: xfs_quota applies `project` to all earlier paths, too.
    """
    export = os.open(paths.export, os.O_PATH | os.O_CLOEXEC)
    try:
        # xfs_quota splits a command at spaces, which the export's own path may have.
        path = f"/proc/{os.getpid()}/fd/{export}/{name}"
        _xfs_quota(paths, [f"project -s -p {path} {number}"], _ADOPT_SECONDS)
    finally:
        os.close(export)


def set_limits(paths: SharePaths, sizes: dict[int, int]) -> None:
    """Gives each project, by id, its size in bytes (0: no limit). Needs quotas."""
    wanted = {
        number: (-(-size // 4096) * 4096, size and max(INODES_MIN, size // BYTES_PER_INODE))
        for number, size in sizes.items()
    }

    def differing() -> list[int]:
        found = read_projects(paths)
        limits = {n: (project.bytes_max, project.inodes_max) for n, project in found.items()}
        return [n for n in wanted if limits.get(n, (0, 0)) != wanted[n]]

    if numbers := differing():
        commands = [
            f"limit -p bhard={wanted[n][0] >> 10}k ihard={wanted[n][1]} {n}" for n in numbers
        ]
        output = _xfs_quota(paths, commands, _QUOTA_SECONDS)
        if differing():  # xfs_quota does not always exit with an error
            raise CommandError("failed", f"xfs_quota has not set the limits. {summary(output)}")


def read_projects(paths: SharePaths) -> dict[int, Project]:
    """Reads the XFS projects, by id. The volume must be mounted with quotas."""
    output = _xfs_quota(paths, ["report -p -b -i -n -N"], _QUOTA_SECONDS)
    rows = (map(int, row) for row in _REPORT_LINE.findall(output))
    return {
        number: Project(used_kib << 10, kib_max << 10, used_inodes, inodes_max)
        for number, used_kib, kib_max, used_inodes, inodes_max in rows
    }


def _xfs_quota(paths: SharePaths, commands: list[str], seconds: float) -> str:
    """One process for all commands. The node's own project files have nothing to do with shares."""
    options = [word for command in commands for word in ("-c", command)]
    files = ["-D", "/dev/null", "-P", "/dev/null"]
    return run(["xfs_quota", "-x", *files, *options, str(paths.volume)], seconds)[1]


def remove_directory(paths: SharePaths, number: int, name: str, seconds: float) -> bool:
    """Removes its files for that long, and returns whether it is gone."""
    try:
        path = _path_of(paths, name)
        paths.export.stat()  # the volume is still mounted
        if _id_of(path) != number:
            with contextlib.suppress(OSError):
                path.rmdir()  # if its creation was interrupted
            return True
    except OSError as error:
        raise CommandError("failed", f"{error.strerror}.") from None
    try:
        # Unlike shutil.rmtree, rm handles a tree of any depth.
        run(["rm", "--recursive", "--force", "--one-file-system", "--", str(path)], seconds)
    except CommandError as error:
        if error.kind != "timeout":
            raise
        return False
    return True
