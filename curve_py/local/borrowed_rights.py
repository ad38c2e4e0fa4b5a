"""Keeps a command from borrowing the rights of an agent or an exporter that has another key.

Such a process serves every request on its socket with its own credential, so the metaservers never
judge the command's key. The command therefore asks them first. This guards against a mistake, and
not against the socket's owner, who can also read the process's key. Blocks.
"""

from __future__ import annotations

from curve_py.access.credential import Credential
from curve_py.access.key import Key, Role
from curve_py.client import Cluster
from curve_py.client.core.calls import run
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ForbiddenError, NotFoundError

SECRET_IDENTITY = "secret"


def identity(credential: Credential) -> str:
    """Tells keys apart and reveals none. All generations of a cluster's secret count as one."""
    return credential.fingerprint if isinstance(credential.held(), Key) else SECRET_IDENTITY


def check_may_direct(directory: ClusterDirectory, volume: str, node_id: str = "") -> None:
    """Raises CurveError unless the command's key may attach and detach the volume for anyone, or
    is a key of the node `node_id`.
    """
    from curve_py.client.access import keys  # the commands that only list exports do without it

    with Cluster.connect(directory.path) as cluster:
        key = run(cluster.client, keys.own_key())
        if key.role == Role.NODE and key.subject == node_id:
            return
        if key.role == Role.ADMIN and (not key.scope or _is_visible(cluster, volume)):
            return
    scope = f"{key.role} {key.subject}".strip()
    if key.scope:
        scope += f" in {key.scope}"
    kind = "project" if key.project else "pool"
    remedy = f"Check the volume's name, and use an admin's key for its {kind}."
    if key.role == Role.NODE:
        remedy = "Run the command on that node, whose agent has this key. Or use an admin's key."
    raise ForbiddenError(
        f"The key '{key.name}' ({scope}) may not attach or detach '{volume}' through a process "
        "that has another key.",
        remedy,
    )


def _is_visible(cluster: Cluster, volume: str) -> bool:
    try:
        cluster.volumes().get(volume.partition("@")[0])
    except (NotFoundError, ForbiddenError):
        return False
    return True
