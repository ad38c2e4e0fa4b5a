"""Runs the chosen rows in an order in which they can share clusters. May block."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from curve_py.bench import pgbench
from curve_py.bench.paths import choose_path
from curve_py.bench.release import check_built
from curve_py.bench.suites import IoPath
from curve_py.errors import CurveError, InvalidError

from bench.features.everyday import catch_up, idle, layers, new_files, rates, writeback
from bench.features.everyday.devices import beside_release
from bench.features.everyday.rounds import Options
from bench.features.targets import Figure

DEFAULT_ROWS = "idle", "fdatasync", "large-reads", "sustained", "catch-up", "snapshots", "new-files"
ROWS = (*DEFAULT_ROWS, "headline", "ext4", "pgbench")
# These rows share two devices. Reads come before writes, and file systems come last.
_ON_SHARED_DEVICES = {
    "large-reads": rates.large_reads,
    "fdatasync": writeback.measure,
    "sustained": rates.sustained_writes,
    "headline": rates.headline,
    "ext4": rates.files,
    "pgbench": rates.transactions,
}
_ON_OWN_CLUSTERS = {
    "catch-up": catch_up.measure,
    "snapshots": layers.measure,
    "new-files": new_files.measure,
    "idle": idle.measure,
}
_NEED_A_RELEASE = (*_ON_SHARED_DEVICES, "catch-up")


@dataclass(slots=True)
class Results:
    """A row that fails leaves an error here, and the other rows still run."""

    by_row: dict[str, list[Figure]] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)

    @property
    def figures(self) -> list[Figure]:
        ordered = []
        for row in ROWS:
            ordered += self.by_row.get(row, [])
        return ordered

    @contextlib.contextmanager
    def noting_errors(self, what: str) -> Iterator[None]:
        try:
            yield
        except (CurveError, OSError) as error:
            self.errors.append(f"{what}: {error}")

    def collect(self, row: str, figures: Iterator[Figure]) -> None:
        with self.noting_errors(row):
            self.by_row.setdefault(row, []).extend(figures)


def measure(options: Options, rows: Collection[str]) -> Results:
    """Raises CurveError before anything starts, if a row is unknown or lacks what it needs."""
    _check(options, rows)
    results = Results()
    if "fdatasync" in rows:  # It comes first, because this process has no threads yet.
        results.collect("fdatasync", writeback.measure_with_slow_reads(options))
    if shared := [row for row in _ON_SHARED_DEVICES if row in rows]:
        with (
            results.noting_errors(", ".join(shared)),
            beside_release(options, options.volume_bytes) as pair,
        ):
            for row in shared:
                results.collect(row, _ON_SHARED_DEVICES[row](options, pair))
    for row, measure_row in _ON_OWN_CLUSTERS.items():
        if row in rows:
            results.collect(row, measure_row(options))
    return results


def _check(options: Options, rows: Collection[str]) -> None:
    for row in rows:
        if row not in ROWS:
            raise InvalidError(f"There is no row {row}.", f"There are: {', '.join(ROWS)}.")
        if row in _NEED_A_RELEASE and not options.release:
            raise InvalidError(
                f"The row {row} compares this version with a release.",
                "Build one with `tools/build-release VERSION`, and name it with --against.",
            )
    if options.release:
        check_built(options.release, IoPath.DEVICE)
    if "pgbench" in rows:
        pgbench.find_programs()
    choose_path(IoPath.DEVICE)
