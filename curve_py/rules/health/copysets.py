"""The findings about copysets that lack replicas, and about their recovery."""

from __future__ import annotations

import re
from collections.abc import Iterator

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Finding, finding
from curve_py.rules.health.remedies import (
    Action,
    Remedy,
    do,
    if_decided,
    investigate,
    otherwise,
    run,
    step,
    wait,
)
from curve_py.rules.health.space import more_capacity
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import copysets_of, some
from curve_py.rules.space import domain_at
from curve_py.types import copyset_text

_STALLED_SECONDS = 300
# The scheduler's notes are sentences in every version. These endings say that a target is missing.
_NEEDS_TARGET = re.compile(r"(add (one|a disk|chunkservers|or start one)|could take one)\.$")
_NEEDS_DOMAIN = re.compile(r"pool '(.+)' needs a chunkserver (.*in a (zone|server) other than .+):")
_NEEDS_SPACE = re.compile("no other has room|would stay below")


def copyset_findings(survey: Survey) -> Iterator[Finding]:
    for pool, condition in survey.pool_conditions():
        if count := condition.copysets_cut_off:
            yield finding(
                "copysets_cut_off",
                pool.name,
                f"{copysets_of(count, pool)} have their leader or their majority on chunkservers "
                "that run, but do not reach the leading metaserver. Attaches that need them wait. "
                "Clients that reach their leaders go on with I/O.",
                do(wait("until the other findings about their chunkservers are resolved")),
            )
        # Only a leader can rebuild a replica. In a pool of one or two, any failure leaves none.
        unled_count = condition.copysets_without_leader + condition.copysets_cut_off
        can_rebuild = condition.copysets_degraded > unled_count
        back = "back or rebuilt, which `curve task list` shows" if can_rebuild else "back"
        if count := condition.copysets_at_risk:
            stopped = "have stopped or " if condition.copysets_without_leader else ""
            yield finding(
                "copysets_at_risk",
                pool.name,
                f"{copysets_of(count, pool)} are at risk: they {stopped}cannot bear another "
                "failure.",
                do(wait("for the missing replicas before you stop another chunkserver")),
            )
        if count := condition.copysets_degraded:
            yield finding(
                "copysets_degraded",
                pool.name,
                f"{copysets_of(count, pool)} are degraded.",
                do(wait(f"until their replicas are {back}")),
            )
    yield from _recovery(survey)


def _unblocking(note: str, survey: Survey) -> list[Remedy]:
    if not _NEEDS_TARGET.search(note):
        return [
            do(wait("until the other findings are resolved")),
            otherwise(investigate("remove that obstacle; see `curve task list`")),
        ]
    add = step(Action.ADD_CHUNKSERVER, "that can take the replicas")
    if _NEEDS_SPACE.search(note):
        add = more_capacity(survey)
    last = []
    if found := _NEEDS_DOMAIN.search(note):
        name, where, level = found.groups()
        add = step(Action.ADD_CHUNKSERVER, where, name)
        last = _accepting_less(name, level, survey)
    if len(survey.stores_up) == len(survey.stores):
        return [do(add), *last]
    back = do(wait("until the chunkservers that other findings name are back"))
    return [back, otherwise(add), *last]


def _accepting_less(name: str, level: str, survey: Survey) -> list[Remedy]:
    """The widest narrower failure domain with which the pool can be rebuilt, if there is one."""
    for pool in (each for each in survey.status.pools if each.name == name):
        stores = [
            each
            for each in survey.stores_up
            if each.life == pb.CHUNKSERVER_LIFE_IN_SERVICE
            and pool.settings.disk_class in ("", each.disk_class)
        ]
        for narrower in ("server", "chunkserver")[level == "server" :]:
            if len({domain_at(each, narrower) for each in stores}) >= pool.replica_count:
                update = run("pool update", name, "--failure-domain", narrower, "--accept-risk")
                return [if_decided(f"you accept that losing one {level} may lose writes", update)]
    return []


def _recovery(survey: Survey) -> Iterator[Finding]:
    for note in survey.status.recovery.notes:
        yield finding(
            "recovery_stalled",
            "",
            note[:1].upper() + note[1:],
            *_unblocking(note, survey),
        )
    started_before_ms = survey.now_ms - 1000 * _STALLED_SECONDS
    stalled = [task for task in survey.idle_tasks if task.started_at_ms < started_before_ms]
    if stalled:
        names = some([copyset_text(task.copyset_id) for task in stalled])
        yield finding(
            "recovery_stalled",
            "",
            f"The moves of these copysets began more than {_STALLED_SECONDS // 60} minutes ago, "
            f"and copy nothing: {names}.",
            do(investigate("see in `curve task list` what each move waits for")),
        )
