"""Keeps a restore from giving a project's key anything that it did not have before.

The keys are those of the stores' copy, so the projects, the offers and each record's owner must be
the copy's too. Invariant: a record belongs to a project only if the copy says so, or if it is a
later snapshot of that project's volume. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import DELETED_MARK, name_prefix
from metaserver.domain.progress import position_of
from metaserver.domain.projects import RECORD_KINDS
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.survey import Survey
from metaserver.features.backups.commands.owners import disown
from metaserver.features.projects.records import Project
from metaserver.features.restore.records import Difference
from metaserver.features.snapshots.records import Offer
from metaserver.features.volumes.commands.renaming import put_renamed
from metaserver.features.volumes.records import Volume


@dataclass(frozen=True, slots=True)
class LaterOwners:
    """What a copy that is newer than the backup says about projects."""

    projects: Mapping[str, Project]
    pool_ids: Mapping[str, int]
    names: Mapping[int, str]  # of the records that are not hidden
    offers: Mapping[int, tuple[Offer, ...]]  # by snapshot

    @classmethod
    def of(cls, backup: MetaState, copy: MetaState) -> LaterOwners | None:
        if position_of(copy) < position_of(backup) or not (backup.projects or copy.projects):
            return None
        return cls(
            dict(copy.projects),
            {pool.name: pool_id for pool_id, pool in copy.pools.items()},
            {i: record.name for i, record in copy.volumes.items() if not record.hidden},
            {i: v.snapshot.offers for i, v in copy.volumes.items() if v.snapshot},
        )

    def project_of(self, name: str) -> str:
        return prefix if (prefix := name_prefix(name)) in self.projects else ""

    def owner(self, record_id: int) -> str:
        """Empty for a record that the copy lacks, because nothing shows who had it last."""
        return self.project_of(self.names.get(record_id, ""))

    def recovered_name(self, record_id: int, volume_id: int) -> str:
        """For a volume or for the part of a snapshot's name before the "@"."""
        project = self.owner(record_id)
        return f"{project}.recovered-{volume_id}" if project else f"recovered-{volume_id}"


def take_later_owners(
    state: MetaState, survey: Survey, later: LaterOwners, at_ms: int
) -> Iterator[Difference]:
    """The state has all pools by now, and only the backup's volumes."""
    for project in later.projects.values():
        earlier = state.projects.get(project.name)
        if earlier is None or earlier.created_at_ms != project.created_at_ms:
            yield from _bar_heirs(state, project.name, at_ms)
    state.projects = {name: _with_pools(state, later, p) for name, p in later.projects.items()}
    ids = [i for i, record in state.volumes.items() if not (record.hidden or survey.is_deleted(i))]
    for record_id in sorted(ids, key=lambda i: state.volumes[i].snapshot is not None):
        record = state.volumes[record_id]  # a snapshot has followed its volume by now
        if later.project_of(record.name) != later.owner(record_id):
            yield _transfer(state, later, record)
        record, offers = state.volumes[record_id], later.offers.get(record_id, ())
        if record.snapshot and record.snapshot.offers != offers:
            state.put_volume(replace(record, snapshot=replace(record.snapshot, offers=offers)))


def _with_pools(state: MetaState, later: LaterOwners, project: Project) -> Project:
    """A later pool has lost its name, which may mean an earlier pool again."""

    def restored(name: str) -> str:
        pool = state.pools.get(later.pool_ids.get(name, -1))
        return pool.name if pool else name.removesuffix(DELETED_MARK) + DELETED_MARK

    return project.with_pools(map(restored, project.settings.pools))


def _bar_heirs(state: MetaState, project: str, at_ms: int) -> Iterator[Difference]:
    """These records have no ids, so nothing tells the project's own from a predecessor's."""
    tables = state.repositories, state.policies, state.mirrors
    names = sorted({name for table in tables for name in table if name_prefix(name) == project})
    keys = [key for key in state.keys.values() if key.project == project and key.public_keys]
    if not names:
        return
    for key in keys:
        disown(state, key, None, at_ms)
        state.keys[key.name] = replace(key, public_keys=(), revoked_at_ms=at_ms)
    listed = ", ".join(names[:5]) + (" and more" if names[5:] else "")
    yield Difference(
        "project_keys_revoked",
        project,
        f"Project '{project}' is newer than the backup, which has repositories, policies or "
        f"mirrors under its name: {listed}. Its keys are therefore revoked.",
        "Delete those that are not the project's own, and then create its keys again.",
    )


def _transfer(state: MetaState, later: LaterOwners, record: Volume) -> Difference:
    """The rename ends the former owner's backups, as it did the first time."""
    record_id = record.volume_id
    for i in (record_id, *state.snapshots.find(By.VOLUME_ID, record_id)):
        state.put_volume(replace(state.volumes[i], publications=()))
    name = put_renamed(state, state.volumes[record_id], _free_name(state, later, record)).name
    owner = later.owner(record_id)
    whose = f"project '{owner}'" if owner else "no project"
    return Difference(
        "owner_changed",
        name,
        f"'{record.name}' of the backup belongs to {whose} now, and is named '{name}'. Its earlier "
        "backups and publications have ended.",
        "Schedule backups and publish it again if its owner needs that.",
    )


def _free_name(state: MetaState, later: LaterOwners, record: Volume) -> str:
    """The copy's name, unless the backup has that for another record."""

    def is_taken(name: str) -> bool:
        return bool(state.find_volume(name, 0) or state.snapshots.find(By.VOLUME_NAME, name))

    name = later.names.get(record.volume_id, "")
    if not name or is_taken(name):
        name = later.recovered_name(record.volume_id, (record.snapshot or record).volume_id)
        name += "".join(record.name.partition("@")[1:])
    while is_taken(name):
        name += "-1"
    return name


def review_pools(state: MetaState) -> Iterator[Difference]:
    """Such a record stays usable. Adding its pool to the list would give the project more room."""
    for project in state.projects.values():
        ids = (i for by in RECORD_KINDS for i in state.snapshots.find(by, project.name))
        names = {state.pools[state.volumes[i].pool_id].name for i in ids}
        for pool in sorted(name for name in names if not project.may_use(name)):
            yield Difference(
                "project_outside_pools",
                project.name,
                f"Project '{project.name}' has data in pool '{pool}', which it may not use.",
                command_text(
                    "Move those volumes, or list the pool with `curve project update {}`.",
                    project.name,
                ),
            )
