"""Turns a stale backup into the present state, given what the chunkservers report.

Invariants (docs/decisions/0027-restoring-metadata.md):

1. No id, epoch, serial or version is given out twice (numbers.py).
2. No client from before the restore can read or write afterwards (access.py).
3. No data is deleted, formatted or given to another volume because the backup does not know it
   (moved_volumes.py, new_volumes.py, changed_volumes.py, transfers.py).
4. The tables of the copysets agree with their Raft configurations (copysets.py).
5. Every change since the backup is recovered, or named in the report (domain/fates.py).
6. No key of a project gains a volume or a pool (projects.py).

It must not know the network or the clock. Any thread.
"""

from __future__ import annotations

from dataclasses import replace
from functools import reduce
from operator import or_

from curve_py.base.features import STORE_FORMATS
from curve_py.base.types import copyset_text
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.survey import Survey
from metaserver.features.restore.reconciling import access
from metaserver.features.restore.reconciling.changed_volumes import ChangedVolumes
from metaserver.features.restore.reconciling.copysets import CopysetReconciler
from metaserver.features.restore.reconciling.layer_tree import rebuild_lineage
from metaserver.features.restore.reconciling.layouts import Stated
from metaserver.features.restore.reconciling.losses import forced_copysets, mark_losses
from metaserver.features.restore.reconciling.moved_volumes import (
    MovedVolumes,
    count_moves,
    forget_targets,
)
from metaserver.features.restore.reconciling.new_volumes import NewVolumes
from metaserver.features.restore.reconciling.numbers import Numbers, counters_after
from metaserver.features.restore.reconciling.projects import (
    LaterOwners,
    review_pools,
    take_later_owners,
)
from metaserver.features.restore.reconciling.pruned_volumes import pruned_ids
from metaserver.features.restore.reconciling.sides import Sides
from metaserver.features.restore.reconciling.transfers import (
    delay_schedules,
    halt_mirrors,
    reconcile_transfers,
)
from metaserver.features.restore.records import Difference


def reconcile(
    state: MetaState,
    survey: Survey,
    numbers: Numbers,
    stated: Stated,
    backup_log_version: int,
    later: LaterOwners | None = None,
    lacks_copy: bool = False,
) -> list[Difference]:
    """Changes `state`, the backup, in place. Raises RefusedError, after which it is useless.

    The result is valid only if every fence in the survey is `numbers.fence`. With an earlier
    survey, it is a preview. `backup_log_version` is the backup's own, whereas `state` may have got
    a later one from the stores' copy. With `lacks_copy`, no such copy was readable.
    """
    if state.chunkservers and not state.chunkservers.keys() & survey.stores.keys():
        raise RefusedError(
            Reason.CONFLICT,
            "No chunkserver of the backup has reported to these metaservers.",
            "Check that the backup is of this cluster, that the chunkservers run and list these "
            "metaservers, that these have the present keyring, and that no old metaserver runs.",
        )
    _check_one_founding(survey)
    backup_version, forced = state.counters.version, forced_copysets(state, survey)
    state.counters = counters_after(state, survey, numbers)
    forget_targets(state)
    survey = Sides(state, survey)
    survey.pruned_ids = pruned_ids(state, survey)
    state.volume_ids = {i: replace(ids, left=0) for i, ids in state.volume_ids.items()}
    state.roster = None  # it lists the metaservers that were lost
    state.remembered.clear()
    state.remembered_order.clear()
    _agree(state, survey)
    copysets = CopysetReconciler(state, survey, numbers.at_ms, lacks_copy)
    differences = list(copysets.run())
    if later:
        differences += take_later_owners(state, survey, later, numbers.at_ms)
    moved = MovedVolumes(state, survey, copysets.unread, numbers.at_ms)
    changed = ChangedVolumes(state, survey, copysets.unread, backup_version)
    # Serials from before version 14 say nothing, and an older backup cannot tell which those are.
    telling_after = backup_version if backup_log_version >= LOG_0_7 else None
    differences += [
        *moved.run(),
        *NewVolumes(state, survey, stated, numbers.at_ms, moved.left, telling_after, later).run(),
        *changed.run(),
        *reconcile_transfers(state, survey, numbers),
        *halt_mirrors(state),
        *delay_schedules(state, numbers.at_ms),
        *access.review_publications(state),
        *access.restart_exports(state),
        *access.restart_shares(state, numbers),
        *access.hold_trash(state, numbers),
        *review_pools(state),
    ]
    count_moves(state, survey)
    rebuild_lineage(state, survey)
    access.end_attachments(state, survey, numbers, copysets.unread)
    differences += mark_losses(state, forced | changed.shortened, numbers.at_ms)
    return differences


def _check_one_founding(survey: Survey) -> None:
    """Metaservers that were bootstrapped again have formed the same copysets on other stores."""
    for copyset_id, leader in survey.leaders.items():
        for store_id, replica in survey.holders[copyset_id].items():
            if replica.voters and set(replica.voters).isdisjoint(survey.voters(copyset_id)):
                one, other = (survey.stores[i].chunkserver.data_address for i in (leader, store_id))
                raise RefusedError(
                    Reason.CONFLICT,
                    f"The chunkservers {one} and {other} lead different copysets with the id "
                    f"{copyset_text(copyset_id)}, so they belong to two clusters with one id.",
                    "Stop the chunkservers that do not belong to the backup's cluster.",
                )


def _agree(state: MetaState, survey: Survey) -> None:
    """A store enables a format only after it is required, and prunes only after all have it."""
    known = state.agreement
    required = reduce(or_, (store.features for store in survey.stores.values()), known.required)
    if required & ~STORE_FORMATS:
        raise RefusedError(
            Reason.CONFLICT,
            "The stores have a format that this metaserver does not know.",
            "Run the metaservers in the version of the chunkservers.",
        )
    has_pruned = any(contents.horizon.version for contents in survey.contents.values())
    used = STORE_FORMATS if has_pruned else 0
    state.agreement = replace(known, required=required | used, enabled=known.enabled | used)
