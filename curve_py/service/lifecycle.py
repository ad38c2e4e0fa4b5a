"""From the start of a service's process to its end: signals, one-sentence errors, exit codes.

A service is an async function that runs until `stop` is set; SIGTERM and SIGINT set it. A second
signal ends the process at once; not one that comes with the first, since whoever ends a host tells
each process, and some tell each other. Exit code 0 after a stop, 1 after an error.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import resource
import signal
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path

from curve_py.base import clock
from curve_py.base.host_errors import explain, host_error
from curve_py.errors import CurveError
from curve_py.service.crashes import OWN_CRASHES

_log = logging.getLogger(__name__)
_SAME_ORDER_SECONDS = 1.0
_DESCRIPTORS = 1 << 20
Service = Callable[[asyncio.Event], Awaitable[None]]


def fail(program: str, error: CurveError | OSError | MemoryError) -> int:
    """Prints the sentence and its remedy; returns the exit code."""
    error = explain(error)
    print(f"{program}: {error.message}", file=sys.stderr)
    if error.remedy:
        print(f"{program}: {error.remedy}", file=sys.stderr)
    return 1


def run_service(program: str, service: Service, crash_record: Path | None = None) -> int:
    """Runs until stopped; returns the exit code. An end without a stop counts as a crash."""
    _allow_descriptors()
    if crash_record is not None:
        OWN_CRASHES.note_start(crash_record)
    try:
        asyncio.run(_run(service))
    except Exception as error:
        failure = explain(error) if isinstance(error, CurveError | OSError) else host_error(error)
        if failure is None:
            raise
        _log.critical(failure.message, extra={"remedy": failure.remedy})
        OWN_CRASHES.note_error(failure.message)
        return fail(program, failure)
    return 0


def _allow_descriptors() -> None:
    """As many as it may have: each chunkserver, client and node has connections."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = _DESCRIPTORS if hard == resource.RLIM_INFINITY else min(hard, _DESCRIPTORS)
    with contextlib.suppress(ValueError, OSError):  # the system's own limit may be lower by now
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


async def _run(service: Service) -> None:
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()

    began = 0.0

    def on_signal(number: int) -> None:
        nonlocal began
        if stop.is_set():
            if clock.monotonic() > began + _SAME_ORDER_SECONDS:
                os._exit(128 + number)
            return
        began = clock.monotonic()
        _log.info("stopping", extra={"signal": signal.Signals(number).name})
        OWN_CRASHES.note_stop()
        stop.set()

    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, on_signal, number)
    await service(stop)
