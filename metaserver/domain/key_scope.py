"""Which volumes and attachments a key may use.

A name can move to another volume, and a publication can end, while a command is on its way into the
log. The state machine therefore repeats these checks when it applies a key's command. That makes
them a part of the log's format (R16): changing one needs a new version of the log. The checks raise
RefusedError. Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import chain
from typing import Any, NoReturn

from curve_py.access.key import Role
from curve_py.base.types import name_prefix
from metaserver.domain.offers import is_offered
from metaserver.domain.projects import owning_name, project_of
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import TOUCHES, Touches, named_volumes, values
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.records import Attachment, AttachMode
from metaserver.features.policies.records import Policy
from metaserver.features.transfers.records import Owner
from metaserver.features.volumes.records import Volume

ANOTHER_KEY = "Ask an admin of the cluster to do it, or to give you a key that permits it."


def forbid(key: KeyRecord, what: str, remedy: str = ANOTHER_KEY) -> NoReturn:
    scope = f"{key.role} {key.subject}".strip()
    if key.scope:
        scope += f" in {key.scope}"
    raise RefusedError(Reason.FORBIDDEN, f"The key '{key.name}' ({scope}) may not {what}.", remedy)


def valid_key(state: MetaState, name: str, created_at_ms: int = 0) -> KeyRecord:
    """`created_at_ms` tells a key from a later one with the same name."""
    key = state.keys.get(name)
    if key is None or not key.public_keys or created_at_ms not in (0, key.created_at_ms):
        remedy = "Ask an admin of the cluster for a new one, which `curve key create` makes."
        raise RefusedError(Reason.FORBIDDEN, f"The key '{name}' was revoked.", remedy)
    return key


def is_revoked(state: MetaState, owner: Owner) -> bool:
    key = state.keys.get(owner.key)
    return bool(owner.key) and (key is None or not key.public_keys or key.as_owner != owner)


def has_lost_volume(state: MetaState, node_id: str, volume: Volume, *revoked: KeyRecord) -> bool:
    """Whether the node has had keys for this volume, and all are revoked. The state may have
    forgotten the `revoked` ones.
    """
    keys = [
        key
        for key in chain(state.keys.values(), revoked)
        if key.subject == node_id and key.role is Role.NODE and reaches(state, key, volume)
    ]
    return bool(keys) and not any(key.public_keys and key not in revoked for key in keys)


def check_not_revoked(state: MetaState, node_id: str, volume_id: int) -> None:
    """For a publication by NFS or NVMe, which the node could use without a key."""
    volume = state.volumes.get(volume_id)
    if volume and has_lost_volume(state, node_id, volume):
        raise RefusedError(
            Reason.CONFLICT,
            f"The key of the node {node_id} was revoked.",
            "If you trust the node again, give it a new key, or drop the old one with "
            "`curve key revoke NAME --forget`.",
        )


def reaches(state: MetaState, key: KeyRecord, record: Volume) -> bool:
    if key.project:
        return name_prefix(owning_name(state, record)) == key.project
    return key.pool in ("", state.pools[record.pool_id].name)


def may_use_pool(state: MetaState, key: KeyRecord, pool_name: str) -> bool:
    if key.project:
        return key.project in state.projects and state.projects[key.project].may_use(pool_name)
    return key.pool in ("", pool_name)


def in_scope(state: MetaState, key: KeyRecord, *volume_ids: int) -> bool:
    """Whether the key is not limited, or reaches one of these volumes."""
    volumes = filter(None, map(state.volumes.get, volume_ids))
    return not key.scope or any(reaches(state, key, each) for each in volumes)


def transfer_in_scope(state: MetaState, key: KeyRecord, transfer_id: int) -> bool:
    if (found := state.transfers.get(transfer_id)) is None:
        return True
    if key.project and name_prefix(found.name) != key.project:  # it had another owner then
        return False
    return in_scope(state, key, found.volume_id, found.base_id or found.snapshot_id)


def mirror_in_scope(state: MetaState, key: KeyRecord, name: str) -> bool:
    if key.pool and project_of(state, name):
        return False
    found, member_ids = state.mirrors.get(name), state.snapshots.find(By.MIRROR, name)
    if not found or not key.scope:
        return True
    is_own = name_prefix(name) == key.project if key.project else found.pool_name == key.pool
    return is_own and all(in_scope(state, key, i) for i in member_ids)


def policy_in_scope(key: KeyRecord, policy: Policy) -> bool:
    if key.project:
        return name_prefix(policy.name) == key.project
    return key.pool in ("", policy.key_pool)


def check_scope(state: MetaState, key: KeyRecord, order: Any) -> None:
    """The one rule for keys of a pool and of a project. Its refusals reveal no name."""
    if not key.scope:
        return
    touches, kind = TOUCHES[type(order)], "project" if key.project else "pool"
    if key.project:
        touches = _without_offered(state, key, order, touches)
        _check_own_names(key, order, touches)
    if not all(reaches(state, key, each) for each in named_volumes(state, order, touches)):
        forbid(key, f"use a volume of another {kind}, or its name")
    if not all(transfer_in_scope(state, key, each) for each in values(order, touches.task)):
        forbid(key, f"use a task of another {kind}")
    if not all(mirror_in_scope(state, key, each) for each in values(order, touches.mirror)):
        forbid(key, f"use a mirror of another {kind}, or its name")
    policies = filter(None, map(state.policies.get, values(order, touches.policy)))
    if not all(policy_in_scope(key, each) for each in policies):
        forbid(key, f"use a policy that no key of its {kind} has created, or its name")
    if any(name != key.project for name in values(order, touches.project)):
        forbid(key, "use another project" if key.project else "use a project")
    # A command that creates a volume always names the pool, unless it is that of a clone's source.
    if not all(may_use_pool(state, key, name) for name in values(order, touches.pool)):
        remedy = "Choose one from `curve pool list`." if key.project else f"Give --pool {key.pool}."
        forbid(key, "use another pool", remedy)


def _without_offered(state: MetaState, key: KeyRecord, order: Any, touches: Touches) -> Touches:
    """What is left to check if the source of a clone is offered to the key's project."""
    if touches.offered is None:
        return touches
    name, source_id = (getattr(order, field) for field in touches.offered)
    source = state.find_volume(name, source_id)
    if source and source_id in (0, source.volume_id) and is_offered(state, source, key.project):
        names = tuple(each for each in touches.names if each not in touches.offered)
        ids = tuple(each for each in touches.ids if each not in touches.offered)
        return replace(touches, names=names, ids=ids)
    if name and name_prefix(name) != key.project:  # whether it exists or not
        what = "clone a source that its project neither owns nor is offered"
        forbid(key, what, "See: curve snapshot offers")
    return touches


def _check_own_names(key: KeyRecord, order: Any, touches: Touches) -> None:
    """Looks nothing up, so the answer is the same whether another project has the name or not."""
    paths = (*touches.names, *touches.own_names, touches.trash_name, touches.mirror, touches.policy)
    names = (each for each in values(order, *paths) if not each.startswith("."))  # not Curve's own
    if any(name_prefix(name) != key.project for name in names):
        remedy = f"Begin the name with '{key.project}.', as in {key.project}.db."
        forbid(key, "use a name outside its project", remedy)


def granted_modes(state: MetaState, key: KeyRecord, volume: Volume) -> set[AttachMode]:
    """The modes in which a node or a share server has the volume; none if it is not theirs."""
    if key.role is Role.SHARE_SERVER and volume.volume_id not in state.shares:
        return set()
    published = {each.mode for each in volume.publications if each.node_id == key.subject}
    return published or {each.mode for each in volume.attachments if each.node_id == key.subject}


def check_writer(state: MetaState, key: KeyRecord, order: Any) -> None:
    """For a key that is bound to a node."""
    for volume in named_volumes(state, order) if key.subject else ():
        if not granted_modes(state, key, volume) - {AttachMode.READ_ONLY}:
            what = "change a volume that is not published to its node for writing"
            forbid(key, what, "Use a provisioner's key, or publish it for writing with one.")


def named_attachment(state: MetaState, order: Any) -> Attachment | None:
    volume = state.volumes.get(order.volume_id)
    return volume.attachment(order.attachment_id) if volume else None


def holds(state: MetaState, key: KeyRecord, attachment: Attachment) -> bool:
    """Whether the key may have the attachment's ticket.

    A running service keeps its attachments when it gets a new key. Its old key holds none of the
    new key's, so that revoking the old one leaves those alone.
    """
    if attachment.key == key.name:
        return True
    creator = state.keys.get(attachment.key)
    if creator and creator.role is key.role and creator.created_at_ms > key.created_at_ms:
        return False
    if key.role is Role.GATEWAY:
        export = state.exports.get(attachment.volume_id)
        return export is not None and export.active == key.subject
    if key.role is Role.WORKER and not creator:  # any other key may be another worker's
        holder = attachment.holder.partition(" pass ")[0]
        return bool(state.transfers.held_by(holder))
    is_of_node = key.role is Role.NODE and attachment.node_id == key.subject
    return is_of_node and in_scope(state, key, attachment.volume_id)
