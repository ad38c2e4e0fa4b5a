"""Tells the user of `curve volume clone` which settings of the source the clone lacks."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from curve_py.base.command_text import command_text
from curve_py.cli.selection import labels_text
from curve_py.cli.volume.fields import qos_text
from curve_py.client import Cluster, VolumeInfo
from curve_py.client.core.calls import run
from curve_py.client.snapshots.operations import offer_for
from curve_py.errors import CurveError
from curve_py.records.snapshots import is_snapshot_name
from curve_py.rules import inheritance
from curve_py.rules.labels import restored_labels


def inheritance_lines(cluster: Cluster, source_name: str, clone: VolumeInfo) -> list[str]:
    lines = [inheritance.sentence("clone")]
    with contextlib.suppress(CurveError):  # the clone exists, so the command must not fail
        if run(cluster.client, offer_for(source_name, clone.name)):
            return lines  # the settings of its volume are the owner's affair
        if source := _volume_of(cluster, source_name):
            lines += _differences(source, clone)
    return lines


def _volume_of(cluster: Cluster, name: str) -> VolumeInfo | None:
    """The named volume, or the volume of the named snapshot. Returns None if the snapshot's volume
    is deleted, even if another volume has its name.
    """
    if not is_snapshot_name(name):
        return cluster.volumes().get(name)
    snapshot = cluster.snapshots().get(name)
    volume = cluster.volumes().get(snapshot.volume)
    return volume if volume.volume_id == snapshot.volume_id else None


def _differences(source: VolumeInfo, clone: VolumeInfo) -> Iterator[str]:
    own = restored_labels(source.labels, {})  # without the labels of the CSI driver
    labels = {key: value for key, value in own.items() if key not in clone.labels}
    has = {each.name for each in clone.schedules}
    schedules = [each for each in source.schedules if each.name not in has]
    lacking = {
        "labels": labels_text(labels) if labels else "",
        "I/O limits": "" if qos_text(clone.qos) else qos_text(source.qos),
        "schedules": ", ".join(each.name for each in schedules if not each.policy),
    }
    if parts := [f"{name} ({text})" for name, text in lacking.items() if text]:
        yield f"Only '{source.name}' has these: {', '.join(parts)}."
    if policies := ", ".join(each.policy for each in schedules if each.policy):
        yield (
            f"The policies of '{source.name}' ({policies}) may not select the clone. "
            + command_text("See: curve protection {}", clone.name)
        )
    if clone.pool != source.pool:
        yield command_text(
            "To move the volume itself: curve volume move {} --pool {}", source.name, clone.pool
        )
