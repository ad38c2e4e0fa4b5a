"""curve policy list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.policy import fields
from curve_py.client import Cluster


def run(
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the policies."""
    with Cluster.connect(dir) as cluster:
        policies = cluster.policies().list()
    Output(json, wide).table(
        {"policies": [asdict(each) for each in policies]},
        ("name", "state", "selects", "#volumes", "runs", "+next", "#keep", "backups"),
        [
            (
                each.name,
                ", ".join(trouble.kind.replace("_", " ") for trouble in each.troubles) or "ok",
                fields.selector_text(each),
                each.volume_count,
                fields.times_text(each),
                fields.moment_text(each.next_at_ms),
                each.keep,
                f"{each.backup.keep} in {each.backup.url}" if each.backup else "-",
            )
            for each in policies
        ],
        empty="There are no policies; add one with `curve policy create nightly --all --at 02:00`.",
    )
