"""curve join [TOKEN]: this host, or further disks or services of it, become part of a cluster."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli.cluster import host_options as shared
from curve_py.cli.completion import Completes
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import parse_size
from curve_py.parsing.user_files import decode_text, expand_home


@verb(idle=[shared.STORE_OPTIONS_WITHOUT_DISK])
def run(
    token: Annotated[
        str | None,
        typer.Argument(
            help="- reads the join token from standard input. A host with servers needs none."
        ),
    ] = None,
    more_disks: shared.MoreDisks = None,
    token_file: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Read the token from this file.")
    ] = None,
    disk: shared.DiskOption = None,
    size: shared.SizeOption = "",
    disk_class: shared.DiskClassOption = "",
    stores_per_disk: shared.StoresPerDiskOption = None,
    address: shared.AddressOption = "",
    name: shared.NameOption = "",
    zone: shared.ZoneOption = "",
    metaserver: Annotated[
        bool | None,
        typer.Option(
            "--metaserver/--no-metaserver",
            help="Run a metaserver. Default: on a new host with disks, until there are three.",
        ),
    ] = None,
    replace_metaserver: Annotated[
        str,
        typer.Option(
            metavar="ID", help="Run a metaserver in place of this lost one.", show_default=False
        ),
        Completes.METASERVER,
    ] = "",
    gateway: Annotated[bool, typer.Option("--gateway", help="Run an NVMe/TCP gateway.")] = False,
    share_server: Annotated[
        bool, typer.Option("--share-server", help="Run a share server, for NFS.")
    ] = False,
    worker: Annotated[
        bool, typer.Option("--worker", help="Run a worker, for backups, imports and mirrors.")
    ] = False,
    nvme_listen: Annotated[
        str,
        typer.Option(
            metavar="IP[:PORT]",
            help="Where the gateway listens. Default: this host's address, port 4420.",
            show_default=False,
        ),
    ] = "",
    no_pool: Annotated[
        bool, typer.Option("--no-pool", help="Do not create the first pool.")
    ] = False,
    no_start: shared.NoStartOption = False,
    root: shared.RootOption = None,
    json: JsonOption = False,
) -> None:
    """Add this host to a cluster, or add disks or services to this host.

    A gateway, a share server and a worker each get a key of their own.
    """
    from curve_py.host.setup import Options, Setup  # too slow for a --help
    from curve_py.service.joining import MESSAGE_BYTES_MAX, JoinToken

    if token and "/" in token:  # the second path of `--disk A B`; no token has a slash
        more_disks = [Path(token), *(more_disks or ())]
        token = None
    if token and token_file:
        raise InvalidError("There is both a token and --token-file.", "Give one of them.")
    if replace_metaserver and metaserver is False:
        raise InvalidError("--replace-metaserver contradicts --no-metaserver.", "Give one of them.")
    if token_file or token == "-":
        token = _read(token_file or Path("-"), MESSAGE_BYTES_MAX + 1)
    parsed = None if token is None else JoinToken.parse(token)
    output = Output(json)
    disks, size_bytes = shared.all_disks(disk, more_disks), parse_size(size) if size else None
    options = Options(
        disks,
        size_bytes,
        disk_class,
        address,
        name,
        zone,
        start=not no_start,
        stores_per_disk=stores_per_disk,
        services=shared.chosen_services(gateway, share_server, worker),
        nvme_listen=nvme_listen,
    )
    outcome = Setup(Layout(root), options, output.note).join(
        parsed, metaserver=metaserver, replaces=replace_metaserver, pool=not no_pool
    )
    output.result(shared.outcome_fields(outcome), *shared.outcome_lines(outcome))


def _read(path: Path, bytes_max: int) -> str:
    is_stdin = path == Path("-")
    try:
        with open(0 if is_stdin else expand_home(path), "rb", closefd=not is_stdin) as file:
            if not file.isatty():
                return decode_text(file.read(bytes_max))
            Output(False).note("Paste the join token, and press Enter.")
            return decode_text(file.readline(bytes_max))
    except (OSError, UnicodeDecodeError) as error:
        cause = error.strerror if isinstance(error, OSError) else "it is not text"
        raise InvalidError(
            f"The token cannot be read from {'standard input' if is_stdin else path}: {cause}.",
            "Save it with: curve join-token > FILE",
        ) from None
