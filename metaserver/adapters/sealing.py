"""Encrypts the secrets of transfers for the log, and the keys of NVMe hosts for a metadata backup.

AES-SIV (RFC 5297) needs no nonce. Equal secrets therefore stay equal when they are sealed, which
lets the state machine recognize a repeated order. Pure, any thread.
"""

from __future__ import annotations

import base64
import contextlib
import hmac
from dataclasses import replace
from typing import TYPE_CHECKING

from curve_py.access.credential import Credential
from curve_py.access.keyring import Keyring
from curve_py.errors import ConflictError, InvalidError
from curve_py.proto.transfer_pb2 import TransferSecrets
from metaserver.features.gateways.records import Export

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV

SECRETS_BYTES_MAX = 16 * 1024
_SEALED_KEYS = "sealed:"


def seal(credential: Credential, secrets: TransferSecrets) -> str:
    plain = secrets.SerializeToString(deterministic=True)
    if len(plain) > SECRETS_BYTES_MAX:
        raise InvalidError(f"Credentials have at most {SECRETS_BYTES_MAX} bytes.")
    return _encrypt(credential.keyring(), plain) if plain else ""


def unseal(credential: Credential, sealed: str) -> TransferSecrets:
    """Raises ConflictError if no secret of the keyring opens them. They must not count as absent,
    because a worker then uses the S3 credentials of its own host.
    """
    if not sealed:
        return TransferSecrets()
    if plain := _decrypt(credential.keyring(), sealed):
        return TransferSecrets.FromString(plain)
    raise ConflictError(
        "The stored credentials were encrypted with a secret that the cluster no longer has.",
        "Repeat the command that set up this schedule, backup, restore or import. For a named "
        "repository, run `curve repository update NAME --credentials`.",
    )


def seal_host_keys(keyring: Keyring, export: Export) -> Export:
    hosts = []
    for host in export.hosts:
        if host.key:
            sealed = _encrypt(keyring, f"{host.key} {host.controller_key}".encode())
            host = replace(host, key=_SEALED_KEYS + sealed, controller_key="")
        hosts.append(host)
    return replace(export, hosts=tuple(hosts))


def unseal_host_keys(keyring: Keyring, export: Export) -> Export:
    """Drops a host whose keys no secret opens, because it would otherwise need none."""
    hosts = []
    for host in export.hosts:
        if not host.key.startswith(_SEALED_KEYS):
            hosts.append(host)
        elif plain := _decrypt(keyring, host.key.removeprefix(_SEALED_KEYS)):
            key, _, controller_key = plain.decode().partition(" ")
            hosts.append(replace(host, key=key, controller_key=controller_key))
    return replace(export, hosts=tuple(hosts))


def _encrypt(keyring: Keyring, plain: bytes) -> str:
    return base64.b64encode(_cipher(keyring.secret).encrypt(plain, None)).decode()


def _decrypt(keyring: Keyring, sealed: str) -> bytes | None:
    from cryptography.exceptions import InvalidTag

    for secret in (*keyring.secrets, *keyring.retired):
        with contextlib.suppress(InvalidTag):
            return _cipher(secret).decrypt(base64.b64decode(sealed), None)
    return None


def _cipher(cluster_secret: bytes) -> AESSIV:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV  # most clusters never need it

    return AESSIV(hmac.digest(cluster_secret, b"curve transfer secrets", "sha512"))
