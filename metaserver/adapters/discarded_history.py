"""Sets a metaserver's log and snapshots aside, in the folder `discarded` of its data_dir (R21).

The log moves first. A directory whose only log is the discarded one is therefore recognized after a
crash too, and its metaserver starts as with --rescue. Blocks, and raises OSError.
"""

from __future__ import annotations

import shutil
from pathlib import Path

_FOLDER = "discarded"


def discard_log(data_dir: Path) -> None:
    """It replaces a history that was discarded earlier. The node must be closed."""
    if (data_dir / "wal").exists():
        shutil.rmtree(data_dir / _FOLDER, ignore_errors=True)
        (data_dir / _FOLDER).mkdir()
        (data_dir / "wal").rename(data_dir / _FOLDER / "wal")


def is_discarded(data_dir: Path) -> bool:
    return (data_dir / _FOLDER / "wal").exists() and not (data_dir / "wal").exists()


def discard_snapshots(data_dir: Path) -> None:
    """The node syncs the directory when it names its new log."""
    for path in [*data_dir.glob("snapshot*"), *data_dir.glob("state-*")]:
        path.rename(data_dir / _FOLDER / path.name)
