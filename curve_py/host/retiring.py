"""Takes stores and whole hosts out of the cluster. It needs no access to those hosts.

Invariants: a refusal leaves the cluster as it was. A store is given up as lost only if that loses
no acknowledged write, or with consent. Every step can be repeated. Blocks (network), as long as
replicas move.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.client import ChunkserverInfo, Cluster
from curve_py.client.members.operations import ListedMetaserver
from curve_py.errors import (
    ConflictError,
    CurveError,
    NotFoundError,
    UnavailableError,
)
from curve_py.host import retiring_uses, shutting_out
from curve_py.host.retiring_services import (
    check_replaceable,
    forget_gateway,
    retire_services,
    services_of,
)
from curve_py.parsing.addresses import split_address
from curve_py.proto.host_pb2 import ListHostsRequest

_POLL_SECONDS = 0.5
_REPORT_SECONDS = 15.0
_RECOVERY_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class Consent:
    lost: bool = False  # servers that are not up are given up
    accept_risk: bool = False  # replicas may come to share a failure domain
    accept_loss: bool = False  # also stores that may have the only copy of some writes


@dataclass(frozen=True, slots=True)
class RemovedHost:
    store_ids: list[str]
    metaserver_ids: list[str]
    volumes: list[str]  # whose attachments and publications there have ended
    keys: list[str]  # and join tokens
    advice: list[str]


def settled_stores(cluster: Cluster) -> list[ChunkserverInfo]:
    """A new leader of the metaservers does not know for a moment which chunkservers are up."""
    for _ in clock.attempts(_REPORT_SECONDS, _POLL_SECONDS):
        stores = cluster.chunkservers()
        if all(s.state != "unknown" or s.life == "removed" for s in stores):
            break
    return stores


def retire_stores(
    cluster: Cluster,
    store_ids: Collection[str],
    consent: Consent,
    note: Callable[[str], None],
    loss_remedy: str = "",
) -> None:
    """Drains and removes those that are up, and gives up the others. Raises CurveError.

    `loss_remedy` says how to consent to a loss, if the calling command has a way of its own.
    """
    stores = [s for s in settled_stores(cluster) if s.store_id in store_ids]
    running = [s for s in stores if s.state == "up" and s.life != "removed"]
    silent = [s for s in stores if s not in running]
    for store in silent:
        if store.assigned_count and store.life != "removed" and not consent.lost:
            raise ConflictError(
                f"The chunkserver {store.name} is {store.state}, and holds replicas.",
                "Start it, so that they can move away. If it is gone for good, give --lost.",
            )
    silent_ids = [store.store_id for store in silent]
    if not consent.accept_loss:
        check_dispensable(cluster, silent_ids, loss_remedy)
    elif lines := cluster.assess_loss(store_ids=silent_ids).lines():
        note(" ".join(["These may lose acknowledged writes, and their attachments end.", *lines]))
    _drain_all(cluster, running, consent.accept_risk, note)
    for store in silent:
        cluster.remove_chunkserver(
            store.store_id, lost=consent.lost, accept_loss=consent.accept_loss
        )
    if consent.accept_loss:
        _recover_without(cluster, set(silent_ids), note)
    for store in running:
        await_empty(cluster, store.store_id, note)
        cluster.remove_chunkserver(store.store_id)


def _recover_without(cluster: Cluster, store_ids: set[str], note: Callable[[str], None]) -> None:
    """Forces only those copysets to go on that these stores have left without a majority."""
    stuck = cluster.recover_copysets()
    named = [each.copyset_id for each in stuck if store_ids.intersection(each.lost_store_ids)]
    if not named:
        return
    cluster.recover_copysets(named, accept_loss=True)
    for _ in clock.attempts(_RECOVERY_SECONDS, _POLL_SECONDS):
        if not cluster.recover_copysets(named):
            note(f"{len(named)} copysets go on with what was left of them.")
            return
    note("Some copysets have not gone on yet. `curve copyset recover` says what they wait for.")


def check_dispensable(cluster: Cluster, store_ids: Collection[str], remedy: str = "") -> None:
    """Raises ConflictError if these stores may hold the only copy of acknowledged writes."""
    if store_ids and (loss := cluster.assess_loss(store_ids=list(store_ids))).copyset_count:
        error = loss.refusal(store_ids)
        raise ConflictError(error.message, remedy or f"{error.remedy} Then repeat this command.")


def await_empty(cluster: Cluster, store_id: str, note: Callable[[str], None]) -> None:
    """Returns when the store's replicas are elsewhere, and says meanwhile how far they are."""
    report_at = 0.0
    while True:
        try:
            store = next((s for s in cluster.chunkservers() if s.store_id == store_id), None)
            if store is None or not store.assigned_count:
                return
            if store.life == "in_service":
                raise ConflictError(
                    f"The drain of {store.name} was taken back.", "Repeat the command to resume."
                )
            if time.monotonic() >= report_at:
                report_at = time.monotonic() + _REPORT_SECONDS
                waits = cluster.status().recovery.notes[:1]
                note(" ".join([f"{store.assigned_count} replicas of {store.name} remain.", *waits]))
        except UnavailableError as error:
            note(f"The drain goes on when the metaservers return. {error.message}")
        time.sleep(_POLL_SECONDS)


def check_metaserver_can_go(cluster: Cluster, node_id: str) -> None:
    """Foresees the metaservers' refusal, which would otherwise come after a long drain."""
    staying = [m for m in cluster.membership().list().members if m.state == "voter"]
    others = [member for member in staying if member.node_id != node_id]
    if len(others) < len(staying) and 2 * sum(m.is_up for m in others) <= len(others):
        raise ConflictError(
            "The cluster would have no majority of metaservers without the one of this host.",
            "Start those that are down, or run `curve join --metaserver` on another host. To give "
            "up the whole cluster, run `curve leave --local` on each host.",
        )


def remove_metaserver(cluster: Cluster, node_id: str) -> None:
    membership = cluster.membership()
    if any(member.node_id == node_id for member in membership.list().members):
        membership.remove(node_id)
        membership.wait()


def remove_host(
    cluster: Cluster,
    name: str,
    consent: Consent,
    note: Callable[[str], None],
    confirm: Callable[[], None] = lambda: None,
) -> RemovedHost:
    """`name` is the host's name or its IP address. `confirm` is called once the host's servers are
    known, so that a server that takes the name later stays. Raises CurveError.
    """
    stores, metaservers = _servers_of(cluster, name)
    nodes = _names_of(cluster, name, stores)
    in_use = retiring_uses.uses_of(cluster, nodes)
    listed = cluster.gateways().list().gateways if consent.lost else ()
    gateways = [each.name for each in listed if each.name in nodes and each.state == "down"]
    keys = shutting_out.keys_of(cluster, nodes)
    if not (stores or keys) and (address := _last_address(cluster, name)):
        others, found = _servers_of(cluster, address)
        metaservers = found if all(s.life == "removed" for s in others) else metaservers
    services = {node: roles for node in nodes if (roles := services_of(cluster, node))}
    if not (stores or metaservers or in_use or keys or services or gateways):
        members = cluster.membership().list().members
        down = ", ".join(
            _address(m.grpc_address) for m in members if m.grpc_address and not m.is_up
        )
        remedy = (
            "Give a server of `curve chunkserver list`, a node of `curve key list`, or the IP "
            "address of a metaserver."
        )
        if down:
            remedy += f" A host without disks may be known only by that. These are down: {down}."
        raise NotFoundError(f"The cluster has no host '{name}'.", remedy)
    confirm()
    has_gateway = any(Role.GATEWAY in roles for roles in services.values())
    if not consent.lost:
        retiring_uses.check_unused(name, in_use, has_gateway=has_gateway)
    for member in metaservers:
        if not (member.is_up or consent.lost or member.state == "leaving"):
            raise ConflictError(
                f"The metaserver {member.grpc_address} is down.",
                "If it is gone for good, give --lost.",
            )
        check_metaserver_can_go(cluster, member.node_id)
    for node, roles in () if consent.accept_risk else services.items():
        check_replaceable(cluster, node, roles)
    remedy = "Start the chunkservers that are down. If their data is gone, add --accept-loss."
    retire_stores(cluster, [store.store_id for store in stores], consent, note, remedy)
    if not consent.lost:  # The drain may have taken hours.
        in_use = retiring_uses.uses_of(cluster, nodes)
        retiring_uses.check_unused(name, in_use, has_gateway=has_gateway)
    tokens = shutting_out.revoke_tokens_of(cluster, nodes)
    retired = [key for node in services for key in retire_services(cluster, node, services[node])]
    for gateway in gateways:  # also those that have no key of their own
        forget_gateway(cluster, gateway)
    had_keyring = bool(stores or metaservers)
    names = nodes | {_address(store.data_address) for store in stores}
    left_behind = shutting_out.hosts_left_behind(cluster, names) if had_keyring else []
    for member in metaservers:
        remove_metaserver(cluster, member.node_id)
    shutting_out.revoke_keys(cluster, keys)
    ended = retiring_uses.end_uses(cluster, nodes, in_use)
    advice = list(retiring_uses.states_after(cluster, ended))
    if had_keyring:
        advice += shutting_out.replace_secret(cluster, left_behind, note, is_own=False)
    return RemovedHost(
        [store.store_id for store in stores],
        [member.node_id for member in metaservers],
        [use.volume.name for use in ended],
        [*(key.name for key in keys), *retired, *tokens],
        advice,
    )


def advice_after_removal(metaserver_count: int) -> list[str]:
    advice = []
    if metaserver_count == 1:
        advice.append(
            "The cluster has one metaserver, and cannot bear its loss. Run "
            "`curve join --metaserver` on two other hosts."
        )
    elif metaserver_count % 2 == 0:
        advice.append(
            f"The cluster has {metaserver_count} metaservers, which are no safer than "
            f"{metaserver_count - 1}. Run `curve join --metaserver` on another host."
        )
    return advice


def begin_drain(
    cluster: Cluster, store_id: str, accept_risk: bool, note: Callable[[str], None]
) -> ChunkserverInfo:
    """Also tells of each pool whose failure domain the accepted risk has narrowed."""
    before = {pool.name: pool.failure_domain for pool in cluster.pools()} if accept_risk else {}
    store = cluster.drain_chunkserver(store_id, accept_risk=accept_risk)
    for pool in cluster.pools() if before else ():
        if (old := before.get(pool.name, pool.failure_domain)) != pool.failure_domain:
            note(
                f"Pool '{pool.name}' now keeps its replicas apart only by "
                f"{pool.failure_domain}. "
                + command_text(
                    "To undo that, run: curve pool update {} --failure-domain {}", pool.name, old
                )
            )
    return store


def _drain_all(
    cluster: Cluster,
    stores: Sequence[ChunkserverInfo],
    accept_risk: bool,
    note: Callable[[str], None],
) -> None:
    begun = []
    try:
        for store in stores:
            if store.life == "in_service":
                begin_drain(cluster, store.store_id, accept_risk, note)
                begun.append(store.store_id)
    except CurveError:
        for store_id in begun:
            cluster.undrain_chunkserver(store_id)
        raise


def _servers_of(
    cluster: Cluster, name: str
) -> tuple[list[ChunkserverInfo], list[ListedMetaserver]]:
    """Removed stores count too, so that a repeated command still finds the host's address."""
    known = cluster.chunkservers()
    stores = [s for s in known if name in (s.server, _address(s.data_address))]
    stores = [s for s in stores if s.life != "removed"] or stores
    addresses = {name, *(_address(store.data_address) for store in stores)}
    addresses -= {
        _address(s.data_address) for s in known if s.life != "removed" and s not in stores
    }
    members = [m for m in cluster.membership().list().members if m.grpc_address]
    return stores, [member for member in members if _address(member.grpc_address) in addresses]


def _names_of(cluster: Cluster, name: str, stores: Sequence[ChunkserverInfo]) -> set[str]:
    """An address stands for the host that was there, unless its name now has stores elsewhere."""
    heard: Mapping[str, str] = cluster.client.call("ListHosts", ListHostsRequest()).last_addresses
    there = [host for host, address in heard.items() if address == name]
    found = {*(store.server for store in stores), *(there if len(there) == 1 else ())}
    leaving = {store.store_id for store in stores}
    staying = (
        s for s in cluster.chunkservers() if s.life != "removed" and s.store_id not in leaving
    )
    return ({name} | (found - {store.server for store in staying})) - {""}


def _last_address(cluster: Cluster, name: str) -> str:
    """Where the leader has last heard the host's agent. Empty if another host was there too."""
    heard: Mapping[str, str] = cluster.client.call("ListHosts", ListHostsRequest()).last_addresses
    address = heard.get(name, "")
    return address if list(heard.values()).count(address) == 1 else ""


def _address(host_and_port: str) -> str:
    return split_address(host_and_port)[0]
