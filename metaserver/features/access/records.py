"""The records of keys."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.access.key import Role
from metaserver.features.transfers.records import Owner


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
