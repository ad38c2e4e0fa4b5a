"""Which project may clone a snapshot that is not its own.

An offer holds only for the project that had its name when it was made. A void offer stays in the
record, so that its owner cannot tell which projects exist. Commands rely on this module, so it is
a part of the log's format (R16). Thread: the asyncio loop.
"""

from __future__ import annotations

from curve_py.base.types import ALL_PROJECTS
from metaserver.domain.projects import changes_owner, first_pool, project_of
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.records import Offer
from metaserver.features.transfers.records import Transfer
from metaserver.features.volumes.records import Volume


def is_valid(state: MetaState, offer: Offer) -> bool:
    if project := state.projects.get(offer.project):
        return project.created_at_ms == offer.project_created_at_ms
    return offer.project == ALL_PROJECTS


def is_offered(state: MetaState, record: Volume, project: str) -> bool:
    if record.snapshot is None or project not in state.projects:
        return False
    offers = (each for each in record.snapshot.offers if each.project in (project, ALL_PROJECTS))
    return any(is_valid(state, each) for each in offers)


def receiver_of(state: MetaState, source: Volume, clone_name: str) -> str:
    """The project of the clone, if it has the source through an offer."""
    project = project_of(state, clone_name)
    if project is None or not changes_owner(state, source.name, clone_name):
        return ""
    return project.name if is_offered(state, source, project.name) else ""


def pool_of_clone(state: MetaState, source: Volume, clone_name: str) -> str:
    """For a request that names none: the source's pool, if the clone's project may use it."""
    project, pool_name = project_of(state, clone_name), state.pools[source.pool_id].name
    return first_pool(state, project) if project and not project.may_use(pool_name) else pool_name


def foreign_loads(state: MetaState, snapshot: Volume) -> list[Transfer]:
    """The tasks that copy the snapshot for another owner. The snapshot's owner can neither see nor
    end them, so they must not hold up its deletion or renaming.
    """
    if not (state.projects and snapshot.is_listed_snapshot):
        return []
    loads = (each for each in state.transfers.of(snapshot.volume_id) if each.base_id)
    return [each for each in loads if changes_owner(state, each.name, snapshot.name)]
