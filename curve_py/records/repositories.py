"""Named repositories."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.proto.repository_pb2 import NamedRepository
from curve_py.records.by_name import record_from


@dataclass(frozen=True, slots=True)
class RepositoryInfo:
    """A named repository, without its secrets."""

    name: str
    url: str
    pool: str  # it takes only this pool's volumes, and this pool's keys may use it
    recipient: str  # the public key; "": no encryption
    has_credentials: bool
    has_private_key: bool
    managed_by: str  # "chart": the Helm chart declares it
    changed_at_ms: int
    user_count: int  # this and the next only from `get`, and not for a limited key
    users: tuple[str, ...]  # the first 20


def repository_info(message: NamedRepository) -> RepositoryInfo:
    return record_from(RepositoryInfo, message)
