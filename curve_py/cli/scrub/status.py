"""curve scrub status."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import asdict

from curve_py.cli.chunkserver.names import Names
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.client import ChunkserverInfo, Cluster
from curve_py.client.chunkservers.scrub import ScrubReport
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.parsing.sizes import format_size


def show_scrub(
    output: Output, report: ScrubReport, names: Names, known: Sequence[ChunkserverInfo]
) -> None:
    """A table of those that have answered, and a sentence for each that has not."""
    address_of = {chunkserver.store_id: chunkserver.data_address for chunkserver in known}
    for silent in report.unreachable:
        address = names.told(silent.data_address)
        output.note(f"Store {silent.store_id} ({address}): {silent.message}")
    output.table(
        asdict(report),
        (
            "chunkserver",
            "+store",
            "state",
            "+#rate",
            "last pass",
            "#damaged",
            "+#repaired",
            "#failed",
            "#differ",
        ),
        [
            (
                names.told(address_of.get(info.store_id, "-")),
                info.store_id,
                f"{info.blocks_done} of {info.blocks_total} blocks" if info.running else "idle",
                f"{format_size(info.bytes_per_second)}/s",
                _time(info.finished_at_ms),
                info.damaged_sectors,
                info.repaired_sectors,
                info.repairs_failed,
                info.chunks_differ,
            )
            for info in report.stores
        ],
        empty="" if report.unreachable else "No chunkserver has registered yet.",
    )


def _time(at_ms: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(at_ms / 1000)) if at_ms else "never"


def run(
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show each store's scrub: progress, last complete pass, findings and repairs."""
    with Cluster.connect(dir) as cluster:
        report = cluster.scrub()
        known = [] if json else cluster.chunkservers()
    show_scrub(Output(json, wide), report, Names(ClusterDirectory(dir)), known)
