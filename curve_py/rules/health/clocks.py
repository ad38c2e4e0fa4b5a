"""The findings about clocks that differ, and the servers that they shut out.

All offsets are measured against the leading metaserver. If most machines differ from it in the same
direction, the finding names the leader's clock, and not theirs.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from statistics import median_low
from typing import NamedTuple

from curve_py.base.types import CLOCK_WINDOW_MS, uuid_text
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import Advice, do, investigate, otherwise, wait
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import some, store_id


class Clocks(NamedTuple):
    findings: list[Draft]
    shut_out: dict[str, str]  # for each server that is refused, the machine with the wrong clock


class _Skew(NamedTuple):
    machine: str
    called: str
    subject: str  # of other findings about this service
    ahead_ms: int


def judge_clocks(survey: Survey) -> Clocks:
    leader = survey.status.leader
    skews = list(_skews(survey))
    outvoting = _outvoting(survey, skews)
    by_machine: defaultdict[str, list[_Skew]] = defaultdict(list)
    for each in skews:
        if each not in outvoting:
            by_machine[each.machine].append(each)
    found: list[Draft] = []
    wrong: dict[str, str] = {}
    for machine, group in by_machine.items():
        owner = f"{machine} ({some([each.called for each in group])})"
        other = f"that of the leading metaserver {leader.grpc_address} on {leader.hostname}"
        found.append(_skewed(machine, owner, median_low(each.ahead_ms for each in group), other))
        wrong |= {each.subject: machine for each in group if _is_refused(each.ahead_ms)}
    if outvoting:
        owner = f"{leader.hostname} (the leading metaserver {leader.grpc_address})"
        other = f"those of {some(sorted({each.machine for each in outvoting}))}"
        ahead_ms = -median_low(each.ahead_ms for each in outvoting)
        found.append(_skewed(leader.hostname, owner, ahead_ms, other))
        if refused := [each.subject for each in outvoting if _is_refused(each.ahead_ms)]:
            wrong |= dict.fromkeys([leader.grpc_address, *refused], leader.hostname)
    if survey.status.clock_doubt:
        found.append(_unconfirmed(leader.grpc_address, survey.status.clock_doubt))
    return Clocks(found, wrong)


def _unconfirmed(leader: str, doubt: str) -> Draft:
    return finding(
        "clock_unconfirmed",
        leader,
        f"Volumes in the trash have expired by the clock of the leading metaserver {leader}, but "
        f"are not purged. {doubt}",
        do(investigate("check the clock of its machine, and correct it", leader)),
        otherwise(wait("until the time is confirmed, or purge them with `curve trash purge`")),
    )


def _skews(survey: Survey) -> Iterator[_Skew]:
    metaservers = {uuid_text(m.node_id): m.grpc_address for m in survey.status.leader.members}
    stores = {store_id(each): each for each in survey.stores}
    for each in survey.status.clock_skews:
        if each.service == "chunkserver" and (store := stores.get(each.name)):
            yield _Skew(store.server, f"chunkserver {store.data_address}", each.name, each.ahead_ms)
        elif each.service == "metaserver" and (address := metaservers.get(each.name)):
            yield _Skew(each.hostname, f"metaserver {address}", address, each.ahead_ms)
        else:
            yield _Skew(each.hostname, f"{each.service} {each.name}", "", each.ahead_ms)


def _outvoting(survey: Survey, skews: list[_Skew]) -> set[_Skew]:
    """Those that differ in one direction, if most machines with chunkservers are among them."""
    voters = {each.server for each in survey.stores}
    for is_ahead in (True, False):
        alike = {each for each in skews if (each.ahead_ms > 0) == is_ahead}
        count = len(voters & {each.machine for each in alike})
        if count > 1 and 2 * count > len(voters):
            return alike
    return set()


def _is_refused(ahead_ms: int) -> bool:
    return abs(ahead_ms) > CLOCK_WINDOW_MS


def _skewed(machine: str, owner: str, ahead_ms: int, other: str) -> Draft:
    offset = f"{round(abs(ahead_ms) / 1000):,} s {'ahead of' if ahead_ms > 0 else 'behind'}"
    window = f"{CLOCK_WINDOW_MS // 1000} s"
    effect = f"That is more than {window}, so" if _is_refused(ahead_ms) else f"Beyond {window},"
    return finding(
        "clock_skew",
        machine,
        f"The clock of {owner} is {offset} {other}. {effect} their services refuse each other's "
        "calls and count as down.",
        *clock_remedies(machine),
    )


def clock_remedies(machine: str) -> tuple[Advice, Advice]:
    first = investigate(f"set the clock of {machine}, and keep it synchronized with NTP")
    return do(first), otherwise(investigate("set the other clock"))
