"""The answer to a request for an encrypted volume that neither decrypts nor wants the raw bytes."""

from __future__ import annotations

from curve_py.base.command_text import command_text
from curve_py.errors import ConflictError


def encrypted_refusal(name: str) -> ConflictError:
    return ConflictError(
        f"Volume '{name}' is encrypted.",
        command_text(
            "Decrypt it with `curve volume attach {} --key-file FILE`. If its user decrypts it, "
            "or copies the encrypted bytes, add --raw (in Python, raw=True).",
            name,
        ),
    )
