"""The machines whose mounts a move of their share has left at the previous server's address.

The new server starts with the recovery records of the previous one, so its first reports name those
machines. None of it is replicated. Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from curve_py.base import clock

REPORTED_SECONDS = 3600.0  # a machine may never mount the share again
_FIRST_REPORTS_SECONDS = 10.0
_GRACE_SECONDS_MAX = 300.0  # after this, no inherited record is left


@dataclass(slots=True)
class StrandedMounts:
    """Tracks the machines whose mounts could not follow one move of a share."""

    origin: str  # the server that the share has left
    addresses: set[str] = field(default_factory=set)
    _served_at: float | None = None
    _is_known: bool = False  # which machines had the share mounted
    _lapsed: set[str] = field(default_factory=set)  # their inherited records are gone

    def hear(self, mounted_from: set[str]) -> None:
        """Takes the machines that the new server has records of, without the nodes with agents."""
        if self._served_at is None:
            self._served_at = clock.monotonic()
        seconds = clock.monotonic() - self._served_at
        if mounted_from and not self._is_known and seconds < _FIRST_REPORTS_SECONDS:
            self.addresses |= mounted_from
            self._is_known = True
        if self._is_known or seconds >= _FIRST_REPORTS_SECONDS:
            self._lapsed |= self.addresses - mounted_from
        is_past_grace = seconds >= _GRACE_SECONDS_MAX
        self.addresses -= mounted_from if is_past_grace else mounted_from & self._lapsed
        if seconds >= REPORTED_SECONDS:
            self.addresses.clear()
