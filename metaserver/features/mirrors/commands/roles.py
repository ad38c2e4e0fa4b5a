"""The commands that create and end a mirror, and change which side is its primary.

Invariants: the volumes of a mirror are all barred or all free. A standby is freed only with the
content of one complete round. A round is final only if its snapshots were begun after the bar. No
command discards data that only this cluster has: a resync first keeps it in snapshots.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import NoReturn

from curve_py.base.command_text import command_text
from curve_py.base.types import MIRROR_EVERY_SECONDS_DEFAULT, MIRROR_VOLUMES_MAX, MIRRORS_MAX
from curve_py.parsing.durations import format_duration
from metaserver.domain import fates, mirrors, schedules, transfers
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text, joined, volume_name
from metaserver.domain.limits import check_name, check_remote
from metaserver.domain.log_version import LOG_0_3, LOG_0_4, LOG_0_5, since
from metaserver.domain.mirror_settings import place_of
from metaserver.domain.mirrors import need_mirror
from metaserver.domain.projects import check_may_use
from metaserver.domain.results import Done, Reason, RefusedError, refuse_invalid
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import MIRROR, MIRROR_AND_VOLUMES, MIRROR_MEMBERS
from metaserver.features.mirrors.commands import members
from metaserver.features.mirrors.commands.settling import settle
from metaserver.features.mirrors.records import UNSENT_ROUND, Mirror, MirrorRole, Round
from metaserver.features.snapshots.commands.snapshots import remove_spent
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Remote, Transfer, TransferKind, TransferState
from metaserver.features.volumes.records import Volume


@dataclass(frozen=True, slots=True)
class NamedVolume:
    name: str  # either
    volume_id: int  # or


def _names(state: MetaState, volumes: tuple[NamedVolume, ...]) -> str:
    return joined(*(each.name or volume_name(state, each.volume_id) for each in volumes))


def refuse(mirror: Mirror, why: str, remedy: str = "") -> NoReturn:
    remedy = remedy or command_text("See: curve mirror show {}", mirror.name)
    raise RefusedError(Reason.CONFLICT, f"Mirror '{mirror.name}' {why}.", remedy)


def _with_role(state: MetaState, mirror: Mirror, role: MirrorRole, at_ms: int) -> Done:
    due = replace(mirror.schedule, next_at_ms=at_ms)
    changed = replace(mirror, role=role, since_ms=at_ms, schedule=due, is_handed_over=False)
    mirrors.store(state, changed, new_token=True)
    remove_spent(state, mirror.name)
    return Done(changed=True)


def _at_rest(mirror: Mirror) -> Mirror:
    return replace(mirror, current=None, skipped=(), cursor="")


# --- Creating -----------------------------------------------------------------------------------


@since(LOG_0_4, "moves")
@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class CreateMirror(Command[Done]):
    """For a mirror that exists, it replaces the remote and the interval, and adds the volumes."""

    request_id: bytes
    at_ms: int
    name: str
    remote: Remote
    site: str  # random
    pool_name: str  # empty: as before, or that of the first volume
    every_seconds: int = 0
    volumes: tuple[NamedVolume, ...] = ()
    follows: str = ""  # the id of the mirror, for a standby
    copied_at_ms: int = 0
    moves: bool = False  # the repository may have another address than before


def _created(state: MetaState, command: CreateMirror) -> Text:
    every = f"every {format_duration(command.every_seconds)}" if command.every_seconds else ""
    detail = joined(_names(state, command.volumes), command.remote.place, every)
    return Text("mirror.follow" if command.follows else "mirror.enable", command.name, detail)


@handles(CreateMirror, MIRROR_AND_VOLUMES, fates.MIRRORS, _created)
def create_mirror(state: MetaState, command: CreateMirror) -> Done:
    refuse_invalid(check_name(command.name, "mirror"))
    refuse_invalid(check_remote(command.remote))
    if known := state.mirrors.get(command.name):
        _check_same(state, known, command)
    elif len(state.mirrors) >= MIRRORS_MAX:
        message = f"A cluster has at most {MIRRORS_MAX} mirrors."
        raise RefusedError(Reason.FULL, message, "Put several volumes into one mirror.")
    joining = _joining(state, command)
    every_seconds = command.every_seconds or (
        known.schedule.every_seconds if known else MIRROR_EVERY_SECONDS_DEFAULT
    )
    before = [known.schedule] if known else []
    (schedule,) = schedules.merged(before, [Schedule("mirror", every_seconds, 1)], command.at_ms)
    if joining or not known:
        schedule = replace(schedule, next_at_ms=command.at_ms)
    pool_name = command.pool_name or (known.pool_name if known else "")
    pool = state.pools[joining[0].pool_id] if joining and not pool_name else None
    if (pool := pool or state.pool_of_name(pool_name)) is None:
        message = f"There is no pool '{pool_name}'."
        raise RefusedError(Reason.NOT_FOUND, message, "See: curve pool list")
    check_may_use(state, command.name, pool)
    mirror = known or _new_mirror(state, command, schedule)
    task = state.transfers.open[mirror.transfer_id]
    if task.remote != command.remote or not task.is_active:
        transfers.restart(state, replace(task, remote=command.remote))
    mirror = replace(mirror, schedule=schedule, pool_name=pool.name)
    mirrors.store(state, mirror, new_token=command.moves or not known)
    for volume in joining:
        members.put_place(
            state, replace(volume, former=None), mirrors.new_place(state, mirror, volume)
        )
    return Done(changed=True)


def _new_mirror(state: MetaState, command: CreateMirror, schedule: Schedule) -> Mirror:
    number, at_ms = state.next_version(), command.at_ms
    state.put_transfer(Transfer(number, TransferKind.MIRROR, command.name, command.remote, at_ms))
    return Mirror(
        name=command.name,
        mirror_id=command.follows or command.site,
        site=command.site,
        transfer_id=number,
        role=MirrorRole.STANDBY if command.follows else MirrorRole.PRIMARY,
        schedule=schedule,
        pool_name=command.pool_name,
        since_ms=at_ms,
        created_at_ms=at_ms,
        copied_at_ms=command.copied_at_ms,
    )


def _check_same(state: MetaState, known: Mirror, command: CreateMirror) -> None:
    remote = state.transfers.open[known.transfer_id].remote
    another = command_text(
        "Choose another name, or run `curve mirror disable {}` first.", known.name
    )
    if known.role is MirrorRole.ENDING:
        refuse(known, "is being disabled")
    if remote.place != command.remote.place and not command.moves:
        refuse(known, f"uses the repository {remote.place}", another)
    if command.follows not in ("", known.mirror_id):
        refuse(known, "is not the one that the repository has under this name", another)
    if remote.recipient != command.remote.recipient:
        how = "is encrypted with another key" if remote.recipient else "is not encrypted"
        refuse(known, how, f"Give the same --key-file as before, if any. {another}")


def _joining(state: MetaState, command: CreateMirror) -> list[Volume]:
    named = (state.need_plain_volume(v.name, v.volume_id, "mirrored") for v in command.volumes)
    joining: dict[int, Volume] = {}
    for volume in named:
        mirrors.check_admits(state, command.name, volume.name)
        if move := state.transfers.moves.get(volume.volume_id):
            number = move.transfer_id
            raise RefusedError(
                Reason.CONFLICT,
                f"Volume '{volume.name}' is moving to {move.remote.url}, so it cannot be mirrored.",
                command_text(
                    "Wait for that with `curve task wait {}`, or cancel the task.", number
                ),
            )
        if volume.mirror is None:
            joining[volume.volume_id] = volume
        elif volume.mirror.name != command.name:
            raise RefusedError(
                Reason.CONFLICT,
                f"Volume '{volume.name}' is in mirror '{volume.mirror.name}' already.",
                "A volume can be in one mirror only.",
            )
    if joining and command.follows:
        refuse_invalid("A standby gets its volumes from the primary.")
    if joining and (known := state.mirrors.get(command.name)):
        _check_primary(known)
    if len(joining) + len(mirrors.member_ids(state, command.name)) > MIRROR_VOLUMES_MAX:
        message = f"A mirror has at most {MIRROR_VOLUMES_MAX} volumes."
        raise RefusedError(Reason.FULL, message, "Put some of them into another mirror.")
    return list(joining.values())


def _check_primary(mirror: Mirror) -> None:
    if mirror.role is not MirrorRole.PRIMARY:
        why = "is not the primary in this cluster"
        refuse(mirror, why, "Change its volumes in the other cluster, or promote it first.")


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class SyncMirror(Command[Done]):
    """Makes the next round due."""

    request_id: bytes
    at_ms: int
    name: str


@handles(SyncMirror, MIRROR, fates.DUE, QUIET)
def sync_mirror(state: MetaState, command: SyncMirror) -> Done:
    mirror = need_mirror(state, command.name)
    due = replace(mirror.schedule, next_at_ms=command.at_ms)
    mirrors.store(state, replace(mirror, schedule=due))
    return Done(changed=True)


# --- Switching ----------------------------------------------------------------------------------


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class DemoteMirror(Command[Done]):
    request_id: bytes
    at_ms: int
    name: str


@handles(DemoteMirror, MIRROR, fates.MIRRORS, lambda _, c: Text("mirror.demote", c.name))
def demote_mirror(state: MetaState, command: DemoteMirror) -> Done:
    mirror = need_mirror(state, command.name)
    if mirror.role in (MirrorRole.DEMOTING, MirrorRole.STANDBY):
        return Done(changed=False)
    if mirror.role is not MirrorRole.PRIMARY or mirror.halted:
        refuse(mirror, "has stopped" if mirror.halted else f"is {mirror.role}")
    members.bar_all(state, mirror, "demoted")
    return _with_role(state, mirror, MirrorRole.DEMOTING, command.at_ms)


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class PromoteMirror(Command[Done]):
    request_id: bytes
    at_ms: int
    name: str
    force: bool
    peer_round: str = ""  # the newest one of the other side, which is no primary


def _promoted(state: MetaState, command: PromoteMirror) -> Text:
    mirror = state.mirrors.get(command.name)
    taken = mirror.complete if mirror and mirror.role is MirrorRole.STANDBY else None
    which = f"round {taken.number}" if taken and taken.number else ""
    return Text("mirror.promote", command.name, joined("forced" if command.force else "", which))


def can_take_over(mirror: Mirror, peer_round: str) -> bool:
    """Whether a promotion loses nothing. A demotion may be taken back until its round is sent."""
    if mirror.role is not MirrorRole.STANDBY:
        return mirror.is_sending and not mirror.halted
    is_whole = mirror.is_handed_over and mirror.current is None
    return is_whole and mirror.head is not None and peer_round in ("", mirror.head.round_id)


@handles(PromoteMirror, MIRROR, fates.MIRRORS, _promoted)
def promote_mirror(state: MetaState, command: PromoteMirror) -> Done:
    mirror = need_mirror(state, command.name)
    if mirror.role is MirrorRole.PRIMARY and not mirror.halted:
        return Done(changed=False)
    if mirror.role is MirrorRole.ENDING:
        refuse(mirror, "is being disabled")
    is_agreed = can_take_over(mirror, command.peer_round)
    if not (command.force or is_agreed):
        refuse(mirror, "has not got the final round of the other cluster")
    if (mirror.role is MirrorRole.STANDBY or mirror.fallback) and mirror.complete is None:
        raise mirrors.no_round(mirror)
    mirror = _free_all(state, mirror, command.at_ms, stay=True)
    rounds = tuple(replace(each, final=False) for each in mirror.rounds)
    current = mirror.current and replace(mirror.current, final=False)
    mirror = replace(mirror, rounds=rounds, current=current, halted="")
    if not is_agreed and state.log_version >= LOG_0_5:  # the other side has not become a standby
        mirror = replace(mirror, synced_at_ms=0)
    return _with_role(state, mirror, MirrorRole.PRIMARY, command.at_ms)


def _free_all(state: MetaState, mirror: Mirror, at_ms: int, *, stay: bool) -> Mirror:
    """A standby returns to its newest complete round. Volumes that are not in it leave."""
    is_standby, kept = mirror.role is MirrorRole.STANDBY, mirror.kept
    if is_standby and kept and mirror.current:
        members.roll_back(state, mirror, kept)
    if is_standby and kept and mirrors.follows_members(state):
        settle(state, _at_rest(mirror), at_ms)
        present = mirrors.members(state, mirror.name)
        for part in kept.parts:
            if volume := present.get(part.key):
                wanted = "" if part.name == volume.name else part.name
                members.put_place(state, volume, replace(place_of(volume), wanted_name=wanted))
    for key, volume in mirrors.members(state, mirror.name).items():
        is_dropped = is_standby and not (kept and kept.snapshot_id(key))
        members.free(state, volume, stays=stay and not is_dropped)
    return replace(_at_rest(mirror) if is_standby else mirror, fallback=None)


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class BeginResync(Command[Done]):
    """Bars volumes that may have data of their own, so that the leader can snapshot them."""

    request_id: bytes
    at_ms: int
    name: str


@handles(BeginResync, MIRROR, fates.MIRRORS, lambda _, c: Text("mirror.resync", c.name))
def begin_resync(state: MetaState, command: BeginResync) -> Done:
    mirror = need_mirror(state, command.name)
    if mirror.role is MirrorRole.ENDING:
        refuse(mirror, "is being disabled")
    has_only_rounds = mirror.role is MirrorRole.STANDBY and not mirror.halted
    if has_only_rounds or mirror.role is MirrorRole.RESYNCING:
        return Done(changed=True)
    members.bar_all(state, mirror, "resynchronized")
    mirror = mirrors.with_fallback(state, mirror)  # it may have halted under version 0.3.0
    return _with_role(state, _at_rest(mirror), MirrorRole.RESYNCING, command.at_ms)


def diverged_snapshots(state: MetaState, mirror: Mirror, short_name: str) -> dict[int, bool]:
    """By member, whether it has this snapshot."""
    volumes = mirrors.members(state, mirror.name).values()
    return {v.volume_id: bool(state.find_volume(f"{v.name}@{short_name}", 0)) for v in volumes}


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class FinishResync(Command[Done]):
    """Returns to the newest round that the primary has too. Without one, all data comes anew,
    and the standby keeps a fallback until then.
    """

    at_ms: int
    name: str
    token: int
    peer_rounds: tuple[str, ...]
    kept_as: str  # the name of the snapshots with the diverged data
    request_id: bytes = b""


@handles(FinishResync, MIRROR, fates.MIRRORS, QUIET)
def finish_resync(state: MetaState, command: FinishResync) -> Done:
    mirror = mirrors.need_token(state, command.name, command.token)
    is_kept = all(diverged_snapshots(state, mirror, command.kept_as).values())
    if not (is_kept if mirror.role is MirrorRole.RESYNCING else mirror.role is MirrorRole.STANDBY):
        refuse(mirror, "has changed meanwhile", "Try again.")
    common, follows = _common(state, mirror, command.peer_rounds), mirrors.follows_members(state)
    fallback = _fallback(state, mirror, command.kept_as) if follows and not common else None
    if kept := common or fallback:
        members.roll_back(state, mirror, kept)
    head = mirror.head if mirror.role is MirrorRole.STANDBY else None
    if head and not (common and common.round_id == head.round_id):
        ids = (part.snapshot_id for part in head.parts)
        mirrors.leave_to_users(state, filter(state.volumes.__contains__, ids))
    for key, volume in mirrors.members(state, mirror.name).items():
        if common and not common.snapshot_id(key) and not follows:  # else it leaves by settling
            members.free(state, volume, stays=False)
    mirror = replace(
        _at_rest(mirror),
        rounds=(replace(common, final=False),) if common else (),
        fallback=fallback,
        synced_at_ms=kept.taken_at_ms if kept and not kept.torn else 0,
        halted="",
    )
    return _with_role(state, mirror, MirrorRole.STANDBY, command.at_ms)


def _common(state: MetaState, mirror: Mirror, peer_rounds: tuple[str, ...]) -> Round | None:
    """The newest round of both sides to which the members can return."""
    present = mirrors.members(state, mirror.name)
    for each in reversed(mirror.rounds):
        if not each.parts or each.round_id not in peer_rounds:
            continue
        if not mirrors.follows_members(state):
            return each
        if all(mirrors.is_intact(state, part) for part in each.parts if part.key in present):
            return mirrors.without_snapshots(each, {p.key for p in each.parts} - present.keys())
    return None


def _fallback(state: MetaState, mirror: Mirror, kept_as: str) -> Round | None:
    """A standby's last round, or else the snapshots that the resync has taken."""
    if mirror.role is MirrorRole.STANDBY:
        return mirror.kept
    last = mirror.fallback  # of a standby that has halted
    if last and not last.torn and all(mirrors.is_intact(state, part) for part in last.parts):
        return last
    volumes = mirrors.members(state, mirror.name).values()
    parts = tuple(
        mirrors.described_part(state, v, state.need_volume(f"{v.name}@{kept_as}", 0).volume_id)
        for v in volumes
    )
    if last:
        parts = tuple(replace(part, settings=None) for part in parts)
    return Round(UNSENT_ROUND, mirror.since_ms, parts=parts, torn=last is not None)


# --- Ending -------------------------------------------------------------------------------------


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class DisableMirror(Command[Done]):
    request_id: bytes
    at_ms: int
    name: str
    volumes: tuple[NamedVolume, ...] = ()  # only these leave
    force: bool = False  # it does not leave the repository first


def _disabled(state: MetaState, command: DisableMirror) -> Text:
    detail = joined(_names(state, command.volumes), "forced" if command.force else "")
    return Text("mirror.disable", command.name, detail)


@handles(DisableMirror, MIRROR_MEMBERS, fates.MIRRORS, _disabled)
def disable_mirror(state: MetaState, command: DisableMirror) -> Done:
    mirror = need_mirror(state, command.name)
    if command.volumes:
        return _take_out(state, mirror, command.volumes)
    mirror = replace(
        _at_rest(_free_all(state, mirror, command.at_ms, stay=False)), rounds=(), halted=""
    )
    _with_role(state, mirror, MirrorRole.ENDING, command.at_ms)
    if command.force:
        drop(state, mirror, command.at_ms)
    return Done(changed=True)


def _take_out(state: MetaState, mirror: Mirror, named: tuple[NamedVolume, ...]) -> Done:
    former = mirrors.former_members(state, mirror.name)
    if all(state.find_volume(each.name, each.volume_id) in former for each in named):
        for each in named:
            state.put_volume(replace(state.need_volume(each.name, each.volume_id), former=None))
        mirrors.store(state, mirror)
        return Done(changed=True)
    _check_primary(mirror)
    volumes = [state.need_volume(each.name, each.volume_id) for each in named]
    for volume in volumes:
        if volume.mirror is None or volume.mirror.name != mirror.name:
            message = f"Volume '{volume.name}' is not in mirror '{mirror.name}'."
            raise RefusedError(
                Reason.NOT_FOUND, message, command_text("See: curve mirror show {}", mirror.name)
            )
    for volume in volumes:
        members.free(state, volume, stays=False)
        if mirrors.follows_members(state):
            mirrors.note_leaving(state, volume)
            remove_spent(state, mirror.name)
    return Done(changed=True)


def drop(state: MetaState, mirror: Mirror, at_ms: int) -> None:
    """Removes a mirror that is ending, and leaves its remaining snapshots to the users."""
    remove_spent(state, mirror.name)
    mirrors.leave_to_users(state, state.snapshots.find(By.MIRROR_SNAPSHOT, mirror.name))
    for volume_id in sorted(state.snapshots.find(By.FORMER_MIRROR, mirror.name)):
        state.put_volume(replace(state.volumes[volume_id], former=None))
    transfers.end(state, state.transfers.open[mirror.transfer_id], TransferState.DONE, at_ms)
    del state.mirrors[mirror.name]
