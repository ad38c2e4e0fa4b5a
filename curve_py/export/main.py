"""`curve-exporter --dir D --address A`: one exporter, until it is stopped or has no volume.

`curve volume export` starts it (curve_py/local/exports.py), so it has no configuration file.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from pathlib import Path

from curve_py.discovery.directory import ClusterDirectory
from curve_py.export.exporter import Exporter
from curve_py.local.processes import EXPORTER_PROGRAM
from curve_py.service.lifecycle import run_service
from curve_py.service.structured_log import set_up_logging


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the exporter and returns the exit code."""
    parser = argparse.ArgumentParser(
        prog=EXPORTER_PROGRAM,
        description="Serves volumes over NBD or NVMe/TCP. `curve volume export` starts it.",
    )
    parser.add_argument("--dir", type=Path, required=True, help="the cluster's directory")
    parser.add_argument(
        "--address", required=True, help="unix:PATH or HOST:PORT for NBD, or nvme+tcp://HOST:PORT"
    )
    parser.add_argument("--metrics", default="", help="HOST:PORT for /metrics")
    given = parser.parse_args(arguments)
    set_up_logging("exporter", "INFO")
    return run_service(
        EXPORTER_PROGRAM,
        lambda stop: Exporter(ClusterDirectory(given.dir), given.address, given.metrics).serve(
            stop
        ),
    )
