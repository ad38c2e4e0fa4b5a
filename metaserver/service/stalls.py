"""The stalls that clients have reported lately. Like heartbeats, they are not replicated.

A client repeats its report while the stall lasts, so the report of a dead client expires. Only
attachments that exist are recorded, which bounds the memory. Thread: the asyncio loop.
"""

from __future__ import annotations

from curve_py.base import clock
from curve_py.proto import meta_pb2 as pb

_KEPT_SECONDS = 7.0  # three reports


class Stalls:
    def __init__(self) -> None:
        self._reports: dict[tuple[int, int], tuple[float, pb.VolumeStall]] = {}  # oldest first

    def note(self, volume_id: int, epoch: int, stall: pb.VolumeStall | None) -> None:
        """None ends the attachment's stall."""
        self._reports.pop((volume_id, epoch), None)
        self._expire()
        if stall is not None:
            self._reports[volume_id, epoch] = clock.monotonic(), stall

    def current(self) -> list[tuple[int, pb.VolumeStall]]:
        """With the id of each volume, the longest first."""
        self._expire()
        found = [(volume_id, stall) for (volume_id, _), (_, stall) in self._reports.items()]
        return sorted(found, key=lambda each: -each[1].stall.waited_ms)

    def _expire(self) -> None:
        while self._reports:
            oldest = next(iter(self._reports))
            if self._reports[oldest][0] > clock.monotonic() - _KEPT_SECONDS:
                return
            del self._reports[oldest]
