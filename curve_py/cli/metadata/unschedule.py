"""curve metadata unschedule."""

from __future__ import annotations

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster


@verb(repeatable=True)
def run(
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Remove the schedule of metadata backups. The backups stay."""
    with Cluster.connect(dir) as cluster:
        changed = cluster.backups().metadata_schedule() is not None
        cluster.backups().unschedule_metadata()
    Output(json).result(
        {"schedule": None, "changed": changed}, "The metadata has no schedule any more."
    )
