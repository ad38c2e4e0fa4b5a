"""curve backup keygen FILE."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from curve_py.backup.keys import create_key_file, read_key
from curve_py.cli import repeat
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.parsing.user_files import expand_home


@verb(repeatable=True)
def run(file: Path, json: JsonOption = False) -> None:
    """Create an age key for encrypting backups."""
    path = expand_home(file)
    key, changed = repeat.create(
        f"The key in {file}",
        partial(create_key_file, path),
        lambda: read_key(path) if path.exists() else None,
        lambda found: {"being private": (bool(found.identities), True)},
    )
    Output(json).result(
        {"file": str(file), "public_key": key.recipient, "changed": changed},
        f"The key is in {file}. Keep a copy outside the cluster: a restore needs it.",
        f"Backing up needs only its public key: {key.recipient}",
    )
