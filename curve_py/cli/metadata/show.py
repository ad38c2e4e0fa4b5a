"""curve metadata show NAME --from URL."""

from dataclasses import asdict

from curve_py.backup import metadata
from curve_py.backup.repository import Repository
from curve_py.cli.backup.options import FromOption, located
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import named, show_record


def run(
    name: str,
    url: FromOption = "",
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one metadata backup. A URL needs no cluster."""
    with located(url, dir) as where:
        backups = metadata.list_backups(Repository(where))
    show_record(Output(json), "backup", named("metadata backup", name, map(asdict, backups)))
