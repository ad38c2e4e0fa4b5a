"""What the name of a repository stands for, and what may be sent there.

Schedules and transfers store only the name, which is resolved when a worker gets a transfer.
Invariants: no command brings an unknown name into the state. A pool's repository gets only that
pool's data, because the pool's keys can read all of it. The same holds for a project's repository,
also for what is sent to its URL. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterable, Iterator
from dataclasses import fields, is_dataclass, replace
from functools import cache
from typing import Any, get_args, get_type_hints

from curve_py.backup.location import Location, absolute_location, parse_location
from curve_py.base.types import name_prefix
from curve_py.errors import InvalidError
from metaserver.domain.projects import may_serve, project_of
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import TOUCHES, named_volumes, values
from metaserver.features.access.records import KeyRecord
from metaserver.features.repositories.records import NamedRepository
from metaserver.features.transfers.records import Remote, Transfer, TransferKind
from metaserver.features.volumes.records import Volume


def may_use(key: KeyRecord | None, repository: NamedRepository) -> bool:
    if key and key.project:
        return name_prefix(repository.name) == key.project
    return key is None or key.pool in ("", repository.pool)


def need_repository(state: MetaState, name: str, key: KeyRecord | None = None) -> NamedRepository:
    """For a limited key, only its own repositories exist. Raises RefusedError."""
    found = state.repositories.get(name)
    if found is None or not may_use(key, found):
        scope = f" for {key.scope}" if key and key.scope else ""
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


def limit_for(state: MetaState, repository_name: str, volume: Volume) -> str:
    """A sentence if there is such a repository, and it does not take the volume."""
    if (named := state.repositories.get(repository_name)) is None:
        return ""
    if named.pool not in ("", state.pools[volume.pool_id].name):
        return f"Repository '{named.name}' takes only volumes of pool '{named.pool}'."
    return "" if may_serve(state, named.name, volume.name) else _only_own(named.name)


def _only_own(name: str) -> str:
    return f"Repository '{name}' takes only volumes of project '{name_prefix(name)}'."


def overlap(*urls: str) -> bool:
    """Endpoints do not count, because one server has many addresses."""
    outer, inner = sorted(each.partition("?")[0].rstrip("/") + "/" for each in urls)
    return inner.startswith(outer)


def canonical(url: str) -> str:
    """As a named repository stores it. gRPC stores any other URL without parsing it."""
    with contextlib.suppress(InvalidError):
        return str(absolute_location(url))
    return url


def check_senders(state: MetaState, remote: Remote, names: Collection[str]) -> None:
    """Keeps the data of others out of a project's repository. Raises RefusedError.

    The names are those of volumes, policies or mirrors. An empty one stands for the metadata.
    """
    if not state.projects:
        return
    if remote.repository:
        if not all(may_serve(state, remote.repository, each) for each in names):
            remedy = "Use another repository. A policy or a mirror must be the project's too."
            raise RefusedError(Reason.CONFLICT, _only_own(remote.repository), remedy)
        return
    url = canonical(remote.url)
    for named in state.repositories.values():
        is_barred = project_of(state, named.name) and overlap(named.url, url)
        if is_barred and not all(may_serve(state, named.name, each) for each in names):
            raise RefusedError(
                Reason.CONFLICT,
                f"{remote.place} overlaps a repository that takes only one project's volumes.",
                "Choose another prefix.",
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
    for remote in remotes_in(command, without="ended_backup") if state.projects else ():
        if remote is not source:
            check_senders(state, remote, _senders_in(state, command))


def _senders_in(state: MetaState, command: Any) -> list[str]:
    if hasattr(command, "source_id"):  # a clone's schedules send nothing of its source
        return [command.name]
    touches = TOUCHES[type(command)]
    names = values(command, *touches.names, touches.mirror, touches.policy)
    return [*names, *(each.name for each in named_volumes(state, command))]


def remotes_in(record: Any, without: str = "") -> Iterator[Remote]:
    """At any depth of a command or a record, except in the fields that are called `without`."""
    if isinstance(record, Remote):
        yield record
    elif isinstance(record, tuple):
        for each in record:
            yield from remotes_in(each, without)
    else:
        for name in _fields_with_remotes(record.__class__):
            if name != without:
                yield from remotes_in(getattr(record, name), without)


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
