"""curve volume show NAME."""

from __future__ import annotations

import contextlib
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
    qos_text,
    used_text,
    volume_fields,
)
from curve_py.client import Cluster, VolumeUsage
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ForbiddenError
from curve_py.local.exports.exports import Exports, export_fields
from curve_py.parsing.sizes import format_size
from curve_py.rules.data_loss import LOST_HEALTH, loss_problem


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
        with contextlib.suppress(ForbiddenError):  # a node's key
            usage = cluster.volumes().usage(name)
    exports = [e for e in Exports(ClusterDirectory(dir)).list() if e.volume == name]
    missing = sum(store.allocated_bytes is None for store in usage.stores)
    limits = qos_text(volume.qos)
    loss = (LOST_HEALTH, loss_problem(volume.name, volume.lost_at_ms))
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
            ("name", volume.name),
            *[("share", command_text("see: curve share show {}", name))] * volume.is_share,
            *[("gateways", command_text("see: curve gateway show {}", name))] * volume.is_exported,
            *[("snapshot", command_text("see: curve snapshot show {}", name))] * volume.is_snapshot,
            *[("standby of" if volume.is_standby else "mirror", volume.mirror)]
            * bool(volume.mirror),
            ("id", volume.volume_id),
            ("pool", volume.pool),
            *[
                (
                    "moving to",
                    f"{volume.moving_to}, see: "
                    + command_text("curve task wait {}", volume.move_id),
                )
            ]
            * bool(volume.move_id),
            ("size", format_size(volume.size_bytes)),
            ("health", ": ".join(filter(None, (condition.health, condition.problem)))),
            *([loss] if hides_loss(volume, condition) else []),
            ("used", used_text(condition)),
            *[
                (
                    "space",
                    f"{format_size(usage.allocated_bytes)} on {len(usage.stores)} stores"
                    + ", without what it shares" * bool(volume.source or volume.snapshot_count)
                    + (f" ({missing} did not answer)" if missing else ""),
                )
            ]
            * bool(usage.stores),
            *[("claim", volume.labels.get(CLAIM_LABEL))] * (CLAIM_LABEL in volume.labels),
            *[("labels", labels_text(volume.labels))] * bool(volume.labels),
            ("sectors", f"{volume.sector_bytes} bytes"),
            ("stripes", f"{volume.stripe_count} of {format_size(volume.stripe_unit_bytes)}"),
            *[("limits", limits)] * bool(limits),
            *([("origin", origin_text(volume.origin))] if volume.origin else []),
            *[("cloned from", volume.source + " (being flattened)" * volume.flattening)]
            * bool(volume.source),
            *[("not loaded yet", command_text("see: curve task wait {}", volume.load_id))]
            * bool(volume.load_id),
            *[
                (
                    "snapshots",
                    f"{volume.snapshot_count}, see: "
                    + command_text("curve snapshot list {}", name),
                )
            ]
            * bool(volume.snapshot_count),
            *(("schedule", schedule_text(each)) for each in volume.schedules),
            *(
                ("attached", f"{a.mode} by {a.holder}{'' if a.active else ' (pending)'}")
                for a in volume.attachments
            ),
            *(("published", f"{p.mode} to node {p.node_id}") for p in volume.publications),
            *(("exported", f"{e.uri} by pid {e.pid}{' (fenced)' * e.fenced}") for e in exports),
        ],
    )
