"""The bytes of the metadata's copy on the stores (docs/formats/metaserver-log.md).

A copy is a series of pieces. Each is one delta, compressed and then encrypted with AES-SIV
(RFC 5297). A piece authenticates the tag of the one before it, so none can be left out or moved.
Pure, any thread.
"""

from __future__ import annotations

import contextlib
import hmac
import struct
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

import zstandard

from curve_py.access.keyring import Keyring
from metaserver.domain.codec import CodecError
from metaserver.domain.progress import position_of
from metaserver.domain.state import MetaState
from metaserver.domain.state_deltas import replay

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV

_STAMP = struct.Struct(">QQQQQ16s")
_LENGTH = struct.Struct("<I")
_TAG_BYTES = 16


class Stamp(NamedTuple):
    """Names one state of a copy. Of two stamps, the greater has the later state: a restore raises
    the first two fields above all earlier values, and the log's index orders what they leave equal.
    """

    id_count: int
    version: int
    log_index: int
    began_at_ms: int  # when the cluster was founded or last restored
    at_ms: int
    tag: bytes = b""  # of the last piece

    @classmethod
    def of(cls, state: MetaState, log_index: int, at_ms: int) -> Stamp:
        return cls(*position_of(state), log_index, began_at_ms(state), at_ms)

    @classmethod
    def parse(cls, data: bytes) -> Stamp:
        return cls(*_STAMP.unpack(data))

    def pack(self) -> bytes:
        return _STAMP.pack(*self)


def began_at_ms(state: MetaState) -> int:
    founded_at_ms = state.cluster.created_at_ms if state.cluster else 0
    return max(founded_at_ms, state.restoration.at_ms if state.restoration else 0)


def seal(secret: bytes, previous_tag: bytes, delta: bytes) -> tuple[bytes, bytes]:
    """Returns the piece and its tag. The first piece has an empty `previous_tag`."""
    sealed = _cipher(secret).encrypt(zstandard.compress(delta), [b"after " + previous_tag])
    return _LENGTH.pack(len(sealed)) + sealed, sealed[:_TAG_BYTES]


def snapshot_of(keyring: Keyring, stamp: Stamp, copy: bytes) -> bytes:
    """Raises CodecError."""
    from cryptography.exceptions import InvalidTag

    for secret in (*keyring.secrets, *keyring.retired):
        with contextlib.suppress(InvalidTag):
            return replay(_deltas(_cipher(secret), stamp, copy))
    raise CodecError("It is corrupt, or the keyring lacks the secret that it was encrypted with.")


def _deltas(cipher: AESSIV, stamp: Stamp, copy: bytes) -> Iterator[bytes]:
    at, tag = 0, b""
    while at + _LENGTH.size < len(copy):
        start = at + _LENGTH.size
        at = start + _LENGTH.unpack_from(copy, at)[0]
        yield zstandard.decompress(cipher.decrypt(copy[start:at], [b"after " + tag]))
        tag = copy[start : start + _TAG_BYTES]
    if tag != stamp.tag:
        raise CodecError("It is cut off.")


def _cipher(secret: bytes) -> AESSIV:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV  # only a leader needs it

    return AESSIV(hmac.digest(secret, b"curve metadata copy", "sha512"))
