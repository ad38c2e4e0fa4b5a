"""curve volume rename NAME NEW_NAME."""

from __future__ import annotations

from typing import Annotated

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.exports.exports import Exports


def run(
    name: Annotated[str, Completes.VOLUME],
    new_name: str,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Rename a volume and its snapshots. Its id, UUID and data stay."""
    Exports(ClusterDirectory(dir)).release(name)
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().rename(name, new_name)
    has_backups = any(schedule.backup for schedule in volume.schedules)
    Output(json).result(
        {"volume": volume_fields(volume)},
        f"Volume '{name}' is named '{volume.name}' now.",
        *([_backups_sentence(name)] if has_backups else []),
    )


def _backups_sentence(name: str) -> str:
    return f"Its backups go on. The earlier ones keep the name '{name}'."
