"""What happens when a rename gives a volume to another owner: a project, or the cluster.

Invariant: nothing that the earlier owner has set up sends the volume's data afterwards. A user's
command is refused if it would end the volume's own backups or its mirroring unasked. Commands rely
on this module, so it is a part of the log's format (R16). Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from curve_py.base.command_text import command_text
from curve_py.base.types import POLICY_MARK
from metaserver.domain import mirrors, transfers
from metaserver.domain.projects import changes_owner, check_may_use, may_serve
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.records import Snapshot
from metaserver.features.transfers.records import TransferKind, TransferState
from metaserver.features.volumes.records import Volume, facts_of


def check_transfer(state: MetaState, volume: Volume, new_name: str) -> None:
    """Raises RefusedError if the name has another owner, who cannot get the volume as it is."""
    if not changes_owner(state, volume.name, new_name):
        return
    snapshots = [state.volumes[i] for i in state.snapshots.find(By.VOLUME_ID, volume.volume_id)]
    for record in (volume, *snapshots):
        check_may_use(state, new_name, state.pools[record.pool_id])
    for cause, remedy in _ties(state, volume, snapshots):
        if volume.trashed:
            remedy = f"Restore it for its present owner, and rename it after this step. {remedy}"
        message = f"The name '{new_name}' has another owner than '{volume.name}', {cause}."
        raise RefusedError(Reason.CONFLICT, message, remedy)


def _ties(state: MetaState, volume: Volume, snapshots: list[Volume]) -> Iterator[tuple[str, str]]:
    if volume.mirror:
        name = volume.mirror.name
        leave = command_text("curve mirror disable {} --volume {}", name, volume.name)
        yield f"which is in mirror '{name}'", f"Take it out in the primary cluster: {leave}"
    for mirror in filter(None, (mirrors.mirror_of(state, each) for each in snapshots)):
        sync = command_text("curve mirror sync {}", mirror.name)
        yield f"of which mirror '{mirror.name}' still has a snapshot", f"Send a round: {sync}"
    for schedule in volume.schedules:
        if schedule.backup and not schedule.policy:
            remove = command_text("curve snapshot unschedule {} {}", volume.name, schedule.name)
            yield f"whose schedule '{schedule.name}' sends backups", f"Remove it: {remove}"


def hand_over(state: MetaState, volume: Volume, new_name: str) -> Volume:
    """The volume without what its earlier owner has set up. The caller stores it.

    It never refuses, because a standby follows the renames of another cluster.
    """
    if not changes_owner(state, volume.name, new_name):
        return volume
    for task in state.transfers.of(volume.volume_id):
        if task.kind is TransferKind.BACKUP:
            transfers.end(state, task, TransferState.CANCELLED, task.started_at_ms)
    schedules = (
        each if each.policy else replace(each, backup=None, ended_backup=None, backed_up_id=0)
        for each in volume.schedules
        if may_serve(state, each.policy, new_name)
    )
    return replace(
        volume,
        schedules=tuple(schedules),
        uncovered=tuple(each for each in volume.uncovered if may_serve(state, each, new_name)),
        former=None,
        last_backup=None,
        origin=None,
    )


def handed_facts(state: MetaState, snapshot: Volume, volume_name: str) -> Snapshot:
    """The facts of a snapshot without the offers, the group and the policy of its earlier owner."""
    facts = replace(facts_of(snapshot), offers=())
    if _is_of_foreign_policy(state, snapshot, volume_name):
        return replace(facts, schedule="", group="")
    return facts if may_serve(state, facts.group, volume_name) else replace(facts, group="")


def snapshot_name(state: MetaState, snapshot: Volume, volume_name: str) -> str:
    """Its name after its volume's rename. That keeps the time, but not another project's policy."""
    short_name = snapshot.name.partition("@")[2]
    if _is_of_foreign_policy(state, snapshot, volume_name):
        stamp = short_name.removeprefix(facts_of(snapshot).schedule.replace(":", "-"))
        short_name = f"former-{snapshot.volume_id}{stamp}"
    return f"{volume_name}@{short_name}"


def _is_of_foreign_policy(state: MetaState, snapshot: Volume, volume_name: str) -> bool:
    schedule = facts_of(snapshot).schedule
    policy = schedule.removeprefix(POLICY_MARK)
    return policy != schedule and not may_serve(state, policy, volume_name)
