"""members.json in the data directory: the newest roster that this metaserver has applied.

A metaserver needs its peers' addresses before it can learn what is committed. Blocks.
"""

from __future__ import annotations

import json
from pathlib import Path

from curve_py.base.files import write_durably
from curve_py.errors import CorruptError
from metaserver.domain.codec import CodecError, decode_record, to_tagged
from metaserver.features.members.records import Roster

_NAME = "members.json"


def load_roster(data_dir: Path) -> Roster | None:
    """Raises CorruptError or OSError."""
    path = data_dir / _NAME
    try:
        roster = decode_record(path.read_bytes())
    except (FileNotFoundError, NotADirectoryError):
        return None
    except CodecError:
        roster = None
    if not isinstance(roster, Roster):
        raise CorruptError(f"{path} is corrupt.", "Delete it. The metaserver writes it again.")
    return roster


def save_roster(data_dir: Path, roster: Roster) -> None:
    """Raises OSError."""
    write_durably(data_dir / _NAME, json.dumps(to_tagged(roster), indent=2) + "\n")
