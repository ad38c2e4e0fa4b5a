"""The options that say which hosts may connect to an NVMe/TCP export."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from curve_py.errors import InvalidError
from curve_py.parsing.lists import split_list
from curve_py.records.nvme import HOSTS_MAX, NvmeAccess, NvmeHost, parse_host_nqn, read_key

AllowHostOption = Annotated[
    list[str] | None,
    typer.Option(
        "--allow-host",
        metavar="NQN",
        help="Admit the NVMe host with this NQN. May be repeated.",
        show_default=False,
    ),
]
AnyHostOption = Annotated[
    bool, typer.Option("--allow-any-host", help="Admit every host that reaches the port.")
]
HostKeyOption = Annotated[
    Path | None,
    typer.Option(
        "--host-key",
        metavar="FILE",
        help="DH-HMAC-CHAP key with which these hosts must authenticate themselves.",
        show_default=False,
    ),
]
ControllerKeyOption = Annotated[
    Path | None,
    typer.Option(
        "--controller-key",
        metavar="FILE",
        help="DH-HMAC-CHAP key with which the target authenticates itself to these hosts.",
        show_default=False,
    ),
]


def access_of(
    hosts: list[str] | None, any_host: bool, host_key: Path | None, controller_key: Path | None
) -> NvmeAccess:
    """The access that the four options describe. Raises CurveError."""
    nqns = [parse_host_nqn(text) for text in split_list(hosts or ())]
    if hosts and not nqns:
        parse_host_nqn("")  # "$(cat FILE)" of a missing file must not pass for no restriction
    if len(nqns) > HOSTS_MAX:
        raise InvalidError(f"An export admits at most {HOSTS_MAX} hosts.", "Name fewer hosts.")
    if nqns and any_host:
        raise InvalidError(
            "--allow-host and --allow-any-host exclude each other.", "Give one of them."
        )
    if controller_key and not host_key:
        raise InvalidError("--controller-key needs a key for the hosts too.", "Add --host-key.")
    if host_key and not nqns:
        raise InvalidError("A key belongs to named hosts.", "Name them with --allow-host.")
    key = read_key(host_key) if host_key else ""
    own_key = read_key(controller_key) if controller_key else ""
    if key and key == own_key:
        raise InvalidError(
            "The hosts and the controller have the same key, which NVMe forbids.",
            "Create a second key with `nvme gen-dhchap-key`.",
        )
    return NvmeAccess(tuple(NvmeHost(nqn, key, own_key) for nqn in nqns), any_host)
