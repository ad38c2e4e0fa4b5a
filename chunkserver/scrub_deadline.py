"""Tells whether a store's scrub has missed its interval, for heartbeats and metrics.

One interval after a pass began, that pass should have ended and the next one begun. The chunkserver
judges this itself, because only it knows the interval and the clock that dated the pass.
Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from chunkserver.store_options import StoreOptions
from curve_py.base import clock
from curve_py.proto import common_pb2 as pb

# The store looks only once a minute whether a pass is due, also after a start or a late pass.
GRACE_SECONDS = 600


class ScrubDeadline:
    def __init__(self, options: Mapping[str, int]) -> None:
        """`options` are the store options that the settings give."""
        store = StoreOptions.model_validate(options)
        self._interval_seconds = store.scrub_interval_s if store.scrub_bytes_per_second else 0
        self._serving_since = clock.now()

    def delay(self, summary: Mapping[str, Any]) -> pb.ScrubDelay | None:
        """None: the scrub is in time or has no schedule. `summary` is as in report.py."""
        scrub, now = summary.get("scrub", {}), clock.now()
        if not self._interval_seconds or not scrub.get("started_at_ms"):
            return None
        due = scrub["started_at_ms"] / 1000 + self._interval_seconds
        if now < max(due, scrub["finished_at_ms"] / 1000, self._serving_since) + GRACE_SECONDS:
            return None
        return pb.ScrubDelay(
            overdue_seconds=int(now - due),
            interval_seconds=self._interval_seconds,
            running=scrub["running"],
        )
