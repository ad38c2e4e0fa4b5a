"""curve gateway export VOLUME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.gateway.fields import (
    GatewayOption,
    TimeoutOption,
    VolumeArgument,
    WaitOption,
    print_change,
)
from curve_py.cli.nvme_options import (
    AllowHostOption,
    AnyHostOption,
    ControllerKeyOption,
    HostKeyOption,
    access_of,
)
from curve_py.cli.options import DirOption, JsonOption, RawOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.gateways.operations import WAIT_SECONDS


def run(
    volume: VolumeArgument,
    gateway: GatewayOption = None,
    allow_host: AllowHostOption = None,
    any_host: AnyHostOption = False,
    host_key: HostKeyOption = None,
    controller_key: ControllerKeyOption = None,
    read_only: Annotated[
        bool, typer.Option("--read-only", help="Refuse the writes of all hosts.")
    ] = False,
    raw: RawOption = False,
    timeout: TimeoutOption = WAIT_SECONDS,
    wait: WaitOption = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Export a volume on NVMe/TCP gateways, and print the commands that connect to it.

    Without --gateway, it gets the two least loaded gateways. No host may connect unless it is
    admitted, here or by `curve gateway allow`.
    """
    access = access_of(allow_host, any_host, host_key, controller_key)
    with Cluster.connect(dir) as cluster:
        export = cluster.gateways().export(
            volume,
            hosts=access.hosts,
            any_host=any_host,
            read_only=read_only,
            gateways=gateway or (),
            raw=raw,
        )
        print_change(Output(json), cluster, export, timeout if wait else 0)
