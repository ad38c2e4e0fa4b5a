"""curve gateway allow VOLUME NQN..."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.gateway.fields import (
    TIMEOUT_WITHOUT_WAIT,
    PrivateOption,
    TimeoutOption,
    VolumeArgument,
    WaitOption,
    print_change,
    with_flags,
)
from curve_py.cli.nvme_options import (
    AllowHostOption,
    AnyHostOption,
    ControllerKeyOption,
    HostKeyOption,
    access_of,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.client.gateways.operations import WAIT_SECONDS
from curve_py.errors import InvalidError


@verb(idle=[TIMEOUT_WITHOUT_WAIT])
def run(
    volume: Annotated[VolumeArgument, Completes.EXPORT],
    hosts: Annotated[
        list[str] | None,
        typer.Argument(metavar="[NQN]...", help="The same as --allow-host.", show_default=False),
    ] = None,
    allow_host: AllowHostOption = None,
    any_host: AnyHostOption = False,
    host_key: HostKeyOption = None,
    controller_key: ControllerKeyOption = None,
    private: PrivateOption = False,
    read_only: Annotated[
        bool, typer.Option("--read-only", help="Refuse the writes of these hosts.")
    ] = False,
    replace: Annotated[
        bool, typer.Option("--replace", help="Drop the keys and the flags that you omit.")
    ] = False,
    timeout: TimeoutOption = WAIT_SECONDS,
    wait: WaitOption = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Admit hosts to an export.

    A host that is admitted already keeps the keys that you omit, and stays read-only or private.
    """
    access = access_of([*(hosts or ()), *(allow_host or ())], any_host, host_key, controller_key)
    if not access.hosts and read_only:
        raise InvalidError(
            "--read-only applies to named hosts.",
            "Name them, or export the volume with --read-only.",
        )
    if not (access.hosts or any_host):
        raise InvalidError("No host is named.", "Give its NQN, or --allow-any-host.")
    allowed = with_flags(access, private=private, read_only=read_only)
    with Cluster.connect(dir) as cluster:
        export = cluster.gateways().update(
            volume, allow=allowed, any_host=any_host or None, replace=replace
        )
        print_change(Output(json), cluster, export, timeout if wait else 0)
