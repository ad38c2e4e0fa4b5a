"""Which volumes and attachments a key may use.

A name can move to another volume, and a publication can end, while a command is on its way into the
log. The state machine therefore repeats these checks when it applies a key's command. That makes
them a part of the log's format (R16): changing one needs a new version of the log. The checks raise
RefusedError. Thread: the asyncio loop.
"""

from __future__ import annotations

from itertools import chain
from typing import Any, NoReturn

from curve_py.access.key import Role
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import TOUCHES, named_volumes, values
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.records import Attachment, AttachMode
from metaserver.features.transfers.records import Owner
from metaserver.features.volumes.records import Volume

ANOTHER_KEY = "Ask an admin of the cluster to do it, or to give you a key that permits it."


def forbid(key: KeyRecord, what: str, remedy: str = ANOTHER_KEY) -> NoReturn:
    scope = f"{key.role} {key.subject}".strip()
    if key.pool:
        scope += f" in pool '{key.pool}'"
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


def has_lost_pool(state: MetaState, node_id: str, pool: str, *revoked: KeyRecord) -> bool:
    """Whether the node has had keys for this pool, and all are revoked. The state may have
    forgotten the `revoked` ones.
    """
    keys = [
        key
        for key in chain(state.keys.values(), revoked)
        if key.subject == node_id and key.role is Role.NODE and key.pool in ("", pool)
    ]
    return bool(keys) and not any(key.public_keys and key not in revoked for key in keys)


def check_not_revoked(state: MetaState, node_id: str, volume_id: int) -> None:
    """For a publication by NFS or NVMe, which the node could use without a key."""
    volume = state.volumes.get(volume_id)
    if volume and has_lost_pool(state, node_id, state.pools[volume.pool_id].name):
        raise RefusedError(
            Reason.CONFLICT,
            f"The key of the node {node_id} was revoked.",
            "If you trust the node again, give it a new key, or drop the old one with "
            "`curve key revoke NAME --forget`.",
        )


def in_pool(state: MetaState, key: KeyRecord, *volume_ids: int) -> bool:
    """Whether the key has no pool, or one of these volumes is in it."""
    volumes = filter(None, map(state.volumes.get, volume_ids))
    return not key.pool or any(state.pools[each.pool_id].name == key.pool for each in volumes)


def transfer_in_pool(state: MetaState, key: KeyRecord, transfer_id: int) -> bool:
    found = state.transfers.get(transfer_id)
    return not found or in_pool(state, key, found.volume_id, found.base_id or found.snapshot_id)


def mirror_in_pool(state: MetaState, key: KeyRecord, name: str) -> bool:
    found, member_ids = state.mirrors.get(name), state.snapshots.find(By.MIRROR, name)
    if not found or not key.pool:
        return True
    return found.pool_name == key.pool and all(in_pool(state, key, i) for i in member_ids)


def check_pool(state: MetaState, key: KeyRecord, order: Any) -> None:
    if not key.pool:
        return
    if not all(in_pool(state, key, each.volume_id) for each in named_volumes(state, order)):
        forbid(key, "use a volume of another pool, or its name")
    touches = TOUCHES[type(order)]
    if not all(transfer_in_pool(state, key, each) for each in values(order, touches.task)):
        forbid(key, "use a task of another pool")
    if not all(mirror_in_pool(state, key, each) for each in values(order, touches.mirror)):
        forbid(key, "use a mirror of another pool, or its name")
    policies = filter(None, map(state.policies.get, values(order, touches.policy)))
    if any(each.key_pool != key.pool for each in policies):
        forbid(key, "use a policy that no key of its pool has created, or its name")
    # A command that creates a volume always names the pool, unless it is that of a clone's source.
    if any(name != key.pool for name in values(order, touches.pool)):
        forbid(key, "use another pool", f"Give --pool {key.pool}.")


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
    pool = state.pools[state.volumes[attachment.volume_id].pool_id]
    return (
        key.role is Role.NODE and attachment.node_id == key.subject and key.pool in ("", pool.name)
    )
