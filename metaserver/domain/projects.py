"""Which project owns a name or a record (docs/decisions/0043-projects.md).

A project owns every name that begins with its own and a dot. Invariant: the volumes, snapshots and
trash of a project are only in pools that it may use, unless a restore of the metadata has reported
otherwise. Commands rely on this module, so it is a part of the log's format (R16).
Thread: the asyncio loop.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from curve_py.base.command_text import command_text
from curve_py.base.types import name_prefix
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Pool
from metaserver.features.projects.records import Project
from metaserver.features.volumes.records import Volume, plain_id

RECORD_KINDS = (By.PREFIX_VOLUME, By.PREFIX_SNAPSHOT, By.PREFIX_TRASH)
FOREIGN_NAME = "(another project's)"
_DOTTED_NAME = re.compile(r"(?<![\w.-])[\w-]+\.[\w.@-]*\w")


def project_of(state: MetaState, name: str) -> Project | None:
    return state.projects.get(name_prefix(name)) if state.projects else None


def may_serve(state: MetaState, name: str, volume_name: str) -> bool:
    """Whether a policy, a mirror or a repository of this name may have to do with the volume."""
    project = project_of(state, name)
    return project is None or project.name == name_prefix(volume_name)


def changes_owner(state: MetaState, name: str, new_name: str) -> bool:
    return project_of(state, name) is not project_of(state, new_name)


def need_project(state: MetaState, name: str) -> Project:
    if name not in state.projects:
        message = f"There is no project {name!r:.130}."
        raise RefusedError(Reason.NOT_FOUND, message, "See: curve project list")
    return state.projects[name]


def owning_name(state: MetaState, record: Volume) -> str:
    """The name that says whose the record is. Curve's own records belong to what they serve."""
    if not record.hidden:
        return record.name
    if load := state.transfers.loads.get(record.volume_id):
        return load.name
    served_id = record.snapshot.volume_id if record.snapshot else record.copy_of
    served = state.volumes.get(served_id or plain_id(record.volume_id))
    if served is None or served is record:
        return record.name
    return owning_name(state, served)


def owned_names(state: MetaState, project: str) -> Iterator[tuple[str, str]]:
    """The kind and the name of all that a project of this name owns, or would own."""
    for by, kind in zip(RECORD_KINDS, ("volume", "snapshot", "deleted volume"), strict=True):
        for volume_id in state.snapshots.find(by, project):
            yield kind, state.volumes[volume_id].name
    tables: dict[str, Iterable[str]] = {
        "policy": state.policies,
        "mirror": state.mirrors,
        "repository": state.repositories,
    }
    for kind, table in tables.items():
        yield from ((kind, name) for name in sorted(table) if name_prefix(name) == project)


def first_pool(state: MetaState, project: Project) -> str:
    """The first on its list that still exists. Raises RefusedError."""
    if name := next(filter(state.pool_of_name, project.settings.pools), ""):
        return name
    raise RefusedError(
        Reason.CONFLICT,
        f"All pools of project '{project.name}' were deleted.",
        command_text("An admin can run `curve project update {} --pool POOL`.", project.name),
    )


def check_may_use(state: MetaState, name: str, pool: Pool) -> None:
    """Raises RefusedError unless a volume of this name may be in the pool."""
    if (project := project_of(state, name)) and not project.may_use(pool.name):
        raise RefusedError(
            Reason.CONFLICT,
            f"Project '{project.name}' may not use pool '{pool.name}'.",
            command_text("Choose a pool that `curve project show {}` lists.", project.name),
        )


def without_foreign_names(state: MetaState, project: str, text: str, asked: str = "") -> str:
    """Hides the names of other projects in a sentence for this one.

    A name that the reader has `asked` about stays. Hiding it would tell that its project exists.
    """

    def shown(found: re.Match[str]) -> str:
        owner = project_of(state, found[0])
        is_foreign = owner and owner.name != project and found[0] not in asked
        return FOREIGN_NAME if is_foreign else found[0]

    return _DOTTED_NAME.sub(shown, text)
