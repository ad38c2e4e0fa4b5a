"""What `curve repository create` and `update` share."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli.output import Output
from curve_py.client import RepositoryInfo

StoredKeyOption = Annotated[
    Path | None,
    typer.Option(
        "--key-file",
        metavar="FILE",
        help="Encrypt for this age key. A private key is stored, for restores and mirrors.",
        show_default=False,
    ),
]
CREDENTIALS_HELP = "Store your AWS credentials, or let each machine use its own."


def report(output: Output, found: RepositoryInfo, **more: object) -> None:
    how = f"encrypted for {found.recipient}" if found.recipient else "not encrypted"
    needs = ["the URL"]
    if found.has_credentials:
        needs.append("the credentials")
    if found.recipient:
        needs.append("the private key")
    lines = [
        f"Repository '{found.name}' is {found.url}, {how}.",
        f"To restore after a loss of the cluster, keep elsewhere: {', '.join(needs)}.",
    ]
    if found.pool:
        lines.append(f"The keys of pool '{found.pool}' can read and delete every backup in it.")
    if found.managed_by:
        lines.append(f"The {found.managed_by} declares it, and will undo this change.")
    output.result({"repository": asdict(found), **more}, *lines)
