"""The findings about stores and pools that run out of space."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from curve_py.parsing.sizes import format_size
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import NEARLY_FULL_PERCENT, Draft, finding
from curve_py.rules.health.losses import giving_up
from curve_py.rules.health.remedies import (
    Action,
    Advice,
    RemedyStep,
    after_plan,
    do,
    if_decided,
    investigate,
    placed,
    run,
    step,
    wait,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import about, called, copysets_of, disk_growth, some, store_id
from curve_py.rules.space import free_bytes, refuses_writes

_EMPTY_PERCENT = 10


def space_findings(survey: Survey) -> Iterator[Draft]:
    grow = more_capacity(survey)
    for store in survey.stores_up:
        yield from _store(store, survey, grow)
    for pool in survey.status.pools:
        yield from _pool_space(pool, survey, grow)
    for pool, condition in survey.pool_conditions():
        if condition.rebuild_lack_bytes:
            found = finding(
                "rebuild_would_not_fit",
                pool.name,
                f"Pool '{pool.name}' could not rebuild all replicas of {pool.failure_domain} "
                f"{condition.rebuild_domain}: the others would lack about "
                f"{format_size(condition.rebuild_lack_bytes)}.",
                *_more_space(pool.name, grow),
            )
            yield short_of_space(found, [pool])


def short_of_space(found: Draft, pools: Sequence[pb.Pool]) -> Draft:
    names = [each.name for each in pools]
    return found.due_to("pool_full", *names).due_to("pool_nearly_full", *names)


def more_capacity(survey: Survey) -> RemedyStep:
    """Another chunkserver like one that stays empty would not help."""
    for store in survey.stores_up:
        is_empty = _percent(store) < _EMPTY_PERCENT and not is_full(store)
        if is_empty and store.life != pb.CHUNKSERVER_LIFE_DRAINING:
            if survey.status.recovery.running:
                return wait("for the moves that `curve task list` shows")
            return investigate(
                "add a disk that is larger than the full ones and suits the pool's class and "
                f"failure domains, because no replica moves to the nearly empty {called(store)}"
            )
    return step(Action.ADD_CHUNKSERVER)


def _more_space(subject: str, grow: RemedyStep) -> list[Advice]:
    what = "(volumes, snapshots or files; outside Kubernetes, files need fstrim)"
    delete = step(Action.DELETE_DATA, what, subject)
    return [do(grow), if_decided("some data is not needed", delete)]


def is_full(chunkserver: pb.Chunkserver) -> bool:
    return chunkserver.state == pb.CHUNKSERVER_STATE_UP and chunkserver.usage.full


def is_used_up(chunkserver: pb.Chunkserver) -> bool:
    """Includes a store whose writes wait for freed blocks, and that does not say it is full."""
    usage, is_up = chunkserver.usage, chunkserver.state == pb.CHUNKSERVER_STATE_UP
    return is_full(chunkserver) or (is_up and usage.capacity_bytes > 0 and not free_bytes(usage))


def _percent(chunkserver: pb.Chunkserver) -> int:
    usage = chunkserver.usage
    if not usage.capacity_bytes:
        return 0
    return min(100, 100 * (usage.used_bytes + usage.reserved_bytes) // usage.capacity_bytes)


def _store(chunkserver: pb.Chunkserver, survey: Survey, grow: RemedyStep) -> Iterator[Draft]:
    percent = _percent(chunkserver)
    plan = survey.pod_of(chunkserver.store_id).growth
    remedies = after_plan(plan, *_more_space(store_id(chunkserver), grow))
    pools = [each for each in survey.status.pools if chunkserver.store_id in each.store_ids]
    if is_full(chunkserver):
        yield short_of_space(about(chunkserver, "store_full", "is full", *remedies), pools)
    elif percent >= NEARLY_FULL_PERCENT:
        found = about(chunkserver, "store_nearly_full", f"is {percent} % full", *remedies)
        yield short_of_space(found, pools)
    if obstacle := chunkserver.growth_obstacle:
        again = "restart the Pod with `$kubectl delete pod $pod`"
        growth = placed(run("disk grow", host=chunkserver.server), again)
        remedy = do(investigate("remove that obstacle"), growth)
        restart = step(Action.RESTART, "it instead", store_id(chunkserver))
        by_files = if_decided("its host was set up by files", placed(restart, ""))
        remedies = after_plan(plan, remedy, by_files)
        yield about(chunkserver, "store_not_grown", f"has not grown: {obstacle}", *remedies)


def _pool_space(pool: pb.Pool, survey: Survey, grow: RemedyStep) -> Iterator[Draft]:
    stores = [each for each in survey.stores_of(pool) if each.state == pb.CHUNKSERVER_STATE_UP]
    full = {each.store_id for each in stores if is_full(each)}
    copysets = [each for each in survey.copysets if each.pool_id == pool.id]
    refusing = sum(refuses(each, full) for each in copysets)
    percent = 100 if full else max(map(_percent, stores), default=0)
    plan = max((survey.pod_of(each.store_id).growth for each in stores), default="")
    remedies = after_plan(plan, *_more_space(pool.name, grow))
    if pool.trash_count:
        purge = run("trash purge --all --yes --pool", pool.name)
        remedies.append(if_decided("the volumes in the trash are not needed", purge))
    blocked = next((each for each in survey.status.losses.blocked if each.pool_id == pool.id), None)
    if blocked:
        yield _blocked(pool, blocked, survey)
    elif refusing or (not copysets and 2 * len(full) > pool.replica_count):
        yield finding(
            "pool_full",
            pool.name,
            f"Pool '{pool.name}' is full: {refusing or 'some'} of its {pool.copyset_count} "
            "copysets refuse writes that need new space.",
            *remedies,
            if_decided(
                "a file system cannot delete files any more",
                investigate("give it space for that with `curve volume headroom NAME`"),
            ),
        )
    elif percent >= NEARLY_FULL_PERCENT:
        message = f"Pool '{pool.name}' is nearly full: its fullest store is at {percent} %."
        yield finding("pool_nearly_full", pool.name, message, *remedies)


def _blocked(pool: pb.Pool, blocked: pb.LossSummary.BlockedCopysets, survey: Survey) -> Draft:
    """The usual remedies do not work, because a deletion and a new replica need a commit too."""
    full = [each for each in survey.stores if each.store_id in blocked.full_store_ids]
    silent = [each for each in survey.stores if each.store_id in blocked.silent_store_ids]
    ends = [f"{some([called(each) for each in full]) or 'the full store'} gets space"]
    remedies = []
    if silent:
        names = some([called(each) for each in silent])
        ends.append(f"{names} returns")
        remedies.append(do(*(step(Action.START, names, store_id(each)) for each in silent)))
    ends.append(
        "they go on with their leaders alone"
        + (", which needs the removal of the absent chunkserver" if silent else "")
    )
    if full:
        growth = (replace(disk_growth(each), subject=store_id(each)) for each in full)
        remedies.append(if_decided("the full store's disk has room or was enlarged", *growth))
    if blocked.needs_order:
        note = "it loses no write and ends no attachment if `curve copyset recover` names no volume"
        recovery = run("copyset recover --accept-loss", note=note)
        remedies.append(if_decided("one replica is enough until the others are rebuilt", recovery))
    return finding(
        "pool_full",
        pool.name,
        f"{copysets_of(blocked.copyset_count, pool)} take no changes, because one replica is "
        "absent and another is full and behind. Writes fail, and deletions, attaches and rebuilds "
        f"wait until {', or '.join(ends)}.",
        *remedies,
        *(giving_up(each, survey) for each in silent),
    )


def refuses(copyset: pb.Copyset, full: set[bytes]) -> bool:
    members = [each.store_id for each in copyset.replicas]
    up = {each.store_id for each in copyset.replicas if each.state == pb.CHUNKSERVER_STATE_UP}
    return refuses_writes(members, copyset.leader_store_id, up, full)
