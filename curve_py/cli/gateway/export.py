"""curve gateway export VOLUME."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.gateway.fields import (
    TIMEOUT_WITHOUT_WAIT,
    GatewayOption,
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
from curve_py.cli.options import DirOption, JsonOption, RawOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster, ExportInfo
from curve_py.client.gateways.operations import WAIT_SECONDS
from curve_py.parsing.lists import split_list

_REMEDY = "Change it with `curve gateway allow`, `disallow` or `move`."


@verb(repeatable=True, idle=[TIMEOUT_WITHOUT_WAIT])
def run(
    volume: Annotated[VolumeArgument, Completes.VOLUME],
    gateway: GatewayOption = None,
    allow_host: AllowHostOption = None,
    any_host: AnyHostOption = False,
    host_key: HostKeyOption = None,
    controller_key: ControllerKeyOption = None,
    private: PrivateOption = False,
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
    hosts = with_flags(access, private=private)

    def traits(found: ExportInfo) -> repeat.Traits:
        return {
            "hosts": (
                {each.nqn for each in found.hosts},
                {each.nqn for each in access.hosts} or None,
            ),
            "having private hosts": (all(each.private for each in found.hosts), private or None),
            "admitting any host": (found.any_host, any_host or None),
            "being read-only": (found.read_only, read_only or None),
            "gateways": (
                {each.gateway for each in found.paths},
                set(split_list(gateway or ())) or None,
            ),
        }

    with Cluster.connect(dir) as cluster:
        find = partial(cluster.gateways().get, volume)
        is_new = repeat.look_up(find) is None
        make = partial(
            cluster.gateways().export,
            volume,
            hosts=hosts,
            any_host=any_host,
            read_only=read_only,
            gateways=gateway or (),
            raw=raw,
        )
        # Only the cluster can compare keys. It accepts an export that is exactly the same.
        export = (
            make()
            if host_key
            else repeat.create(f"The export of '{volume}'", make, find, traits, remedy=_REMEDY)[0]
        )
        print_change(Output(json), cluster, export, timeout if wait else 0, changed=is_new)
