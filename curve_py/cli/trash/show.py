"""curve trash show NAME."""

from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import show_record
from curve_py.cli.trash.options import IdOption, NameArgument, chosen_volume
from curve_py.client import Cluster


def run(
    name: NameArgument = None,
    volume_id: IdOption = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one deleted volume, and when it expires."""
    with Cluster.connect(dir) as cluster:
        volume = chosen_volume(cluster, name, volume_id)
    show_record(Output(json), "volume", asdict(volume))
