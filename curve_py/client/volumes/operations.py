"""The operations that list, create, change and delete volumes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from curve_py.client.core.calls import Operation, Rpc
from curve_py.client.core.requests import (
    check_stripes,
    get_volume,
)
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import (
    grown_size,
    is_increment,
    parse_device_sector,
    parse_rate,
    parse_sector_size,
    parse_volume_size,
    refuse_increment,
)
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.qos_pb2 import SetVolumeQosRequest
from curve_py.records.qos import check_limits
from curve_py.records.volumes import VolumeInfo, VolumeUsage, volume_info, volume_usage


def create_volume(
    name: str,
    size: int | str,
    stripe_unit_bytes: int,
    stripe_count: int,
    pool: str,
    labels: Mapping[str, str] | None = None,
    sector_size: int | str | None = None,
    encrypted: bool = False,
) -> Operation[VolumeInfo]:
    check_stripes(stripe_unit_bytes, stripe_count)
    if encrypted:
        from curve_py.linux.luks.header import HEADER_BYTES, LABEL, LABEL_VALUE

        size, labels = (
            parse_volume_size(size) + HEADER_BYTES,
            {LABEL: LABEL_VALUE, **(labels or {})},
        )
    request = pb.CreateVolumeRequest(
        name=name,
        pool_name=pool,
        size_bytes=parse_sector_size(size),
        exact_size_bytes=parse_volume_size(size),
        stripe_unit_bytes=stripe_unit_bytes,
        stripe_count=stripe_count,
        labels=labels,
        encrypted=encrypted,
        sector_bytes=parse_device_sector(sector_size),
    )
    answer = yield Rpc("CreateVolume", request)
    return volume_info(answer)


def set_sector_size(name: str, sector_size: int | str) -> Operation[VolumeInfo]:
    request = pb.SetSectorSizeRequest(name=name, sector_bytes=parse_device_sector(sector_size))
    return volume_info((yield Rpc("SetSectorSize", request)))


def label_volume(
    name: str, labels: Mapping[str, str], remove: Sequence[str]
) -> Operation[VolumeInfo]:
    keys = [remove] if isinstance(remove, str) else remove
    request = pb.LabelVolumeRequest(name=name, labels=labels, remove=keys)
    return volume_info((yield Rpc("LabelVolume", request)))


def get_usage(name: str) -> Operation[VolumeUsage]:
    answer = yield Rpc("GetVolumeUsage", pb.GetVolumeUsageRequest(name=name))
    return volume_usage(answer)


def resize_volume(name: str, size: int | str) -> Operation[VolumeInfo]:
    """A size such as "+2G" adds."""
    if is_increment(size):
        size = grown_size((yield from get_volume(name)).size_bytes, size)
    request = pb.ResizeVolumeRequest(
        name=name, size_bytes=parse_sector_size(size), exact_size_bytes=parse_volume_size(size)
    )
    answer = yield Rpc("ResizeVolume", request)
    return volume_info(answer)


def set_volume_qos(name: str, volume_id: int = 0, **limits: Any) -> Operation[VolumeInfo]:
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
        answer = yield Rpc("SetVolumeQos", request)
    else:
        answer = yield Rpc("GetVolume", pb.GetVolumeRequest(name=name, volume_id=volume_id))
    return volume_info(answer)


def rename_volume(name: str, new_name: str) -> Operation[VolumeInfo]:
    request = pb.RenameVolumeRequest(name=name, new_name=new_name)
    answer = yield Rpc("RenameVolume", request)
    return volume_info(answer)


def acknowledge_loss(name: str, lost_at_ms: int) -> Operation[VolumeInfo]:
    if not 0 < lost_at_ms < 1 << 64:
        raise InvalidError(
            f"{lost_at_ms} is not the number of a loss.", "Give the volume's `lost_at_ms`."
        )
    request = pb.AcknowledgeLossRequest(name=name, lost_at_ms=lost_at_ms)
    return volume_info((yield Rpc("AcknowledgeLoss", request)))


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

    def next_page(self) -> Operation[list[VolumeInfo]]:
        request = pb.ListVolumesRequest(
            after_volume_id=self._after_volume_id, node_id=self._node_id
        )
        page = yield Rpc("ListVolumes", request)
        self._after_volume_id = page.next_after_volume_id
        self.has_more = bool(page.next_after_volume_id)
        # For a node's key, the volumes of other nodes have only their ids.
        return [volume_info(message) for message in page.volumes if message.name]
