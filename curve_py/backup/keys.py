"""The keys that encrypt backups. They are age keys (https://age-encryption.org/v1).

A user's key need not reach the cluster. Each chain of backups has its own *data key*, which is
stored in the repository, encrypted for the user's public key. Backing up needs only public keys. A
restore decrypts the data key on the user's machine, and gives the cluster only that.

Any thread may call these functions. pyrage holds the GIL, so a process encrypts or decrypts on one
processor at a time (docs/decisions/0001-dependencies.md).
"""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path

import pyrage
from pyrage.x25519 import Identity, Recipient

from curve_py.base.files import sync_folder
from curve_py.errors import ExistsError, InvalidError, UnauthenticatedError
from curve_py.parsing.user_files import decode_text, expand_home, key_words

KEY_FILE_BYTES_MAX = 64 * 1024
_NEW_KEY = "`curve backup keygen FILE` or age-keygen creates one."


@dataclass(frozen=True, slots=True)
class Key:
    recipient: str  # the public key
    identities: tuple[str, ...] = field(default=(), repr=False)  # private keys, if they are known

    def encrypt(self, data: bytes) -> bytes:
        encrypted: bytes = pyrage.encrypt(data, [Recipient.from_str(self.recipient)])
        return encrypted


def decrypt(data: bytes, key: Key | None, what: str) -> bytes:
    """`what` is the subject of the error's sentence. Raises UnauthenticatedError."""
    remedy = "Give the private key (AGE-SECRET-KEY-...) for which it was encrypted: --key-file FILE"
    if key is None or not key.identities:
        raise UnauthenticatedError(f"{what} is encrypted.", remedy)
    try:
        plain: bytes = pyrage.decrypt(data, [Identity.from_str(each) for each in key.identities])
    except pyrage.DecryptError:
        raise UnauthenticatedError(f"{what} cannot be decrypted with this key.", remedy) from None
    return plain


def new_key() -> Key:
    return parse_key(str(Identity.generate()))


def parse_key(text: str, what: str = "The key") -> Key:
    """Takes one public key, or private keys of which the first encrypts. Raises InvalidError."""
    words = key_words(text)
    try:
        if len(words) == 1 and words[0].lower().startswith("age1"):
            return Key(str(Recipient.from_str(words[0].lower())))
        identities = [Identity.from_str(word.upper()) for word in words]
        return Key(str(identities[0].to_public()), tuple(map(str, identities)))
    except (pyrage.IdentityError, pyrage.RecipientError, IndexError):
        raise InvalidError(
            f"{what} is neither a private age key (AGE-SECRET-KEY-...) nor a public one (age1...).",
            _NEW_KEY,
        ) from None


def read_key(path: Path | str | None) -> Key | None:
    """The key in a file; None without a path. Raises InvalidError."""
    if path is None:
        return None
    if str(path).upper().startswith("AGE-SECRET-KEY-"):
        raise InvalidError("A private key was given in place of a file.", "Save it in a file.")
    try:
        with open(expand_home(path), "rb") as file:
            text = decode_text(file.read(KEY_FILE_BYTES_MAX))
    except OSError as error:
        message = f"The key file {path} cannot be read: {error.strerror}."
        raise InvalidError(message, _NEW_KEY) from None
    except UnicodeDecodeError:
        text = ""
    return parse_key(text, f"The content of {path}")


def create_key_file(path: Path) -> Key:
    """Writes a new key as age-keygen does. Raises ExistsError or OSError."""
    key = new_key()
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    except FileExistsError:
        raise ExistsError(
            f"{path} exists, and backups may need the key in it.", "Name another file."
        ) from None
    with open(descriptor, "w") as file:
        file.write(f"# public key: {key.recipient}\n{key.identities[0]}\n")
        file.flush()
        os.fsync(descriptor)
    sync_folder(path.parent)
    return key
