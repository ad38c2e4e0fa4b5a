"""Which existing policies, mirrors and repositories a new project can take over.

It takes none that also serves another owner, because its keys could then read that owner's data, or
a policy would stop protecting it. A command relies on this module, so it is a part of the log's
format (R16). Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain

from curve_py.base.types import name_prefix
from metaserver.domain import policies
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.records import Mirror
from metaserver.features.policies.records import Policy
from metaserver.features.repositories.commands import foreign_senders
from metaserver.features.repositories.records import NamedRepository


def check_adoptable(state: MetaState, project: str) -> None:
    """For a project that does not exist yet. Raises RefusedError."""
    for cause, remedy in _shared(state, project):
        message = f"Project '{project}' cannot take over {cause}."
        raise RefusedError(Reason.CONFLICT, message, f"{remedy}, or name the project otherwise.")


def _shared(state: MetaState, project: str) -> Iterator[tuple[str, str]]:
    def is_own(name: str) -> bool:
        return name_prefix(name) == project

    for name in sorted(filter(is_own, state.policies)):
        remedy = "Replace it with a policy of another name"
        if pool := state.policies[name].key_pool:
            yield f"policy '{name}', which belongs to pool '{pool}'", remedy
        for other in _selected(state, state.policies[name]):
            if not is_own(other):
                yield f"policy '{name}', which also protects '{other}'", remedy
    for name in sorted(filter(is_own, state.mirrors)):
        for other in _mirrored(state, state.mirrors[name]):
            if not is_own(other):
                yield f"mirror '{name}', which also has '{other}'", "Take that out of the mirror"
    for name in sorted(filter(is_own, state.repositories)):
        repository, remedy = state.repositories[name], "Replace it with one of another name"
        if repository.pool:
            yield f"repository '{name}', which belongs to pool '{repository.pool}'", remedy
        readers = (f"'{each}'" for each in _readers(state, repository) if not is_own(each))
        for other in chain(foreign_senders(state, repository), readers):
            yield f"repository '{name}', which it would share with {other}", remedy


def _selected(state: MetaState, policy: Policy) -> Iterator[str]:
    """Also the volumes whose schedules lag behind the policy."""
    having = set(state.snapshots.find(By.POLICY, policy.name))
    for volume in map(state.volumes.__getitem__, chain(state.plain_ids, sorted(state.trash))):
        if volume.volume_id in having or policies.selects(state, policy, volume):
            yield volume.name


def _mirrored(state: MetaState, mirror: Mirror) -> Iterator[str]:
    """Also the volumes that may return to it, and the names that a standby has yet to give."""
    for by in (By.MIRROR, By.FORMER_MIRROR, By.MIRROR_SNAPSHOT):
        yield from (state.volumes[i].name for i in sorted(state.snapshots.find(by, mirror.name)))
    for each in filter(None, (mirror.current, None if mirror.is_sending else mirror.kept)):
        yield from (part.name for part in each.parts if part.name)


def _readers(state: MetaState, repository: NamedRepository) -> Iterator[str]:
    """The volumes that load from it, and the snapshots of Kubernetes that stand for its backups."""
    loads = state.transfers.loads.values()
    yield from sorted(each.name for each in loads if each.remote.repository == repository.name)
    yield from (state.volumes[i].name for i in state.snapshots.find(By.CSI_BACKUP, repository.name))
