"""Writes and reads the frames of backups as age files (https://age-encryption.org/v1).

pyrage holds the GIL, so all threads of a process would share one processor. This module only
arranges the primitives of `cryptography`, which releases it, as the specification says for X25519
recipients. pyrage still creates and checks the keys, and the tests use it as the reference.
No I/O, any thread.
"""

from __future__ import annotations

import base64
import hmac
import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import reduce

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from pyrage.x25519 import Recipient

_CHUNK_BYTES, _TAG_BYTES, _NONCE_BYTES = 64 * 1024, 16, 16
# pyrage adds a random stanza after that of the recipient, which a reader must ignore.
_HEADER = re.compile(
    rb"(age-encryption\.org/v1\n-> X25519 ([A-Za-z0-9+/]{43})\n([A-Za-z0-9+/]{43})\n"
    rb"(?:[ -~]*\n)*?---) ([A-Za-z0-9+/]{43})\n"
)
_HEADER_BYTES_MAX = 4096
_BECH32 = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"


def encrypt(data: bytes, recipient: str) -> bytes:
    recipient = str(Recipient.from_str(recipient))  # which checks it
    file_key, nonce, ephemeral = (
        os.urandom(16),
        os.urandom(_NONCE_BYTES),
        X25519PrivateKey.generate(),
    )
    public, share = _key_bytes(recipient), ephemeral.public_key().public_bytes_raw()
    wrapped = _wrapper(ephemeral, public, share + public).encrypt(bytes(12), file_key, None)
    header = b"age-encryption.org/v1\n-> X25519 %b\n%b\n---" % (_text(share), _text(wrapped))
    cipher = ChaCha20Poly1305(_derive(file_key, nonce, b"payload"))
    chunks = (cipher.encrypt(*each, None) for each in _chunks(memoryview(data), _CHUNK_BYTES))
    return b"".join([header, b" ", _mac(file_key, header), b"\n", nonce, *chunks])


def decrypt(data: bytes, identities: Iterable[str]) -> bytes | None:
    """Returns None unless the data is an intact file whose first recipient is one of these keys."""
    if not (found := _HEADER.match(data, 0, _HEADER_BYTES_MAX)):
        return None
    header, share, wrapped = found[1], _binary(found[2]), _binary(found[3])
    start = found.end() + _NONCE_BYTES
    for identity in identities:
        private = X25519PrivateKey.from_private_bytes(_key_bytes(identity))
        salt = share + private.public_key().public_bytes_raw()
        with suppress(InvalidTag, ValueError):  # the latter means a share of low order
            file_key = _wrapper(private, share, salt).decrypt(bytes(12), wrapped, None)
            if hmac.compare_digest(_mac(file_key, header), found[4]):
                cipher = ChaCha20Poly1305(_derive(file_key, data[found.end() : start], b"payload"))
                chunks = _chunks(memoryview(data)[start:], _CHUNK_BYTES + _TAG_BYTES)
                return b"".join([cipher.decrypt(*each, None) for each in chunks])
    return None


def _chunks(data: memoryview, size: int) -> Iterator[tuple[bytes, memoryview]]:
    """Each with its nonce, which holds its number and whether it is the last. At least one."""
    for number, at in enumerate(range(0, len(data) or 1, size)):
        yield number.to_bytes(11) + bytes([at + size >= len(data)]), data[at : at + size]


def _wrapper(private: X25519PrivateKey, peer: bytes, salt: bytes) -> ChaCha20Poly1305:
    secret = private.exchange(X25519PublicKey.from_public_bytes(peer))
    return ChaCha20Poly1305(_derive(secret, salt, b"age-encryption.org/v1/X25519"))


def _mac(file_key: bytes, header: bytes) -> bytes:
    return _text(hmac.digest(_derive(file_key, b"", b"header"), header, "sha256"))


def _derive(secret: bytes, salt: bytes, purpose: bytes) -> bytes:
    return HKDF(SHA256(), 32, salt, purpose).derive(secret)


def _key_bytes(key: str) -> bytes:
    """In Bech32, 52 digits of five bits hold the key, and a checksum of six digits follows."""
    digits = map(_BECH32.index, key.lower()[-58:-6])
    return (reduce(lambda value, digit: value << 5 | digit, digits) >> 4).to_bytes(32)


def _text(data: bytes) -> bytes:
    return base64.b64encode(data).rstrip(b"=")


def _binary(text: bytes) -> bytes:
    return base64.b64decode(text + b"=")
