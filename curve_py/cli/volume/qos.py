"""curve volume qos NAME: shows or changes the I/O limits of a volume."""

from __future__ import annotations

import math
from typing import Annotated, Any

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, seconds_option
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.verb import verb
from curve_py.cli.volume.fields import inherited_limits_text, qos_text, volume_fields
from curve_py.client import Cluster


def _option(metavar: str, meaning: str) -> Any:
    return typer.Option(metavar=metavar, help=meaning, show_default=False)


@verb(refuses_increments=True)
def run(
    name: Annotated[str, Completes.VOLUME],
    iops: Annotated[int | None, _option("N", "Reads and writes per second, together.")] = None,
    read_iops: Annotated[int | None, _option("N", "Reads per second.")] = None,
    write_iops: Annotated[int | None, _option("N", "Writes per second.")] = None,
    bandwidth: Annotated[
        str | None, _option("S", "Data read and written per second, like 100MiB."), ReadAs.RATE
    ] = None,
    read_bandwidth: Annotated[
        str | None, _option("S", "Data read per second."), ReadAs.RATE
    ] = None,
    write_bandwidth: Annotated[
        str | None, _option("S", "Data written per second."), ReadAs.RATE
    ] = None,
    burst_seconds: Annotated[
        float | None,
        seconds_option(
            "--burst-seconds", "--burst", meaning="Save up the unused I/O of this time for bursts."
        ),
    ] = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show or change the I/O limits of a volume; it may be in use.

    A limit that you leave out stays as it is, and 0 removes one. A default or a maximum then
    applies, if there is one.
    """
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().set_qos(
            name,
            iops=iops,
            read_iops=read_iops,
            write_iops=write_iops,
            bandwidth=bandwidth,
            read_bandwidth=read_bandwidth,
            write_bandwidth=write_bandwidth,
            burst_seconds=None if burst_seconds is None else math.ceil(burst_seconds),
        )
    limits, count = qos_text(volume.effective_qos), len(volume.attachments)
    lines = [f"Volume '{volume.name}' {f'is limited to {limits}' if limits else 'has no limits'}."]
    if limits and (inherited := inherited_limits_text(volume)):
        lines.append(f"That is {inherited}.")
    if limits and count > 1:
        lines.append(f"Its {count} attachments each get an equal part.")
    if not limits and volume.qos.burst_seconds:
        lines.append(f"Its burst of {volume.qos.burst_seconds} s applies once it has a limit.")
    Output(json).result({"volume": volume_fields(volume)}, *lines)
