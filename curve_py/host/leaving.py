"""`curve leave`: takes this host's servers out of their cluster, and Curve off the host.

Invariants: data is deleted only after the cluster has removed its server. host.json is deleted
last, so the command can be repeated. Blocks, as long as replicas move.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from curve_py.access.host_keys import SERVICE_ROLES, host_key_name
from curve_py.access.key import Key, Role
from curve_py.base.command_text import command_text
from curve_py.client.agent import AgentClient
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import ConflictError, CurveError, UnauthenticatedError
from curve_py.host import own_disks, retiring, shutting_out
from curve_py.host.disks import live_disks
from curve_py.host.host import Host, locked, not_joined, open_host
from curve_py.host.record import HostRecord
from curve_py.host.retiring_services import check_replaceable, retire_services
from curve_py.host.services import Services
from curve_py.local.exports.export_unit import persistent_records
from curve_py.local.exports.vhost_user_record import VhostUserRecord
from curve_py.local.settings_files import set_key

_SERVING_OTHERS = {"gateway": "exports", "share-server": "shares"}


@dataclass(frozen=True, slots=True)
class Departure:
    name: str  # empty: the host was in no cluster
    advice: list[str] = field(default_factory=list)
    is_listed: bool = False  # the cluster was not told, so it may still list what has left


def leave(
    layout: Layout,
    consent: retiring.Consent,
    note: Callable[[str], None],
    *,
    start: bool,
    local: bool,
) -> Departure:
    """With `local`, the cluster is not asked and all data stays. Raises CurveError, OSError."""
    record = HostRecord.load(layout.record_file)
    if record is None:
        if layout.services():
            raise not_joined(layout)
        return Departure("")
    services = Services(layout, start=start)
    services.check_host()
    _check_unused(layout, services)
    advice, is_listed = [], local
    if local:
        advice.append("Its stores and its metaserver's log keep their data.")
        advice.append(
            command_text(
                "If the cluster goes on, run there: curve host remove {} --lost", record.name
            )
        )
    elif not record.has_left and layout.settings_file("client").exists():
        try:
            with open_host(layout, note, start=start) as host:
                is_listed = isinstance(host.cluster.credential.held(), Key)
                advice = _leave_cluster(host, consent)
                record = host.record
        except UnauthenticatedError:  # An interrupted run may have ended this host's secret.
            if set(layout.services()) - {"agent", *SERVICE_ROLES}:
                raise
            is_listed = True
            advice.append(
                command_text(
                    "The cluster no longer accepts this host. If it still lists it, run there: "
                    "curve host remove {}",
                    record.name,
                )
            )
    with locked(layout):
        record.has_left = True
        record.save(layout.record_file)
        _clean(layout, services)
    return Departure(record.name, advice, is_listed)


def remove_services(
    host: Host, roles: Sequence[str], *, accept_risk: bool, local: bool
) -> Departure:
    """Takes only these optional services off the host. Raises CurveError, OSError."""
    name, layout = host.record.name, host.layout
    may_ask = not local and not isinstance(host.cluster.credential.held(), Key)
    for role in () if accept_risk else _SERVING_OTHERS.keys() & roles:
        if may_ask and layout.key_file(role).exists():
            check_replaceable(host.cluster, name, [role])
        elif host.services.is_active(role):
            raise ConflictError(
                f"This host cannot tell whether other hosts depend on its {role}.",
                f"See that another one can take over its {_SERVING_OTHERS[role]}, and give "
                "--accept-risk.",
            )
    advice = [] if host.services.uses_systemd else [f"Stop these now: {', '.join(roles)}."]
    for role in roles:
        host.services.remove(role)
        if may_ask:
            retire_services(host.cluster, name, [role])
        else:
            commands = [command_text("curve key revoke {} --forget", host_key_name(role, name))]
            if role == Role.GATEWAY:
                commands.append(command_text("curve gateway remove {}", name))
            advice.append(f"On a host with servers, run: {'; '.join(commands)}")
        for file in layout.state_dir.glob(f"{layout.key_file(role).name}*"):  # with its updates
            file.unlink()
    return Departure(name, advice, not may_ask)


def _check_unused(layout: Layout, services: Services) -> None:
    for service in _SERVING_OTHERS:
        if services.is_active(service):
            raise ConflictError(
                f"This host runs a {service}, on which other hosts may depend.",
                command_text("Remove it first: curve leave --{}", service),
            )
    socket, devices = layout.agent_dir / "agent.sock", []
    with contextlib.suppress(CurveError), AgentClient(socket) as agent:
        devices = list(agent.list(seconds=5).devices) if socket.exists() else []
    if devices:
        raise ConflictError(
            f"This host has attached {', '.join(repr(each.volume_name) for each in devices)}.",
            "Unmount each volume, and run: curve volume detach NAME",
        )
    if exports := [VhostUserRecord.load(file) for file in persistent_records(layout)]:
        raise ConflictError(
            f"This host exports {', '.join(repr(each.volume) for each in exports)} to guests.",
            "Stop or migrate each guest, and run: curve volume unexport NAME",
        )


def _leave_cluster(host: Host, consent: retiring.Consent) -> list[str]:
    if isinstance(key := host.cluster.credential.held(), Key):
        return [
            f"To revoke the key {key.name}, run: "
            + command_text("curve host remove {}", host.record.name)
        ]
    own, disks = host.record.metaserver, live_disks(host.layout, host.record.disks)
    if own:
        retiring.check_metaserver_can_go(host.cluster, own.node_id)
    stores = filter(None, (own_disks.store_of(host, disk) for disk in disks))
    retiring.retire_stores(host.cluster, [s.store_id for s in stores], consent, host.note)
    names = [host.record.name]
    shutting_out.revoke_tokens_of(host.cluster, names)
    retire_services(host.cluster, host.record.name, SERVICE_ROLES)
    shutting_out.revoke_keys(host.cluster, shutting_out.keys_of(host.cluster, names))
    for disk in disks:
        own_disks.take_off(host, disk)
    left_behind = shutting_out.hosts_left_behind(host.cluster, names)
    if own:
        members = host.cluster.membership().list().members
        others = [member.grpc_address for member in members if member.node_id != own.node_id]
        set_key(host.layout.settings_file("client"), "metaservers", others)  # for a repetition
        host.note("Removing the metaserver.")
        retiring.remove_metaserver(host.cluster, own.node_id)
        host.services.remove("metaserver")
        shutil.rmtree(host.layout.metaserver_dir, ignore_errors=True)
    advice = retiring.advice_after_removal(len(host.cluster.status().metaservers))
    return shutting_out.replace_secret(host.cluster, left_behind, host.note, is_own=True) + advice


def _clean(layout: Layout, services: Services) -> None:
    for service in layout.services():
        services.remove(service)
    services.remove_units()
    for folder in (layout.state_dir, layout.agent_dir):
        shutil.rmtree(folder, ignore_errors=True)
    if not any(os.path.ismount(path) for path, _, _ in os.walk(layout.share_server_dir)):
        shutil.rmtree(layout.share_server_dir, ignore_errors=True)  # never the files of a share
    for file in (layout.settings_file("client"), layout.secret_file, layout.record_file):
        file.unlink(missing_ok=True)
    (layout.settings_dir / ".lock").unlink()
    for folder in (layout.settings_dir, layout.data_dir):
        with contextlib.suppress(OSError):  # it holds data, or the operator's own files
            folder.rmdir()
