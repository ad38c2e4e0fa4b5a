"""Where the files of one share are, on the node and on the share's volume.

The names below `volume` are stored data, and never change. Pure, any thread.
"""

from __future__ import annotations

from pathlib import Path

# A Pod of any user must be able to write to its claim. The sticky bit keeps one user from deleting
# or replacing the files of another.
NEW_DIRECTORY_MODE = 0o1777


class SharePaths:
    """`home` exists from before the volume is attached until after it is detached, so that the
    successor of a killed server knows what to clear.
    """

    def __init__(self, home: Path | str) -> None:
        self.home = Path(home)
        self.configuration = self.home / "ganesha.conf"
        self.pid_file = self.home / "ganesha.pid"
        self.floating_address = self.home / "floating-address"  # a note of the one claimed
        self.volume = self.home / "volume"  # the mount point
        self.export = self.volume / "export"
        self.recovery = self.volume / "recovery"
        self.records = self.recovery / "current"
        self.old_records = self.recovery / "old"
        self.reserve = self.volume / "reserve"
