"""The steps that `curve volume attach`, `detach` and `resize` add for an encrypted volume.

The command runs cryptsetup itself, so the passphrase reaches neither the agent nor a server. Every
function blocks and raises CurveError.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from curve_py.client import Cluster
from curve_py.client.agent import AgentClient
from curve_py.client.core.calls import run
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.volumes.encryption import mark_encrypted
from curve_py.errors import ConflictError, CurveError, ForbiddenError
from curve_py.linux.luks import mappings
from curve_py.linux.luks.header import check_size
from curve_py.linux.luks.passphrase import Passphrase
from curve_py.local.agent import LocalAgent
from curve_py.proto import agent_pb2, meta_pb2


def _look_up(directory: ClusterDirectory, name: str) -> meta_pb2.Volume:
    with Cluster.connect(directory.path) as cluster:
        request = meta_pb2.GetVolumeRequest(name=name)
        volume: meta_pb2.Volume = cluster.client.call("GetVolume", request)
    return volume


def attach_and_open(
    directory: ClusterDirectory,
    agent: AgentClient,
    name: str,
    passphrase: Passphrase,
    attach: Callable[[], agent_pb2.Device],
    *,
    exclusive: bool,
) -> tuple[agent_pb2.Device, mappings.Mapping]:
    """A writable attachment ends a volume's being new (decision 0011). The content is therefore
    read just before it, and all that can be refused is refused before it.
    """
    mappings.check_host()
    devices = agent.list().devices
    volume = _look_up(directory, name)
    if volume.is_share:
        raise ConflictError(f"'{name}' is a share, which is never encrypted.", "Omit --key-file.")
    check_size(volume.size_bytes)
    is_new = volume.content == meta_pb2.VOLUME_CONTENT_NEW
    if is_new and not exclusive:
        raise ConflictError(
            f"Volume '{name}' is new, and only an exclusive writer can encrypt it.",
            "Attach the volume once without --shared or --read-only, and detach it.",
        )
    was_attached = any(
        each.volume_uuid == volume.uuid and each.state != agent_pb2.DEVICE_STATE_LOST
        for each in devices
    )
    if not was_attached:
        close(volume.uuid, force=False)  # the mapping of a dead device
    device = attach()
    try:
        is_new = is_new and device.volume_uuid == volume.uuid and _is_unwritten(directory, device)
        mapping = mappings.open_mapping(
            device.device, device.volume_uuid, passphrase, is_new=is_new, read_only=device.read_only
        )
    except CurveError:
        if not was_attached:
            with contextlib.suppress(CurveError):
                agent.detach(volume_id=device.volume_id)
        raise
    if device.volume_uuid == volume.uuid:
        with Cluster.connect(directory.path) as cluster:
            run(cluster.client, mark_encrypted(volume))
    return device, mapping


def _is_unwritten(directory: ClusterDirectory, device: agent_pb2.Device) -> bool:
    """Another client may have attached the volume, and written, since its content was read. If
    there was an earlier attachment, a temporary snapshot shows whether any block is allocated.
    """
    if device.epoch == 1:
        return True
    name = f"{device.volume_name}@before-encryption-{device.epoch}"
    with Cluster.connect(directory.path) as cluster:
        snapshots = cluster.snapshots()
        try:
            snapshots.create(name)
        except ForbiddenError:  # a node's key
            return False
        try:
            with contextlib.closing(snapshots.diff(name)) as allocated:
                return next(allocated, None) is None
        finally:
            snapshots.delete(name, force=True)


def uuid_to_close(directory: ClusterDirectory, name: str) -> str:
    """The volume's UUID, even if its mappings have outlived the agent. Returns "" if this machine
    has no mapping of any volume.
    """
    if not mappings.find_mappings():
        return ""
    local = LocalAgent(directory)
    if local.is_running:
        with local.client("volume", "detach", name) as agent:
            named = [each for each in agent.list().devices if each.volume_name == name]
        if named:  # of two volumes with this name, the agent also picks the later one
            return named[-1].volume_uuid
    return _look_up(directory, name).uuid


def close(volume_uuid: str, *, force: bool) -> bool:
    """Closes the volume's mappings. False: there is none."""
    found = mappings.find_mappings(volume_uuid) if volume_uuid else []
    for mapping in found:
        mappings.close_mapping(mapping, deferred=force)
    return bool(found)


def grow(directory: ClusterDirectory, name: str, size: str) -> None:
    """Grows the volume's mapping on this machine, after the volume has grown to `size`."""
    with LocalAgent(directory).client("volume", "resize", name, size) as agent:
        device = agent.refresh(volume_name=name)
    mappings.grow_mapping(device.device, device.volume_uuid)
