"""The options that name the user's own certificate authority."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from curve_py.access.keyring import Authority
from curve_py.errors import InvalidError
from curve_py.parsing.user_files import decode_text, expand_home

_FILE_BYTES_MAX = 64 * 1024

CaCertOption = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="Certificate of your own CA, as PEM.", show_default=False),
]
CaKeyOption = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE", help="Its private key, which all servers get.", show_default=False
    ),
]


def read_authority(certificate: Path | None, key: Path | None) -> Authority | None:
    """Raises CurveError."""
    if certificate is None and key is None:
        return None
    if certificate is None or key is None:
        raise InvalidError(
            "Servers issue their certificates with the CA's key.",
            "Give both --ca-cert and --ca-key.",
        )
    from curve_py.access.certificates import load_authority  # too slow for a --help

    return load_authority(_read(certificate), _read(key))


def _read(path: Path) -> str:
    try:
        with open(expand_home(path), "rb") as file:
            return decode_text(file.read(_FILE_BYTES_MAX))
    except OSError as error:
        raise InvalidError(
            f"{path} cannot be read: {error.strerror}.", "Name a PEM file."
        ) from None
    except UnicodeDecodeError:
        raise InvalidError(f"{path} is no text file.", "Convert it to PEM.") from None
