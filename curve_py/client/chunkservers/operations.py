"""The operations that list, drain and remove chunkservers, and that list their hosts."""

from __future__ import annotations

from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import ChunkserverInfo, chunkserver_info, store_id_bytes
from curve_py.records.hosts import HostInfo, hosts_of


def chunkservers() -> Operation[list[ChunkserverInfo]]:
    answer = yield Rpc("ListChunkservers", pb.ListChunkserversRequest())
    return [chunkserver_info(message) for message in answer.chunkservers]


def hosts() -> Operation[list[HostInfo]]:
    return hosts_of((yield from chunkservers()))


def get_host(name: str) -> Operation[HostInfo]:
    for host in (yield from hosts()):
        if host.name == name:
            return host
    raise NotFoundError(f"There is no host '{name}'.", "See: curve host list")


def drain_chunkserver(
    store_id: str, *, undrain: bool, accept_risk: bool = False
) -> Operation[ChunkserverInfo]:
    request = pb.DrainChunkserverRequest(
        store_id=store_id_bytes(store_id), undrain=undrain, accept_risk=accept_risk
    )
    answer = yield Rpc("DrainChunkserver", request)
    return chunkserver_info(answer)


def remove_chunkserver(
    store_id: str, lost: bool, accept_loss: bool = False
) -> Operation[ChunkserverInfo]:
    request = pb.RemoveChunkserverRequest(
        store_id=store_id_bytes(store_id), lost=lost, accept_loss=accept_loss
    )
    answer = yield Rpc("RemoveChunkserver", request)
    return chunkserver_info(answer)
