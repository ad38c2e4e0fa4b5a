"""The record of a key and the commands about keys, under the rules of commands.py.

They belong to version 9 of the log, and owners to version 10. Frozen records; any thread.
"""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.access.key import Role
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, since
from metaserver.domain.transfer_records import Owner


@dataclass(frozen=True, slots=True)
class KeyRecord:
    name: str
    role: Role
    public_keys: tuple[bytes, ...]  # the oldest first; none once the key is revoked
    created_at_ms: int
    pool: str = ""  # empty: all pools
    subject: str = ""  # the node id or the gateway name that the key acts as
    revoked_at_ms: int = 0

    @property
    def is_unlimited(self) -> bool:
        return self.role is Role.ADMIN and not self.pool

    @property
    def as_owner(self) -> Owner:
        return Owner(self.name, self.created_at_ms)


@dataclass(frozen=True, slots=True)
class KeyRevoked:
    key: KeyRecord
    fenced_volume_ids: tuple[int, ...]


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateKey:
    request_id: bytes
    key: KeyRecord  # with one public key
    enrol: bool = False  # adds the public key to an equal record, and never revives a revoked one


@since(LOG_0_2)
@since(LOG_0_3, "heir")
@dataclass(frozen=True, slots=True)
class RevokeKey:
    request_id: bytes
    at_ms: int
    name: str
    forget: bool = False
    heir: Owner | None = None  # takes over the key's backups, which are otherwise paused


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class AdoptBackups:
    """Gives `owner` the paused or unowned backups that any of the other fields selects."""

    request_id: bytes
    owner: Owner
    volume_name: str = ""
    key: str = ""
    metadata: bool = False
    unowned: bool = False
