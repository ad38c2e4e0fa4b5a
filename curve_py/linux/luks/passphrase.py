"""The passphrase of an encrypted volume, from a file or from a Kubernetes Secret.

Invariant: no message and no `repr` contains it. `read_passphrase` blocks; any thread.
"""

from __future__ import annotations

import codecs
import contextlib
from dataclasses import dataclass, field
from pathlib import Path

from curve_py.errors import InvalidError
from curve_py.parsing.user_files import decode_text, expand_home

BYTES_MAX = 8192
_REMEDY = "Give the volume's passphrase. For a new volume, `openssl rand -base64 32` creates one."


@dataclass(frozen=True, slots=True)
class Passphrase:
    given: bytes = field(repr=False)

    @property
    def normal(self) -> bytes:
        """What encrypts a new volume. Text becomes UTF-8 without a byte order mark and final line
        ends, which editors and `echo` add. Other bytes all count.
        """
        with contextlib.suppress(UnicodeDecodeError):
            text = decode_text(self.given).rstrip("\r\n")
            # Random bytes can begin like UTF-16, whose ASCII characters have a zero byte each.
            is_text = self.given.startswith(codecs.BOM_UTF8) or b"\0" in self.given
            if text and text.isprintable() and is_text:
                return text.encode()
        return self._trimmed

    @property
    def _trimmed(self) -> bytes:
        try:
            return self.given.decode().rstrip("\r\n").encode()
        except UnicodeDecodeError:
            return self.given

    @property
    def spellings(self) -> list[bytes]:
        """What may open a volume. A key slot of version 0.4.0 or older includes the byte order
        mark, and one that was added by hand may include the line end.
        """
        return list(dict.fromkeys((self.normal, self._trimmed, self.given)))


def parse_passphrase(given: bytes, origin: str) -> Passphrase:
    """`origin` begins the message of the InvalidError."""
    passphrase = Passphrase(given)
    if len(given) > BYTES_MAX:
        raise InvalidError(f"{origin} has more than {BYTES_MAX} bytes.", _REMEDY)
    if not passphrase.normal:
        raise InvalidError(f"{origin} is empty.", _REMEDY)
    return passphrase


def read_passphrase(path: Path) -> Passphrase:
    """Raises InvalidError. It omits the path, which may be the passphrase itself by mistake."""
    try:
        with expand_home(path).open("rb") as file:
            return parse_passphrase(file.read(BYTES_MAX + 1), "The key file")
    except OSError as error:
        raise InvalidError(
            f"The key file cannot be read: {error.strerror}.",
            "Name a file that holds the passphrase.",
        ) from None
