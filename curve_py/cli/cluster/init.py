"""curve init: the first host of a new cluster."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Annotated

import typer

from curve_py.access.credential import Credential
from curve_py.access.token_names import BY_INIT, BY_RESTORE
from curve_py.cli.authority_options import CaCertOption, CaKeyOption, read_authority
from curve_py.cli.cluster import host_options as shared
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.client.discovery.host_layout import METASERVER_PORTS, Layout
from curve_py.client.discovery.resolve import check_no_other_key
from curve_py.errors import InvalidError
from curve_py.parsing.durations import format_duration
from curve_py.parsing.sizes import parse_size


@verb(idle=[shared.STORE_OPTIONS_WITHOUT_DISK])
def run(
    more_disks: shared.MoreDisks = None,
    disk: shared.DiskOption = None,
    size: shared.SizeOption = "",
    disk_class: shared.DiskClassOption = "",
    stores_per_disk: shared.StoresPerDiskOption = None,
    address: shared.AddressOption = "",
    name: shared.NameOption = "",
    zone: shared.ZoneOption = "",
    valid_for: shared.ValidForOption = "24h",
    is_open: Annotated[
        bool, typer.Option("--open", help="Admit clients without TLS or keys.")
    ] = False,
    ca_cert: CaCertOption = None,
    ca_key: CaKeyOption = None,
    restore: Annotated[
        bool,
        typer.Option("--restore", help="All metaservers are lost: set up one for the restore."),
    ] = False,
    secret_file: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="With --restore: the keyring, if this host has lost it."),
    ] = None,
    no_start: shared.NoStartOption = False,
    root: shared.RootOption = None,
    json: JsonOption = False,
) -> None:
    """Create a cluster on this host, and print a token for others."""
    from curve_py.host.network import issue_token, listen_addresses  # too slow for a --help
    from curve_py.host.setup import Options, Setup
    from curve_py.service.joining import JoinToken

    if is_open and (ca_cert or ca_key):
        raise InvalidError("--open contradicts a CA.", "Leave out --open.")
    if restore and (is_open or ca_cert or ca_key):
        raise InvalidError("A restore keeps the security settings.", "Leave those options out.")
    if secret_file and not restore:
        raise InvalidError("A new cluster gets a new secret.", "Leave out --secret-file.")
    authority = read_authority(ca_cert, ca_key)
    output, layout, seconds = Output(json), Layout(root), shared.valid_seconds(valid_for)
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
    )
    if layout.secret_file.exists():  # a repeated `init` prints a join token
        check_no_other_key(layout.secret_file)
    setup = Setup(layout, options, output.note)
    if restore:
        outcome = setup.init_for_restore(secret_file)
    else:
        outcome = setup.init(strict=not is_open, authority=authority)
    listen = listen_addresses(outcome.record.address, METASERVER_PORTS)
    addresses, credential = [listen["http_listen"]], Credential.load_for_server(layout.secret_file)
    if outcome.is_started and not restore:
        with Cluster([listen["grpc_listen"]], credential) as cluster:
            token = issue_token(cluster, addresses, seconds)
    else:  # The leader stores such a token when the first host uses it.
        maker, expiry = BY_RESTORE if restore else BY_INIT, int(time.time()) + seconds
        token = JoinToken.issue(credential.secret(), addresses, expiry, maker=maker)
    output.result(
        {**shared.outcome_fields(outcome), **shared.token_fields(token)},
        *shared.outcome_lines(outcome),
        *(["Run `curve join --metaserver` on each other host that had one."] if restore else ()),
        f"Run this on each {'reinstalled' if restore else 'other'} host within "
        f"{format_duration(seconds)}:",
        "    curve join - --disk PATH...",
        "It asks for this token. Keep the token secret.",
        f"    {token.text}",
    )
