"""The findings about pools that do not match their settings yet, or approach their limits."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.base.command_text import command_text
from curve_py.parsing.sizes import format_size
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import NEARLY_FULL_PERCENT, Draft, finding
from curve_py.rules.health.placement import disk_shared, placement_cause, placement_remedy
from curve_py.rules.health.remedies import (
    Action,
    do,
    if_decided,
    investigate,
    otherwise,
    placed,
    run,
    step,
    wait,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import counted


def pool_findings(survey: Survey) -> Iterator[Draft]:
    for pool in survey.status.pools:
        yield from _pool_layout(pool)
        yield from _pool_settings(pool)
    yield from map(disk_shared, survey.status.shared_disks)
    if not (survey.status.pools or survey.status.foreign_chunkservers):
        remedy = if_decided("all chunkservers have started", run("pool create"))
        if len(survey.stores) < 3:
            add = step(Action.ADD_CHUNKSERVER, "until there are three")
            remedy = do(add, run("pool create"))
        yield finding("no_pool", "", "The cluster has no pool.", remedy)


def _pool_layout(pool: pb.Pool) -> Iterator[Draft]:
    if pool.state == pb.POOL_STATE_FORMING or pool.copysets_forming:
        yield finding(
            "pool_forming",
            pool.name,
            f"Pool '{pool.name}' is growing: {pool.copysets_forming} copysets are not formed yet."
            if pool.copysets_forming
            else f"Pool '{pool.name}' is not formed yet.",
            do(wait("with all its chunkservers up")),
            otherwise(investigate("check that the metaservers reach their admin addresses")),
        )
    # A pool that was created on one machine was promised no more than different chunkservers.
    if pool.failure_domain in ("server", "zone") and (cause := placement_cause(pool)):
        message = f"In pool '{pool.name}', {cause}"
        yield finding("failure_domain_shared", pool.name, message, placement_remedy(pool))


def _pool_settings(pool: pb.Pool) -> Iterator[Draft]:
    if 0 < pool.replicas_fewest < pool.replica_count:
        yield finding(
            "replicas_missing",
            pool.name,
            f"Pool '{pool.name}' is to have {pool.replica_count} replicas, and some copysets still "
            f"have {pool.replicas_fewest}.",
            do(wait("for the new replicas, which `curve task list` shows")),
        )
    taken, left = pool.provisioned_bytes, pool.provisionable_bytes
    if pool.HasField("provisionable_bytes") and 100 * taken >= NEARLY_FULL_PERCENT * (taken + left):
        yield finding(
            "pool_near_limit",
            pool.name,
            f"Pool '{pool.name}' has {format_size(taken)} of volumes, and its limits admit "
            f"{format_size(left) if left else 'no'} more.",
            do(
                placed(
                    investigate("raise the limit with `curve pool update`"),
                    command_text(
                        "raise the limit in the chart's values (pool.quota, pool.overcommit or "
                        "pools), or with `curve pool update {}` if they do not set it",
                        pool.name,
                    ),
                )
            ),
            if_decided("some volumes are not needed", investigate("delete them")),
        )
    if pool.replicas_misplaced:
        yield finding(
            "replicas_misplaced",
            pool.name,
            f"Pool '{pool.name}' has {counted(pool.replicas_misplaced, 'replica')} on disks whose "
            f"class is not {pool.settings.disk_class}.",
            do(wait("for their moves, which `curve task list` shows")),
            otherwise(step(Action.ADD_CHUNKSERVER, "of that class", pool.name)),
        )
