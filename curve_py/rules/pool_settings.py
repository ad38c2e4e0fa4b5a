"""A pool's disk class, limits and trash time as people write them. Pure functions, any thread.

For each of them, "none", "0" and the empty text mean that the pool has no such setting.
"""

from __future__ import annotations

import re
from fractions import Fraction
from typing import Unpack

from curve_py.base.types import POOL_REPLICAS_MAX
from curve_py.errors import InvalidError
from curve_py.parsing.durations import parse_duration
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.tenant_limits import LimitOptions, is_none, limit_fields

ACCEPT_RISK = "To accept that, give --accept-risk."  # the remedy of each such refusal
DISK_CLASS_CHARACTERS_MAX = 32
_DISK_CLASS = re.compile(f"[a-z0-9][a-z0-9_-]{{0,{DISK_CLASS_CHARACTERS_MAX - 1}}}")
_FACTOR = re.compile(r"([0-9]{1,9}(?:\.[0-9]{1,20})?|\.[0-9]{1,20})\s*([x%]?)")
_OVERCOMMIT_PERCENT_MAX = 1_000_000


def pool_settings(
    disk_class: str | None = None,
    quota: int | str | None = None,
    overcommit: float | str | None = None,
    trash_time: int | str | None = None,
    min_replicas: int | None = None,
    **limits: Unpack[LimitOptions],
) -> pb.PoolSettings:
    """An argument that is None stays absent from the message. Raises InvalidError."""
    settings = pb.PoolSettings(**limit_fields(quota, **limits))
    if disk_class is not None:
        settings.disk_class = parse_disk_class(disk_class)
    if overcommit is not None:
        settings.overcommit_percent = 0 if is_none(overcommit) else _percent(overcommit)
    if trash_time is not None:
        settings.trash_seconds = 0 if is_none(trash_time) else parse_duration(trash_time)
    if min_replicas is not None:
        if type(min_replicas) is not int or not 1 <= min_replicas <= POOL_REPLICAS_MAX:
            raise InvalidError(
                f"{min_replicas!r} is not a minimum of replicas.",
                "Give 1 to let one of two replicas go on alone, or 2 to wait for both.",
            )
        settings.min_replicas = min_replicas
    return settings


def parse_disk_class(text: str) -> str:
    """Returns the class in lower case, or "" for none. Raises InvalidError."""
    if is_none(text):
        return ""
    name = str(text).strip().lower()
    if not _DISK_CLASS.fullmatch(name):
        raise InvalidError(
            f"{text!r} is not a disk class.",
            f"Write nvme, ssd, hdd, or a name of up to {DISK_CLASS_CHARACTERS_MAX} letters, "
            "digits, '-' and '_' that begins with a letter or digit.",
        )
    return name


def are_in_force(wanted: pb.PoolSettings, pool: pb.Pool) -> bool:
    """Whether the pool has every setting that is present in `wanted`."""
    return all(getattr(pool.settings, field.name) == value for field, value in wanted.ListFields())


def _percent(given: float | str) -> int:
    match = _FACTOR.fullmatch(str(given).strip().lower())
    percent = Fraction(match[1]) * (1 if match[2] == "%" else 100) if match else None
    if percent is None or (percent and not 1 <= percent <= _OVERCOMMIT_PERCENT_MAX):
        raise InvalidError(
            f"{given!r} is not a limit of overcommitment.",
            "Write a factor from 0.01 to 10000, like 1.5, or a percentage, like 150%.",
        )
    return round(percent)
