"""Remembers which protections a metaserver's keyring has required (docs/formats/credentials.md).

Only the keyring says that a cluster is strict. A keyring that is lost, or replaced by an older
file, would therefore open the cluster. Invariant: only a later generation may require less than the
recorded one, because only a change that an admin has ordered creates one. Blocks.
"""

from __future__ import annotations

import json
from pathlib import Path

from curve_py.access.keyring import Adoption, Keyring
from curve_py.base.files import write_durably
from curve_py.errors import ConfigError
from curve_py.parsing.user_files import read_json

PROTECTION_FILE = "protection.json"
_WORDS = {"strict": "strict access", "data_tls": "TLS for data"}


def record_protection(data_dir: Path, keyring: Keyring) -> None:
    """Does nothing for a keyring that is no later than the recorded one. Raises OSError and
    ConfigError.
    """
    path = data_dir / PROTECTION_FILE
    if keyring.generation > _read(path)[0]:
        record = {"generation": keyring.generation, **_required_by(keyring)}
        write_durably(path, json.dumps(record) + "\n")


def check_protection(data_dir: Path, keyring: Keyring, secret_file: Path) -> None:
    """Raises ConfigError if the keyring from `secret_file` would weaken the cluster."""
    path = data_dir / PROTECTION_FILE
    generation, recorded = _read(path)
    lost = [_WORDS[name] for name in recorded if not _required_by(keyring)[name]]
    if lost and keyring.generation <= generation:
        raise ConfigError(
            f"The cluster would lose {' and '.join(lost)}, because {secret_file} does not lead to "
            f"its keyring of generation {generation}.",
            "Put that keyring there, from another server or from your copy. If it is lost, delete "
            f"{path} to start without this protection.",
        )


def _required_by(keyring: Keyring) -> dict[str, bool]:
    return {"strict": keyring.is_strict, "data_tls": keyring.data_tls is Adoption.REQUIRED}


def _read(path: Path) -> tuple[int, list[str]]:
    try:
        record = read_json(path)
        return int(record["generation"]), [name for name in _WORDS if record[name]]
    except (FileNotFoundError, NotADirectoryError):
        return 0, []
    except (ValueError, KeyError, TypeError):
        raise ConfigError(
            f"{path} is corrupt.", "Delete it, and check `curve security status` after the start."
        ) from None
