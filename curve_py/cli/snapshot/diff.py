"""curve snapshot diff VOLUME@NAME [--base VOLUME@NAME]."""

from __future__ import annotations

from contextlib import closing
from functools import partial
from typing import Annotated

import typer

from curve_py.base.signals import ended_in_order
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import SnapshotArgument
from curve_py.client import Cluster
from curve_py.client.snapshots.operations import split_name
from curve_py.parsing.sizes import format_size, parse_size


@ended_in_order()  # a SIGTERM must not leave the snapshots attached
def run(
    name: SnapshotArgument,
    base: Annotated[
        str | None,
        typer.Option(
            metavar="[VOLUME@]NAME", help="Another snapshot of the same volume.", show_default=False
        ),
        Completes.SNAPSHOT,
    ] = None,
    offset: Annotated[str, typer.Option(metavar="S", help="Begin here, like 10GiB.")] = "0",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the allocated ranges of a snapshot, or with --base those that have changed.

    Each line has an offset and a length in bytes. Changed ranges include discarded ones, and may
    include data that is equal in both snapshots.
    """
    if base is not None and "@" not in base[1:]:
        base = f"{split_name(name)[0]}@{base.removeprefix('@')}"
    output = Output(json)
    count = total_bytes = 0
    with (
        Cluster.connect(dir) as cluster,
        output.progress(of_bytes=True) as step,
        closing(
            cluster.snapshots().diff(
                name, base, parse_size(offset), progress=partial(step, "searched")
            )
        ) as ranges,
        output.long_list("ranges") as listing,
    ):
        for start, length in ranges:
            listing.add({"offset_bytes": start, "length_bytes": length}, f"{start} {length}")
            count, total_bytes = count + 1, total_bytes + length
        listing.finish({"snapshot": name, "base": base or "", "total_bytes": total_bytes})
    what = f"Changed since '{base}'" if base else "Allocated"
    noun = "range" if count == 1 else "ranges"
    output.note(f"{what}: {format_size(total_bytes)} in {count} {noun}.")
