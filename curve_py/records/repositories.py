"""Named repositories."""

from __future__ import annotations

from dataclasses import dataclass, fields

from curve_py.proto.repository_pb2 import NamedRepository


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
    values = {each.name: getattr(message, each.name) for each in fields(RepositoryInfo)}
    values["users"] = tuple(message.users)
    return RepositoryInfo(**values)
