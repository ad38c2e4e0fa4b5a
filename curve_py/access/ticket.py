"""Tickets: a client's proof to the chunkservers that it holds one attachment (R18).

The metaservers issue a ticket with each volume map. A chunkserver derives the same key from the
claims (native/wire/ticket.h), so it needs no call to verify one. Format: docs/formats/wire.md.
Pure functions, any thread.
"""

from __future__ import annotations

import hmac
import struct

from curve_py.access.keyring import Adoption, Keyring
from curve_py.base.types import CHUNK_BYTES
from curve_py.records.volume_map import Ticket, VolumeMap

_CLAIMS = struct.Struct("<QQQII")


def issue_ticket(keyring: Keyring, volume_map: VolumeMap) -> Ticket:
    row_count = -(-volume_map.size_bytes // (CHUNK_BYTES * volume_map.stripe_count))
    claims = _CLAIMS.pack(
        volume_map.volume_id,
        volume_map.epoch,
        row_count * volume_map.stripe_count,
        secret_id(keyring.secret),
        volume_map.read_only,
    )
    key = hmac.digest(keyring.secret, b"curve-ticket-1" + claims, "sha256")
    return Ticket(claims, key, keyring.generation, keyring.data_tls >= Adoption.USED)


def secret_id(secret: bytes) -> int:
    """The public name of a secret on data connections."""
    return int.from_bytes(hmac.digest(secret, b"curve-secret-id-1", "sha256")[:4], "little") | 1
