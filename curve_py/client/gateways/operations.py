"""The operations that manage NVMe/TCP gateways and their exports."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import ConflictError, CurveTimeoutError, InvalidError
from curve_py.parsing.lists import split_list
from curve_py.proto import gateway_pb2 as pb
from curve_py.records.gateways import ExportInfo, GatewayList, export_info, gateway_info
from curve_py.records.nvme import NvmeHost
from curve_py.records.snapshots import is_snapshot_name
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS

WAIT_SECONDS = 60.0
_HOLD_SECONDS = 1.0

Hosts = Sequence[NvmeHost | str]  # a text is the NQN of a host without a key


def _host_messages(hosts: Hosts) -> list[pb.HostAccess]:
    given: Hosts = split_list(hosts) if isinstance(hosts, str) else hosts
    records = [NvmeHost(each) if isinstance(each, str) else each for each in given]
    return [
        pb.HostAccess(
            nqn=h.nqn,
            key=h.key,
            controller_key=h.controller_key,
            read_only=h.read_only,
            private=h.private,
        )
        for h in records
    ]


def _with_private(asked: Sequence[pb.HostAccess], answer: pb.Export) -> ExportInfo:
    """Raises ConflictError if a leader of 0.6.0 has ignored that a host was to be private."""
    shared = {host.nqn for host in answer.hosts if not host.private}
    if ignored := [host.nqn for host in asked if host.private and host.nqn in shared]:
        raise ConflictError(
            f"{ignored[0]} is admitted to '{answer.name}', but not as a private host.",
            "Upgrade the metaservers, run `curve feature enable`, and allow the host again.",
        )
    return export_info(answer)


def _names(gateways: Sequence[str]) -> list[str]:
    names = split_list(gateways)
    if gateways and not names:
        raise InvalidError("The name of a gateway is empty.", "See: curve gateway list")
    return names


def export(
    name: str,
    hosts: Hosts,
    any_host: bool,
    read_only: bool,
    gateways: Sequence[str],
    raw: bool = False,
) -> Operation[ExportInfo]:
    request = pb.CreateExportRequest(
        name=name,
        hosts=_host_messages(hosts),
        any_host=any_host,
        read_only=read_only or is_snapshot_name(name),
        raw=raw,
        gateways=_names(gateways),
    )
    return _with_private(request.hosts, (yield Rpc("CreateExport", request)))


def get(name: str, wait_seconds: float = 0) -> Operation[ExportInfo]:
    request = pb.GetExportRequest(name=name, wait_ms=int(1000 * wait_seconds))
    return export_info((yield Rpc("GetExport", request)))


def list_all(seconds: float = DEFAULT_TIMEOUT_SECONDS) -> Operation[GatewayList]:
    exports: list[ExportInfo] = []
    after_volume_id = 0
    while True:
        request = pb.ListExportsRequest(after_volume_id=after_volume_id)
        page = yield Rpc("ListExports", request, seconds)
        exports += map(export_info, page.exports)
        if not (after_volume_id := page.next_after_volume_id):
            return GatewayList(tuple(map(gateway_info, page.gateways)), tuple(exports))


def wait(name: str, seconds: float) -> Operation[ExportInfo]:
    deadline = clock.monotonic() + seconds
    while not (found := (yield from get(name, max(0, min(_HOLD_SECONDS, seconds))))).ready:
        if clock.monotonic() >= deadline:
            why = found.problem or "A gateway has not applied the last change."
            raise CurveTimeoutError(
                f"The export of '{name}' is not ready after {seconds:g} s. {why}",
                command_text("The cluster keeps trying. See: curve gateway show {}", name),
            )
    return found


def update(
    name: str,
    allow: Hosts,
    disallow: Sequence[str],
    any_host: bool | None,
    gateways: Sequence[str],
    replace: bool = False,
) -> Operation[ExportInfo]:
    request = pb.UpdateExportRequest(
        name=name,
        allow=_host_messages(allow),
        disallow=split_list(disallow),
        any_host=any_host,
        gateways=_names(gateways),
        replace=replace,
    )
    return _with_private(request.allow, (yield Rpc("UpdateExport", request, FENCE_SECONDS)))


def unexport(name: str, force: bool) -> Operation[bool]:
    request = pb.DeleteExportRequest(name=name, force=force)
    answer: pb.DeleteExportResponse = yield Rpc("DeleteExport", request, FENCE_SECONDS)
    return answer.was_exported


def remove(gateway: str) -> Operation[None]:
    yield Rpc("RemoveGateway", pb.RemoveGatewayRequest(name=gateway))
