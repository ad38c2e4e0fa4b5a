"""Encrypts the secrets of transfers, so that neither the log nor a metadata backup reveals them.

AES-SIV (RFC 5297) needs no nonce. Equal secrets therefore stay equal when they are sealed, which
lets the state machine recognize a repeated order. Pure, any thread.
"""

from __future__ import annotations

import base64
import hmac
from typing import TYPE_CHECKING

from curve_py.errors import InvalidError
from curve_py.proto.transfer_pb2 import TransferSecrets

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV

SECRETS_BYTES_MAX = 16 * 1024


def seal(cluster_secret: bytes, secrets: TransferSecrets) -> str:
    plain = secrets.SerializeToString(deterministic=True)
    if len(plain) > SECRETS_BYTES_MAX:
        raise InvalidError(f"Credentials have at most {SECRETS_BYTES_MAX} bytes.")
    return base64.b64encode(_cipher(cluster_secret).encrypt(plain, None)).decode() if plain else ""


def unseal(cluster_secret: bytes, sealed: str) -> TransferSecrets:
    """Secrets that another cluster secret has sealed count as absent."""
    from cryptography.exceptions import InvalidTag

    try:
        plain = _cipher(cluster_secret).decrypt(base64.b64decode(sealed), None) if sealed else b""
    except InvalidTag:
        plain = b""
    return TransferSecrets.FromString(plain)


def _cipher(cluster_secret: bytes) -> AESSIV:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV  # most clusters never need it

    return AESSIV(hmac.digest(cluster_secret, b"curve transfer secrets", "sha512"))
