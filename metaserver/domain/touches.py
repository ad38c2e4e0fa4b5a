"""Which fields of a command or a request name volumes, a pool, a task or a mirror.

A key that is limited to a pool or a project is checked against these declarations (key_scope.py).
Those of commands are therefore a part of the log's format (R16). Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.volumes.records import Volume


@dataclass(frozen=True, slots=True)
class Touches:
    """Each value is the name of a field, or a path like "volume.name" into nested records."""

    names: tuple[str, ...] = ()  # of volumes or snapshots, also of those that are to be created
    ids: tuple[str, ...] = ()  # of the same
    trash_name: str = ""
    pool: str = ""  # the name of a pool
    task: str = ""  # the id of a backup or a load
    mirror: str = ""  # the name of a mirror
    policy: str = ""  # the name of a policy
    project: str = ""  # the name of a project
    # Other names that must be a project's own: a volume's new name, or that of a repository.
    own_names: tuple[str, ...] = ()
    # One of `names` and one of `ids`. They may mean a snapshot that is offered to a key's project.
    offered: tuple[str, str] | None = None


NOTHING = Touches()
VOLUME = Touches(names=("name",), ids=("volume_id",))
VOLUME_ID = Touches(ids=("volume_id",))
SNAPSHOT = Touches(names=("name",), ids=("snapshot_id",))
SNAPSHOT_ID = Touches(ids=("snapshot_id",))
NEW_VOLUME = Touches(names=("name",), pool="pool_name")
NEW_VOLUME_INSIDE = Touches(names=("volume.name",), pool="volume.pool_name")
TRASHED = Touches(ids=("volume_id",), trash_name="name")
POLICY = Touches(policy="name")
REPOSITORY = Touches(own_names=("name",))
PROJECT = Touches(project="name")
RENAMED = Touches(names=("name",), ids=("volume_id",), own_names=("new_name",))
UNTRASHED = Touches(ids=("volume_id",), trash_name="name", own_names=("new_name",))
TASK = Touches(task="transfer_id")
MIRROR = Touches(mirror="name")
MIRROR_AND_VOLUMES = Touches(
    names=("volumes.name",), ids=("volumes.volume_id",), pool="pool_name", mirror="name"
)
MIRROR_MEMBERS = Touches(names=("volumes.name",), ids=("volumes.volume_id",), mirror="name")

# By the class of a command or a request. `handles` and `rpc` fill it.
TOUCHES: dict[type, Touches] = {}


def values(order: Any, *paths: str) -> Iterator[Any]:
    """The values at these paths that are set. A path through a list has one for each item."""
    for field, _, rest in (path.partition(".") for path in paths if path):
        value = getattr(order, field)
        if rest:
            for part in value if isinstance(value, Sequence) else [value]:
                yield from values(part, rest)
        elif value:
            yield value


def named_volumes(
    state: MetaState, order: object, touches: Touches | None = None
) -> Iterator[Volume]:
    """If a command or a request has a name and an id, both count, whichever its handler prefers."""
    touches = touches or TOUCHES.get(type(order), NOTHING)
    ids = list(values(order, *touches.ids))
    for name in values(order, touches.trash_name):
        ids += state.snapshots.find(By.TRASH_NAME, name)
    yield from filter(None, (state.find_volume(name, 0) for name in values(order, *touches.names)))
    yield from filter(None, map(state.volumes.get, ids))
