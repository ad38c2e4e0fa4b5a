"""curve volume show NAME."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import Annotated

from curve_py.base.command_text import command_text
from curve_py.base.types import CLAIM_LABEL
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.origins import origin_text
from curve_py.cli.output import Output
from curve_py.cli.selection import labels_text
from curve_py.cli.snapshot.fields import schedule_text
from curve_py.cli.tables import PROPERTIES
from curve_py.cli.volume.fields import (
    condition_fields,
    conditions_of,
    hides_loss,
    inherited_limits_text,
    qos_text,
    used_text,
    volume_fields,
)
from curve_py.client import Cluster, VolumeCondition, VolumeInfo, VolumeUsage
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ForbiddenError
from curve_py.local.exports.exports import Export, Exports, export_fields
from curve_py.parsing.sizes import format_size
from curve_py.rules.data_loss import LOST_HEALTH, loss_problem

_Rows = Iterator[tuple[str, object]]


def run(
    name: Annotated[str, Completes.VOLUME_OR_SNAPSHOT],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one volume: size, health, space, source, snapshots, attachments, exports."""
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().get(name)
        condition = conditions_of(cluster, [volume])[volume.volume_id]
        usage = VolumeUsage(volume.size_bytes, 0, ())
        with contextlib.suppress(ForbiddenError):  # a node's key may not ask for the usage
            usage = cluster.volumes().usage(name)
    exports = [e for e in Exports(ClusterDirectory(dir)).list() if e.volume == name]
    Output(json).table(
        {
            "volume": volume_fields(volume),
            **condition_fields(volume, condition),
            "allocated_bytes": usage.allocated_bytes,
            "stores": [asdict(store) for store in usage.stores],
            "exports": [export_fields(export) for export in exports],
        },
        PROPERTIES,
        [
            *_identity_rows(name, volume),
            *_condition_rows(volume, condition, usage),
            *_setting_rows(volume),
            *_history_rows(name, volume),
            *_user_rows(volume, exports),
        ],
    )


def _identity_rows(name: str, volume: VolumeInfo) -> _Rows:
    yield "name", volume.name
    if volume.is_share:
        yield "share", command_text("see: curve share show {}", name)
    if volume.is_exported:
        yield "gateways", command_text("see: curve gateway show {}", name)
    if volume.is_snapshot:
        yield "snapshot", command_text("see: curve snapshot show {}", name)
    if volume.mirror:
        yield "standby of" if volume.is_standby else "mirror", volume.mirror
    yield "id", volume.volume_id
    yield "pool", volume.pool
    if volume.move_id:
        waiting = command_text("curve task wait {}", volume.move_id)
        yield "moving to", f"{volume.moving_to}, see: {waiting}"
    yield "size", format_size(volume.size_bytes)


def _condition_rows(volume: VolumeInfo, condition: VolumeCondition, usage: VolumeUsage) -> _Rows:
    yield "health", ": ".join(filter(None, (condition.health, condition.problem)))
    if hides_loss(volume, condition):
        yield LOST_HEALTH, loss_problem(volume.name, volume.lost_at_ms)
    yield "used", used_text(condition)
    if usage.stores:
        space = f"{format_size(usage.allocated_bytes)} on {len(usage.stores)} stores"
        if volume.source or volume.snapshot_count:
            space += ", without what it shares"
        if missing := sum(store.allocated_bytes is None for store in usage.stores):
            space += f" ({missing} did not answer)"
        yield "space", space


def _setting_rows(volume: VolumeInfo) -> _Rows:
    if CLAIM_LABEL in volume.labels:
        yield "claim", volume.labels[CLAIM_LABEL]
    if volume.labels:
        yield "labels", labels_text(volume.labels)
    yield "sectors", f"{volume.sector_bytes} bytes"
    yield "stripes", f"{volume.stripe_count} of {format_size(volume.stripe_unit_bytes)}"
    if limits := qos_text(volume.effective_qos):
        inherited = inherited_limits_text(volume)
        yield "limits", f"{limits} ({inherited})" if inherited else limits


def _history_rows(name: str, volume: VolumeInfo) -> _Rows:
    if volume.origin:
        yield "origin", origin_text(volume.origin)
    if volume.source:
        yield "cloned from", volume.source + (" (being flattened)" if volume.flattening else "")
    if volume.load_id:
        yield "not loaded yet", command_text("see: curve task wait {}", volume.load_id)
    if volume.snapshot_count:
        listing = command_text("curve snapshot list {}", name)
        yield "snapshots", f"{volume.snapshot_count}, see: {listing}"
    for schedule in volume.schedules:
        yield "schedule", schedule_text(schedule)


def _user_rows(volume: VolumeInfo, exports: Sequence[Export]) -> _Rows:
    for attachment in volume.attachments:
        pending = "" if attachment.active else " (pending)"
        yield "attached", f"{attachment.mode} by {attachment.holder}{pending}"
    for publication in volume.publications:
        yield "published", f"{publication.mode} to node {publication.node_id}"
    for export in exports:
        fenced = " (fenced)" if export.fenced else ""
        yield "exported", f"{export.uri} by pid {export.pid}{fenced}"
