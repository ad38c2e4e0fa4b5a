"""The installed `curve-metaserver`, with a probe for what cannot be seen from outside.

    python probed_metaserver.py SOCKET --config FILE

Each connection to the Unix socket sends one line, and gets one JSON object. The line `write` makes
the metaserver write its state first, and `collect` runs a full garbage collection. The answer has
the CPU time of the longest turn of the asyncio loop that it ran as the leader. This file also runs
with the package of release 0.3.0.
"""

from __future__ import annotations

import asyncio
import gc
import json
import selectors
import sys
import time
from importlib.metadata import entry_points
from typing import Any

from metaserver.service.replicator import Replicator


class TimedSelector(selectors.EpollSelector):
    """A turn of the loop is what happens between two calls of `select`."""

    longest_seconds = 0.0
    replicator: Replicator | None = None
    _woke_at = 0.0

    def select(self, timeout: float | None = None) -> Any:
        if self.replicator and self.replicator.is_serving:
            turn_seconds = time.thread_time() - self._woke_at
            TimedSelector.longest_seconds = max(TimedSelector.longest_seconds, turn_seconds)
        events = super().select(timeout)
        self._woke_at = time.thread_time()
        return events


def main() -> Any:
    path, run = sys.argv.pop(1), Replicator.run

    async def probed(replicator: Replicator, stop: asyncio.Event) -> None:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            order = await reader.readline()
            if order == b"write\n":
                await replicator._write_snapshot()
            elif order == b"collect\n":
                gc.collect()
            seen = {
                "longest_turn_seconds": TimedSelector.longest_seconds,
                "snapshot_index": replicator.snapshot_index,
                "cpu_seconds_since_run": time.process_time() - began,
            }
            writer.write(json.dumps(seen).encode())
            writer.close()

        TimedSelector.replicator, began = replicator, time.process_time()
        async with await asyncio.start_unix_server(answer, path):
            await run(replicator, stop)

    Replicator.run = probed
    selectors.DefaultSelector = TimedSelector
    return entry_points(group="console_scripts")["curve-metaserver"].load()()


if __name__ == "__main__":
    sys.exit(main())
