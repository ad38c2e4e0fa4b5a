"""Encrypts the secrets of transfers, so that neither the log nor a metadata backup reveals them.

AES-SIV (RFC 5297) needs no nonce. Equal secrets therefore stay equal when they are sealed, which
lets the state machine recognize a repeated order. Pure, any thread.
"""

from __future__ import annotations

import base64
import contextlib
import hmac
from typing import TYPE_CHECKING

from curve_py.access.credential import Credential
from curve_py.errors import ConflictError, InvalidError
from curve_py.proto.transfer_pb2 import TransferSecrets

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV

SECRETS_BYTES_MAX = 16 * 1024


def seal(credential: Credential, secrets: TransferSecrets) -> str:
    plain = secrets.SerializeToString(deterministic=True)
    if len(plain) > SECRETS_BYTES_MAX:
        raise InvalidError(f"Credentials have at most {SECRETS_BYTES_MAX} bytes.")
    if not plain:
        return ""
    return base64.b64encode(_cipher(credential.keyring().secret).encrypt(plain, None)).decode()


def unseal(credential: Credential, sealed: str) -> TransferSecrets:
    """Raises ConflictError if no secret of the keyring opens them. They must not count as absent,
    because a worker then uses the S3 credentials of its own host.
    """
    if not sealed:
        return TransferSecrets()
    from cryptography.exceptions import InvalidTag

    keyring = credential.keyring()
    for secret in (*keyring.secrets, *keyring.retired):
        with contextlib.suppress(InvalidTag):
            plain = _cipher(secret).decrypt(base64.b64decode(sealed), None)
            return TransferSecrets.FromString(plain)
    raise ConflictError(
        "The stored credentials were encrypted with a secret that the cluster no longer has.",
        "Repeat the command that set up this schedule, backup, restore or import. For a named "
        "repository, run `curve repository update NAME --credentials`.",
    )


def _cipher(cluster_secret: bytes) -> AESSIV:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV  # most clusters never need it

    return AESSIV(hmac.digest(cluster_secret, b"curve transfer secrets", "sha512"))
