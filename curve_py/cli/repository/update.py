"""curve repository update NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.repository.fields import CREDENTIALS_HELP, StoredKeyOption, report
from curve_py.cli.verb import verb
from curve_py.client import Cluster


@verb(refuses_increments=True)
def run(
    name: Annotated[str, Completes.REPOSITORY],
    credentials: Annotated[
        bool | None, typer.Option(help=CREDENTIALS_HELP, show_default=False)
    ] = None,
    url: Annotated[
        str, typer.Option("--url", metavar="URL", help="A new address, with your AWS credentials.")
    ] = "",
    key_file: StoredKeyOption = None,
    no_encryption: Annotated[
        bool, typer.Option("--no-encryption", help="Stop encrypting new backups.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Change the credentials, URL or key for all users of the name, and resume its tasks."""
    with Cluster.connect(dir) as cluster:
        found = cluster.repositories().update(
            name, url=url, key_file=key_file, no_encryption=no_encryption, credentials=credentials
        )
    report(Output(json), found)
