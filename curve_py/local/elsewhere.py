"""A cluster that was not made by `curve up`, and is named by its metaservers and its secret.

Owns: the directory in which its exports and its node agent on this machine are kept, like those of
any other cluster. It has no services of its own there, and says nothing about keys, because
commands with different keys share it. Each list of metaservers has its own directory; siblings.py
finds the others of a cluster. May block.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
from collections.abc import Sequence
from pathlib import Path

from curve_py.base.files import write_durably
from curve_py.client.discovery.directory import (
    ClusterDirectory,
    Description,
    LocalMetaserver,
    state_directory,
)
from curve_py.client.discovery.origin import find_origin, place_record
from curve_py.client.discovery.resolve import ENV_METASERVERS, check_no_other_key
from curve_py.errors import InvalidError


def check_meant(directory: Path | None) -> None:
    """For verbs that know only clusters of this machine. Raises InvalidError where the environment
    names another cluster or another key, which every other verb would work with.
    """
    if directory is None and os.environ.get(ENV_METASERVERS):
        raise InvalidError(
            f"{ENV_METASERVERS} names a cluster that `curve up` and `curve down` do not work with.",
            "Unset it, or name a directory with --dir.",
        )
    check_no_other_key(ClusterDirectory(directory).secret_file)


def directory_for(addresses: Sequence[str]) -> ClusterDirectory:
    """Creates it if it is missing. Raises CurveError, OSError."""
    name = hashlib.sha256(",".join(sorted(addresses)).encode()).hexdigest()[:12]
    directory = ClusterDirectory(state_directory() / "elsewhere" / name)
    is_settled = directory.place_file.exists() and find_origin(directory) is None
    if is_settled and directory.exists:
        return directory
    from curve_py.local.relocation import relocate  # it is seldom needed, and slow to load

    directory.make()
    with open(directory.lock_file, "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        relocate(directory)
        if not directory.secret_file.is_symlink():  # version 0.6.0 fails without a link to replace
            directory.secret_file.symlink_to("no-key")
        write_durably(directory.place_file, place_record(directory))
        directory.save(
            Description(
                cluster_id="",
                name="",
                elsewhere=True,
                metaservers=[LocalMetaserver("", "", address, "", "") for address in addresses],
            )
        )
    return directory
