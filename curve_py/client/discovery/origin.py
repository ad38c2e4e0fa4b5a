"""Whether a cluster directory is still where its configuration says, or was copied or moved.

A copy has the original's paths, ports and secret, so anything done with it would reach the
original. It is "displaced" until `curve up` has given it its own (curve_py/local/relocation.py).
Owns: place.json, which holds the host, path and inode that the directory had then. Directories of
version 0.1 have none; their configuration files tell where they were. May block (disk).
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import socket
import struct
from dataclasses import dataclass
from pathlib import Path

from curve_py.base.command_text import command_text
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConflictError, CurveError
from curve_py.parsing.user_files import expand_home, read_json, read_toml

_FLOCK = struct.Struct("hhqqi4x")  # struct flock: type, whence, start, length, pid


@dataclass(frozen=True, slots=True)
class Origin:
    # Where the directory was; several spellings are possible. Empty: it was at this same path, as
    # a restored backup was.
    paths: tuple[Path, ...]
    is_renamed: bool  # this is the very directory that was there, and no copy of it
    host: str = ""  # where the directory was; versions before 0.3 did not record it

    def describe(self, directory: ClusterDirectory) -> str:
        """A sentence without its full stop."""
        if not self.paths:
            return f"{directory.path} is a copy of the cluster directory that was there"
        how = "moved" if self.is_renamed else "copied or moved"
        return f"{directory.path} was {how} from {self.paths[0]}"


def place_record(directory: ClusterDirectory) -> str:
    """The content of place.json for where the directory is now. Raises OSError."""
    path = directory.path.resolve()
    return (
        json.dumps({"path": str(path), "inode": path.stat().st_ino, "host": socket.gethostname()})
        + "\n"
    )


def find_origin(directory: ClusterDirectory) -> Origin | None:
    """None: the directory is not displaced."""
    paths = [
        path
        for config in sorted(directory.path.glob("etc/*.toml"))
        if (path := _written_for(directory, config)) is not None
    ]
    is_same = is_recorded = False
    host = ""
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
        place = read_json(directory.place_file)
        is_same = place["inode"] == directory.path.stat().st_ino
        paths.insert(0, Path(place["path"]))
        is_recorded = True
        host = place["host"]
    others = tuple(path for path in dict.fromkeys(paths) if not is_same_file(path, directory.path))
    if others or (is_recorded and not is_same) or directory.relocation_file.exists():
        return Origin(others, is_same, host)
    return None


def check_not_displaced(directory: ClusterDirectory) -> None:
    """Raises ConflictError where the addresses in the directory may be another cluster's."""
    origin = find_origin(directory)
    if origin is not None and not is_served(directory):
        raise ConflictError(
            f"{origin.describe(directory)}, and still has the original's addresses.",
            command_text("Start it with its own: curve up --dir {}", directory.path),
        )


def is_served(directory: ClusterDirectory) -> bool:
    """A server has locked a log that belongs to this directory alone. So it is when the directory
    was moved while it ran, or is seen under another path than the servers' container has for it.
    """
    here = directory.path.resolve()
    for log in directory.path.glob("data/*/wal"):
        with contextlib.suppress(OSError):
            if log.resolve().is_relative_to(here) and log.stat().st_nlink == 1 and _is_locked(log):
                return True
    return False


def is_same_file(first: Path, second: Path) -> bool:
    try:
        return first.samefile(second)
    except (OSError, ValueError):
        return False


def _is_locked(path: Path) -> bool:
    """Takes no lock itself. Raises OSError."""
    with open(path, "rb") as file:
        answer = fcntl.fcntl(file, fcntl.F_OFD_GETLK, _FLOCK.pack(fcntl.F_RDLCK, 0, 0, 0, 0))
    return bool(_FLOCK.unpack(answer)[0] != fcntl.F_UNLCK)


def _written_for(directory: ClusterDirectory, config: Path) -> Path | None:
    """The directory for which `curve up` wrote a server's file, as far as its paths still tell."""
    try:
        settings = read_toml(config)
        store = expand_home(settings.get("data_dir") or settings["store_path"])
        secret = expand_home(settings["secret_file"])
    except (CurveError, KeyError, TypeError):
        return None
    home = store.parent.parent
    is_usual_store = store == ClusterDirectory(home).data_dir(config.stem)
    if is_usual_store and is_same_file(home, directory.path):
        return home  # without a look at the store, whose disk may hang
    if is_usual_store and secret == home / "secret" and not _is_elsewhere(directory, config, store):
        return home
    # One of the two was edited; the other counts only if it leads to this cluster's description.
    for path in (home if is_usual_store else None, secret.parent):
        if path is not None and holds_same_cluster(directory, path):
            return path
    return None


def _is_elsewhere(directory: ClusterDirectory, config: Path, store: Path) -> bool:
    """The operator has put a store on another disk, in folders that are named like ours."""
    return os.path.exists(store) and not os.path.exists(directory.data_dir(config.stem) / "wal")


def holds_same_cluster(directory: ClusterDirectory, other: Path) -> bool:
    try:
        return ClusterDirectory(other).load().cluster_id == directory.load().cluster_id
    except CurveError:
        return False
