"""curve volume repair NAME."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

import typer

from curve_py.base import clock
from curve_py.base.chart import curve_command
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.client import Cluster
from curve_py.errors import BusyError, ConflictError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.repairs import REQUEST_MINUTES, Repair, RepairState, repair_of

_POLL_SECONDS = 0.5
_ANSWER_SECONDS = 600.0  # the repair goes on while the metaservers are away


def run(
    name: Annotated[str, Completes.VOLUME],
    last: Annotated[
        bool, typer.Option("--last", help="Show the latest repair, and request none.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Take a snapshot of a claim's volume or a share, and repair its file system.

    It waits until the node that next mounts it has run the checker, which may drop damaged files.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        if last:
            volume = cluster.client.call("GetVolume", pb.GetVolumeRequest(name=name))
        else:
            volume = cluster.client.call("RequestRepair", pb.RequestRepairRequest(name=name))
        told = ""
        while (repair := _latest(volume)).is_open:
            if last:
                raise BusyError(f"The repair of '{name}' has not ended.", _progress(volume, repair))
            if (news := _progress(volume, repair)) != told:
                output.note(told := news)
            clock.sleep(_POLL_SECONDS)
            question = pb.GetVolumeRequest(volume_id=volume.id)
            volume = cluster.client.call("GetVolume", question, _ANSWER_SECONDS)
        kept = {each.name for each in cluster.snapshots().list(volume.name)}
    snapshots = [name for each in repair.snapshots if (name := f"{volume.name}@{each}") in kept]
    lines = [*repair.output.splitlines(), *_about_snapshots(snapshots)]
    if repair.failure:
        for line in lines:
            output.warn(line)
        raise ConflictError(f"Volume '{volume.name}' was not repaired.", repair.failure)
    output.result(
        {"volume": volume.name, "snapshots": snapshots, "output": repair.output},
        *lines,
        f"The repair of '{volume.name}' has succeeded at {time_text(repair.at_ms)}. Files that had "
        "lost their names are in lost+found.",
    )


def _latest(volume: pb.Volume) -> Repair:
    repair = repair_of(volume.labels, volume.uuid)
    if repair is None:
        raise NotFoundError(
            f"Volume '{volume.name}' has no record of a repair.",
            f"Request one with `{curve_command('volume repair {}', volume.name)}`.",
        )
    if cause := repair.expiry(clock.now_ms()):
        remedy = "Stop the Pods that use it, repeat the command, and start them again."
        if volume.is_share:
            remedy = "Repeat the command once `curve share list` shows that the share has a server."
        return replace(repair, state=RepairState.FAILED, failure=f"{cause} {remedy}")
    return repair


def _progress(volume: pb.Volume, repair: Repair) -> str:
    if repair.state is RepairState.RUNNING:
        if not volume.attachments:
            return "The checker was cut off. It runs again when the volume is next mounted."
        return f"Snapshot '{volume.name}@{repair.snapshots[-1]}' is taken, and the checker runs."
    if volume.is_share:
        return "The share's server stops it for the repair. Its clients wait."
    return (
        f"The repair begins if a node mounts the volume within {REQUEST_MINUTES} minutes. A Pod "
        "that waits for it tries every two minutes. If Pods run with it, stop them all, and start "
        "them again once they are gone."
    )


def _about_snapshots(snapshots: list[str]) -> list[str]:
    if not snapshots:
        return []
    return [
        f"Snapshot '{snapshots[0]}' has the content from before the repair.",
        "To go back to it, stop all users of the volume, and run "
        f"`{curve_command('snapshot rollback {}', snapshots[0])}`.",
        f"It takes space until you run `{curve_command('snapshot delete {}', snapshots)}`.",
    ]
