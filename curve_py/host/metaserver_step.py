"""Gives a host its metaserver, which founds the cluster or is added to it.

Every part can be repeated. Hosts that join at the same time take turns, because the metaservers
change by one member at a time. Blocks.
"""

from __future__ import annotations

import time
import uuid

from curve_py.base.command_text import command_text
from curve_py.client.discovery.host_layout import METASERVER_PORTS
from curve_py.client.members.operations import ListedMetaserver
from curve_py.errors import ConflictError, ExistsError
from curve_py.host.host import WAIT_SECONDS, Host
from curve_py.host.network import check_ports, listen_addresses
from curve_py.host.record import MetaserverRecord
from curve_py.linux.copy_on_write import copy_on_write_warning
from curve_py.linux.signatures import log_owner

METASERVERS_WANTED = 3


def plan_metaserver(host: Host, wanted: bool | None, replaces: str) -> MetaserverRecord | None:
    """Returns the metaserver that has yet to be set up. `wanted` is None for "if the cluster has
    too few". Changes nothing. Raises CurveError.
    """
    own, directory = host.record.metaserver, host.layout.metaserver_dir
    members = host.cluster.membership().list().members
    staying = [member for member in members if member.state != "leaving"]
    if own and any(member.node_id == own.node_id for member in staying):
        if not own.initialized or (directory / "wal").exists():
            others = [member for member in staying if member.node_id != own.node_id]
            if replaces == own.node_id or any(
                replaces in (member.node_id, member.grpc_address) for member in others
            ):
                raise ExistsError(
                    "This host already has a metaserver.",
                    f"Use another host. If this one is damaged, stop it and move {directory} away.",
                )
            return None if own.started else own
        if wanted is not False and not replaces:
            raise ConflictError(
                f"{directory} has lost the log of this host's metaserver.",
                command_text(
                    "Check that the right disk is mounted. If the log is gone, run: curve join "
                    "--replace-metaserver {}",
                    own.node_id,
                ),
            )
    if wanted is not False and (former := _former(host)) and former.node_id == _log_owner(host):
        return MetaserverRecord(node_id=former.node_id)
    if wanted is None:
        wanted = len(staying) < METASERVERS_WANTED
    if not (wanted or replaces):
        return None
    check_place(host)
    return MetaserverRecord(node_id=str(uuid.uuid4()))


def lost_here(host: Host) -> str:
    """The id of the metaserver that ran at this address, if its log is gone. Raises CurveError."""
    former = _former(host)
    return former.node_id if former and former.node_id != _log_owner(host) else ""


def _former(host: Host) -> ListedMetaserver | None:
    """The metaserver that this host had before its operating system was installed again."""
    own = host.record.metaserver
    address = listen_addresses(host.record.address, METASERVER_PORTS)["grpc_listen"]
    for member in host.cluster.membership().list().members:
        is_own = own is not None and (own.initialized or own.node_id == member.node_id)
        if (member.grpc_address, member.state) == (address, "voter") and not is_own:
            return None if member.is_up else member
    return None


def _log_owner(host: Host) -> str:
    log = host.layout.metaserver_dir / "wal"
    return log_owner(log) if log.is_file() else ""


def check_place(host: Host) -> None:
    directory = host.layout.metaserver_dir
    if any(entry.name != "lost+found" for entry in directory.glob("*")):
        raise ExistsError(
            f"{directory} holds the data of another metaserver.",
            "Move it away if its cluster no longer needs it.",
        )
    check_ports(host.record.address, METASERVER_PORTS.values())


def set_up_metaserver(
    host: Host, own: MetaserverRecord, *, is_optional: bool = False, replaces: str = ""
) -> None:
    """An optional one is left out if other hosts have been faster. Raises CurveError, OSError."""
    log = host.layout.metaserver_dir / "wal"
    host.record.metaserver = own
    host.save()
    listen = listen_addresses(host.record.address, METASERVER_PORTS)
    keys = {
        "cluster_id": host.record.cluster_id,
        "node_id": own.node_id,
        **listen,
        "data_dir": log.parent,
    }
    if not own.initialized and not log.exists():
        members = _enlist(host, own, listen, is_optional, replaces)
        if members is None:
            host.record.metaserver = None
            host.save()
            return
        host.note(f"Setting up the metaserver at {listen['grpc_listen']}.")
        host.services.disable("metaserver")  # the unit of a lost one keeps trying to start
        host.services.own_directory(log.parent)
        if warning := copy_on_write_warning(log.parent):
            host.note(f"Warning: {warning}")
        host.services.write_settings("metaserver", keys, f"\n{members}")
        flag = "--restore" if own.restores else "--bootstrap" if own.founds_cluster else "--join"
        host.services.initialize("metaserver", flag, log, WAIT_SECONDS)
    elif not own.initialized and not host.layout.settings_file("metaserver").exists():
        host.note(f"Taking back the metaserver at {listen['grpc_listen']}.")
        host.services.own_files(log.parent)
        members = host.cluster.membership().list().members_toml()
        host.services.write_settings("metaserver", keys, f"\n{members}")
    own.initialized = True
    host.save()
    host.start("metaserver", lambda: _is_voting(host, own))
    own.started = host.services.uses_systemd
    host.save()


def _enlist(
    host: Host, own: MetaserverRecord, listen: dict[str, str], is_optional: bool, replaces: str
) -> str | None:
    """Returns the [[members]] tables of its settings, or None if it is not needed."""
    grpc, peer = listen["grpc_listen"], listen["peer_listen"]
    if own.founds_cluster:
        keys = {"node_id": own.node_id, "grpc_address": grpc, "peer_address": peer}
        return "[[members]]\n" + "".join(f'{key} = "{value}"\n' for key, value in keys.items())
    membership = host.cluster.membership()
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        before = {member.node_id: member.state for member in membership.list().members}
        if is_optional and own.node_id not in before and len(before) >= METASERVERS_WANTED:
            return None
        try:
            return membership.add(grpc, peer, node_id=own.node_id, replaces=replaces).members_toml()
        except ConflictError:
            after = {member.node_id: member.state for member in membership.list().members}
            is_settled = after == before and set(after.values()) == {"voter"}
            if is_settled or time.monotonic() > deadline:
                raise
            time.sleep(1)


def _is_voting(host: Host, own: MetaserverRecord) -> bool:
    members = host.cluster.membership().list().members
    return any(m.node_id == own.node_id and m.state == "voter" and m.is_up for m in members)
