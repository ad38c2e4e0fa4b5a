"""Durations as people write them: "90s", "15m", "1h30m", "7d". Whole seconds inside.

Pure functions, any thread.
"""

from __future__ import annotations

import re
from fractions import Fraction

from curve_py.errors import InvalidError

SECONDS_MAX = 2**32 - 1  # 136 years
_SHORT_UNITS = {"d": 86400, "h": 3600, "m": 60, "s": 1}
_UNITS: dict[str, int | Fraction] = {
    **_SHORT_UNITS,
    **dict.fromkeys(("y", "yr", "yrs", "year", "years"), 365 * 86400),
    **dict.fromkeys(("mo", "month", "months"), 30 * 86400),
    **dict.fromkeys(("w", "wk", "wks", "week", "weeks"), 7 * 86400),
    **dict.fromkeys(("day", "days"), 86400),
    **dict.fromkeys(("hr", "hrs", "hour", "hours"), 3600),
    **dict.fromkeys(("min", "mins", "minute", "minutes"), 60),
    **dict.fromkeys(("sec", "secs", "second", "seconds"), 1),
    "ms": Fraction(1, 1000),
}
_ADVERBS = {"hourly": "1h", "daily": "1d", "weekly": "1w", "monthly": "1mo", "yearly": "1y"}
_PART = re.compile(r"\s*([0-9]{1,20}(?:\.[0-9]{1,20})?)\s*([a-z]+)\s*")
_WHOLE = re.compile(f"(?:{_PART.pattern}){{1,5}}")
_CHARACTERS_MAX = 100
_EXAMPLE = "Write it with a unit, like 90s, 15m, 1h30m, 7d or 2w."


def parse_duration(given: str | int) -> int:
    """Returns the seconds of a text such as "1h30m". An integer is a number of seconds. A text
    needs a unit, because "5" could mean any of them. Raises InvalidError with an example.
    """
    seconds = Fraction(given) if isinstance(given, int) else exact_seconds(str(given))
    if seconds.denominator != 1:
        raise InvalidError(f"'{given}' is not a whole number of seconds.", _EXAMPLE)
    if not 0 <= seconds <= SECONDS_MAX:
        raise InvalidError(f"'{given}' is out of range: a duration is from 0 to 136 years.")
    return int(seconds)


def parse_seconds(given: str | float) -> float:
    """For the options that take a duration or a plain number of seconds. Raises InvalidError."""
    try:
        return float(given)
    except ValueError:
        return float(exact_seconds(str(given)))


def exact_seconds(text: str) -> Fraction:
    """With fractions of a second. Raises InvalidError."""
    lowered = _ADVERBS.get(text.strip().lower()) or re.sub(r", | and ", " ", text.lower())
    is_well_formed = len(text) <= _CHARACTERS_MAX and _WHOLE.fullmatch(lowered)
    parts = _PART.findall(lowered) if is_well_formed else []
    if not parts or any(unit not in _UNITS for _, unit in parts):
        raise InvalidError(f"'{text}' is not a duration.", _EXAMPLE)
    if re.fullmatch(r"[0-9.\s]+M\s*", text):
        raise InvalidError(f"'{text}' could mean minutes or months.", "Write m or mo.")
    return sum((Fraction(number) * _UNITS[unit] for number, unit in parts), Fraction())


def format_duration(seconds: int) -> str:
    """The exact form that `parse_duration` reads: 5400 -> "1h30m"."""
    text = ""
    for unit, factor in _SHORT_UNITS.items():
        count, seconds = divmod(seconds, factor)
        text += f"{count}{unit}" if count else ""
    return text or "0s"


def duration_words(seconds: int) -> str:
    """5400 -> "1 hour 30 minutes"."""
    names = {"d": "day", "h": "hour", "m": "minute", "s": "second"}
    words = []
    for count, unit in _PART.findall(format_duration(seconds)):
        plural = "" if count == "1" else "s"
        words.append(f"{count} {names[unit]}{plural}")
    return " ".join(words)
