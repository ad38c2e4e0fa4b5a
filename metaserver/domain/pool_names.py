"""Keeps a new pool from inheriting the records of a deleted pool that had its name.

Keys, projects, repositories, policies and mirrors name their pool, and outlive it. A pool cannot be
renamed, so a name changes its meaning only when a pool is created. Invariant: at that moment, no
record refers to the name. Those that did refer to "NAME (deleted)" from then on, which is no valid
name. A project's list keeps that entry, because an empty list would mean all pools.
Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from curve_py.base.types import DELETED_MARK
from metaserver.domain import mirrors, policies
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.records import Mirror
from metaserver.features.policies.records import Policy
from metaserver.features.repositories.records import NamedRepository


class _Users(NamedTuple):
    """The records, other than keys and projects, that refer to a pool's name."""

    repositories: list[NamedRepository]
    policies: list[Policy]
    mirrors: list[Mirror]


def free_name(state: MetaState, name: str) -> None:
    """Makes all records refer to "NAME (deleted)". The command that creates a pool calls it."""
    if state.log_version < LOG_0_7:
        return  # The leader has called `check_name_is_free`.
    former = name + DELETED_MARK

    def renamed(pool: str) -> str:
        return former if pool == name else pool

    for key in [each for each in state.keys.values() if each.pool == name]:
        state.keys[key.name] = replace(key, pool=former)
    for project in [each for each in state.projects.values() if name in each.settings.pools]:
        state.projects[project.name] = project.with_pools(map(renamed, project.settings.pools))
    users = _users(state, name)
    for repository in users.repositories:
        state.repositories[repository.name] = replace(repository, pool=former)
    # These two take versions of the state, so their order must be the same everywhere (R16).
    for policy in sorted(users.policies, key=lambda each: each.name):
        pools = tuple(sorted(set(map(renamed, policy.selector.pools))))
        selector, key_pool = replace(policy.selector, pools=pools), renamed(policy.key_pool)
        policies.revise(state, replace(policy, selector=selector, key_pool=key_pool))
    for mirror in sorted(users.mirrors, key=lambda each: each.name):
        mirrors.store(state, replace(mirror, pool_name=former))


def check_name_is_free(state: MetaState, name: str) -> None:
    """For a leader whose cluster may still have metaservers that lack `free_name`.

    Keys do not count, because the leader revokes them. Raises RefusedError.
    """
    if state.log_version >= LOG_0_7:
        return
    users = _users(state, name)
    described = [
        *(f"Repository '{each.name}'" for each in users.repositories),
        *(f"Policy '{each.name}'" for each in users.policies),
        *(f"Mirror '{each.name}'" for each in users.mirrors),
    ]
    if described:
        raise RefusedError(
            Reason.CONFLICT,
            f"{described[0]} belongs to a deleted pool '{name}', and would pass to the new one.",
            "Delete it, choose another name, or complete the upgrade with `curve feature enable`.",
        )


def _users(state: MetaState, name: str) -> _Users:
    return _Users(
        [each for each in state.repositories.values() if each.pool == name],
        [each for each in state.policies.values() if name in (each.key_pool, *each.selector.pools)],
        [each for each in state.mirrors.values() if each.pool_name == name],
    )
