"""The worker that a metaserver starts when transfers wait and no other worker runs.

It is a process of its own, so that copying never delays the metaserver. It gets its settings on
standard input, and exits when that pipe closes or when it has been idle. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import sys
from collections.abc import Sequence

from curve_py.access.credential import Credential
from curve_py.access.encoding import encode
from curve_py.base import clock

_log = logging.getLogger(__name__)

_RESTART_SECONDS = 3.0
_EXIT_SECONDS = 3.0


class ChildWorker:
    def __init__(self, metaservers: Sequence[str], credential: Credential) -> None:
        self._metaservers = metaservers  # changes with the membership
        self._credential = credential
        self._process: asyncio.subprocess.Process | None = None
        self._next_start = 0.0

    async def start(self) -> None:
        """Does nothing while the worker runs."""
        is_running = self._process is not None and self._process.returncode is None
        if is_running or clock.monotonic() < self._next_start:
            return
        self._next_start = clock.monotonic() + _RESTART_SECONDS
        try:
            self._process = await asyncio.create_subprocess_exec(
                sys.executable,
                "-P",
                "-m",
                "curve_py.programs.worker.child",
                stdin=asyncio.subprocess.PIPE,
            )
        except OSError as error:
            _log.warning("a worker cannot be started", extra={"error": str(error)})
            return
        assert self._process.stdin is not None
        settings = {
            "metaservers": list(self._metaservers),
            "secret_file": str(self._credential.path or ""),
            "credential": encode(self._credential.held()),
        }
        self._process.stdin.write(json.dumps(settings).encode() + b"\n")
        _log.info("worker started", extra={"pid": self._process.pid})

    async def close(self) -> None:
        if self._process is None or self._process.stdin is None:
            return
        self._process.stdin.close()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._process.wait(), _EXIT_SECONDS)
        with contextlib.suppress(ProcessLookupError):
            self._process.kill()
        await self._process.wait()
