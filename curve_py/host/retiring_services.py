"""Takes the gateway, the share server or the worker of a host out of the cluster.

It needs no access to that host, and every step can be repeated. Blocks (network).
"""

from __future__ import annotations

import time
from collections.abc import Collection

from curve_py.access.host_keys import SERVICE_ROLES, host_key_name
from curve_py.access.key import Role
from curve_py.base.command_text import command_text
from curve_py.client import Cluster
from curve_py.client.access.keys import KeyInfo
from curve_py.errors import ConflictError, NotFoundError

_DOWN_SECONDS = 30.0


def services_of(cluster: Cluster, host: str) -> list[str]:
    """Those that have a key, even a revoked one."""
    roles = {key.role for key in _service_keys(cluster, host)}
    return [role for role in SERVICE_ROLES if role in roles]


def _service_keys(cluster: Cluster, host: str) -> list[KeyInfo]:
    return [
        key
        for key in cluster.keys().list()
        if key.role in SERVICE_ROLES
        and (key.name == host_key_name(key.role, host) or key.subject == host != "")
    ]


def check_replaceable(cluster: Cluster, host: str, roles: Collection[str]) -> None:
    """Raises ConflictError if I/O that these services carry now would stop without them."""
    for export in cluster.gateways().list().exports if Role.GATEWAY in roles else ():
        own = [path for path in export.paths if path.gateway == host and path.state != "down"]
        others = [p for p in export.paths if p.gateway != host and p.state in ("active", "standby")]
        reached = {nqn for path in others for nqn in path.connected_hosts}
        if own and not (others and reached.issuperset(own[0].connected_hosts)):
            raise ConflictError(
                f"The gateway {host} is the only working path to '{export.name}'.",
                command_text(
                    "Connect the hosts to another one (`curve gateway show {}`), end the export, "
                    "or give --accept-risk.",
                    export.name,
                ),
            )
    if Role.SHARE_SERVER in roles:
        listed = cluster.shares().list()
        is_down = any(each.node_id == host and each.state == "down" for each in listed.servers)
        has_heir = any(each.node_id != host for each in listed.servers_up)
        for share in () if is_down else listed.shares:
            if share.server == host and not has_heir:
                raise ConflictError(
                    f"No other share server can take over '{share.name}' from {host}.",
                    "Run `curve join --share-server` on another host, or give --accept-risk.",
                )


def retire_services(cluster: Cluster, host: str, roles: Collection[str]) -> list[str]:
    """Returns the keys that it has deleted. Raises CurveError."""
    keys = [key for key in _service_keys(cluster, host) if key.role in roles]
    if gateways := [key for key in keys if key.role == Role.GATEWAY]:
        for key in gateways:  # It cannot register again, and a repetition still finds it.
            cluster.keys().revoke(key.name)
        forget_gateway(cluster, host)
    for key in keys:
        cluster.keys().revoke(key.name, forget=True)
    return [key.name for key in keys]


def forget_gateway(cluster: Cluster, name: str) -> None:
    deadline = time.monotonic() + _DOWN_SECONDS
    while True:
        try:
            return cluster.gateways().remove(name)
        except NotFoundError:
            return None
        except ConflictError:  # the leader has not missed its heartbeats yet
            if time.monotonic() > deadline:
                raise
        time.sleep(0.5)
