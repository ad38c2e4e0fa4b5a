"""curve internal exporter: the name under which release 0.1.0 starts `curve-exporter`."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from curve_py.export.main import main


def run(
    dir: Annotated[Path, typer.Option()],  # noqa: A002
    address: Annotated[str, typer.Option(help="unix:PATH or HOST:PORT")],
    metrics: Annotated[str, typer.Option()] = "",
) -> None:
    """Serve volumes over NBD until told to stop."""
    raise typer.Exit(main([f"--dir={dir}", f"--address={address}", f"--metrics={metrics}"]))
