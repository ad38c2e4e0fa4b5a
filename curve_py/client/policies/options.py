"""The options of a policy as people write them, and the request that they mean. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TypedDict

from curve_py.errors import InvalidError
from curve_py.parsing.durations import parse_duration
from curve_py.parsing.lists import split_list
from curve_py.parsing.sizes import parse_rate
from curve_py.proto import policy_pb2 as pb
from curve_py.rules.cron import check_days
from curve_py.rules.labels import parse_conditions

_TIME = re.compile(r"([0-9]{1,2})(?:[:.h]([0-5][0-9])(?::00)?)?\s*(am|pm)?")


class PolicyOptions(TypedDict, total=False):
    """An option that is absent or None keeps its value."""

    all_volumes: bool
    pools: Sequence[str] | None
    namespaces: Sequence[str] | None
    labels: Sequence[str] | Mapping[str, str] | None
    at: str | None
    cron: str | None
    every: int | str | None
    time_zone: str | None
    keep: int | None
    backup_to: str | None
    keep_backups: int | None
    key_file: Path | str | None
    rate: int | str | None
    verify_every: int | str | None
    no_backup: bool
    no_encryption: bool
    managed_by: str | None


def request_of(name: str, options: PolicyOptions, exists: bool | None) -> pb.SetPolicyRequest:
    """Without the target of the backups, which needs I/O. Raises InvalidError."""
    if unknown := sorted(options.keys() - PolicyOptions.__annotations__.keys()):
        known = ", ".join(PolicyOptions.__annotations__)
        raise InvalidError(f"A policy has no option '{unknown[0]}'.", f"It has: {known}.")
    at, cron, every = options.get("at"), options.get("cron"), options.get("every")
    timings_given = (bool(at), bool(cron), every not in (None, ""))
    if sum(timings_given) > 1:
        raise InvalidError("--at, --cron and --every exclude each other.", "Give one.")
    check_days(cron or "")
    for count in (options.get("keep"), options.get("keep_backups")):
        if count is not None and not 1 <= count < 2**32:
            raise InvalidError(f"A policy cannot keep {count} copies.", "Give a number like 7.")
    rate, verify = options.get("rate"), options.get("verify_every")
    if str(verify).strip().lower() in ("0", "never", "off"):
        verify = 0
    return pb.SetPolicyRequest(
        name=name,
        exists=exists,
        selector=_selector(options),
        cron=daily_cron(at) if at else cron or None,
        every_seconds=None if every is None or every == "" else parse_duration(every),
        time_zone=options.get("time_zone") or None,
        keep=options.get("keep"),
        keep_backups=options.get("keep_backups"),
        bytes_per_second=None if rate is None else parse_rate(rate),
        verify_every_seconds=None if verify is None else parse_duration(verify),
        no_backup=options.get("no_backup", False),
        no_encryption=options.get("no_encryption", False),
        managed_by=options.get("managed_by"),
    )


def _selector(options: PolicyOptions) -> pb.PolicySelector | None:
    pools, namespaces = options.get("pools") or (), options.get("namespaces") or ()
    if any(given and not split_list(given) for given in (pools, namespaces)):
        raise InvalidError("A --pool or a --namespace is empty.", "Give a name, or leave it out.")
    selector = pb.PolicySelector(
        pools=split_list(pools),
        namespaces=split_list(namespaces),
        labels=parse_conditions(options.get("labels") or ()),
    )
    if options.get("all_volumes") and selector.ByteSize():
        raise InvalidError("--all excludes --pool, --namespace and --label.", "Leave out --all.")
    return selector if options.get("all_volumes") or selector.ByteSize() else None


def daily_cron(at: str) -> str:
    """The cron line for a time like "02:00" or "2:30 pm". YAML reads 2:00 as the number 120."""
    found = _TIME.fullmatch(at.strip().lower()) if isinstance(at, str) else None
    if not found or int(found[1]) not in (range(1, 13) if found[3] else range(24)):
        raise InvalidError(
            f"{at!r:.80} is not a time of day.",
            'Write it like "02:00". Use --time-zone for the zone, and --cron for several times.',
        )
    hour = int(found[1])
    if found[3]:
        hour %= 12
    if found[3] == "pm":
        hour += 12
    return f"{int(found[2] or 0)} {hour} * * *"
