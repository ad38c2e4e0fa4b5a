"""Cron lines as people write them, and what is doubtful about one. Pure.

A line means what it means to Debian's cron. Its plain form is the one that is stored, so it uses
only what the metaservers of every release read, and a line that they read stays as it is.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from curve_py.errors import InvalidError

_SHORTHANDS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_MONTHS = "JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER"
_WEEKDAYS = "SUNDAY MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY"
_RANGE = re.compile(r"(\w+)-(\w+)(?:/([1-9][0-9]?))?")
_STAR = re.compile(r"\*(/1)?")


class _Field(NamedTuple):
    values: range
    names: Sequence[str] = ()

    def number(self, word: str) -> int | None:
        if re.fullmatch(r"[0-9]{1,2}", word):
            number = 0 if self is _WEEKDAY and int(word) == 7 else int(word)
            return number if number in self.values else None
        named = zip(self.values, self.names, strict=False)
        return next((n for n, name in named if word[2:] and name.startswith(word.upper())), None)

    def word(self, number: int) -> str:
        return self.names[number - self.values[0]][:3] if self.names else str(number)

    def plain(self, text: str) -> str:
        short = re.sub(r"[A-Za-z]{4,}", lambda name: self._short(name[0]), text)
        return ",".join(map(self._unwrapped, short.split(",")))

    def _short(self, name: str) -> str:
        return name if self.number(name) is None else name[:3]

    def _unwrapped(self, term: str) -> str:
        """Divides a range that passes the field's end, such as FRI-MON."""
        if not (found := _RANGE.fullmatch(term)):
            return term
        first, last = self.number(found[1]), self.number(found[2])
        if first is None or last is None or (found[2].lstrip("0") == "7" and self is _WEEKDAY):
            return term
        if first <= last:
            return re.sub("^0?7-", "0-", term) if self is _WEEKDAY else term
        parts = range(first, self.values.stop), range(self.values.start, last + 1)
        if not found[3]:
            ends = (sorted({part[0], part[-1]}) for part in parts)
            return ",".join("-".join(map(self.word, each)) for each in ends)
        if self is _DAY:  # The steps would depend on the month's length.
            return term
        return ",".join(map(self.word, [*parts[0], *parts[1]][:: int(found[3])]))


_DAY, _WEEKDAY = _Field(range(1, 32)), _Field(range(7), _WEEKDAYS.split())
_MONTH = _Field(range(1, 13), _MONTHS.split())
_FIELDS = _Field(range(60)), _Field(range(24)), _DAY, _MONTH, _WEEKDAY


def plain_fields(given: str) -> list[str]:
    """Leaves what it does not understand for the parser to refuse."""
    line = _SHORTHANDS.get(given.strip().lower(), given).replace("?", "*").replace("\u2013", "-")
    fields = re.sub(r" ?([,-]) ?", r"\1", " ".join(line.split())).split()
    if len(fields) != len(_FIELDS):
        return fields
    return [field.plain(text) for field, text in zip(_FIELDS, fields, strict=True)]


def cron_meaning(given: str) -> str:
    """Completes "The line is read as". Empty if no reader would expect something else."""
    if len(fields := plain_fields(given)) != len(_FIELDS):
        return ""
    doubts = [_days_meaning(fields[2], fields[4])]
    for term in fields[4].split(","):
        word, _, step = term.partition("/")
        first = _WEEKDAY.number(word)
        if first and re.fullmatch("[1-6]", step) and (7 - first) % int(step) == 0:
            doubts.append(f"including Sunday in {term}, which a Kubernetes CronJob leaves out")
    for found in re.finditer(r"\b(\w+)-\1(/[0-9]+)", " ".join(fields)):
        doubts.append(f"having {found[1]}{found[2]}, which goes on to the end of its field")
    return ", and as ".join(filter(None, doubts))


def check_days(given: str) -> None:
    """Raises InvalidError for a line such as "0 2 1-7 * SUN". It seems to mean the first Sunday,
    but cron runs it on the first seven days and on every Sunday.
    """
    fields = plain_fields(given)
    if len(fields) == len(_FIELDS) and not any(fields[i].startswith("*") for i in (2, 4)):
        days, weekdays = fields[2], fields[4]
        raise InvalidError(
            f"The cron line would run on the days that match either {days} or {weekdays}.",
            "For that, use two policies. The first Sunday of each month is: 0 2 */31,1-7 * SUN",
        )


def _days_meaning(days: str, weekdays: str) -> str:
    if _STAR.fullmatch(days) or _STAR.fullmatch(weekdays):
        return ""
    if not (days.startswith("*") or weekdays.startswith("*")):
        return ""  # `check_days` refuses it
    meaning = f"the days that match both {days} and {weekdays}"
    if any(map(_STAR.fullmatch, f"{days},{weekdays}".split(","))):
        return meaning
    return f"{meaning} (a Kubernetes CronJob needs only one of them)"
