"""The operations that manage shares.

Each one checks its arguments, builds the requests and converts the answer into a record. None does
any I/O: calls.py runs them. The methods of `Shares` document their meaning. An operation that uses
a volume RPC looks the share up first, so that it never changes a volume that is not a share.
"""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Operation, Pause, Rpc
from curve_py.client.core.requests import check_stripes
from curve_py.errors import CurveTimeoutError
from curve_py.parsing.lists import split_list
from curve_py.parsing.sizes import grown_size, parse_sector_size
from curve_py.proto import meta_pb2
from curve_py.proto import share_pb2 as pb
from curve_py.records.shares import ShareInfo, ShareList, share_info, share_server_info
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS

WAIT_SECONDS = 60.0
_POLL_SECONDS = 0.1


def create(
    name: str,
    size: int | str,
    stripe_unit_bytes: int,
    stripe_count: int,
    pool: str,
    floating_address: str,
    allow: Sequence[str],
) -> Operation[ShareInfo]:
    check_stripes(stripe_unit_bytes, stripe_count)
    request = pb.CreateShareRequest(
        name=name,
        size_bytes=parse_sector_size(size),
        pool_name=pool,
        stripe_unit_bytes=stripe_unit_bytes,
        stripe_count=stripe_count,
        floating_address=floating_address,
        allowed_networks=split_list(allow),
    )
    return share_info((yield Rpc("CreateShare", request)))


def get(name: str, seconds: float = DEFAULT_TIMEOUT_SECONDS) -> Operation[ShareInfo]:
    return share_info((yield Rpc("GetShare", pb.GetShareRequest(name=name), seconds)))


def list_shares(seconds: float = DEFAULT_TIMEOUT_SECONDS) -> Operation[ShareList]:
    shares: list[ShareInfo] = []
    after_volume_id = 0
    while True:
        request = pb.ListSharesRequest(after_volume_id=after_volume_id)
        page = yield Rpc("ListShares", request, seconds)
        shares += map(share_info, page.shares)
        if not (after_volume_id := page.next_after_volume_id):
            return ShareList(tuple(shares), tuple(map(share_server_info, page.servers)))


def wait(name: str, seconds: float) -> Operation[ShareInfo]:
    deadline = clock.monotonic() + seconds
    while not (share := (yield from get(name))).settled:
        if clock.monotonic() >= deadline:
            why = share.problem or share.warning or "Its server has not applied the last change."
            raise CurveTimeoutError(
                f"Share '{name}' is not ready after {seconds:g} s. {why}",
                command_text("The cluster keeps trying. See: curve share show {}", name),
            )
        yield Pause(_POLL_SECONDS)
    return share


def resize(name: str, size: int | str) -> Operation[ShareInfo]:
    share = yield from get(name)
    size_bytes = parse_sector_size(grown_size(share.size_bytes, size))
    request = meta_pb2.ResizeVolumeRequest(volume_id=share.volume_id, size_bytes=size_bytes)
    yield Rpc("ResizeVolume", request)
    return (yield from get(name))


def update(
    name: str, allow: Sequence[str], disallow: Sequence[str], floating_address: str | None
) -> Operation[ShareInfo]:
    share = yield from get(name)
    request = pb.UpdateShareRequest(
        volume_id=share.volume_id,
        allow=split_list(allow),
        disallow=split_list(disallow),
        floating_address=floating_address,
    )
    return share_info((yield Rpc("UpdateShare", request)))


def unpublish(name: str, node_id: str, force: bool) -> Operation[list[str]]:
    share = yield from get(name)
    clients = [client for client in share.clients if node_id in ("", client.node_id)]
    for directory_id in sorted({client.directory_id for client in clients}):
        request = pb.UnpublishShareRequest(
            volume_id=share.volume_id,
            directory_id=directory_id,
            node_id=node_id,
            unless_in_use=not force,
        )
        yield Rpc("UnpublishShare", request, FENCE_SECONDS)
    return sorted({client.node_id for client in clients})


def delete(name: str, force: bool, skip_trash: bool) -> Operation[int | None]:
    share = yield from get(name)
    request = meta_pb2.DeleteVolumeRequest(
        volume_id=share.volume_id, force=force, skip_trash=skip_trash
    )
    answer: meta_pb2.DeleteVolumeResponse = yield Rpc("DeleteVolume", request)
    return answer.trash_expires_at_ms or None
