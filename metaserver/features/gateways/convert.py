"""Between the messages of gateway.proto and the domain's records.

Invariant: keys leave the metaserver only in `heartbeat_answer`. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from uuid import UUID, uuid5

from curve_py.base.types import volume_uuid
from curve_py.errors import InvalidError
from curve_py.parsing.addresses import check_numeric_address
from curve_py.proto import gateway_pb2 as pb
from curve_py.records.by_name import message_from
from curve_py.records.nvme import parse_host_nqn, parse_key, subsystem_nqn
from metaserver.domain.limits import check_name
from metaserver.domain.state import MetaState
from metaserver.features.gateways.heartbeats import GatewayHeartbeats
from metaserver.features.gateways.records import Export, ExportHost
from metaserver.service.acting_key import is_visible

PAGE_BYTES = 1024**2  # an answer ends with the export that takes it above this size


def host_of(message: pb.HostAccess) -> ExportHost:
    """Raises InvalidError."""
    nqn = parse_host_nqn(message.nqn)
    key = message.key and parse_key(message.key, f"The key of {nqn}")
    own = message.controller_key and parse_key(message.controller_key, "The controller's key")
    if own and key in ("", own):
        raise InvalidError(
            f"With a controller key, {nqn} needs a different key of its own.",
            "Create one with `nvme gen-dhchap-key`.",
        )
    return ExportHost(nqn, key, own, message.read_only, private=message.private)


def hosts_of(messages: Iterable[pb.HostAccess]) -> tuple[ExportHost, ...]:
    """Each once. Raises InvalidError."""
    hosts: dict[str, ExportHost] = {}
    for host in map(host_of, messages):
        if hosts.setdefault(host.nqn, host) != host:
            raise InvalidError(f"{host.nqn} is given with different rights.", "Give it once.")
    return tuple(hosts.values())


def names_of(names: Iterable[str]) -> tuple[str, ...]:
    """Names of gateways, in order and each once. Raises InvalidError."""
    distinct = tuple(dict.fromkeys(names))
    for name in distinct:
        if complaint := check_name(name, "gateway"):
            raise InvalidError(complaint)
    return distinct


def check_heartbeat(request: pb.GatewayHeartbeatRequest) -> None:
    """Raises InvalidError."""
    names_of([request.name])
    check_numeric_address(request.address)
    if len(request.instance_id) != 16:
        raise InvalidError("A gateway's instance id has 16 bytes.")


def export_message(state: MetaState, heartbeats: GatewayHeartbeats, export: Export) -> pb.Export:
    volume, uuid = state.volumes[export.volume_id], _uuid(state, export)
    paths, rivals = _paths(state, export), {}
    for path in paths:
        report = heartbeats.report_of(export, path.gateway)
        path.state = heartbeats.path_state(export, path.gateway)
        path.connected_hosts.extend(sorted(report.connected_hosts))
        path.misdirected_hosts.extend(sorted(report.misdirected_hosts))
        path.failure = report.failure
        rivals.update({each.nqn: each for each in report.rival_hosts})
    return message_from(
        pb.Export,
        export,
        name=volume.name,
        uuid=uuid,
        nqn=subsystem_nqn(uuid),
        size_bytes=volume.size_bytes,
        hosts=[
            pb.ExportHost(
                nqn=host.nqn,
                has_key=bool(host.key),
                has_controller_key=bool(host.controller_key),
                read_only=host.read_only,
                node_id=host.node_id,
                private=host.private,
                uuid=_host_uuid(uuid, host),
                subsystem_nqn=subsystem_nqn(_host_uuid(uuid, host)),
            )
            for host in export.hosts
        ],
        paths=paths,
        ready=heartbeats.is_ready(export),
        problem=heartbeats.problem_of(export, volume),
        lost_hosts=heartbeats.lost_hosts(export),
        rival_hosts=[rivals[nqn] for nqn in sorted(rivals)],
    )


def gateway_messages(state: MetaState, heartbeats: GatewayHeartbeats) -> list[pb.Gateway]:
    """The counts are those of the exports that the acting key may see."""
    messages = []
    for name, gateway in sorted(state.gateways.items()):
        exports = [each for each in state.exports_on(name) if is_visible(state, each.volume_id)]
        last = heartbeats.servers.get(name)
        messages.append(
            pb.Gateway(
                name=name,
                address=gateway.address,
                export_count=len(exports),
                active_count=sum(each.active == name for each in exports),
                state=heartbeats.state_of(name).value,
                version=last.version if last else "",
            )
        )
    return messages


def heartbeat_answer(
    state: MetaState, exports: Sequence[Export], reports: Iterable[pb.ExportReport]
) -> pb.GatewayHeartbeatResponse:
    known = {report.volume_id: report.version for report in reports}
    ended = known.keys() - {export.volume_id for export in exports}
    answer, size_bytes = pb.GatewayHeartbeatResponse(ended_volume_ids=sorted(ended)), 0
    for export in exports:
        if known.get(export.volume_id) == export.version:
            continue
        if size_bytes > PAGE_BYTES:
            answer.more = True
            break
        answer.assignments.append(_assignment(state, export))
        size_bytes += answer.assignments[-1].ByteSize()
    return answer


def _assignment(state: MetaState, export: Export) -> pb.ExportAssignment:
    volume, uuid = state.volumes[export.volume_id], _uuid(state, export)
    return pb.ExportAssignment(
        volume_id=export.volume_id,
        version=export.version,
        name=volume.name,
        uuid=uuid,
        size_bytes=volume.size_bytes,
        sector_bytes=volume.sector_bytes,
        read_only=export.read_only,
        any_host=export.any_host,
        hosts=[
            pb.HostAccess(
                nqn=h.nqn,
                key=h.key,
                controller_key=h.controller_key,
                read_only=h.read_only,
                private=h.private,
                uuid=_host_uuid(uuid, h) if h.private else "",
            )
            for h in export.hosts
        ],
        paths=_paths(state, export),
        active=export.active,
        generation=export.generation,
        renews=export.renews,
    )


def _paths(state: MetaState, export: Export) -> list[pb.ExportPath]:
    return [
        pb.ExportPath(gateway=p.gateway, address=state.gateways[p.gateway].address, slot=p.slot)
        for p in export.paths
    ]


def _uuid(state: MetaState, export: Export) -> str:
    assert state.cluster is not None
    return volume_uuid(state.cluster.cluster_id, export.volume_id)


def _host_uuid(of_volume: str, host: ExportHost) -> str:
    """Names the subsystem and the namespace that the host sees."""
    if not host.private:
        return of_volume
    return str(uuid5(UUID(of_volume), f"{host.admission} {host.nqn}"))
