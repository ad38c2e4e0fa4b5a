"""curve repository create NAME URL."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.repository.fields import CREDENTIALS_HELP, StoredKeyOption, report
from curve_py.client import Cluster


def run(
    name: str,
    url: str,
    key_file: StoredKeyOption = None,
    pool: Annotated[
        str, typer.Option(help="Take only this pool's volumes, and let its keys use the name.")
    ] = "",
    credentials: Annotated[bool, typer.Option(help=CREDENTIALS_HELP)] = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Store a URL with its credentials and key. Every command then takes the name for the URL."""
    with Cluster.connect(dir) as cluster:
        found = cluster.repositories().create(
            name, url, key_file=key_file, pool=pool, credentials=credentials
        )
    report(Output(json), found)
