"""Marks the volumes that have lost data since the backup, as far as the copysets show it (R21).

The backup has the marks of earlier losses, and a copyset without a leader gets its marks when an
operator recovers it. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator, Set

from metaserver.domain.data_loss import mark_loss, may_hold_data
from metaserver.domain.reach import reached_copysets
from metaserver.domain.state import MetaState
from metaserver.domain.survey import Survey
from metaserver.features.replicas.records import FORCED_TERMS
from metaserver.features.restore.records import Difference


def forced_copysets(backup: MetaState, survey: Survey) -> set[int]:
    """The copysets that a forced reconfiguration may have cut short after the backup.

    Such an election raises the term by a leap. If one replica leads alone, the term is even the
    time in microseconds (replicas/forced_elections.py).
    """
    last_event = backup.events.last
    forced = set()
    for copyset_id in survey.leaders.keys() & backup.copysets.keys():
        term = survey.holders[copyset_id][survey.leaders[copyset_id]].term
        replicas = backup.copysets[copyset_id].replicas
        missing = sum(each not in survey.stores for each in replicas)
        removed = sum(backup.chunkservers[each].is_removed for each in replicas)
        has_lost_majority = 2 * missing > len(replicas) >= 2 * removed
        is_later = last_event is not None and (term - 2 * FORCED_TERMS) // 1000 > last_event.at_ms
        if term >= FORCED_TERMS and (has_lost_majority or is_later):
            forced.add(copyset_id)
    return forced


def mark_losses(state: MetaState, copyset_ids: Set[int], at_ms: int) -> Iterator[Difference]:
    """Snapshots are marked too, because each may have been taken after the loss."""
    for record in list(state.volumes.values()) if copyset_ids else ():
        reached = (each.copyset_id for each in reached_copysets(state, record))
        if may_hold_data(state, record) and not copyset_ids.isdisjoint(reached):
            mark_loss(state, record, at_ms)
            if record.is_plain:
                yield Difference(
                    "data_lost",
                    record.name,
                    f"Volume '{record.name}' may lack acknowledged writes, because some of its "
                    "copysets have gone on without their majority.",
                    "Check its data. See: curve health",
                )
