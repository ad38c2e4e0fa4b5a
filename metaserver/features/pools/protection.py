"""The checks before a pool gets its replica counts or failure domain. Pure, any thread."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from curve_py.base.chart import by_place
from curve_py.base.types import POOL_REPLICAS_MAX
from curve_py.base.version import release_of
from curve_py.errors import ConflictError, InvalidError, NoSpaceError
from curve_py.parsing.sizes import format_size
from curve_py.records.pools import majority_of
from curve_py.rules.health.findings import NEARLY_FULL_PERCENT
from curve_py.rules.pool_settings import ACCEPT_RISK
from metaserver.domain import tie_breakers
from metaserver.domain.placement import ImpossiblePlacementError, choose_domain, domain_of
from metaserver.domain.state import MetaState
from metaserver.features.members.records import Member
from metaserver.features.pools.records import FailureDomain, Pool
from metaserver.service.health import Heard

_TIES_VERSION = "0.7.0"


def check_replica_count(count: int) -> None:
    if not 1 <= count <= POOL_REPLICAS_MAX:
        raise InvalidError(f"The number of replicas is 1 to {POOL_REPLICAS_MAX}.")


def implied_domain(state: MetaState, name: str, replica_count: int) -> FailureDomain | None:
    """A pool with one replica was created with the widest domain, because any fitted. When it gets
    more replicas, it takes the widest domain that fits them, as a new pool does.
    """
    for pool in state.pools.values():
        if (pool.name, pool.replica_count, pool.failure_domain) == (name, 1, FailureDomain.ZONE):
            try:
                return choose_domain(state.disks_for(pool), replica_count, None)
            except ImpossiblePlacementError:
                return FailureDomain.CHUNKSERVER  # so that the refusal names the least that helps
    return None


def stored_min_replicas(given: int, replica_count: int) -> int:
    """A majority is the default, which the log writes as 0. Raises InvalidError."""
    majority = majority_of(replica_count)
    if given in (0, majority):
        return 0
    if (given, replica_count) != (1, 2):
        raise InvalidError(
            f"With a replica count of {replica_count}, the minimum cannot be {given}. Only a pool "
            "of two replicas can go on with fewer than a majority, and none waits for more.",
            f"Give --replicas 2 --min-replicas 1, or --min-replicas {majority}.",
        )
    return given


def check_tie_breakers(name: str, metaservers: Sequence[Member]) -> None:
    """Raises ConflictError unless the metaservers outlast the host of a replica (R28)."""
    if lack := tie_breakers.shortfall(metaservers):
        raise ConflictError(
            f"Pool '{name}' needs {tie_breakers.NEED} to go on with one replica, and the cluster "
            f"has {lack}.",
            by_place(
                "Run `curve join --metaserver` on another host, which needs no disk.",
                "Raise the chart's value metaserver.replicas to 3.",
            ),
        )


def check_stores_break_ties(state: MetaState, heard: Heard) -> None:
    """Raises ConflictError for a chunkserver whose last heartbeat was of an older release."""
    for store_id, heartbeat in heard.heartbeats.items():
        store, version = state.chunkservers.get(store_id), heartbeat.version
        is_older = version and release_of(version) < release_of(_TIES_VERSION)
        if store and is_older and not store.is_removed:
            raise ConflictError(
                f"The chunkserver {store.data_address} has version {version:.20}, and a replica "
                f"can go on alone only with {_TIES_VERSION} or later.",
                "Upgrade all chunkservers first (docs/guides/upgrading.md).",
            )


def check_enough_replicas(name: str, count: int, *, breaks_ties: bool) -> None:
    """Raises ConflictError for a count that the operator must confirm."""
    if breaks_ties:
        raise ConflictError(
            f"While one of the two replicas of pool '{name}' is away, also during an upgrade, new "
            "writes are on one disk and are lost with it. A failover needs the metaservers, and a "
            "slow replica slows writes.",
            ACCEPT_RISK,
        )
    if count < 3:
        effect = (
            "With one replica, the failure of any of its disks loses data"
            if count == 1
            else "With two replicas and without --min-replicas 1, the failure of either one stops "
            "I/O"
        )
        raise ConflictError(f"{effect} in pool '{name}'.", ACCEPT_RISK)


def check_no_risk(before: Pool, after: Pool) -> None:
    """Raises ConflictError for a change that the operator must confirm."""
    begins_breaking = after.breaks_ties and not before.breaks_ties
    if begins_breaking or after.replica_count != before.replica_count:
        check_enough_replicas(after.name, after.replica_count, breaks_ties=after.breaks_ties)
    if before.replica_count > 1 and before.failure_domain.is_wider_than(after.failure_domain):
        raise ConflictError(
            f"Pool '{after.name}' would no longer be sure to survive the loss of a "
            f"{before.failure_domain}.",
            ACCEPT_RISK,
        )


def check_space(state: MetaState, heard: Heard, pool: Pool) -> None:
    """Raises NoSpaceError unless its data fits as often as it is to have replicas. A failure domain
    takes at most one replica of each copyset, however large its disks are.
    """
    own: Counter[bytes] = Counter()
    data_bytes = 0
    for copyset in state.copysets_of(pool):
        reports = {s: heard.report_of(s, copyset.copyset_id) for s in copyset.replicas}
        sizes = {store_id: report.used_bytes for store_id, report in reports.items() if report}
        own.update(sizes)
        data_bytes += max(sizes.values(), default=0)
    spaces: Counter[tuple[str, ...]] = Counter()
    for disk in state.disks_for(pool):
        heartbeat = heard.heartbeats.get(disk.store_id)
        used_bytes = heartbeat.report.usage.used_bytes if heartbeat else 0
        free_bytes = max(0, disk.capacity_bytes * NEARLY_FULL_PERCENT // 100 - used_bytes)
        spaces[domain_of(disk, pool.failure_domain)] += own[disk.store_id] + free_bytes
    lack = pool.replica_count * data_bytes - sum(min(each, data_bytes) for each in spaces.values())
    if lack > 0:
        raise NoSpaceError(
            f"Pool '{pool.name}' has {format_size(data_bytes)} of data. For {pool.replica_count} "
            f"replicas in different {pool.failure_domain}s, its disks lack {format_size(lack)} "
            f"below {NEARLY_FULL_PERCENT} % of their capacity.",
            "Add chunkservers, or delete volumes.",
        )
