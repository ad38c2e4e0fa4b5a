"""curve trash list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.base.types import CLAIM_LABEL
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.selection import LabelFilter, PoolFilter, selection
from curve_py.cli.snapshot.fields import time_text
from curve_py.client import Cluster
from curve_py.parsing.sizes import format_size


def run(
    pool: PoolFilter = "",
    label: LabelFilter = None,
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the deleted volumes that can still be restored."""
    with Cluster.connect(dir) as cluster:
        volumes = selection(cluster, "", label).of(cluster.trash().list(pool))
    Output(json, wide).table(
        {"volumes": [asdict(each) for each in volumes]},
        ("#id", "name", "+kind", "pool", "#size", "+deleted", "expires", "claim"),
        [
            (
                each.volume_id,
                each.name,
                "share" if each.is_share else "volume",
                each.pool,
                format_size(each.size_bytes),
                time_text(each.deleted_at_ms),
                time_text(each.expires_at_ms),
                each.labels.get(CLAIM_LABEL, "-"),
            )
            for each in volumes
        ],
        empty="The trash is empty. `curve pool list` shows which pools keep deleted volumes.",
    )
