"""Tells the health rules what metaserver/service/losses.py makes of the cluster."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Set

from curve_py.proto import meta_pb2 as pb
from curve_py.proto.common_pb2 import MEMBER_ROLE_VOTER
from metaserver.domain.health_view import StoreState
from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.features.pools.records import Copyset
from metaserver.service.health import Health
from metaserver.service.losses import Evidence, Standing, Verdict

_BLOCKED_MS = 3000  # a leader ends most blocks within about a second


async def summarize_losses(state: MetaState, health: Health) -> pb.LossSummary:
    consented = {each.copyset_id for each in state.write_offs.values() if not each.lossless}
    evidence = Evidence.frozen(Tables.of(state), health)
    return await asyncio.to_thread(_summary, evidence, consented)


def _summary(evidence: Evidence, consented: Set[int]) -> pb.LossSummary:
    """The leader itself recovers the copysets that lose nothing."""
    tables, summary = evidence.tables, pb.LossSummary()
    explained = set(evidence.contradicted).union(*evidence.reverted.values())
    counts: Counter[int] = Counter()
    culprits: dict[int, set[bytes]] = {}
    unknown: set[bytes] = set()
    for copyset in evidence.stuck():
        copyset_id = copyset.copyset_id
        if not evidence.may_be_whole(copyset):
            unknown |= evidence.members(copyset, Standing.UNKNOWN)
        is_under_way = copyset_id in consented or evidence.can_go_on(copyset)
        # The finding about a silent store comes first, because the recovery needs its answer.
        is_explained = copyset_id in explained or evidence.members(copyset, Standing.UNKNOWN)
        is_only_blocked = evidence.starved_leader(copyset) and evidence.can_go_on(copyset)
        if not (is_under_way or is_explained or is_only_blocked):
            counts[copyset_id >> 32] += 1
            lacking = evidence.members(copyset, Standing.GONE, Standing.DAMAGED, Standing.FILLING)
            culprits.setdefault(copyset_id >> 32, set()).update(lacking)
    for pool_id, count in counts.items():
        summary.lost.add(pool_id=pool_id, copyset_count=count, store_ids=sorted(culprits[pool_id]))
    awaited = (each for each in unknown if evidence.heard.state_of(each) is not StoreState.UP)
    summary.awaited_store_ids.extend(sorted(awaited))
    irreplaceable = set[bytes]().union(*evidence.contradicted.values())
    absent = evidence.reverted.keys() | {
        store_id
        for store_id, store in tables.chunkservers.items()
        if not store.is_removed and evidence.heard.state_of(store_id) is not StoreState.UP
    }
    blocked: dict[int, pb.LossSummary.BlockedCopysets] = {}
    for copyset in tables.copysets.values():
        _note_block(evidence, copyset, blocked)
        if not absent:
            continue
        for store_id in (absent & evidence.members(copyset)) - irreplaceable:
            if evidence.verdict(copyset, {store_id}) is Verdict.CONSENT:
                irreplaceable.add(store_id)
    summary.irreplaceable_store_ids.extend(sorted(irreplaceable))
    summary.blocked.extend(blocked.values())
    return summary


def _note_block(
    evidence: Evidence, copyset: Copyset, by_pool: dict[int, pb.LossSummary.BlockedCopysets]
) -> None:
    report = evidence.blocked_report(copyset, _BLOCKED_MS)
    if report is None or not (absent := evidence.members(copyset, Standing.GONE, Standing.UNKNOWN)):
        return
    pool_id, silent = copyset.copyset_id >> 32, evidence.members(copyset, Standing.UNKNOWN)
    noted = by_pool.setdefault(pool_id, pb.LossSummary.BlockedCopysets(pool_id=pool_id))
    behind = {
        each.store_id
        for each in report.peers
        if each.role == MEMBER_ROLE_VOTER and (each.syncing or each.lag_entries)
    }
    noted.copyset_count += 1
    noted.full_store_ids[:] = sorted({*noted.full_store_ids, *(behind - absent)})
    noted.silent_store_ids[:] = sorted({*noted.silent_store_ids, *silent})
    if not silent:
        noted.needs_order = True
