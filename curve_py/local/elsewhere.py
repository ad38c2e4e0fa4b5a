"""A cluster that was not made by `curve up`, and is named by its metaservers and its secret.

Owns: the directory in which its exports and its node agent on this machine are kept, like those of
any other cluster. It has no services of its own there, and the secret stays where it is. Each
list of metaservers has its own directory; siblings.py finds the others of a cluster. May block.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
from collections.abc import Sequence
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.addresses import parse_addresses
from curve_py.discovery.directory import (
    ClusterDirectory,
    Description,
    LocalMetaserver,
    state_directory,
)
from curve_py.discovery.origin import find_origin, place_record
from curve_py.errors import InvalidError
from curve_py.files import write_durably
from curve_py.user_files import expand_home

ENV_METASERVERS = "CURVE_METASERVERS"
ENV_SECRET = "CURVE_SECRET_FILE"


def find_directory(
    directory: Path | None, metaservers: Sequence[str], secret: Path | None
) -> Path | None:
    """Of the cluster that is meant by --dir, --metaservers and --secret; without them by the
    environment; None: of the default one. Raises CurveError.
    """
    if directory is not None:
        if metaservers or secret:
            raise InvalidError(
                "--dir names a cluster of `curve up`, --metaservers and --secret another one.",
                "Give either.",
            )
        return directory
    listed = metaservers or os.environ.get(ENV_METASERVERS, "")
    if not listed:
        if secret:
            raise InvalidError("--secret is of no use without --metaservers.", "Give both.")
        return None
    if secret is None:
        if not (given := os.environ.get(ENV_SECRET)):
            raise InvalidError(
                "The secret is needed together with the metaservers.",
                f"Give the cluster's secret file with --secret, or in {ENV_SECRET}.",
            )
        secret = Path(given)
    addresses = parse_addresses(listed)
    if not addresses:
        raise InvalidError("The list of metaservers is empty.", "Write it like 10.0.0.1:7101.")
    secret = expand_home(secret)
    Credential.load(secret)  # else it is missed only when somebody is asked
    return _made(addresses, secret.absolute()).path


def check_meant(directory: Path | None) -> None:
    """For verbs that know only clusters of this machine. Raises InvalidError where the environment
    names another one, which every other verb would work with.
    """
    if directory is None and os.environ.get(ENV_METASERVERS):
        raise InvalidError(
            f"{ENV_METASERVERS} names a cluster that `curve up` and `curve down` do not work with.",
            "Unset it, or name a directory with --dir.",
        )


def _made(addresses: list[str], secret: Path) -> ClusterDirectory:
    name = hashlib.sha256(",".join(sorted(addresses)).encode()).hexdigest()[:12]
    directory = ClusterDirectory(state_directory() / "elsewhere" / name)
    is_settled = directory.place_file.exists() and find_origin(directory) is None
    if is_settled and directory.exists and directory.secret_file.readlink() == secret:
        return directory
    from curve_py.local.relocation import relocate  # it is seldom needed, and slow to load

    directory.make()
    with open(directory.lock_file, "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        relocate(directory)
        if not (directory.secret_file.is_symlink() and directory.secret_file.readlink() == secret):
            directory.secret_file.unlink(missing_ok=True)
            directory.secret_file.symlink_to(secret)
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
