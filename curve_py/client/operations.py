"""The operations that manage pools, chunkservers, copysets and volumes.

Each one checks its arguments, builds the request and converts the answer into a record. None does
any I/O: calls.py runs them. The methods of `Cluster` and `Volumes` document their meaning.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from typing import Any

from curve_py.client import records
from curve_py.client.calls import Operation, Rpc, feature_call
from curve_py.errors import ForbiddenError, InvalidError, NotFoundError, UnsupportedError
from curve_py.pool_settings import are_in_force
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.qos_pb2 import SetVolumeQosRequest
from curve_py.qos import check_limits
from curve_py.sizes import (
    grown_size,
    is_increment,
    parse_device_sector,
    parse_rate,
    parse_sector_size,
    refuse_increment,
)
from curve_py.types import SMALL_SECTOR_BYTES

_POOL_SETTINGS = "disk classes, quotas or trash"


def _check_positive(what: str, number: int) -> None:
    """On the wire, 0 selects the default, so a caller's 0 would go unnoticed."""
    if number < 1:
        raise InvalidError(f"{what} is 1 or more, not {number}.")


def check_stripes(stripe_unit_bytes: int, stripe_count: int) -> None:
    _check_positive("The stripe count", stripe_count)
    _check_positive("The stripe unit", stripe_unit_bytes)


# --- The cluster --------------------------------------------------------------------------------


def status() -> Operation[records.ClusterStatus]:
    answer = yield Rpc("GetClusterStatus", pb.GetClusterStatusRequest())
    return records.cluster_status(answer)


def pools() -> Operation[list[records.PoolInfo]]:
    answer = yield Rpc("ListPools", pb.ListPoolsRequest())
    return [records.pool_info(message) for message in answer.pools]


def create_pool(
    name: str,
    replica_count: int,
    copyset_count: int | None,
    failure_domain: str,
    auto_grow: bool | None,
    settings: pb.PoolSettings,
) -> Operation[records.PoolInfo]:
    _check_positive("The number of replicas", replica_count)
    if copyset_count is not None:
        _check_positive("The number of copysets", copyset_count)
    request = pb.CreatePoolRequest(
        name=name,
        copyset_count=copyset_count,
        replica_count=replica_count,
        failure_domain=failure_domain,
        auto_grow=auto_grow,
    )
    if any(value for _, value in settings.ListFields()):
        # An older leader would ignore the settings, and could not delete the pool again.
        yield from feature_call(_POOL_SETTINGS, "ListTrash", pb.ListTrashRequest(limit=1))
        request.settings.CopyFrom(settings)
    answer = yield Rpc("CreatePool", request)
    if not are_in_force(settings, answer):
        raise UnsupportedError(
            f"Pool '{answer.name}' was created without its settings, by an older metaserver.",
            "Upgrade all metaservers, then run `curve pool update`.",
        )
    return records.pool_info(answer)


def update_pool(
    name: str,
    settings: pb.PoolSettings,
    replica_count: int | None = None,
    failure_domain: str = "",
    accept_risk: bool = False,
) -> Operation[records.PoolInfo]:
    if replica_count is not None:
        _check_positive("The number of replicas", replica_count)
    if not (settings.ListFields() or replica_count or failure_domain):
        raise InvalidError(
            "No setting was given.",
            "Give a replica count, a failure domain, a disk class, a quota, an overcommit or a "
            "trash time.",
        )
    request = pb.UpdatePoolRequest(
        name=name,
        settings=settings,
        replica_count=replica_count,
        failure_domain=failure_domain,
        accept_risk=accept_risk,
    )
    answer = yield from feature_call(_POOL_SETTINGS, "UpdatePool", request)
    if (replica_count or failure_domain) and not answer.replicas_most:
        raise UnsupportedError(
            "The metaservers are too old to change a replica count or a failure domain.",
            "Upgrade all metaservers, and run the command again.",
        )
    return records.pool_info(answer)


def delete_pool(name: str) -> Operation[None]:
    yield from feature_call("way to delete a pool", "DeletePool", pb.DeletePoolRequest(name=name))


def grow_pool(
    name: str, copyset_count: int | None, auto_grow: bool | None
) -> Operation[records.PoolInfo]:
    if copyset_count is not None:
        _check_positive("The number of copysets", copyset_count)
    request = pb.GrowPoolRequest(name=name, copyset_count=copyset_count, auto_grow=auto_grow)
    answer = yield from feature_call("pools that grow", "GrowPool", request)
    return records.pool_info(answer)


def chunkservers() -> Operation[list[records.ChunkserverInfo]]:
    answer = yield Rpc("ListChunkservers", pb.ListChunkserversRequest())
    return [records.chunkserver_info(message) for message in answer.chunkservers]


def drain_chunkserver(
    store_id: str, *, undrain: bool, accept_risk: bool = False
) -> Operation[records.ChunkserverInfo]:
    request = pb.DrainChunkserverRequest(
        store_id=records.store_id_bytes(store_id), undrain=undrain, accept_risk=accept_risk
    )
    answer = yield Rpc("DrainChunkserver", request)
    return records.chunkserver_info(answer)


def remove_chunkserver(
    store_id: str, lost: bool, accept_loss: bool = False
) -> Operation[records.ChunkserverInfo]:
    request = pb.RemoveChunkserverRequest(
        store_id=records.store_id_bytes(store_id), lost=lost, accept_loss=accept_loss
    )
    answer = yield Rpc("RemoveChunkserver", request)
    return records.chunkserver_info(answer)


def tasks() -> Operation[records.TaskList]:
    answer = yield Rpc("ListTasks", pb.ListTasksRequest())
    return records.task_list(answer)


def copysets(copyset_id: int) -> Operation[list[records.CopysetInfo]]:
    answer = yield Rpc("ListCopysets", pb.ListCopysetsRequest(copyset_id=copyset_id))
    return [records.copyset_info(message) for message in answer.copysets]


def recover_copysets(
    copyset_ids: Sequence[int], accept_loss: bool, keep: str = ""
) -> Operation[list[records.LostMajority]]:
    request = pb.RecoverCopysetsRequest(
        copyset_ids=copyset_ids,
        accept_loss=accept_loss,
        keep_store_id=records.store_id_bytes(keep) if keep else b"",
    )
    answer = yield Rpc("RecoverCopysets", request)
    return [records.lost_majority(message) for message in answer.copysets]


# --- Volumes ------------------------------------------------------------------------------------

_SMALL_SECTORS = "sectors of 512 bytes"


def create_volume(
    name: str,
    size: int | str,
    stripe_unit_bytes: int,
    stripe_count: int,
    pool: str,
    labels: Mapping[str, str] | None = None,
    sector_size: int | str | None = None,
) -> Operation[records.VolumeInfo]:
    check_stripes(stripe_unit_bytes, stripe_count)
    request = pb.CreateVolumeRequest(
        name=name,
        pool_name=pool,
        size_bytes=parse_sector_size(size),
        stripe_unit_bytes=stripe_unit_bytes,
        stripe_count=stripe_count,
        labels=labels,
        sector_bytes=parse_device_sector(sector_size),
    )
    yield from check_sectors_known(request.sector_bytes)
    answer = yield Rpc("CreateVolume", request)
    return records.volume_info(answer)


def check_sectors_known(sector_bytes: int) -> Operation[None]:
    """Raises UnsupportedError if the metaservers would ignore that a request has this size."""
    if sector_bytes == SMALL_SECTOR_BYTES:
        with contextlib.suppress(InvalidError, NotFoundError, ForbiddenError):  # it names no volume
            yield from feature_call(_SMALL_SECTORS, "SetSectorSize", pb.SetSectorSizeRequest())


def set_sector_size(name: str, sector_size: int | str) -> Operation[records.VolumeInfo]:
    request = pb.SetSectorSizeRequest(name=name, sector_bytes=parse_device_sector(sector_size))
    return records.volume_info((yield from feature_call(_SMALL_SECTORS, "SetSectorSize", request)))


def get_volume(name: str) -> Operation[records.VolumeInfo]:
    answer = yield Rpc("GetVolume", pb.GetVolumeRequest(name=name))
    return records.volume_info(answer)


def volume_usage(name: str) -> Operation[records.VolumeUsage]:
    answer = yield Rpc("GetVolumeUsage", pb.GetVolumeUsageRequest(name=name))
    return records.volume_usage(answer)


def resize_volume(name: str, size: int | str) -> Operation[records.VolumeInfo]:
    """A size such as "+2G" adds."""
    request = pb.ResizeVolumeRequest(name=name, size_bytes=parse_sector_size(size))
    if is_increment(size):
        request.size_bytes = grown_size((yield from get_volume(name)).size_bytes, size)
    answer = yield Rpc("ResizeVolume", request)
    return records.volume_info(answer)


def set_volume_qos(name: str, volume_id: int = 0, **limits: Any) -> Operation[records.VolumeInfo]:
    """`limits` are fields of QosLimits, as `Volumes.set_qos` takes them."""
    for value in limits.values():
        refuse_increment(value)
    changes = {
        key: parse_rate(value) if key.endswith("bandwidth") and isinstance(value, str) else value
        for key, value in limits.items()
        if value is not None
    }
    check_limits(changes)
    if changes:
        request = SetVolumeQosRequest(name=name, volume_id=volume_id, limits=changes)
        answer = yield from feature_call("I/O limits", "SetVolumeQos", request)
    else:
        answer = yield Rpc("GetVolume", pb.GetVolumeRequest(name=name, volume_id=volume_id))
    return records.volume_info(answer)


def rename_volume(name: str, new_name: str) -> Operation[records.VolumeInfo]:
    request = pb.RenameVolumeRequest(name=name, new_name=new_name)
    answer = yield from feature_call("way to rename a volume", "RenameVolume", request)
    return records.volume_info(answer)


def delete_volume(name: str, force: bool, skip_trash: bool) -> Operation[int | None]:
    request = pb.DeleteVolumeRequest(name=name, force=force, skip_trash=skip_trash)
    answer: pb.DeleteVolumeResponse = yield Rpc("DeleteVolume", request)
    return answer.trash_expires_at_ms or None


class VolumePages:
    """A position in the list of volumes, which the metaservers return one page at a time."""

    def __init__(self, node_id: str) -> None:
        self.has_more = True
        self._node_id = node_id
        self._after_volume_id = 0

    def next_page(self) -> Operation[list[records.VolumeInfo]]:
        request = pb.ListVolumesRequest(
            after_volume_id=self._after_volume_id, node_id=self._node_id
        )
        page = yield Rpc("ListVolumes", request)
        self._after_volume_id = page.next_after_volume_id
        self.has_more = bool(page.next_after_volume_id)
        # For a node's key, the volumes of other nodes have only their ids.
        return [records.volume_info(message) for message in page.volumes if message.name]
