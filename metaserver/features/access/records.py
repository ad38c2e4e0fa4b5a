"""The records of keys and of tokens."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.access.key import Role
from metaserver.domain.log_version import LOG_0_6, LOG_0_7, since
from metaserver.features.transfers.records import Owner


@since(LOG_0_7, "project")
@since(LOG_0_6, "made_by")
@dataclass(frozen=True, slots=True)
class KeyRecord:
    name: str
    role: Role
    public_keys: tuple[bytes, ...]  # the oldest first; none once the key is revoked
    created_at_ms: int
    pool: str = ""  # empty: all pools
    subject: str = ""  # the node id or the gateway name that the key acts as
    revoked_at_ms: int = 0
    made_by: str = ""  # the name of a key or of a join token; empty: the secret, or unknown
    project: str = ""  # instead of a pool

    @property
    def scope(self) -> str:
        """Like "project 'shop'". It is empty if the key reaches all volumes."""
        if self.project:
            return f"project '{self.project}'"
        return f"pool '{self.pool}'" if self.pool else ""

    @property
    def is_unlimited(self) -> bool:
        return self.role is Role.ADMIN and not self.scope

    @property
    def as_owner(self) -> Owner:
        return Owner(self.name, self.created_at_ms)


@dataclass(frozen=True, slots=True)
class KeyRevoked:
    key: KeyRecord
    fenced_volume_ids: tuple[int, ...]


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class JoinTokenRecord:
    """It holds no secret, and stays until the token expires."""

    name: str
    maker: str  # as the token's id names it (curve_py/access/token_names.py)
    digest: bytes  # of the secret with which the token ends
    created_at_ms: int
    expires_at_ms: int
    revoked_at_ms: int = 0


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class EndedToken:
    """A token of the REST API whose user has signed out. It stays until the token expires."""

    digest: bytes
    expires_at_ms: int
