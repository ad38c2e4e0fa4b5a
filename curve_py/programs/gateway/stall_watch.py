"""Detects a gateway that reaches the metaservers and its hosts, but not the chunkservers.

The volume client retries for ever, so such a gateway looks healthy while its hosts wait. It reports
the stall as a failure, and the leader tries another gateway. Does no I/O; any thread.
"""

from __future__ import annotations

from collections.abc import Mapping

STALL_SECONDS = 20.0  # far above the time in which a copyset replaces its leader


class StallWatch:
    def __init__(self, now: float) -> None:
        self._completed = 0
        self._since = now

    def look(self, stats: Mapping[str, int], now: float) -> bool:
        """Whether requests wait and none has completed for long, by the client's statistics.
        Waiting for the volume's I/O limits does not count.
        """
        completed = stats["completed"]
        if completed != self._completed or not stats["unanswered"]:
            self._completed, self._since = completed, now
        return now - self._since >= STALL_SECONDS
