"""curve top: the busiest volumes, disks and projects."""

from __future__ import annotations

import contextlib
import shutil
import sys
import time
from collections.abc import Iterable
from dataclasses import asdict
from enum import StrEnum
from typing import Annotated

import typer
from rich.console import Console, Group
from rich.live import Live
from rich.table import Table
from rich.text import Text

from curve_py.base.types import ACTIVITY_VOLUMES_MAX
from curve_py.cli.chunkserver.names import Names
from curve_py.cli.idle_options import Idle
from curve_py.cli.options import DirOption, JsonOption, seconds_option
from curve_py.cli.output import Output, printable
from curve_py.cli.project.fields import USE_COLUMNS, use_cells
from curve_py.cli.verb import verb
from curve_py.client import Cluster, IoRates, ProjectInfo, ProjectUse
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import UnavailableError, UnsupportedError

_COLUMNS = ("reads/s", "writes/s", "r MiB/s", "w MiB/s", "r ms", "w ms", "near")
_OTHER_LINES = 6  # of a screen, beside the rows of volumes and disks


class Sort(StrEnum):
    IOPS = "iops"
    BANDWIDTH = "bandwidth"
    LATENCY = "latency"

    def rank(self, rates: IoRates | ProjectUse) -> float:
        """The busiest has the lowest. A project has no latency, so its IOPS count instead."""
        if self is Sort.LATENCY and isinstance(rates, IoRates):
            return -max(rates.read_latency_us, rates.write_latency_us)
        if self is Sort.BANDWIDTH:
            return -rates.read_bytes_per_second - rates.write_bytes_per_second
        return -rates.read_iops - rates.write_iops


@verb(
    idle=[
        Idle(
            "interval",
            when=lambda values: values["once"] or values["json"],
            why="with --once or --json, which print one reading",
        )
    ]
)
def run(
    sort: Annotated[
        Sort, typer.Option(case_sensitive=False, help="The figure to sort by.")
    ] = Sort.IOPS,
    interval: Annotated[
        float,
        seconds_option(meaning="Time between updates.", least=1, most=3600),
    ] = 1,
    once: Annotated[bool, typer.Option("--once", help="Print one reading and exit.")] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show the busiest volumes and disks, live, until Ctrl-C.

    The chunkservers count the clients' requests that they answer. A disk's figures therefore lack
    replication, and latencies lack the client and its network. In pools with locality, `near` is
    the share that was answered in the client's zone or on its host. With --json or into a pipe, it
    prints one reading, of at most 1,000 volumes.
    """
    names = Names(ClusterDirectory(dir))
    with Cluster.connect(dir) as cluster:
        if json:
            activity = cluster.activity(limit=ACTIVITY_VOLUMES_MAX)
            fields = asdict(activity)
            for kind in ("volumes", "stores"):
                fields[kind] = sorted(
                    fields[kind], key=lambda each: sort.rank(IoRates(**each["rates"]))
                )
            if projects := _projects(cluster):
                fields["projects"] = [asdict(each) for each in projects]
            Output(json).result(fields)
        elif once or not sys.stdout.isatty():
            width = None if sys.stdout.isatty() else 240
            Console(width=width).print(_screen(cluster, names, sort, sys.maxsize))
        else:
            with contextlib.suppress(KeyboardInterrupt):
                _follow(cluster, names, sort, interval)


def _follow(cluster: Cluster, names: Names, sort: Sort, interval: float) -> None:
    with Live(Text("Measuring."), screen=True, auto_refresh=False) as live:
        while True:
            row_count = max(2, shutil.get_terminal_size().lines - _OTHER_LINES)
            try:
                live.update(_screen(cluster, names, sort, row_count), refresh=True)
            except UnavailableError as error:
                live.update(Text(str(error)), refresh=True)
            time.sleep(interval)


def _screen(cluster: Cluster, names: Names, sort: Sort, row_count: int) -> Group:
    activity = cluster.activity(limit=ACTIVITY_VOLUMES_MAX)
    disks = {c.store_id: names.of(c) for c in cluster.chunkservers() if c.life != "removed"}
    uses = [(each.name, use) for each in _projects(cluster) for use in each.use]
    uses = sorted(uses, key=lambda row: sort.rank(row[1]))[: max(1, row_count // 4)]
    if uses:
        row_count = max(2, row_count - len(uses) - 2)
    table = Table(box=None, pad_edge=False, header_style="bold")
    table.add_column("volume", overflow="ignore", no_wrap=True, min_width=8)
    for column in _COLUMNS:
        table.add_column(column, justify="right", no_wrap=True)

    def add(rows: Iterable[tuple[str, IoRates]], count: int) -> None:
        for name, rates in sorted(rows, key=lambda row: (sort.rank(row[1]), row[0]))[:count]:
            table.add_row(Text(printable(name), no_wrap=True), *_cells(rates))

    disk_count = min(len(activity.stores), max(row_count // 3, row_count - len(activity.volumes)))
    add([("(all)", activity.total)], 1)
    add(((each.name, each.rates) for each in activity.volumes), row_count - disk_count)
    table.add_row()
    table.add_row("disk", style="bold")
    add(((disks.get(s.store_id, s.store_id), s.rates) for s in activity.stores), disk_count)
    clock = time.strftime("%H:%M:%S", time.localtime(activity.at_ms / 1000))
    heading = Text(f"{clock}  {len(activity.stores)} of {len(disks)} disks report")
    if not uses:
        return Group(heading, table)
    return Group(heading, table, Text(), _project_table(uses))


def _projects(cluster: Cluster) -> list[ProjectInfo]:
    try:
        return cluster.projects().list()
    except UnsupportedError:  # the leader is of 0.6.0, so there are none
        return []


def _project_table(uses: Iterable[tuple[str, ProjectUse]]) -> Table:
    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("project", "pool"):
        table.add_column(column, no_wrap=True)
    for column in USE_COLUMNS:
        table.add_column(column.lstrip("#"), justify="right", no_wrap=True)
    for name, use in uses:
        table.add_row(Text(name), Text(use.pool_name), *use_cells(use))
    return table


def _cells(rates: IoRates) -> list[str]:
    return [
        *(f"{iops:,.0f}" for iops in (rates.read_iops, rates.write_iops)),
        *(
            f"{rate / 2**20:,.1f}"
            for rate in (rates.read_bytes_per_second, rates.write_bytes_per_second)
        ),
        *(
            f"{us / 1000:.2f}" if us else "-"
            for us in (rates.read_latency_us, rates.write_latency_us)
        ),
        "-" if rates.near_percent is None else f"{rates.near_percent:.0f}%",
    ]
