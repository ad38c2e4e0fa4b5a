"""curve volume attachments [NAME]."""

from __future__ import annotations

import contextlib
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.volume.fields import device_fields
from curve_py.client import Cluster, VolumeInfo
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ForbiddenError, NotFoundError
from curve_py.local.agent import LocalAgent
from curve_py.proto import agent_pb2 as pb


def run(
    name: Annotated[
        str,
        typer.Argument(help="List only this volume and its snapshots.", show_default=False),
        Completes.VOLUME_OR_SNAPSHOT,
    ] = "",
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the attachments of all volumes and snapshots, and the devices of this machine."""
    with Cluster.connect(dir) as cluster:
        if name:
            volumes = [cluster.volumes().get(name)]
            volumes += [] if volumes[0].is_snapshot else _snapshots(cluster, name)
        else:
            volumes = [*cluster.volumes().list(), *_snapshots(cluster)]
    agent = LocalAgent(ClusterDirectory(dir))
    listed = pb.ListDevicesResponse()
    if agent.is_running:
        with agent.client("volume", "attachments") as client:
            listed = client.list()
    # A lost device keeps the name that its volume had, which another volume may have by now.
    names, uuids = {each.name for each in volumes}, {each.uuid for each in volumes}
    devices = [
        d for d in listed.devices if not name or d.volume_name in names or d.volume_uuid in uuids
    ]
    missing = [m for m in listed.missing if not name or m.volume_name in names]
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
        for m in missing
    ]
    Output(json, wide).table(
        {
            "attachments": [
                {"volume": volume.name, **asdict(a)}
                for volume in volumes
                for a in volume.attachments
            ],
            "publications": [
                {"volume": volume.name, **asdict(p)}
                for volume in volumes
                for p in volume.publications
            ],
            "node_id": listed.node_id,
            "devices": [device_fields(device) for device in devices],
            "missing": [
                {"volume": m.volume_name, "link": m.link, "reason": m.reason} for m in missing
            ],
        },
        ("volume", "#id", "mode", "attached by", "+host", "+zone", "device here"),
        rows,
        empty=f"'{name}' is not attached." if name else "No volume is attached.",
    )


def _snapshots(cluster: Cluster, volume: str = "") -> list[VolumeInfo]:
    """All snapshots of one volume, or else the attached ones of all volumes."""
    found = []
    with contextlib.suppress(ForbiddenError):  # a node's key may not ask for this
        for snapshot in cluster.snapshots().list(volume, only_attached=not volume):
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
