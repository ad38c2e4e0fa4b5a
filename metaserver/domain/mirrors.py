"""The rules of mirrors that the commands of other features apply.

Invariants: only the worker with the mirror's present token attaches a barred volume, or snapshots
it. The command that finishes a mirror's snapshots also makes them a round, so a round is complete
or absent. The snapshots of a round stay as long as the round. Thread: the asyncio loop.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence, Set
from dataclasses import replace

from metaserver.domain import schedules
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.records import (
    SNAPSHOT_MARK,
    Mirror,
    MirrorPlace,
    MirrorRole,
    Round,
    RoundPart,
)
from metaserver.features.volumes.records import Volume, facts_of

SNAPSHOT_PREFIX = "mirror-"  # and the id of the round
_HOLDER = re.compile(r"task [0-9]+ \(mirror\) pass [0-9]+")


def need_mirror(state: MetaState, name: str) -> Mirror:
    if name not in state.mirrors:
        message = f"There is no mirror '{name}'."
        raise RefusedError(Reason.NOT_FOUND, message, "See: curve mirror list")
    return state.mirrors[name]


def need_token(state: MetaState, name: str, token: int) -> Mirror:
    mirror = need_mirror(state, name)
    if mirror.token != token:
        raise RefusedError(Reason.FENCED, f"Mirror '{name}' has changed meanwhile.")
    return mirror


def place_of(volume: Volume) -> MirrorPlace:
    assert volume.mirror is not None
    return volume.mirror


def member_ids(state: MetaState, name: str) -> Set[int]:
    return state.snapshots.find(By.MIRROR, name)


def members(state: MetaState, name: str) -> dict[str, Volume]:
    """By key, in order of id."""
    volumes = (state.volumes[i] for i in sorted(member_ids(state, name)))
    return {place_of(volume).key: volume for volume in volumes}


def store(state: MetaState, mirror: Mirror, *, new_token: bool = False) -> Mirror:
    version = state.next_version()
    mirror = replace(mirror, version=version, token=version if new_token else mirror.token)
    state.mirrors[mirror.name] = mirror
    return mirror


def is_worker(holder: str) -> bool:
    return bool(_HOLDER.fullmatch(holder))


def mirror_of(state: MetaState, volume: Volume) -> Mirror | None:
    """The mirror that has this volume as a member, or has taken this snapshot."""
    if volume.snapshot and volume.snapshot.schedule.startswith(SNAPSHOT_MARK):
        return state.mirrors.get(volume.snapshot.schedule.removeprefix(SNAPSHOT_MARK))
    return state.mirrors[volume.mirror.name] if volume.mirror else None


def is_holder(state: MetaState, volume: Volume, holder: str) -> bool:
    """Whether this is the worker that may now read this snapshot, or write this standby."""
    mirror = mirror_of(state, volume)
    if mirror is None or mirror.current is None or mirror.holder != holder:
        return False
    return volume.snapshot is not None or mirror.role is MirrorRole.STANDBY


def newest_snapshot(state: MetaState, volume: Volume) -> Volume | None:
    """Of a member, in the newest complete round."""
    head = state.mirrors[place_of(volume).name].head
    return state.volumes.get(head.snapshot_id(place_of(volume).key)) if head else None


def shown_instead(state: MetaState, volume: Volume) -> Volume:
    """The source of a clone of this volume. A standby may be in the middle of a round."""
    mirror = mirror_of(state, volume)
    if mirror is None or volume.snapshot or mirror.role is not MirrorRole.STANDBY:
        return volume
    if (snapshot := newest_snapshot(state, volume)) is None:
        raise no_round(mirror)
    return snapshot


def no_round(mirror: Mirror) -> RefusedError:
    return RefusedError(
        Reason.CONFLICT,
        f"Mirror '{mirror.name}' has no complete round in this cluster.",
        f"See: curve mirror show {mirror.name}",
    )


# --- Snapshots ----------------------------------------------------------------------------------


def _needed_ids(mirror: Mirror) -> set[int]:
    rounds = (each for each in (*mirror.rounds, mirror.current) if each)
    return {part.snapshot_id for each in rounds for part in each.parts}


def check_not_needed(state: MetaState, snapshot: Volume) -> None:
    if (mirror := mirror_of(state, snapshot)) and snapshot.volume_id in _needed_ids(mirror):
        raise RefusedError(
            Reason.CONFLICT,
            f"Mirror '{mirror.name}' needs snapshot '{snapshot.name}'.",
            "The mirror deletes it after a later round, or when it is disabled.",
        )


def spent_snapshots(state: MetaState, name: str) -> list[Volume]:
    taken = state.snapshots.find(By.MIRROR_SNAPSHOT, name)
    return [state.volumes[i] for i in sorted(taken - _needed_ids(state.mirrors[name]))]


def leave_to_users(state: MetaState, snapshot_ids: Iterable[int]) -> None:
    """The mirror no longer deletes these snapshots."""
    for snapshot in [state.volumes[i] for i in sorted(snapshot_ids)]:
        state.put_volume(replace(snapshot, snapshot=replace(facts_of(snapshot), schedule="")))


def adopt(
    state: MetaState, mirror: Mirror, round_id: str, at_ms: int, snapshots: Sequence[Volume]
) -> None:
    """The snapshots begin a primary's round, or complete a standby's."""
    keys = {volume.volume_id: key for key, volume in members(state, mirror.name).items()}
    parts = tuple(
        RoundPart(keys[volume_id], each.volume_id)
        for each in snapshots
        if (volume_id := facts_of(each).volume_id) in keys
    )
    if mirror.is_sending:
        taken = Round(round_id, at_ms, final=mirror.role is MirrorRole.DEMOTING, parts=parts)
        mirror = replace(mirror, current=taken, schedule=schedules.advanced(mirror.schedule, at_ms))
    else:
        assert mirror.current is not None
        applied = replace(mirror.current, parts=parts)
        mirror = replace(
            mirror,
            rounds=(*mirror.skipped, applied),
            skipped=(),
            current=None,
            synced_at_ms=applied.taken_at_ms,
            is_handed_over=applied.final,
        )
        _finish_members(state, mirror, {part.key for part in parts})
    store(state, replace(mirror, cursor=""), new_token=True)


def _finish_members(state: MetaState, mirror: Mirror, keys: set[str]) -> None:
    for key, volume in members(state, mirror.name).items():
        if key in keys and place_of(volume).unfinished:
            state.put_volume(replace(volume, mirror=replace(place_of(volume), unfinished=False)))


# --- Halting ------------------------------------------------------------------------------------


def halt(state: MetaState, mirror: Mirror, why: str) -> None:
    """For a mirror whose volumes or snapshots may not be what its rounds say. It deletes none."""
    leave_to_users(state, state.snapshots.find(By.MIRROR_SNAPSHOT, mirror.name))
    _finish_members(state, mirror, set(members(state, mirror.name)))
    forgotten = replace(mirror, rounds=(), skipped=(), current=None, cursor="", synced_at_ms=0)
    store(state, replace(forgotten, is_handed_over=False, halted=why), new_token=True)


def halt_in_pool(state: MetaState, pool_id: int) -> None:
    """The pool may have lost writes. The next round would carry that loss to the intact copy."""
    for mirror in list(state.mirrors.values()):
        if any(volume.pool_id == pool_id for volume in members(state, mirror.name).values()):
            halt(state, mirror, "A forced reconfiguration may have lost data of its volumes.")
