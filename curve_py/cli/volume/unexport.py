"""curve volume unexport NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import AttachMode
from curve_py.discovery.directory import ClusterDirectory
from curve_py.errors import ConflictError
from curve_py.local.exports import Exports, export_fields, parse_nbd_address, parse_nvme_address


def run(
    name: str,
    address: Annotated[
        str,
        typer.Option("--address", metavar="ADDRESS", help="End only the export at this address."),
    ] = "",
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """End the exports of a volume from this machine."""
    directory = ClusterDirectory(dir)
    directory.load()
    exports = Exports(directory)
    if address:
        address = (parse_nbd_address if address.startswith("unix:") else parse_nvme_address)(
            address
        )
    else:
        _check_not_migrating(exports, name)
    removed, cut_off = exports.remove(name, address)
    lines = [f"Volume '{name}' is not exported at {export.address} any more." for export in removed]
    if cut_off:
        lines.append(
            f"{cut_off} requests did not end within 5 s and were answered with an error: "
            "see `curve status` for chunkservers that are down."
        )
    Output(json).result(
        {"removed": [export_fields(export) for export in removed], "requests_cut_off": cut_off},
        *lines,
    )


def _check_not_migrating(exports: Exports, name: str) -> None:
    """One of the two exports has the running guest."""
    own = [each for each in exports.list() if each.volume == name and not each.fenced]
    addresses = [each.address for each in own if each.mode == AttachMode.EXCLUSIVE]
    if len(addresses) > 1:
        raise ConflictError(
            f"Volume '{name}' is migrating between the exports at {' and '.join(addresses)}.",
            "Name the export to end with --address.",
        )
