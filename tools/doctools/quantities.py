"""Writes counts and durations as the manual spells them. Pure functions."""

from __future__ import annotations

_UNITS = (("years", 365 * 86400), ("days", 86400), ("hours", 3600), ("minutes", 60))


def count(number: int) -> str:
    return f"{number:,}"


def duration(seconds: float) -> str:
    """Uses the largest unit that fits at least twice without a rest: 86400 -> "24 hours"."""
    for unit, unit_seconds in _UNITS:
        if seconds >= 2 * unit_seconds and seconds % unit_seconds == 0:
            return f"{seconds / unit_seconds:,.0f} {unit}"
    return f"{seconds:g} s"
