"""Keeps a new pool from inheriting the records of a deleted pool that had its name.

Keys, repositories, policies and mirrors name their pool, and outlive it. A pool cannot be renamed,
so a name changes its meaning only when a pool is created. Invariant: at that moment, no record
refers to the name. Those that did refer to "NAME (deleted)" from then on, which is no valid name.
Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from curve_py.base.types import DELETED_MARK
from metaserver.domain import mirrors, policies
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState


def free_name(state: MetaState, name: str) -> None:
    """For the command that creates a pool of this name."""
    if state.log_version < LOG_0_7:
        return  # The leader has called `check_name_is_free`.
    former = name + DELETED_MARK

    def renamed(pool: str) -> str:
        return former if pool == name else pool

    for key in [each for each in state.keys.values() if each.pool == name]:
        state.keys[key.name] = replace(key, pool=former)
    for repository in [each for each in state.repositories.values() if each.pool == name]:
        state.repositories[repository.name] = replace(repository, pool=former)
    # These two take versions of the state, so their order must be the same everywhere (R16).
    for _, policy in sorted(state.policies.items()):
        if name in (policy.key_pool, *policy.selector.pools):
            pools = tuple(sorted(set(map(renamed, policy.selector.pools))))
            selector, key_pool = replace(policy.selector, pools=pools), renamed(policy.key_pool)
            policies.revise(state, replace(policy, selector=selector, key_pool=key_pool))
    for _, mirror in sorted(state.mirrors.items()):
        if mirror.pool_name == name:
            mirrors.store(state, replace(mirror, pool_name=former))


def check_name_is_free(state: MetaState, name: str) -> None:
    """For a leader whose cluster may still have metaservers that lack `free_name`.

    Keys do not count, because the leader revokes them. Raises RefusedError.
    """
    if state.log_version < LOG_0_7 and (user := next(_users(state, name), None)):
        raise RefusedError(
            Reason.CONFLICT,
            f"{user} belongs to a deleted pool '{name}', and would pass to the new one.",
            "Delete it, choose another name, or complete the upgrade with `curve feature enable`.",
        )


def _users(state: MetaState, name: str) -> Iterator[str]:
    for repository in state.repositories.values():
        if repository.pool == name:
            yield f"Repository '{repository.name}'"
    for policy in state.policies.values():
        if name in (policy.key_pool, *policy.selector.pools):
            yield f"Policy '{policy.name}'"
    for mirror in state.mirrors.values():
        if mirror.pool_name == name:
            yield f"Mirror '{mirror.name}'"
