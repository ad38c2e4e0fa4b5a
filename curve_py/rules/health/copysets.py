"""The findings about copysets that lack replicas, and about their recovery."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.base.types import copyset_text
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.health_pb2 import RecoveryNeed
from curve_py.rules.health.findings import ABSENT, Draft, finding
from curve_py.rules.health.remedies import (
    Action,
    Advice,
    do,
    if_decided,
    investigate,
    otherwise,
    run,
    step,
    wait,
)
from curve_py.rules.health.space import more_capacity, short_of_space
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import copysets_of, some, store_id
from curve_py.rules.space import domain_at

_STALLED_SECONDS = 300


def copyset_findings(survey: Survey) -> Iterator[Draft]:
    for pool, condition in survey.pool_conditions():
        stores = [store_id(each) for each in survey.stores_of(pool)]
        for each in _of_pool(pool, condition):
            yield each.due_to("copysets_lost", pool.name).due_to(ABSENT, *stores)
    yield from _recovery(survey)


def _of_pool(pool: pb.Pool, condition: pb.PoolCondition) -> Iterator[Draft]:
    if count := condition.copysets_cut_off:
        yield finding(
            "copysets_cut_off",
            pool.name,
            f"{copysets_of(count, pool)} have their leader or their majority on chunkservers "
            "that run, but do not reach the leading metaserver. Attaches that need them wait. "
            "Clients that reach their leaders go on with I/O.",
            do(wait("until the other findings about their chunkservers are resolved")),
        )
    if count := condition.copysets_at_risk:
        stopped = "have stopped or " if condition.copysets_without_leader else ""
        yield finding(
            "copysets_at_risk",
            pool.name,
            f"{copysets_of(count, pool)} are at risk: they {stopped}cannot bear another failure.",
            do(wait("for the missing replicas before you stop another chunkserver")),
        )
    if count := condition.copysets_degraded:
        # Only a leader can rebuild a replica. In a pool of one or two, any failure leaves none.
        can_rebuild = count > condition.copysets_without_leader + condition.copysets_cut_off
        back = "back or rebuilt, which `curve task list` shows" if can_rebuild else "back"
        message = f"{copysets_of(count, pool)} are degraded."
        remedy = do(wait(f"until their replicas are {back}"))
        yield finding("copysets_degraded", pool.name, message, remedy)


def _obstacle(note: str, need: RecoveryNeed, survey: Survey) -> Draft:
    remedies = _unblocking(need, survey)
    found = finding("recovery_stalled", "", note[:1].upper() + note[1:], *remedies)
    pools = [each for each in survey.status.pools if need.pool in ("", each.name)]
    if need.kind == "space":
        return short_of_space(found, pools)
    stores = (each for pool in pools for each in survey.stores_of(pool))
    away = (each for each in stores if each.state != pb.CHUNKSERVER_STATE_UP)
    found = found.due_to(ABSENT, *map(store_id, away))
    return found.due_to("failure_domain_shared", need.pool) if need.kind == "domain" else found


def _unblocking(need: RecoveryNeed, survey: Survey) -> list[Advice]:
    if not need.kind:
        return [
            do(wait("until the other findings are resolved")),
            otherwise(investigate("remove that obstacle; see `curve task list`")),
        ]
    add = step(Action.ADD_CHUNKSERVER, need.where or "that can take the replicas", need.pool)
    if need.kind == "space":
        add = more_capacity(survey)
    last = _accepting_less(need.pool, survey)
    if len(survey.stores_up) == len(survey.stores):
        return [do(add), *last]
    back = do(wait("until the chunkservers that other findings name are back"))
    return [back, otherwise(add), *last]


def _accepting_less(name: str, survey: Survey) -> list[Advice]:
    """The widest narrower failure domain with which the pool can be rebuilt, if there is one."""
    for pool in (each for each in survey.status.pools if each.name == name):
        level = pool.failure_domain
        stores = [
            each
            for each in survey.stores_up
            if each.life == pb.CHUNKSERVER_LIFE_IN_SERVICE
            and pool.settings.disk_class in ("", each.disk_class)
        ]
        narrower_levels = ["chunkserver"] if level == "server" else ["server", "chunkserver"]
        for narrower in narrower_levels:
            if len({domain_at(each, narrower) for each in stores}) >= pool.replica_count:
                update = run("pool update", name, "--failure-domain", narrower, "--accept-risk")
                return [if_decided(f"you accept that losing one {level} may lose writes", update)]
    return []


def _recovery(survey: Survey) -> Iterator[Draft]:
    recovery = survey.status.recovery
    for note, need in zip(recovery.notes, recovery.needs, strict=True):
        yield _obstacle(note, need, survey)
    started_before_ms = survey.now_ms - 1000 * _STALLED_SECONDS
    # A demoted replica waits for its store, and `one_copy` reports that.
    moves = (task for task in survey.idle_tasks if task.reason != pb.MOVE_REASON_RETURN)
    stalled = [task for task in moves if task.started_at_ms < started_before_ms]
    if stalled:
        names = some([copyset_text(task.copyset_id) for task in stalled])
        yield finding(
            "recovery_stalled",
            "",
            f"The moves of these copysets began more than {_STALLED_SECONDS // 60} minutes ago, "
            f"and copy nothing: {names}.",
            do(investigate("see in `curve task list` what each move waits for")),
        )
