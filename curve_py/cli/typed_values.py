"""Says in words how a value was read, where its one standard meaning may surprise. Pure.

A value with two usual meanings, such as "1M" for a duration, is refused by its parser instead.
"""

from __future__ import annotations

import contextlib
import re
from enum import Enum, auto

from curve_py.base.types import SECTOR_BYTES
from curve_py.errors import InvalidError
from curve_py.parsing.durations import duration_words, parse_duration
from curve_py.parsing.sizes import format_size, parse_rate, parse_size
from curve_py.rules.cron import cron_meaning


class ReadAs(Enum):
    """Marks a parameter that `run` gets as text: the kind of value that the text stands for."""

    SIZE = auto()
    RATE = auto()
    DURATION = auto()
    LONG_DURATION = auto()  # so long that a user may mean months by "3m"
    CRON = auto()
    TIME_ZONE = auto()


_DECIMAL = re.compile(r"[0-9.\s]([kmgtp]b|(kilo|mega|giga|tera)bytes?)", re.IGNORECASE)
_BITS = re.compile(r"bit|bps")


def reading_of(kind: ReadAs, text: str) -> str:
    """Empty if the text has one meaning, or none: the verb then refuses it."""
    with contextlib.suppress(InvalidError):
        if meaning := _meaning(kind, text.strip()):
            return f"{text.strip()} is read as {meaning}."
    return ""


def _meaning(kind: ReadAs, text: str) -> str:
    if kind is ReadAs.TIME_ZONE and (zone := re.fullmatch(r"(?i)etc/gmt([+-])([1-9][0-9]?)", text)):
        return f"UTC{'-' if zone[1] == '+' else '+'}{zone[2]}; these names have the opposite sign"
    if kind is ReadAs.CRON:
        return cron_meaning(text)
    if kind in (ReadAs.DURATION, ReadAs.LONG_DURATION):
        words = duration_words(parse_duration(text))
        if kind is ReadAs.LONG_DURATION and re.search(r"[0-9\s]m$", text):
            return f"{words}; write mo for months"
        return words if re.search(r"mo|y(ea)?r|[0-9\s]y", text.lower()) else ""
    if kind is ReadAs.RATE:
        rate = parse_rate(text)
        words = f"{rate:,} bytes per second ({format_size(rate)}/s)"
        if _BITS.search(text):
            return words
        return words if _DECIMAL.search(text) or (text.isdigit() and 0 < rate < 2**20) else ""
    if kind is ReadAs.SIZE:
        size_bytes = parse_size(text)
        if _DECIMAL.search(text) or (text.isdigit() and SECTOR_BYTES < size_bytes < 2**20):
            return f"{size_bytes:,} bytes ({format_size(size_bytes)})"
    return ""
