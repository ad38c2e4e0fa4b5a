"""curve volume attachments."""

from __future__ import annotations

import contextlib
from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.volume.fields import device_fields
from curve_py.client import Cluster, VolumeInfo
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ForbiddenError, NotFoundError
from curve_py.local.agent import LocalAgent
from curve_py.proto import agent_pb2 as pb


def run(
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the attachments of all volumes and snapshots, and the devices of this machine."""
    with Cluster.connect(dir) as cluster:
        volumes = [v for v in cluster.volumes().list() if v.attachments]
        volumes += _attached_snapshots(cluster)
    agent = LocalAgent(ClusterDirectory(dir))
    listed = pb.ListDevicesResponse()
    if agent.is_running:
        with agent.client("volume", "attachments") as client:
            listed = client.list()
    devices = listed.devices
    device_of = {device.attachment_id: device for device in devices}
    rows: list[tuple[object, ...]] = [
        (
            volume.name,
            a.attachment_id,
            str(a.mode),
            a.node_id or a.holder,
            a.host or "-",
            a.zone or "-",
            _shown(device_of.get(a.attachment_id)),
        )
        for volume in volumes
        for a in volume.attachments
    ]
    known = {a.attachment_id for volume in volumes for a in volume.attachments}
    rows += [
        (device.volume_name, device.attachment_id, "-", "-", "-", "-", _shown(device))
        for device in devices
        if device.attachment_id not in known
    ]
    rows += [
        (m.volume_name, "-", "-", "-", "-", "-", f"{m.link} is missing. {m.reason}")
        for m in listed.missing
    ]
    Output(json, wide).table(
        {
            "attachments": [
                {"volume": volume.name, **asdict(a)}
                for volume in volumes
                for a in volume.attachments
            ],
            "devices": [device_fields(device) for device in devices],
            "missing": [
                {"volume": m.volume_name, "link": m.link, "reason": m.reason}
                for m in listed.missing
            ],
        },
        ("volume", "#id", "mode", "attached by", "+host", "+zone", "device here"),
        rows,
        empty="No volume is attached.",
    )


def _attached_snapshots(cluster: Cluster) -> list[VolumeInfo]:
    found = []
    with contextlib.suppress(ForbiddenError):  # a node's key may not ask for this
        for snapshot in cluster.snapshots().list(only_attached=True):
            with contextlib.suppress(NotFoundError):  # deleted meanwhile
                found.append(cluster.volumes().get(snapshot.name))
    return found


def _shown(device: pb.Device | None) -> str:
    if device is None:
        return ""
    if device.state == pb.DEVICE_STATE_SERVING:
        link = device.persistent_link
        return f"{device.device} ({link})" if link else device.device
    state = "lost" if device.state == pb.DEVICE_STATE_LOST else "starting"
    return f"{device.device or 'gone'} ({state})"
