"""The record of a named repository. Its secrets are sealed with the cluster's secret."""

from __future__ import annotations

from dataclasses import dataclass, field

REPOSITORIES_MAX = 256
PRIVATE_KEYS_MAX = 64  # of one repository


@dataclass(frozen=True, slots=True)
class PrivateKey:
    recipient: str
    secrets: str = field(repr=False)  # with the key as `data_key`, which is what a mirror stores


@dataclass(frozen=True, slots=True)
class NamedRepository:
    name: str
    url: str
    # If set, the repository takes only this pool's volumes, and this pool's keys may use it.
    pool: str = ""
    secrets: str = field(default="", repr=False)
    recipient: str = ""
    private_keys: tuple[PrivateKey, ...] = ()  # also the earlier ones, for the earlier backups
    managed_by: str = ""
    changed_at_ms: int = 0

    def private_key(self, recipient: str) -> str:
        """Sealed; empty if the repository does not have it."""
        return next((each.secrets for each in self.private_keys if each.recipient == recipient), "")
