"""The times at which a policy runs. Only the leader computes them, so metaservers with different
time zone databases still agree (R16).

A time that daylight saving skips runs when the gap ends. One that occurs twice runs the first time,
and again if the minute or the hour begins with a star, as in Debian's cron. The functions raise
InvalidError. Any thread.
"""

from __future__ import annotations

import contextlib
import re
import zoneinfo
from datetime import UTC, datetime, timedelta, tzinfo
from functools import cache
from itertools import pairwise, takewhile

from cronsim import CronSim, CronSimError

from curve_py.base.types import EVERY_SECONDS_MAX
from curve_py.errors import InvalidError
from curve_py.rules.cron import plain_fields
from metaserver.features.policies.records import Policy

CRON_CHARACTERS_MAX = 256
_DAY_SECONDS = 86400
_EXAMPLE = "Give minute, hour, day, month and weekday, like '30 2 * * MON-FRI'."
_OFFSET = re.compile(r"(?:gmt|utc)?([+-])([0-9]{1,2}):?([0-9]{2})?")
_SHIFT_MAX = timedelta(hours=3)  # of a clock that is set back


def parse_cron(given: str) -> tuple[str, int]:
    """Returns the line in its plain form, and the most seconds between two of its runs."""
    fields = plain_fields(given) if len(given) <= CRON_CHARACTERS_MAX else []
    if len(fields) != 5 or len(" ".join(fields)) > CRON_CHARACTERS_MAX:
        remedy = "Give the zone with --time-zone." if "TZ=" in given else _EXAMPLE
        remedy = "Give an interval with --every." if "@every" in given else remedy
        raise InvalidError(f"{given!r:.80} is not a cron line of five fields.", remedy)
    try:
        within_day = _gaps([*fields[:2], "*", "*", "*"], 2)
        between_days = _gaps(["0", "0", *fields[2:]], 5 * 366)
    except CronSimError as error:
        message = f"{given!r:.80} is not a cron line: {str(error).lower()}."
        raise InvalidError(message, _EXAMPLE) from None
    if not between_days or max(between_days) > EVERY_SECONDS_MAX:
        raise InvalidError(f"{given!r:.80} does not run every year.", "Choose other days.")
    overnight = within_day[len(within_day) // 2]
    return " ".join(fields), max(*within_day, overnight + max(between_days) - _DAY_SECONDS)


def _gaps(fields: list[str], day_count: int) -> list[int]:
    start = datetime(2023, 12, 31, 23, 59, 59, tzinfo=UTC)
    runs = takewhile(lambda at: (at - start).days < day_count, CronSim(" ".join(fields), start))
    return [int((later - earlier).total_seconds()) for earlier, later in pairwise(runs)]


@cache
def _zone_names() -> dict[str, str]:
    """`localtime` would differ between the metaservers."""
    return {name.lower(): name for name in zoneinfo.available_timezones() - {"localtime"}}


def zone_name(given: str) -> str:
    """The spelling of the database. The first call reads its directory, and may block."""
    wanted = given.strip().lower().replace(" ", "_") or "utc"
    if wanted in _zone_names():
        return _zone_names()[wanted]
    like = (name for key, name in _zone_names().items() if key.endswith(f"/{wanted}"))
    remedy = f"Give an IANA name, like {min(like, default='Europe/Berlin')}."
    if offset := _OFFSET.fullmatch(wanted.replace("_", "")):
        remedy = "Give an IANA name, like Europe/Berlin, which also follows daylight saving."
        fixed = f"Etc/GMT{'-' if offset[1] == '+' else '+'}{int(offset[2])}"
        if fixed.lower() in _zone_names() and not int(offset[3] or 0):
            remedy += f" This fixed offset is called {fixed}, with the opposite sign."
    raise InvalidError(f"There is no time zone {given!r:.80}.", remedy)


def zone_of(policy: Policy) -> zoneinfo.ZoneInfo | None:
    """None if this metaserver's database is too old to have it."""
    with contextlib.suppress(zoneinfo.ZoneInfoNotFoundError, ValueError, OSError):
        return zoneinfo.ZoneInfo(policy.time_zone)
    return None


def next_run_ms(policy: Policy, now_ms: int) -> int:
    """The first run after now. With an unknown zone, the policy runs in UTC and health says so."""
    if not policy.cron:
        every_ms = 1000 * policy.every_seconds
        return now_ms + every_ms - (now_ms - (policy.runs.next_at_ms or now_ms)) % every_ms
    zone = zone_of(policy) or UTC
    repeats = any(field.startswith("*") for field in policy.cron.split()[:2])
    # cronsim gets no zone, because it drops runs of such lines around a change of the clock.
    start = datetime.fromtimestamp(now_ms // 1000, zone).replace(tzinfo=None) - _SHIFT_MAX
    later: list[int] = []
    for local in CronSim(policy.cron, start):
        first, second = _moments_ms(local, zone)
        later += [each for each in (first, second if repeats else first) if each > now_ms]
        if first > now_ms:
            break
    return min(later)


def _moments_ms(local: datetime, zone: tzinfo) -> tuple[int, int]:
    """The first and the last moment at which the zone's clocks show this time, or skip it."""
    while True:
        first, last = (int(local.replace(tzinfo=zone, fold=fold).timestamp()) for fold in (0, 1))
        if first <= last:  # Within a gap, the two are reversed (PEP 495).
            return 1000 * first, 1000 * last
        local += timedelta(minutes=1)
