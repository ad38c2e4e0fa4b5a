"""When a cluster was copied or restored. Both keep its id, so only this tells it from its original.

`curve up` writes the file beside the secret of a copied directory, and the metaservers read it when
they start. Backup schedules need it (backup/claims.py). May block (disk).
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path

from curve_py.errors import ConfigError
from curve_py.parsing.user_files import read_json

INCARNATION_FILE = "incarnation.json"


@dataclass(frozen=True, slots=True)
class Incarnation:
    """It is also a record of the metaservers' state. Both times only rise, and 0 means never."""

    copied_at_ms: int = 0  # a copy never takes over its original's backups
    restored_at_ms: int = 0  # a restored cluster does, unless the original still runs

    def encode(self) -> str:
        return json.dumps(asdict(self)) + "\n"


def read_incarnation(secret_file: Path) -> Incarnation:
    """Raises ConfigError or OSError."""
    path = secret_file.with_name(INCARNATION_FILE)
    try:
        found = Incarnation(**read_json(path))
        if all(type(time) is int and 0 <= time < 2**63 for time in asdict(found).values()):
            return found
    except FileNotFoundError:
        return Incarnation()
    except (ValueError, TypeError):
        pass
    raise ConfigError(
        f"{path} is damaged.",
        "Delete it, and set `copied_at` of each metaserver to the present time.",
    )
