"""curve volume list."""

from __future__ import annotations

from curve_py.base.types import CLAIM_LABEL, name_prefix
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.selection import LabelFilter, PoolFilter, ProjectFilter, labels_text, selection
from curve_py.cli.volume.fields import (
    condition_fields,
    conditions_of,
    health_text,
    used_text,
    volume_fields,
)
from curve_py.client import Cluster, VolumeInfo
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.exports.exports import Export, Exports, export_fields
from curve_py.parsing.sizes import format_size

_REQUEST_LABEL = "csi.request"  # Only the CSI driver reads it.


def run(
    pool: PoolFilter = "",
    project: ProjectFilter = "",
    label: LabelFilter = None,
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List volumes with their used space, health, attachments and Kubernetes claim."""
    with Cluster.connect(dir) as cluster:
        listed = cluster.volumes().list()
        volumes = selection(cluster, pool, label).of(listed)
        if project:
            cluster.projects().get(project)  # so that a mistyped name is no empty list
            volumes = [each for each in volumes if name_prefix(each.name) == project]
        conditions = conditions_of(cluster, volumes)
    exports = Exports(ClusterDirectory(dir)).list()
    by_volume = {v.name: [e for e in exports if e.volume == v.name] for v in volumes}
    Output(json, wide).table(
        {
            "volumes": (
                {
                    **volume_fields(volume),
                    **condition_fields(volume, conditions[volume.volume_id]),
                    "exports": [export_fields(export) for export in by_volume[volume.name]],
                }
                for volume in volumes
            )
        },
        ("name", "#size", "#used", "health", "pool", "attached", "+exported", "claim", "+labels"),
        (
            (
                _name_text(volume),
                format_size(volume.size_bytes),
                used_text(conditions[volume.volume_id]),
                health_text(volume, conditions[volume.volume_id]),
                volume.pool,
                ", ".join(str(a.mode) for a in volume.attachments) or "-",
                ", ".join(map(_export_text, by_volume[volume.name])) or "-",
                volume.labels.get(CLAIM_LABEL, "-"),
                labels_text({k: v for k, v in volume.labels.items() if k != _REQUEST_LABEL}),
            )
            for volume in volumes
        ),
        empty="No volume matches."
        if pool or project or label
        else "There are no volumes; make one with `curve volume create NAME SIZE`.",
    )


def _name_text(volume: VolumeInfo) -> str:
    text = volume.name
    if volume.is_share:
        text += " (share)"
    if volume.is_standby:
        text += " (standby)"
    return text


def _export_text(export: Export) -> str:
    return f"{export.address} (fenced)" if export.fenced else export.address
