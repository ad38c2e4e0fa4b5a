"""Gives a relocated cluster directory a new secret, and keeps the rest of its keyring.

The cluster stays as strict as it was, and keeps its certificate authority, so key files stay valid.
The old secret is retired: it admits no caller, but still opens the S3 credentials that it has
sealed. The new keyring waits in a file of its own, so that a relocation which was cut off can be
finished. The caller holds the directory's lock. Blocks.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from curve_py.access.credential import Credential, rank
from curve_py.access.files import write_file
from curve_py.access.keyring import SECRET_BYTES, Keyring
from curve_py.access.protection import check_protection
from curve_py.access.steps import RETIRED_MAX
from curve_py.client.discovery.directory import ClusterDirectory


def stage_keyring(directory: ClusterDirectory, secret_files: Iterable[Path]) -> bool:
    """Derives the new keyring from the newest one in these files. Returns whether any of them
    exists. Raises ConfigError and OSError.
    """
    found = [Credential.load_for_server(file).keyring() for file in secret_files if file.exists()]
    old = max(found, key=rank, default=Keyring(()))
    for metaserver in directory.load().metaservers:
        check_protection(directory.data_dir(metaserver.name), old, directory.secret_file)
    retired = dict.fromkeys(secret for each in found for secret in (*each.secrets, *each.retired))
    fresh = (secrets.token_bytes(SECRET_BYTES),)
    new = replace(old, secrets=fresh, retired=tuple(retired)[:RETIRED_MAX])
    write_file(directory.staged_secret_file, new)
    return bool(found)


def install_keyring(directory: ClusterDirectory) -> None:
    """May be repeated. Raises ConfigError and OSError."""
    if not directory.staged_secret_file.exists():
        stage_keyring(directory, [directory.secret_file])
    keyring = Credential.load_for_server(directory.staged_secret_file).keyring()
    for update in directory.secret_updates():
        update.unlink()
    # A bare secret stays one until the keyring changes.
    write_file(directory.secret_file, keyring, bare=not keyring.generation)
    if keyring.retired and not keyring.generation:
        Credential.load_for_server(directory.secret_file).update(keyring)
    directory.staged_secret_file.unlink()
