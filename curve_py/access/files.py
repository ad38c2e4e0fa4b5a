"""Reads and writes the files that hold credentials. Blocks."""

from __future__ import annotations

import os
import stat
import tempfile
from pathlib import Path

from curve_py.access.encoding import TEXT_BYTES_MAX, decode, encode, is_bare
from curve_py.access.key import Key
from curve_py.access.keyring import Keyring
from curve_py.base.command_text import command_text
from curve_py.base.files import sync_folder
from curve_py.errors import ConfigError
from curve_py.parsing.user_files import decode_text


def read_file(path: Path) -> Keyring | Key:
    """Raises ConfigError, which says what is wrong with the file."""
    try:
        with open(path, "rb") as file:
            mode = stat.S_IMODE(os.fstat(file.fileno()).st_mode)
            text = decode_text(file.read(TEXT_BYTES_MAX))
    except FileNotFoundError:
        raise ConfigError(
            f"There is no secret file {path}.",
            "Name the cluster's secret, or a key from `curve key create`.",
        ) from None
    except PermissionError:
        raise ConfigError(
            f"The secret file {path} is not yours to read.",
            "Run this as the user whose it is, or with a copy of your own (mode 0600).",
        ) from None
    except (OSError, UnicodeDecodeError) as error:
        raise ConfigError(f"The secret file {path} cannot be read: {error}.") from None
    # The group may read a key or a keyring, because Kubernetes mounts Secrets that way.
    if mode & (0o077 if is_bare(text) else 0o037):
        raise ConfigError(
            f"The secret file {path} can be read by others (mode {mode:04o}).",
            command_text("Run: chmod 600 {}", path),
        )
    return decode(text, f"The secret file {path}")


def write_file(path: Path, held: Keyring | Key, owner: int = -1, *, bare: bool = False) -> None:
    """Replaces the file atomically and durably, with mode 0600. Raises OSError.

    `bare` writes only a keyring's secret.
    """
    descriptor, fresh = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    try:
        with open(descriptor, "w") as file:
            os.fchown(descriptor, owner, -1)
            file.write(
                f"{held.secret.hex()}\n" if bare and isinstance(held, Keyring) else encode(held)
            )
            file.flush()
            os.fsync(descriptor)
        os.replace(fresh, path)
    finally:
        Path(fresh).unlink(missing_ok=True)
    sync_folder(path.parent)
