"""Ends the credentials that a removed host may still have: its keys, its tokens and its keyring.

Invariant: no host that stays loses its access. Every step can be repeated. Blocks (network).
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from curve_py.access.host_keys import SERVICE_ROLES, host_key_name
from curve_py.access.key import Key, Role
from curve_py.access.keyring import Step
from curve_py.access.token_names import is_token_name
from curve_py.client import Cluster, SecurityStatus
from curve_py.client.access import security
from curve_py.client.access.keys import KeyInfo
from curve_py.client.core import calls
from curve_py.errors import ConflictError, CurveError, CurveTimeoutError, UnauthenticatedError
from curve_py.parsing.addresses import split_address
from curve_py.proto.host_pb2 import ListHostsRequest, OrderHostRequest

_STEP_SECONDS = 20.0
_ANSWER_SECONDS = 10.0
_KNOWS = "The host still knows the cluster's secret"


def keys_of(cluster: Cluster, names: Collection[str]) -> list[KeyInfo]:
    """Those of its agent, and the one for which a command there has traded the secret."""
    held, traded = cluster.credential.held(), {host_key_name(Role.ADMIN, n) for n in names}
    traded -= {held.name} if isinstance(held, Key) else set()
    return [
        key
        for key in cluster.keys().list()
        if (key.role == Role.NODE and key.subject in names) or key.name in traded
    ]


def revoke_tokens_of(cluster: Cluster, names: Collection[str]) -> list[str]:
    """The host could join again with the tokens that gave it keys. Returns their names."""
    keys = cluster.keys().list()
    own = {host_key_name(role, name) for role in (Role.NODE, *SERVICE_ROLES) for name in names}
    used = {key.made_by for key in keys if key.name in own}
    tokens = [k.name for k in keys if is_token_name(k.name) and k.name in used]
    for name in tokens:
        cluster.keys().revoke(name)
    return tokens


def revoke_keys(cluster: Cluster, keys: Collection[KeyInfo]) -> None:
    """The backups that were ordered on the host go on."""
    for key in keys:
        cluster.keys().revoke(key.name, forget=True, adopt=key.role == Role.ADMIN)


def replace_secret(
    cluster: Cluster, left_behind: Collection[str], note: Callable[[str], None], *, is_own: bool
) -> list[str]:
    """For a host that has had the keyring, once its servers are removed. Returns advice.

    `is_own`: the caller runs on that host, so the last step ends its own access.
    """
    status = cluster.security().status()
    if status.managed:
        return [f"{_KNOWS}. Replace that with the chart's values below `security`."]
    if not status.strict:  # Clients that are not connected now would lose their only credential.
        return [f"{_KNOWS}, as all users of an open cluster do. `curve security strict` ends that."]
    if stranded := ", ".join(left_behind):
        return [
            f"{_KNOWS}, because a new one would not reach {stranded}. Let each such host leave "
            "and join again as a node, and then run: curve security rotate-secret"
        ]
    note("Replacing the cluster's secret.")
    renew = "Renew your copy of the keyring, which `curve security status` names."
    last = {Step.DROP_SECRET} if is_own else set()
    try:
        _begin_rotation(cluster)
        try:
            _await(cluster, lambda now: set(now.steps) <= last)
        except CurveTimeoutError as error:
            return [f"{_KNOWS}, until all servers have the new one. {error.message} {renew}"]
    except UnauthenticatedError:
        pass  # The caller's own secret has ended.
    except CurveError as error:
        return [f"{_KNOWS}. {error.message} Then run on another host: curve security rotate-secret"]
    return [f"The cluster has a new secret, and all join tokens have ended. {renew}"]


def _begin_rotation(cluster: Cluster) -> None:
    try:
        cluster.security().rotate_secret()
    except ConflictError:
        if Step.DROP_SECRET not in cluster.security().status().steps:
            raise
        # The host may know the secret of the rotation that is under way.
        _await(cluster, lambda now: not now.steps)
        cluster.security().rotate_secret()


def _await(cluster: Cluster, is_done: Callable[[SecurityStatus], bool]) -> None:
    calls.run(cluster.client, security.wait(is_done, _STEP_SECONDS))


def hosts_left_behind(cluster: Cluster, leaving: Collection[str]) -> list[str]:
    """Those that have given up their last server and have no key, because only a server receives
    a new keyring. Ask before a metaserver goes, since a new leader has not heard the agents yet.
    """
    stores = [store for store in cluster.chunkservers() if store.life != "removed"]
    members = [each.grpc_address for each in cluster.membership().list().members]
    servers = filter(None, (*members, *(store.data_address for store in stores)))
    addresses = {*leaving, *(split_address(each)[0] for each in servers)}
    keyed = (key.subject for key in cluster.keys().list() if key.role == Role.NODE)
    names = {*leaving, *keyed, *(store.server for store in stores)}
    agents = cluster.client.call("ListHosts", ListHostsRequest()).addresses
    others = (
        name for name in sorted(agents) if name not in names and agents[name] not in addresses
    )
    return [name for name in others if _answers(cluster, name)]


def _answers(cluster: Cluster, name: str) -> bool:
    """The leader still lists a host that was removed a moment ago."""
    try:
        cluster.client.call("OrderHost", OrderHostRequest(node_id=name), _ANSWER_SECONDS)
    except CurveError:
        return False
    return True
