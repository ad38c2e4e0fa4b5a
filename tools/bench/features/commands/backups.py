"""tools/bench/measure backups: what backups cost and how soon a restored volume is read."""

from __future__ import annotations

from dataclasses import asdict
from statistics import median
from typing import TYPE_CHECKING, Annotated

import typer

from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import format_size, parse_size

from bench.features.commands.figures import CheckOption, print_figures

if TYPE_CHECKING:
    from bench.features.backups import Samples


def run(
    url: Annotated[
        str,
        typer.Option(
            "--to", metavar="URL", help="An s3:// URL. By default it starts the minio from PATH."
        ),
    ] = "",
    small_size: Annotated[str, typer.Option(metavar="S", help="The small volume's size.")] = "1GiB",
    large_size: Annotated[str, typer.Option(metavar="S", help="The large one's size.")] = "10GiB",
    runs: Annotated[int, typer.Option(min=1, max=20, help="Runs of each timed measurement.")] = 3,
    check: CheckOption = False,
    json: JsonOption = False,
) -> None:
    """Measure backups to S3, and the time until a restored volume can be read.

    It creates clusters of three chunkservers, and removes them and its backups.
    """
    from bench.features import backups  # boto3 would delay --help

    small_bytes, large_bytes = (
        size - size % backups.PIECE_BYTES for size in map(parse_size, (small_size, large_size))
    )
    if not backups.VOLUME_BYTES_MIN <= small_bytes <= large_bytes:
        raise InvalidError(
            f"The small volume cannot have {format_size(small_bytes)}.",
            f"Give a --small-size between {format_size(backups.VOLUME_BYTES_MIN)} and "
            "--large-size.",
        )
    output = Output(json)
    small, large = backups.measure(output, url, small_bytes, large_bytes, runs)
    figures = backups.figures(small, large)
    # This command's JSON has either the fields of a limit or those of a goal.
    fields = [dict(each.fields) for each in figures]
    for each in fields:
        for name in ("must", "kept") if each["must"] is None else ("goal", "reached"):
            del each[name]
    print_figures(
        output,
        f"Medians of {runs} runs against {url or 'MinIO on this host'}",
        figures,
        {"figures": fields, "small": asdict(small), "large": asdict(large)},
        [f"#{format_size(size)}" for size in (small_bytes, large_bytes)],
        lambda figure: [_cells(each)[figure.verdict.measure] for each in (small, large)],
        check=check,
    )


def _cells(samples: Samples) -> dict[str, str]:
    times = (samples.backup_seconds or [samples.first_backup_seconds], samples.upload_seconds)
    rates = (f"{samples.volume_bytes / 1024**2 / median(each):.0f}" for each in times if each)
    return {
        "first_read_cold": f"{median(samples.cold_seconds):.2f} s",
        "first_read_warm": f"{median(samples.warm_seconds):.2f} s",
        "incremental": format_size(samples.incremental_bytes),
        "throughput": f"{' of '.join(rates)} MiB/s",
        "backup_memory": format_size(samples.backup_memory_bytes),
        "load_memory": format_size(samples.load_memory_bytes),
    }
