"""curve repository list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.client import Cluster


def run(
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the named repositories."""
    with Cluster.connect(dir) as cluster:
        found = cluster.repositories().list()
    Output(json, wide).table(
        {"repositories": [asdict(each) for each in found]},
        ("name", "url", "pool", "key", "+credentials", "+changed"),
        [
            (
                each.name,
                each.url,
                each.pool or "-",
                "private" if each.has_private_key else "public" if each.recipient else "-",
                "stored" if each.has_credentials else "-",
                time_text(each.changed_at_ms),
            )
            for each in found
        ],
        empty="There are no named repositories. `curve repository create` creates one.",
    )
