"""The commands that create, change and delete named repositories.

Invariant: a URL and its credentials are only ever set together, so stored credentials never reach
another address.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import name_prefix
from metaserver.domain import fates, schedules, transfers
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import Text, joined
from metaserver.domain.limits import check_name
from metaserver.domain.log_version import LOG_0_4, since
from metaserver.domain.projects import may_serve, project_of
from metaserver.domain.repositories import canonical, need_repository, overlap, pools_sent_by
from metaserver.domain.results import Done, Reason, RefusedError, refuse_invalid
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import REPOSITORY
from metaserver.features.backups.commands.owners import orders
from metaserver.features.policies.records import Policy
from metaserver.features.repositories.records import (
    PRIVATE_KEYS_MAX,
    REPOSITORIES_MAX,
    NamedRepository,
    PrivateKey,
)
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import TransferKind


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class PutRepository(Command[Done]):
    request_id: bytes
    at_ms: int
    name: str
    create: bool = False
    url: str = ""  # empty: the URL and the credentials stay
    secrets: str = field(default="", repr=False)
    sets_key: bool = False
    recipient: str = ""
    private_keys: tuple[PrivateKey, ...] = ()
    pool: str = ""
    managed_by: str = ""


def _put(_: MetaState, command: PutRepository) -> Text:
    action = "repository.create" if command.create else "repository.update"
    key = (command.recipient or "not encrypted") if command.sets_key else ""
    return Text(action, command.name, joined(command.url, key))


@handles(PutRepository, REPOSITORY, fates.REPOSITORIES, _put)
def put_repository(state: MetaState, command: PutRepository) -> Done:
    known = _new(state, command) if command.create else need_repository(state, command.name)
    wanted = _with_key(known, command) if command.sets_key else known
    if command.url:
        wanted = replace(wanted, url=command.url, secrets=command.secrets)
    if wanted.url != known.url:
        _check_apart_from_projects(state, wanted)
        _check_apart(state, wanted)
    managed_by = command.managed_by or known.managed_by
    if wanted == known and managed_by == known.managed_by:
        return Done(changed=False)
    state.repositories[known.name] = replace(
        wanted, managed_by=managed_by, changed_at_ms=command.at_ms
    )
    state.next_version()
    if wanted.url != known.url:
        _forget_backups(state, known.name, command.at_ms)
    for task in list(state.transfers.open.values()) if wanted != known else ():
        if task.remote.repository == known.name and not transfers.is_paused(state, task.remote):
            transfers.restart(state, task)
    return Done(changed=True)


def _new(state: MetaState, command: PutRepository) -> NamedRepository:
    refuse_invalid(check_name(command.name, "repository"))
    if not command.url:
        refuse_invalid("A repository needs a URL.", "Write s3://BUCKET/PREFIX.")
    if command.name in state.repositories:
        message = f"Repository '{command.name}' exists."
        raise RefusedError(Reason.EXISTS, message, "Change it with `curve repository update`.")
    if len(state.repositories) >= REPOSITORIES_MAX:
        message = f"A cluster has at most {REPOSITORIES_MAX} named repositories."
        raise RefusedError(Reason.FULL, message, "Delete one first.")
    if command.pool and (project := project_of(state, command.name)):
        refuse_invalid(
            f"Repository '{command.name}' would belong to project '{project.name}', so it cannot "
            "belong to a pool.",
            "Leave --pool out, or choose another name.",
        )
    if command.pool and not state.pool_of_name(command.pool):
        message = f"There is no pool '{command.pool}'."
        raise RefusedError(Reason.NOT_FOUND, message, "See: curve pool list")
    return NamedRepository(command.name, "", command.pool)


def _with_key(known: NamedRepository, command: PutRepository) -> NamedRepository:
    """The public half of a key alone takes its private half out of the cluster."""
    kept = (each for each in known.private_keys if each.recipient != command.recipient)
    keys = {each.recipient: each for each in (*kept, *command.private_keys)}
    if len(keys) > PRIVATE_KEYS_MAX:
        message = f"A repository has at most {PRIVATE_KEYS_MAX} private keys."
        raise RefusedError(Reason.FULL, message, "Give only the public key.")
    private_keys = tuple(keys[each] for each in sorted(keys))
    return replace(known, recipient=command.recipient, private_keys=private_keys)


def _check_apart_from_projects(state: MetaState, wanted: NamedRepository) -> None:
    """A project's key may get this refusal, so it does not say what the URL overlaps."""
    if project_of(state, wanted.name):
        is_shared = any(foreign_senders(state, wanted))
    else:
        owned = (each for each in state.repositories.values() if project_of(state, each.name))
        is_shared = any(overlap(each.url, wanted.url) for each in owned)
    if is_shared:
        raise RefusedError(
            Reason.CONFLICT,
            f"{wanted.url} overlaps the backups of another owner, and a project's repository "
            "holds only that project's.",
            "Choose another prefix, which neither contains theirs nor is inside it.",
        )


def foreign_senders(state: MetaState, repository: NamedRepository) -> Iterator[str]:
    """Describes what writes to the repository's place, but lacks the prefix of its name."""
    project, url = name_prefix(repository.name), repository.url
    for other in sorted(state.repositories):
        if name_prefix(other) != project and overlap(state.repositories[other].url, url):
            yield f"repository '{other}'"
    for order in orders(
        state, lambda to: to.repository == repository.name or overlap(canonical(to.url), url)
    ):
        if name_prefix(order.sender) != project:
            yield f"the backups of '{order.sender or 'metadata'}'"


def _check_apart(state: MetaState, wanted: NamedRepository) -> None:
    others = {(each.url, each.pool) for each in state.repositories.values()}
    for order in orders(state, lambda to: overlap(to.url, wanted.url)) if wanted.pool else ():
        if isinstance(order.record, Policy):
            pools = order.record.selector.pools or [order.record.key_pool]
            others |= {(order.remote.url, each) for each in pools}
        elif not isinstance(order.record, Schedule):
            others |= {(order.remote.url, each) for each in pools_sent_by(state, order.record)}
        else:
            volume = state.volumes.get(order.volume_id)
            others.add((order.remote.url, state.pools[volume.pool_id].name if volume else ""))
    for url, pool in sorted(others):
        if pool != wanted.pool and overlap(url, wanted.url):
            raise RefusedError(
                Reason.CONFLICT,
                f"{wanted.url} overlaps {url}, so the keys of pool '{wanted.pool or pool}' could "
                "read the backups of other pools.",
                "Give each a prefix of its own, with neither inside the other.",
            )


def _forget_backups(state: MetaState, name: str, at_ms: int) -> None:
    """The new address may lack a schedule's last backup, which therefore no longer counts."""
    for order in list(orders(state, lambda to: to.repository == name)):
        if isinstance(order.record, Schedule):
            schedule = replace(order.record, backups_since_ms=at_ms, backed_up_at_ms=0)
            if order.volume_id:
                schedules.store(state, state.volumes[order.volume_id], schedule)
            else:
                state.metadata_schedule = schedule
        elif isinstance(policy := order.record, Policy):
            for volume_id in sorted(state.snapshots.find(By.POLICY, policy.name)):
                if given := state.volumes[volume_id].schedule(policy.schedule_name):
                    anew = replace(given, backups_since_ms=at_ms, backed_up_at_ms=0)
                    schedules.store(
                        state, state.volumes[volume_id], replace(anew, verified_at_ms=0)
                    )


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class DeleteRepository(Command[Done]):
    request_id: bytes
    name: str


@handles(
    DeleteRepository, REPOSITORY, fates.REPOSITORIES, lambda _, c: Text("repository.delete", c.name)
)
def delete_repository(state: MetaState, command: DeleteRepository) -> Done:
    name = need_repository(state, command.name).name
    if user := next(users(state, name), None):
        raise RefusedError(
            Reason.CONFLICT,
            f"Repository '{name}' is in use by {user}.",
            command_text("`curve repository show {}` lists its users. Remove them first.", name),
        )
    del state.repositories[name]
    state.next_version()
    return Done(changed=True)


def users(state: MetaState, name: str) -> Iterator[str]:
    """Describes everything that would stop working without the name."""
    yield from _senders(state, name)
    for snapshot_id in _csi_backups(state, name):
        yield f"the VolumeSnapshot of '{state.volumes[snapshot_id].name}'"


def user_count(state: MetaState, name: str) -> int:
    return sum(1 for _ in _senders(state, name)) + len(_csi_backups(state, name))


def _csi_backups(state: MetaState, name: str) -> Sequence[int]:
    """Any key can label a snapshot with the name of a project's repository."""
    ids = state.snapshots.find(By.CSI_BACKUP, name)
    if project_of(state, name) is None:
        return ids
    return [i for i in ids if may_serve(state, name, state.volumes[i].name)]


def _senders(state: MetaState, name: str) -> Iterator[str]:
    for order in orders(state, lambda to: to.repository == name):
        if isinstance(order.record, Schedule):
            where = " in the trash" if order.volume_id in state.trash else ""
            of_volume = f"schedule '{order.record.name}' of volume '{order.volume_name}'{where}"
            yield of_volume if order.volume_id else "the schedule of the metadata"
        elif isinstance(order.record, Policy):
            yield f"policy '{order.record.name}'"
    for task in state.transfers.open.values():
        if task.remote.repository == name:
            yield f"mirror '{task.name}'" if task.kind is TransferKind.MIRROR else task.holder
