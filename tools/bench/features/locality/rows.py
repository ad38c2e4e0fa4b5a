"""Runs the chosen rows, each on a cluster of its own. May block. Main thread."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.bench.network import delayed_network
from curve_py.bench.observer import Observer
from curve_py.bench.pgbench import find_programs
from curve_py.errors import InvalidError

from bench.features.locality.database import measure_pgbench
from bench.features.locality.fio_rows import measure_one_host, measure_read, measure_write
from bench.features.locality.runs import Runs
from bench.features.locality.traffic import measure_traffic
from bench.features.locality.zones import ZONE_COUNT
from bench.features.targets import Figure

_BETWEEN_ZONES = {
    "write": measure_write,
    "read": measure_read,
    "traffic": measure_traffic,
    "pgbench": measure_pgbench,
}
_ONE_HOST = "one-host"
ROWS = (*_BETWEEN_ZONES, _ONE_HOST)


def measure(
    observer: Observer, rows: Sequence[str], runs: Runs, round_trip_seconds: float
) -> list[Figure]:
    """Call it before the process has threads. Raises CurveError."""
    if unknown := set(rows) - set(ROWS):
        raise InvalidError(f"There is no row '{min(unknown)}'.", f"Choose from: {', '.join(ROWS)}.")
    if "pgbench" in rows:
        find_programs()  # fails before the other rows have taken their time
    figures = []
    if delayed := [row for row in _BETWEEN_ZONES if row in rows]:
        with delayed_network(ZONE_COUNT, round_trip_seconds) as network:
            assert network is not None
            for row in delayed:
                figures.append(_BETWEEN_ZONES[row](observer, network, runs))
                observer.note(f"{row}: {figures[-1].verdict.value:.2f} x")
    if _ONE_HOST in rows:
        figures += measure_one_host(observer, runs)
    return figures
