"""Keeps a restore from reviving a key, token or permission that was revoked after the backup.

The stores' copy of the metadata knows the later revocations. Pure, any thread.
"""

from __future__ import annotations

from dataclasses import replace

from metaserver.domain.key_scope import is_revoked
from metaserver.domain.progress import position_of
from metaserver.domain.state import MetaState
from metaserver.features.backups.commands.owners import disown


def take_later_keys(backup: MetaState, copy: MetaState, at_ms: int) -> None:
    """Gives the backup the keys, tokens and permissions of the copy, unless that is older."""
    if position_of(copy) < position_of(backup):
        return
    ended = [key for key in backup.keys.values() if is_revoked(copy, key.as_owner)]
    for key in ended:
        disown(backup, key, None, at_ms)
    backup.keys, backup.join_tokens = dict(copy.keys), dict(copy.join_tokens)
    backup.ended_tokens = dict(copy.ended_tokens)
    _take_later_permissions(backup, copy)
    # A later pool comes back under another name, so its name is free or means an earlier pool.
    pools = {pool.name for i, pool in copy.pools.items() if i in backup.pools}
    for key in copy.keys.values():
        if key.pool and key.public_keys and key.pool not in pools:
            backup.keys[key.name] = replace(key, public_keys=(), revoked_at_ms=at_ms)
    backup.raise_log_version(copy.log_version)


def void_keys(state: MetaState, at_ms: int) -> None:
    """For a state whose later revocations are unknown. A revoked name stays barred."""
    for key in [each for each in state.keys.values() if each.public_keys]:
        disown(state, key, None, at_ms)
        del state.keys[key.name]
    state.join_tokens.clear()


def _take_later_permissions(backup: MetaState, copy: MetaState) -> None:
    for export in list(backup.exports.values()):
        if later := copy.exports.get(export.volume_id):
            hosts, any_host, read_only = later.hosts, later.any_host, later.read_only
            export = replace(export, hosts=hosts, any_host=any_host, read_only=read_only)
            backup.put_export(replace(export, published=later.published))
        else:
            backup.drop_export(export.volume_id)
    for share in list(backup.shares.values()):
        now = copy.shares.get(share.volume_id) or replace(share, allowed_networks=(), clients=())
        clients = (c for c in now.clients if not c.directory_id or share.directory(c.directory_id))
        share = replace(share, allowed_networks=now.allowed_networks, clients=tuple(clients))
        backup.put_share(share)
