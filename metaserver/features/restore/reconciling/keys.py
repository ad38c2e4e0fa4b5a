"""Keeps a restore from reviving a key or a join token that was revoked after the backup.

The stores' copy of the metadata knows the later revocations. Pure, any thread.
"""

from __future__ import annotations

from dataclasses import replace

from curve_py.access.key import Role
from metaserver.domain.key_scope import has_lost_pool, is_revoked
from metaserver.domain.progress import position_of
from metaserver.domain.state import MetaState
from metaserver.features.access.records import KeyRecord
from metaserver.features.backups.commands.owners import disown


def take_later_keys(backup: MetaState, copy: MetaState, at_ms: int) -> None:
    """Gives the backup the keys and tokens of the copy, unless that is the older one."""
    if position_of(copy) < position_of(backup):
        return
    ended = [key for key in backup.keys.values() if is_revoked(copy, key.as_owner)]
    for key in ended:
        disown(backup, key, None, at_ms)
    backup.keys, backup.join_tokens = dict(copy.keys), dict(copy.join_tokens)
    # A later pool comes back under another name, so its name is free or means an earlier pool.
    pools = {pool.name for i, pool in copy.pools.items() if i in backup.pools}
    for key in copy.keys.values():
        if key.pool and key.public_keys and key.pool not in pools:
            backup.keys[key.name] = replace(key, public_keys=(), revoked_at_ms=at_ms)
    backup.raise_log_version(copy.log_version)
    for key in (*ended, *(each for each in copy.keys.values() if not each.public_keys)):
        if key.role is Role.NODE:
            _unpublish_shares(backup, key)


def void_keys(state: MetaState, at_ms: int) -> None:
    """For a state whose later revocations are unknown. A revoked name stays barred."""
    for key in [each for each in state.keys.values() if each.public_keys]:
        disown(state, key, None, at_ms)
        del state.keys[key.name]
    state.join_tokens.clear()


def _unpublish_shares(state: MetaState, key: KeyRecord) -> None:
    for share in state.shares_published_to(key.subject):
        pool = state.pools[state.volumes[share.volume_id].pool_id]
        if has_lost_pool(state, key.subject, pool.name, key):
            kept = tuple(each for each in share.clients if each.node_id != key.subject)
            state.put_share(replace(share, clients=kept))
