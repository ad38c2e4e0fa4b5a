"""What the name of a repository stands for, and what may be sent there.

Schedules and transfers store only the name, which is resolved when a worker gets a transfer.
Invariants: no command brings an unknown name into the state. A pool's repository gets only that
pool's data, because the pool's keys can read all of it. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from dataclasses import fields, is_dataclass, replace
from functools import cache
from typing import Any, get_args, get_type_hints

from curve_py.backup.location import Location, parse_location
from curve_py.errors import InvalidError
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import TOUCHES, named_volumes, values
from metaserver.features.access.records import KeyRecord
from metaserver.features.repositories.records import NamedRepository
from metaserver.features.transfers.records import Remote, Transfer, TransferKind


def may_use(key: KeyRecord | None, repository: NamedRepository) -> bool:
    return key is None or key.pool in ("", repository.pool)


def need_repository(state: MetaState, name: str, key: KeyRecord | None = None) -> NamedRepository:
    """For a limited key, only its pool's repositories exist. Raises RefusedError."""
    found = state.repositories.get(name)
    if found is None or not may_use(key, found):
        scope = f" for pool '{key.pool}'" if key and key.pool else ""
        message = f"There is no repository {name!r:.130}{scope}."
        remedy = "See `curve repository list`, or write s3://BUCKET/PREFIX or file:///DIRECTORY."
        raise RefusedError(Reason.NOT_FOUND, message, remedy)
    return found


def resolved(state: MetaState, remote: Remote) -> Remote:
    """With the present URL and public key of its repository. The credentials are not filled in."""
    if (found := state.repositories.get(remote.repository)) is None:
        return remote
    recipient = remote.recipient if remote.fixed_key else found.recipient or remote.recipient
    return replace(remote, url=found.url, recipient=recipient)


def key_holder(state: MetaState, url: str) -> NamedRepository | None:
    """The named repository whose key applies at a URL or a name. A key belongs to the place, so
    it also applies to backups that were ordered by URL or under another name.
    """
    if (named := state.repositories.get(url)) and named.recipient:
        return named
    url = named.url if named else url
    path = url.partition("?")[0]
    alike = (e for e in state.repositories.values() if e.recipient and e.url.startswith(path))
    with contextlib.suppress(InvalidError):  # gRPC stores a URL without parsing it
        found = (each for each in alike if place_of(each.url) == place_of(url))
        return max(found, key=lambda each: each.changed_at_ms, default=None)
    return None


def backup_key(state: MetaState, remote: Remote) -> str:
    """The public key for which a worker encrypts these backups. No command may use it (R16)."""
    if own := resolved(state, remote).recipient:
        return own
    holder = key_holder(state, remote.url)
    return holder.recipient if holder else remote.found_key


def place_of(url: str) -> Location:
    """Raises InvalidError."""
    return replace(parse_location(url), region="", addressing="")


def check_pools(repository: NamedRepository, pool_names: Iterable[str]) -> None:
    """An empty name stands for data of all pools. Raises RefusedError."""
    if repository.pool and set(pool_names) - {repository.pool}:
        raise RefusedError(
            Reason.CONFLICT,
            f"Repository '{repository.name}' takes only volumes of pool '{repository.pool}', "
            "whose keys can read it.",
            "Use another repository.",
        )


def pools_sent_by(state: MetaState, transfer: Transfer) -> set[str]:
    if transfer.kind is TransferKind.METADATA:
        return {""}
    ids = [transfer.snapshot_id] if transfer.kind is TransferKind.BACKUP else []
    if transfer.kind is TransferKind.MIRROR:
        ids += state.snapshots.find(By.MIRROR, transfer.name)
    return {state.pools[each.pool_id].name for each in filter(None, map(state.volumes.get, ids))}


def check_command(state: MetaState, command: Any) -> None:
    """Raises RefusedError."""
    source = command.remote if hasattr(command, "content") and hasattr(command, "remote") else None
    for remote in remotes_in(command):
        if remote.repository:
            repository = need_repository(state, remote.repository)
            pools = list(values(command, TOUCHES[type(command)].pool))
            if not (pools and hasattr(command, "source_id")):  # a clone may leave its source's pool
                pools += (state.pools[each.pool_id].name for each in named_volumes(state, command))
            if remote is not source:  # a load sends nothing
                check_pools(repository, pools)


def remotes_in(record: Any) -> Iterator[Remote]:
    """At any depth of a command or a record."""
    if isinstance(record, Remote):
        yield record
    elif isinstance(record, tuple):
        for each in record:
            yield from remotes_in(each)
    else:
        for name in _fields_with_remotes(record.__class__):
            yield from remotes_in(getattr(record, name))


@cache
def _fields_with_remotes(kind: Any) -> tuple[str, ...]:
    def has_remote(hint: Any) -> bool:
        return hint is Remote or any(
            [*_fields_with_remotes(hint), *map(has_remote, get_args(hint))]
        )

    if not is_dataclass(kind):
        return ()
    hints = get_type_hints(kind)
    return tuple(each.name for each in fields(kind) if has_remote(hints[each.name]))
