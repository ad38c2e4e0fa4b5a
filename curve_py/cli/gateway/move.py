"""curve gateway move VOLUME --gateway NAME..."""

from __future__ import annotations

from typing import Annotated

from curve_py.cli.completion import Completes
from curve_py.cli.gateway.fields import (
    TIMEOUT_WITHOUT_WAIT,
    GatewayOption,
    TimeoutOption,
    VolumeArgument,
    WaitOption,
    print_change,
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
    gateway: GatewayOption = None,
    timeout: TimeoutOption = WAIT_SECONDS,
    wait: WaitOption = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Give an export exactly these gateways.

    To move it while it is in use, add the new gateway first, connect the hosts to it, and then
    leave the old one out.
    """
    if not gateway:
        raise InvalidError("No gateway is named.", "Give each one with --gateway NAME.")
    with Cluster.connect(dir) as cluster:
        export = cluster.gateways().update(volume, gateways=gateway)
        print_change(Output(json), cluster, export, timeout if wait else 0)
