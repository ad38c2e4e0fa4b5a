"""`curve-exporter --dir D --address A`: one exporter, until it is stopped or has no volume.

`curve volume export` starts it (curve_py/local/exports/exports.py), so it has no configuration
file. systemd starts a persistent vhost-user export by its --record.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import threading
from collections.abc import Sequence
from pathlib import Path

from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import CurveError, FencedError
from curve_py.local.exports.exports import VHOST_USER_PREFIX
from curve_py.local.exports.vhost_user_record import VhostUserRecord, directory_of, record_file
from curve_py.local.processes import EXPORTER_PROGRAM
from curve_py.parsing.arguments import Parser
from curve_py.programs.exporter.exporter import Exporter
from curve_py.programs.exporter.vhost_user import start_exporter
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.structured_log import set_up_logging

_REFUSE_AFTER_SECONDS = 100.0  # less than the TimeoutStartSec of curve-export@.service


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the exporter and returns the exit code."""
    parser = Parser(
        prog=EXPORTER_PROGRAM,
        description="Serves volumes over NBD, NVMe/TCP or vhost-user. `curve volume export` "
        "starts it.",
    )
    parser.add_argument("--dir", type=Path, help="the cluster's directory")
    parser.add_argument(
        "--address", help="unix:PATH or HOST:PORT for NBD, nvme+tcp://HOST:PORT or vhost-user:PATH"
    )
    parser.add_argument("--secret", type=Path, help="a key, instead of the directory's secret")
    parser.add_argument("--metrics", default="", help="HOST:PORT for /metrics")
    parser.add_argument("--record", type=Path, help="read a vhost-user export's settings from it")
    parser.add_argument(
        "--refuse-after",
        type=_seconds,
        metavar="SECONDS",
        help="with --record: a guest's start fails once the cluster has not answered for so long",
    )
    given = parser.parse_args(arguments)
    if not (given.record or (given.dir and given.address)):
        parser.error("--dir and --address are required")
    if given.record and (given.dir or given.address or given.secret or given.metrics):
        parser.error("--secret, --dir, --address and --metrics have no effect with --record")
    if given.refuse_after is not None and not given.record:
        parser.error("--refuse-after has no effect without --record")
    set_up_logging("exporter", "INFO")
    if given.record:
        seconds = _REFUSE_AFTER_SECONDS if given.refuse_after is None else given.refuse_after
        return _serve_vhost_user(given.record.resolve(), seconds)
    directory = ClusterDirectory(given.dir)
    if given.address.startswith(VHOST_USER_PREFIX):
        return _serve_vhost_user(record_file(directory, given.address), None)

    async def serve(stop: asyncio.Event) -> None:
        cluster = Cluster.connect(directory.path, secret=given.secret)
        await Exporter(directory, given.address, given.metrics, cluster).serve(stop)

    return run_service(EXPORTER_PROGRAM, serve)


def _seconds(text: str) -> float:
    if not (text.isdecimal() and int(text) <= threading.TIMEOUT_MAX):
        raise argparse.ArgumentTypeError("write a whole number of seconds, like 100")
    return float(text)


def _serve_vhost_user(file: Path, refuse_after_seconds: float | None) -> int:
    """It waits for the cluster before it handles signals, so that a signal ends the wait."""
    try:
        record = VhostUserRecord.load(file)
        exporter = start_exporter(directory_of(file), record, refuse_after_seconds)
    except (FencedError, FileNotFoundError) as error:
        fail(EXPORTER_PROGRAM, error)
        return os.EX_CONFIG  # systemd does not try again
    except (CurveError, OSError) as error:
        return fail(EXPORTER_PROGRAM, error)
    return run_service(EXPORTER_PROGRAM, exporter.serve)
