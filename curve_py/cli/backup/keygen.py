"""curve backup keygen FILE."""

from __future__ import annotations

from pathlib import Path

from curve_py.backup.keys import create_key_file
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.user_files import expand_home


def run(file: Path, json: JsonOption = False) -> None:
    """Create an age key for encrypting backups."""
    key = create_key_file(expand_home(file))
    Output(json).result(
        {"file": str(file), "public_key": key.recipient},
        f"The key is in {file}. Keep a copy outside the cluster: a restore needs it.",
        f"Backing up needs only its public key: {key.recipient}",
    )
