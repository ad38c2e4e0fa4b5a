"""curve volume unexport NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import AttachMode
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConflictError
from curve_py.local.exports.exports import (
    VHOST_USER_PREFIX,
    Export,
    export_fields,
    parse_nbd_address,
    parse_nvme_address,
    parse_socket_path,
)
from curve_py.local.exports.vhost_user_exports import VhostUserExports


@verb(repeatable=True)
def run(
    name: Annotated[str, Completes.VOLUME_OR_SNAPSHOT, repeat.VOLUME_OR_SNAPSHOT],
    address: Annotated[
        str,
        typer.Option("--address", metavar="ADDRESS", help="End only the export at this address."),
    ] = "",
    force: Annotated[
        bool, typer.Option("--force", help="End it even while a client or a guest is connected.")
    ] = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """End the exports of a volume from this machine."""
    directory = ClusterDirectory(dir)
    directory.load()
    exports = VhostUserExports(directory)
    if address:
        address = _parse_address(exports, address)
    else:
        _check_not_migrating(exports, name)
    with repeat.unless_gone(Output(json), {"removed": [], "requests_cut_off": 0}):
        _report(Output(json), name, *exports.remove(name, address, force=force))


def _report(output: Output, name: str, removed: list[Export], cut_off: int) -> None:
    lines = [f"Volume '{name}' is not exported at {export.address} any more." for export in removed]
    if cut_off:
        lines.append(
            f"{cut_off} requests did not end within 5 s and were answered with an error: "
            "see `curve status` for chunkservers that are down."
        )
    output.result(
        {
            "removed": [export_fields(export) for export in removed],
            "requests_cut_off": cut_off,
            "changed": True,
        },
        *lines,
    )


def _parse_address(exports: VhostUserExports, text: str) -> str:
    if text.startswith("unix:"):
        own = VHOST_USER_PREFIX + parse_socket_path(text)
        is_own = any(each.address == own for each in exports.list() + exports.stopped())
        return own if is_own else parse_nbd_address(text)
    if text.startswith((VHOST_USER_PREFIX, "/")) or ":" not in text:
        return VHOST_USER_PREFIX + parse_socket_path(text)
    return parse_nvme_address(text)


def _check_not_migrating(exports: VhostUserExports, name: str) -> None:
    """One of the two exports has the running guest."""
    own = [e for e in exports.list() + exports.stopped() if e.volume == name and not e.fenced]
    addresses = [each.address for each in own if each.mode == AttachMode.EXCLUSIVE]
    if len(addresses) > 1:
        raise ConflictError(
            f"Volume '{name}' is migrating between the exports at {' and '.join(addresses)}.",
            "Name the export to end with --address.",
        )
