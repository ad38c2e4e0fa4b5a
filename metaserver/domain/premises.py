"""The facts that a request can assume about a record, and the check that they still hold.

Only the leader checks them, so no premise enters the log. For a limited key, the records of other
tenants do not exist. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from curve_py.base.types import CLAIM_LABEL
from metaserver.domain.key_scope import in_scope, may_use_pool, mirror_in_scope, policy_in_scope
from metaserver.domain.policies import covered_count
from metaserver.domain.repositories import need_repository
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.access.records import KeyRecord
from metaserver.features.volumes.records import Volume

Facts = Mapping[str, object]
LOOK_AGAIN = "Look at it again, and repeat the request if you still mean it."

# What it means to the user that a fact is different.
_CHANGES = {
    "id": "Another {kind} has taken the name '{name}'.",
    "pool": "The {kind} '{name}' has moved to another pool meanwhile.",
    "trash_seconds": "The {kind} '{name}' has another trash time now, because it has moved to "
    "another pool or its pool was changed.",
    "claim": "The Kubernetes claim of the {kind} '{name}' has changed meanwhile.",
    "snapshot_count": "The {kind} '{name}' has another number of snapshots now.",
    "deleted_at_ms": "The {kind} '{name}' was restored and deleted again meanwhile.",
    "backup_schedules": "A schedule of the {kind} '{name}' has begun or ended backups meanwhile.",
    "volume_count": "The {kind} '{name}' protects another number of volumes now.",
}
REPLACED = "The {kind} '{name}' was changed or replaced meanwhile."


def _project(state: MetaState, key: KeyRecord | None, name: str) -> Facts | None:
    project = state.projects.get(name)
    if project is None or (key and key.scope and key.project != name):
        return None
    return {"created_at_ms": project.created_at_ms}


def _of_volume(state: MetaState, key: KeyRecord | None, volume: Volume | None) -> Facts | None:
    if volume is None or volume.hidden or (key and not in_scope(state, key, volume.volume_id)):
        return None
    pool = state.pools[volume.pool_id]
    backing_up = (each.name for each in volume.schedules if each.backup and not each.policy)
    return {
        "id": volume.volume_id,
        "pool": pool.name,
        "trash_seconds": pool.settings.trash_seconds,
        "claim": dict(volume.labels).get(CLAIM_LABEL, ""),
        "snapshot_count": len(state.snapshots.find(By.VOLUME_ID, volume.volume_id)),
        "deleted_at_ms": volume.trashed.deleted_at_ms if volume.trashed else 0,
        "backup_schedules": ",".join(backing_up),
    }


def _volume(state: MetaState, key: KeyRecord | None, name: str) -> Facts | None:
    return _of_volume(state, key, state.find_volume(name, 0))


def _trashed(state: MetaState, key: KeyRecord | None, name: str) -> Facts | None:
    """Its name is its id, because several volumes in the trash can have had one name."""
    volume_id = int(name) if name.isdecimal() and len(name) <= 20 else 0
    return _of_volume(state, key, state.volumes[volume_id]) if volume_id in state.trash else None


def _pool(state: MetaState, key: KeyRecord | None, name: str) -> Facts | None:
    pool = state.pool_of_name(name)
    if pool is None or (key and not may_use_pool(state, key, name)):
        return None
    return {"pool_id": pool.pool_id}


def _policy(state: MetaState, key: KeyRecord | None, name: str) -> Facts | None:
    policy = state.policies.get(name)
    if policy is None or (key and not policy_in_scope(key, policy)):
        return None
    return {"revision": policy.revision, "volume_count": covered_count(state, key, policy)}


def _repository(state: MetaState, key: KeyRecord | None, name: str) -> Facts | None:
    return {"changed_at_ms": need_repository(state, name, key).changed_at_ms}


def _mirror(state: MetaState, key: KeyRecord | None, name: str) -> Facts | None:
    mirror = state.mirrors.get(name)
    if mirror is None or (key and not mirror_in_scope(state, key, name)):
        return None
    return {"mirror_id": mirror.mirror_id}


_KINDS: dict[str, Callable[[MetaState, KeyRecord | None, str], Facts | None]] = {
    "volume": _volume,
    "snapshot": _volume,
    "deleted volume": _trashed,
    "pool": _pool,
    "project": _project,
    "policy": _policy,
    "repository": _repository,
    "mirror": _mirror,
}


def check_premise(
    state: MetaState, key: KeyRecord | None, kind: str, name: str, assumed: Mapping[str, str]
) -> None:
    """Raises RefusedError, also for a premise that this metaserver cannot judge."""
    if kind not in _KINDS:
        raise _unknown(kind)
    facts = _KINDS[kind](state, key, name)
    if facts is None:
        raise RefusedError(Reason.NOT_FOUND, f"There is no {kind} {name!r:.300}.", LOOK_AGAIN)
    if unknown := assumed.keys() - facts.keys():
        raise _unknown(min(unknown))
    for fact, value in facts.items():  # the id comes first, since it explains all other differences
        if assumed.get(fact, str(value)) != str(value):
            message = _CHANGES.get(fact, REPLACED).format(kind=kind, name=name)
            raise RefusedError(Reason.CONFLICT, message, LOOK_AGAIN)


def _unknown(word: str) -> RefusedError:
    message = f"This metaserver cannot check a premise about {word!r:.80}."
    return RefusedError(Reason.INVALID, message, "Update the metaservers first.")
