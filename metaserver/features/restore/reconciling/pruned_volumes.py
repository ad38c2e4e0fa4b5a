"""Finds the volumes and snapshots of a backup that are deleted, although no tombstone says so.

A copyset prunes a tombstone only after every copyset has applied the deletion, so such a volume has
left no trace (docs/decisions/0034-pruning-tombstones.md). Invariant: a volume counts as deleted
only if it has no fence, layer or data in the survey, and would have a record if it lived. Pure.
"""

from __future__ import annotations

from metaserver.domain.reach import home_copyset_id, reached_copysets
from metaserver.domain.state import MetaState
from metaserver.domain.survey import Survey
from metaserver.features.volumes.records import Volume


def pruned_ids(backup: MetaState, survey: Survey) -> set[int]:
    return {i for i, volume in backup.volumes.items() if _is_pruned(backup, survey, volume)}


def _is_pruned(backup: MetaState, survey: Survey, volume: Volume) -> bool:
    volume_id = volume.volume_id
    if survey.traces(volume_id):
        return False
    home = survey.contents.get(home_copyset_id(backup.pools[volume.pool_id], volume))
    if home is None or volume_id in home.enrolled:
        return False
    if volume.moves:  # no list has its data id, but it has a fence or a layer from the start
        return not (volume.is_branching or volume.is_pending)
    if volume_id <= home.horizon.listed_through_id:
        return True
    # A copyset without space takes no list. A volume that had a client would still have its fences.
    reached = (survey.contents.get(each.copyset_id) for each in reached_copysets(backup, volume))
    return volume.was_active and all(
        each and volume_id <= each.horizon.closed_through_id for each in reached
    )
