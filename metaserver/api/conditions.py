"""The conditions that the grants of several features' RPCs share. Each raises RefusedError.

They see the leader's state before the call. Where a change in between would matter, the state
machine checks again (domain/key_scope.py). Thread: the asyncio loop.
"""

from __future__ import annotations

from typing import Any

from curve_py.access.key import Role
from curve_py.backup.location import is_name
from curve_py.base.command_text import command_text
from metaserver.domain import key_scope
from metaserver.domain.key_scope import forbid
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import named_volumes
from metaserver.features.access.records import KeyRecord
from metaserver.features.volumes.records import Volume


def without_pool(_: MetaState, key: KeyRecord, _request: Any) -> None:
    if key.pool:
        forbid(key, "read what concerns all pools")


def without_scope(_: MetaState, key: KeyRecord, _request: Any) -> None:
    if key.scope:
        forbid(key, "read what concerns all pools")


def as_own_node(_: MetaState, key: KeyRecord, request: Any) -> None:
    if request.node_id != key.subject:
        forbid(key, f"act as node {request.node_id!r:.80}", "Give the service its key's node id.")


def not_of_other_nodes(state: MetaState, key: KeyRecord, request: Any) -> None:
    if request.node_id:
        as_own_node(state, key, request)


def is_assigned(state: MetaState, key: KeyRecord, volume: Volume) -> bool:
    """Whether the node, share server or gateway of the key has to do with the volume."""
    if key.role is Role.GATEWAY:
        export = state.exports.get(volume.volume_id)
        return export is not None and key.subject in export.gateways
    share = state.shares.get(volume.volume_id)
    nodes = (share.server, *(client.node_id for client in share.clients)) if share else ()
    return key.subject in nodes or bool(key_scope.granted_modes(state, key, volume))


def assigned(state: MetaState, key: KeyRecord, request: Any) -> None:
    """For a service, a volume that was taken away is gone, and it cleans up as after a deletion."""
    if not all(is_assigned(state, key, each) for each in named_volumes(state, request)):
        raise RefusedError(
            Reason.NOT_FOUND,
            f"The volume is not published to {key.role} {key.subject}.",
            command_text(
                "To use it on that node, run `curve volume publish {} --node {}` with a "
                "provisioner's key. To manage it, use such a key yourself.",
                getattr(request, "name", "") or "NAME",  # an id must not reveal the name
                key.subject,
            ),
        )


def safe_remotes(state: MetaState, key: KeyRecord, request: Any) -> None:
    """Checks every URL in the request that a worker would open."""
    if hasattr(request, "url"):
        if names_repository(request):  # the handler resolves it for this key
            return
        if not getattr(request, "local", False) or request.format == "backup":
            secrets = request.secrets
            check_url(key, request.url, bool(secrets.access_key_id and secrets.secret_access_key))
        return
    for field, value in request.ListFields():
        if field.message_type and not field.message_type.GetOptions().map_entry:
            for part in [value] if hasattr(value, "ListFields") else value:
                safe_remotes(state, key, part)


def names_repository(remote: Any) -> bool:
    """Takes a BackupTarget or a LoadSource. The client of a local load would get the secrets."""
    is_local = getattr(remote, "local", False)
    return is_name(remote.url) and getattr(remote, "format", "backup") == "backup" and not is_local


def check_url(key: KeyRecord, url: str, has_credentials: bool) -> None:
    """A worker's directories and its own S3 credentials may reach the backups of any tenant."""
    if key.scope and not url.lower().startswith(("s3://", "http://", "https://")):
        wider = "without a project" if key.project else "for all pools"
        forbid(key, "use a directory on a server", f"Use S3, or a key {wider}.")
    if key.scope and url.lower().startswith("s3://") and not has_credentials:
        forbid(key, "use the cluster's S3 credentials", "Give an access key of your own.")
