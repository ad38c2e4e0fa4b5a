"""The directory that a share has on the node (paths.py). Every command blocks; any thread."""

from __future__ import annotations

import contextlib

from csi_driver.mounter.programs import CommandError
from csi_driver.share_server.paths import SharePaths
from curve_py.base.files import make_private


def create_home(paths: SharePaths, floating_address: str) -> None:
    paths.volume.mkdir(0o700, parents=True, exist_ok=True)
    make_private(paths.home)  # A mount hides the mode of its mount point.
    paths.floating_address.write_text(floating_address)


def remove_home(paths: SharePaths) -> None:
    """Never descends into the mount point. Raises CommandError "busy" while that is in use."""
    try:
        with contextlib.suppress(FileNotFoundError):
            paths.volume.rmdir()
        with contextlib.suppress(FileNotFoundError):
            for file in paths.home.iterdir():
                file.unlink()
            paths.home.rmdir()
    except OSError as error:
        raise CommandError("busy", f"{paths.home} cannot be removed: {error.strerror}.") from None
