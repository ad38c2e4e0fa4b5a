"""curve host show NAME."""

from curve_py.cli.host.fields import host_fields
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import named, show_record
from curve_py.client import Cluster


def run(
    name: str,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one host, with its stores."""
    with Cluster.connect(dir) as cluster:
        hosts = host_fields(cluster.chunkservers())
    show_record(Output(json), "host", named("host", name, hosts))
