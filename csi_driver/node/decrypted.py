"""Describes an open encrypted volume as one device: its mapping, in the state of the device below.

Staging, mounts, statistics and growth then work on it as on a plain volume. Pure functions, any
thread.
"""

from __future__ import annotations

from collections.abc import Sequence

from csi_driver.request.handle import Handle
from curve_py.linux.luks.mappings import Mapping
from curve_py.proto import agent_pb2 as pb


def decrypted(device: pb.Device, mappings: Sequence[Mapping]) -> pb.Device:
    """Returns `device` itself while it has no mapping."""
    ours = [each for each in mappings if each.volume_uuid == device.volume_uuid and each.size_bytes]
    if device.device:  # a device that is gone has no number any more
        ours = [each for each in ours if each.is_over(device.major, device.minor)]
    if not ours:
        return device
    upper = pb.Device()
    upper.CopyFrom(device)
    upper.device = upper.link = ours[0].device
    upper.major, upper.minor, upper.size_bytes = ours[0].major, ours[0].minor, ours[0].size_bytes
    return upper


def vanished(handle: Handle) -> pb.Device:
    """Stands for the device below a mapping that has outlived it."""
    return pb.Device(
        volume_id=handle.volume_id,
        volume_uuid=handle.uuid,
        state=pb.DEVICE_STATE_LOST,
        lost_reason="Its device is gone.",
    )
