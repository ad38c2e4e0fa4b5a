"""The rules of mirrors that the commands of other features apply.

Invariants: only the worker with the mirror's present token attaches a barred volume, or snapshots
it. The command that finishes a mirror's snapshots also makes them a round, so a round is complete
or absent. A round records the names and settings that its volumes had at the cut. A standby keeps
the snapshots of its last complete round until the next is complete. Thread: the asyncio loop.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence, Set
from dataclasses import replace

from curve_py.base.command_text import command_text
from curve_py.base.types import MIRROR_VOLUMES_MAX, name_prefix
from metaserver.domain import schedules
from metaserver.domain.log_version import LOG_0_4
from metaserver.domain.mirror_settings import place_of, settings_of
from metaserver.domain.projects import may_serve
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By, common_ids
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.records import (
    SNAPSHOT_MARK,
    UNSENT_ROUND,
    FormerPlace,
    Mirror,
    MirrorPlace,
    MirrorRole,
    Round,
    RoundPart,
)
from metaserver.features.volumes.records import Volume, facts_of

SNAPSHOT_PREFIX = "mirror-"  # and the id of the round
STEM_CHARACTERS_MAX = 96  # of a name that gets a suffix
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


def check_admits(state: MetaState, name: str, volume_name: str) -> None:
    """The refusal does not repeat the volume's name, which may be another project's."""
    if not may_serve(state, name, volume_name):
        project = name_prefix(name)
        raise RefusedError(
            Reason.CONFLICT,
            f"Mirror '{name}' takes only volumes of project '{project}'.",
            f"In the primary cluster, give it only volumes whose names begin with '{project}.'.",
        )


def follows_members(state: MetaState) -> bool:
    """Whether rounds have names and settings. Earlier entries of the log replay without (R16)."""
    return state.log_version >= LOG_0_4


def member_ids(state: MetaState, name: str) -> Set[int]:
    return set(state.snapshots.find(By.MIRROR, name))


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
    """Returns the snapshot that a mirror's member has in the newest complete round."""
    newest = state.mirrors[place_of(volume).name].complete
    return state.volumes.get(newest.snapshot_id(place_of(volume).key)) if newest else None


def is_intact(state: MetaState, part: RoundPart) -> bool:
    snapshot = state.volumes.get(part.snapshot_id)
    return snapshot is not None and not facts_of(snapshot).damaged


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
        command_text("See: curve mirror show {}", mirror.name),
    )


# --- Changes of a primary's members -------------------------------------------------------------


def new_place(state: MetaState, mirror: Mirror, volume: Volume) -> MirrorPlace:
    """A volume that returns has its old key, unless a resync has given that to a copy of it."""
    key = f"{mirror.site}-{volume.volume_id}"
    rounds = filter(None, (*mirror.rounds, mirror.current))
    snapshots = filter(None, (state.volumes.get(each.snapshot_id(key)) for each in rounds))
    is_of_copy = any(facts_of(each).volume_id != volume.volume_id for each in snapshots)
    if follows_members(state) and (is_of_copy or key in members(state, mirror.name)):
        key += f"-{state.next_version()}"
    return MirrorPlace(mirror.name, key)


def former_members(state: MetaState, name: str) -> list[Volume]:
    """In order of id, without those in the trash."""
    found = (state.volumes[i] for i in sorted(state.snapshots.find(By.FORMER_MIRROR, name)))
    return [each for each in found if each.is_plain]


def has_changed_members(state: MetaState, mirror: Mirror) -> bool:
    """Whether a primary's newest round has other members, names or settings than the present."""
    if not (follows_members(state) and mirror.is_sending and mirror.head) or mirror.current:
        return False
    return bool(changed_since(state, mirror, mirror.head))


def changed_since(state: MetaState, mirror: Mirror, earlier: Round) -> list[str]:
    """The names of the members that are new or differ, or else of those that have left."""
    now = {described_part(state, each) for each in members(state, mirror.name).values()}
    then = {RoundPart(part.key, 0, part.name, part.settings) for part in earlier.parts}
    return sorted(part.name for part in now - then or then - now)


def note_renamed(state: MetaState, volume: Volume) -> Volume:
    """For a volume that a user renames. The caller stores the result, as for the next two."""
    if volume.mirror and follows_members(state):
        kept = store(state, state.mirrors[volume.mirror.name]).kept
        parts = kept.parts if kept and volume.is_standby else ()
        name = next((part.name for part in parts if part.key == volume.mirror.key), "")
        return replace(volume, mirror=replace(volume.mirror, wanted_name="", renamed_from=name))
    return volume if volume.former and volume.former.returns else replace(volume, former=None)


def note_deleted(state: MetaState, volume: Volume) -> Volume:
    if not (volume.mirror and follows_members(state)):
        return volume
    note_leaving(state, volume)
    return replace(volume, former=FormerPlace(volume.mirror.name, returns=True))


def note_restored(state: MetaState, volume: Volume) -> Volume:
    if not (volume.former and volume.former.returns):
        return volume
    mirror = state.mirrors[volume.former.name]
    others = [state.volumes[i].pool_id for i in member_ids(state, mirror.name)]
    # A key of another pool may have taken the mirror over meanwhile.
    fits = volume.pool_id in others or state.pools[volume.pool_id].name == mirror.pool_name
    if mirror.role is not MirrorRole.PRIMARY or len(others) >= MIRROR_VOLUMES_MAX or not fits:
        return volume
    return replace(volume, mirror=new_place(state, store(state, mirror), volume), former=None)


def note_leaving(state: MetaState, volume: Volume) -> None:
    """Gives up the member's snapshots, except for those of the round that is being sent and of its
    base. All make way for the snapshots of a member that takes the volume's name.
    """
    mirror, key = state.mirrors[place_of(volume).name], place_of(volume).key
    base = mirror.head if mirror.current and mirror.current.snapshot_id(key) else None
    rounds = (each if each is base else without_snapshots(each, {key}) for each in mirror.rounds)
    store(state, replace(mirror, rounds=tuple(rounds)))
    taken = state.snapshots.find(By.MIRROR_SNAPSHOT, mirror.name)
    for snapshot_id in common_ids(taken, state.snapshots.find(By.VOLUME_ID, volume.volume_id)):
        set_aside(state, state.volumes[snapshot_id], volume.name)


def set_aside(state: MetaState, snapshot: Volume, volume_name: str) -> None:
    """Adds a number to a snapshot's name, so that it is also free with this name of its volume."""
    own, _, short_name = snapshot.name.partition("@")
    while any(state.find_volume(f"{each}@{short_name}", 0) for each in (own, volume_name)):
        short_name = f"{short_name[:STEM_CHARACTERS_MAX]}.{state.next_version()}"
    state.put_volume(replace(snapshot, name=f"{own}@{short_name}", version=state.next_version()))


# --- Snapshots ----------------------------------------------------------------------------------


def without_snapshots(of: Round, keys: Set[str]) -> Round:
    parts = (replace(part, snapshot_id=0) if part.key in keys else part for part in of.parts)
    return replace(of, parts=tuple(parts))


def _needed_ids(mirror: Mirror) -> set[int]:
    rounds = (each for each in (*mirror.rounds, mirror.current, mirror.kept) if each)
    return {part.snapshot_id for each in rounds for part in each.parts}


def check_not_needed(state: MetaState, snapshot: Volume) -> None:
    volume = state.volumes.get(facts_of(snapshot).volume_id, snapshot)  # a fallback has no mark
    mirror = mirror_of(state, snapshot) or mirror_of(state, volume)
    if mirror and snapshot.volume_id in _needed_ids(mirror):
        raise RefusedError(
            Reason.CONFLICT,
            f"Mirror '{mirror.name}' needs snapshot '{snapshot.name}'.",
            "The mirror deletes it after a later round, or when it is disabled.",
        )


def spent_snapshots(state: MetaState, name: str) -> list[Volume]:
    taken = state.snapshots.find(By.MIRROR_SNAPSHOT, name)
    return [state.volumes[i] for i in sorted(set(taken) - _needed_ids(state.mirrors[name]))]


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
        if follows_members(state):
            present = members(state, mirror.name)
            parts = tuple(described_part(state, present[p.key], p.snapshot_id) for p in parts)
        taken = Round(round_id, at_ms, final=mirror.role is MirrorRole.DEMOTING, parts=parts)
        mirror = replace(mirror, current=taken, schedule=schedules.advanced(mirror.schedule, at_ms))
    else:
        assert mirror.current is not None
        described = {part.key: part for part in mirror.current.parts}
        parts = tuple(replace(described.get(p.key, p), snapshot_id=p.snapshot_id) for p in parts)
        applied = replace(mirror.current, parts=parts)
        mirror = replace(
            mirror,
            rounds=(*mirror.skipped, applied),
            skipped=(),
            current=None,
            fallback=None,
            synced_at_ms=applied.taken_at_ms,
            is_handed_over=applied.final,
        )
        _finish_members(state, mirror, {part.key for part in parts})
    store(state, replace(mirror, cursor=""), new_token=True)


def described_part(state: MetaState, volume: Volume, snapshot_id: int = 0) -> RoundPart:
    """A spare name stays in this cluster, unless another member has the right one by now."""
    place = place_of(volume)
    holder = state.find_volume(place.wanted_name, 0)
    is_given_away = holder and holder.mirror and holder.mirror.name == place.name
    name = volume.name if is_given_away else place.wanted_name or volume.name
    return RoundPart(place.key, snapshot_id, name, settings_of(state, volume))


def _finish_members(state: MetaState, mirror: Mirror, keys: set[str]) -> None:
    for key, volume in members(state, mirror.name).items():
        if key in keys and place_of(volume).unfinished:
            state.put_volume(replace(volume, mirror=replace(place_of(volume), unfinished=False)))


# --- Halting ------------------------------------------------------------------------------------


def with_fallback(state: MetaState, mirror: Mirror) -> Mirror:
    """For a standby that halts. Its volumes may be in mid-round from then on."""
    if mirror.role is not MirrorRole.STANDBY or not follows_members(state):
        return mirror
    last = mirror.head or mirror.fallback or Round(UNSENT_ROUND, 0, torn=True)
    return replace(mirror, fallback=last)


def halt(state: MetaState, mirror: Mirror, why: str) -> None:
    """For a mirror whose volumes or snapshots may not be what its rounds say. It deletes none."""
    leave_to_users(state, state.snapshots.find(By.MIRROR_SNAPSHOT, mirror.name))
    _finish_members(state, mirror, set(members(state, mirror.name)))
    mirror = with_fallback(state, mirror)
    forgotten = replace(mirror, rounds=(), skipped=(), current=None, cursor="", synced_at_ms=0)
    store(state, replace(forgotten, is_handed_over=False, halted=why), new_token=True)


def halt_in_pool(state: MetaState, pool_id: int) -> None:
    """The pool may have lost writes. The next round would carry that loss to the intact copy."""
    for mirror in list(state.mirrors.values()):
        if any(volume.pool_id == pool_id for volume in members(state, mirror.name).values()):
            halt(state, mirror, "A forced reconfiguration may have lost data of its volumes.")
