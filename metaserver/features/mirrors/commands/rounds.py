"""The commands with which a mirror's worker sends or applies a round.

Each is refused unless it has the mirror's token. Invariant: `BeginRound` changes the token and
fences the attachments of earlier workers, so a late one cannot write an older round over a newer
one (R12). A standby's volumes differ from its newest round only while it has a `current` one.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.types import MIRROR_VOLUMES_MAX, SECTOR_BYTES, SMALL_SECTOR_BYTES
from curve_py.parsing.sizes import is_exact_size, round_to_sectors
from metaserver.domain import fates, mirrors, quotas, schedules
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text
from metaserver.domain.fencing import without_attachments
from metaserver.domain.limits import check_labels, check_size
from metaserver.domain.log_version import LOG_0_3, LOG_0_4, LOG_0_5, since
from metaserver.domain.mirror_settings import place_of
from metaserver.domain.mirrors import need_token
from metaserver.domain.projects import changes_owner, check_may_use
from metaserver.domain.results import Done, Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import MIRROR, NEW_VOLUME_INSIDE
from metaserver.domain.volume_sizes import fitting_size
from metaserver.features.mirrors.commands import members
from metaserver.features.mirrors.commands.roles import drop, refuse
from metaserver.features.mirrors.records import Mirror, MirrorPlace, MirrorRole, Round
from metaserver.features.shares.records import Share
from metaserver.features.snapshots.commands.snapshots import remove_spent
from metaserver.features.volumes.commands.lifecycle import CreateVolume, create_volume
from metaserver.features.volumes.records import Volume


def need_round(state: MetaState, name: str, token: int, *, sending: bool) -> tuple[Mirror, Round]:
    mirror = need_token(state, name, token)
    if mirror.current is None or mirror.is_sending != sending:
        refuse(mirror, "has no such round under way")
    return mirror, mirror.current


def keys_to_cut(state: MetaState, mirror: Mirror, round_id: str) -> list[str]:
    """The members whose snapshots begin or complete this round. Raises RefusedError."""
    present = mirrors.members(state, mirror.name)
    if mirror.is_sending and not (mirror.current or mirror.halted):
        return list(present)
    current = need_round(state, mirror.name, mirror.token, sending=False)[1]
    keys = [part.key for part in current.parts]
    if current.round_id != round_id or not present.keys() >= set(keys):
        refuse(mirror, "has no such round under way")
    return keys


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class CutEmptyRound(Command[Done]):
    """Stands for the snapshots of a round that has no volumes."""

    at_ms: int
    name: str
    token: int
    round_id: str
    request_id: bytes = b""


@handles(CutEmptyRound, MIRROR, fates.MIRRORS, QUIET)
def cut_empty_round(state: MetaState, command: CutEmptyRound) -> Done:
    mirror = need_token(state, command.name, command.token)
    if keys_to_cut(state, mirror, command.round_id):
        raise RefusedError(Reason.FENCED, f"Mirror '{mirror.name}' has volumes by now.")
    mirrors.adopt(state, mirror, command.round_id, command.at_ms, ())
    remove_spent(state, mirror.name)
    return Done(changed=True)


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class BeginRound(Command[Mirror]):
    """A worker begins or resumes the present round."""

    at_ms: int
    name: str
    token: int
    rounds: tuple[Round, ...] = ()  # for a standby: the primary's, up to the one to apply
    every_seconds: int = 0
    request_id: bytes = b""


@handles(BeginRound, MIRROR, fates.MIRRORS, QUIET)
def begin_round(state: MetaState, command: BeginRound) -> Mirror:
    if command.rounds:
        mirror = _begin_applying(state, need_token(state, command.name, command.token), command)
        members.fence_worker(state, mirrors.members(state, mirror.name).values())
    else:
        mirror, current = need_round(state, command.name, command.token, sending=True)
        members.fence_worker(state, [state.volumes[part.snapshot_id] for part in current.parts])
    return mirrors.store(state, mirror, new_token=True)


def _begin_applying(state: MetaState, mirror: Mirror, command: BeginRound) -> Mirror:
    *skipped, wanted = command.rounds
    head, kept, before = mirror.head, mirror.kept, mirror.current
    keys = {part.key for part in wanted.parts}
    if mirror.role is not MirrorRole.STANDBY or mirror.halted:
        refuse(mirror, "is no standby")
    # A round replaces only the blocks that have changed since the rounds before it.
    line = {each.round_id for each in command.rounds}
    goes_back = before is not None and before.round_id not in line
    if head and (
        head.round_id not in line
        or head.number >= wanted.number
        or (goes_back and not mirrors.follows_members(state))
    ):
        refuse(mirror, "has rounds that the primary lacks")
    if not len(wanted.parts) == len(keys) <= MIRROR_VOLUMES_MAX:
        refuse_invalid(f"A round has at most {MIRROR_VOLUMES_MAX} volumes, all different.")
    _check_owners(state, mirror, wanted)
    every = replace(mirror.schedule, every_seconds=command.every_seconds)
    (schedule,) = schedules.merged([mirror.schedule], [every], command.at_ms)
    if kept and before:
        written = {part.key for part in before.parts} - (set() if goes_back else keys)
        members.roll_back(state, mirror, kept, spared={p.key for p in kept.parts} - written)
    for key, volume in mirrors.members(state, mirror.name).items():
        if key not in keys and not (kept and kept.snapshot_id(key)):
            members.dismiss(state, state.volumes[volume.volume_id])
    is_resumed = before is not None and before.round_id == wanted.round_id
    return replace(
        mirror,
        schedule=schedule,
        current=wanted,
        skipped=tuple(skipped),
        cursor=mirror.cursor if is_resumed else "",
        is_handed_over=False,
    )


def _check_owners(state: MetaState, mirror: Mirror, arriving: Round) -> None:
    """The other cluster chooses the names, and settling gives them without a further check."""
    present = mirrors.members(state, mirror.name) if state.projects else {}
    transferred = []
    for part in arriving.parts if state.projects else ():
        mirrors.check_admits(state, mirror.name, part.name)
        member = present.get(part.key)
        if pool := state.pools[member.pool_id] if member else state.pool_of_name(mirror.pool_name):
            check_may_use(state, part.name, pool)
            if member and changes_owner(state, member.name, part.name):
                addition = quotas.Addition(part.name, pool, member.size_bytes, present=member)
                transferred.append(addition)
    quotas.admit(state, *transferred)


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class PrepareStandby(Command[Done]):
    """Creates a volume of the present round, or gives it the size and the facts of that round."""

    name: str
    token: int
    key: str
    volume: CreateVolume
    share: Share | None = None  # with some of its directories, because a command is small
    directory_ids: tuple[int, ...] = ()  # of all its directories
    request_id: bytes = b""


@handles(PrepareStandby, replace(NEW_VOLUME_INSIDE, mirror="name"), fates.MIRRORS, QUIET)
def prepare_standby(state: MetaState, command: PrepareStandby) -> Done:
    mirror, _ = need_round(state, command.name, command.token, sending=False)
    wanted = replace(command.volume, pool_name=mirror.pool_name)
    mirrors.check_admits(state, mirror.name, wanted.name)
    if wanted.sector_bytes not in (SMALL_SECTOR_BYTES, SECTOR_BYTES):
        refuse_invalid(f"A volume cannot have sectors of {wanted.sector_bytes} bytes.")
    if volume := mirrors.members(state, mirror.name).get(command.key):
        volume = _adjusted(state, volume, wanted)
        is_new = mirror.head is not None and not mirror.head.snapshot_id(command.key)
        place = replace(place_of(volume), unfinished=place_of(volume).unfinished or is_new)
    elif state.find_volume(wanted.name, 0) and not mirrors.follows_members(state):
        raise RefusedError(
            Reason.EXISTS,
            f"The standby of '{wanted.name}' cannot be created, because that name is taken.",
            f"Rename or delete the volume '{wanted.name}' of this cluster.",
        )
    else:
        if state.find_volume(wanted.name, 0):  # until the round is complete and the name is free
            wanted = replace(wanted, name=members.spare_name(state, wanted.name, "standby"))
        volume = create_volume(state, wanted)
        place = MirrorPlace(mirror.name, command.key, barred=True, unfinished=True)
    if command.share is not None:
        share = place.share or Share(volume.volume_id, port=0)
        known = {d.directory_id: d for d in (*share.directories, *command.share.directories)}
        directories = tuple(known[i] for i in sorted(known.keys() & set(command.directory_ids)))
        described = replace(command.share, directories=directories)
        place = replace(place, share=members.with_directories_of(share, described))
    members.put_place(state, volume, place)
    return Done(changed=True)


def _adjusted(state: MetaState, volume: Volume, wanted: CreateVolume) -> Volume:
    """No client has it, and the next attach fences each copyset that the new size reaches (R12)."""
    is_exact = is_exact_size(fitting_size(state, wanted.size_bytes, wanted.sector_bytes))
    checked_bytes = round_to_sectors(wanted.size_bytes) if is_exact else wanted.size_bytes
    refuse_invalid(check_size(checked_bytes) or check_labels(wanted.labels))
    if more_bytes := max(0, wanted.size_bytes - volume.size_bytes):
        quotas.admit(state, quotas.growth(state, volume, more_bytes))
        state.postpone_if_busy(volume)
    return replace(
        without_attachments(volume, ()),
        size_bytes=fitting_size(state, volume.size_bytes + more_bytes, wanted.sector_bytes),
        labels=wanted.labels,
        content=wanted.content,
        sector_bytes=wanted.sector_bytes,
    )


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class NoteCursor(Command[Done]):
    name: str
    token: int
    cursor: str
    request_id: bytes = b""


@handles(NoteCursor, MIRROR, fates.MIRRORS, QUIET)
def note_cursor(state: MetaState, command: NoteCursor) -> Done:
    mirror = need_token(state, command.name, command.token)
    mirrors.store(state, replace(mirror, cursor=command.cursor if mirror.current else ""))
    return Done(changed=True)


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class ConfirmSent(Command[Done]):
    """The repository has all of the present round. After a final one, the mirror is a standby."""

    name: str
    token: int
    document: str
    sha256: str
    full: bool
    request_id: bytes = b""


@handles(ConfirmSent, MIRROR, fates.MIRRORS, QUIET)
def confirm_sent(state: MetaState, command: ConfirmSent) -> Done:
    mirror, current = need_round(state, command.name, command.token, sending=True)
    sent = replace(current, document=command.document, sha256=command.sha256, full=command.full)
    role = MirrorRole.STANDBY if sent.final else mirror.role
    mirror = replace(mirror, role=role, rounds=(*mirror.rounds, sent), current=None, cursor="")
    mirrors.store(state, mirror, new_token=True)
    return Done(changed=True)


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class TrimRounds(Command[Done]):
    name: str
    token: int
    oldest: str  # the round that stays, with all later ones
    applied: str  # the standby's newest round
    request_id: bytes = b""


@handles(TrimRounds, MIRROR, fates.MIRRORS, QUIET)
def trim_rounds(state: MetaState, command: TrimRounds) -> Done:
    mirror = need_token(state, command.name, command.token)
    ids = [each.round_id for each in mirror.rounds]
    if command.applied in ids:
        mirror = replace(mirror, synced_at_ms=mirror.rounds[ids.index(command.applied)].taken_at_ms)
    if command.oldest in ids:
        mirror = replace(mirror, rounds=mirror.rounds[ids.index(command.oldest) :])
    mirrors.store(state, mirror)
    remove_spent(state, mirror.name)
    return Done(changed=True)


@since(LOG_0_5, "has_lost_sectors")
@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class ReleaseRounds(Command[Done]):
    """Deletes the snapshots of rounds, which stay in the repository. An unsent round is dropped."""

    name: str
    token: int
    round_ids: tuple[str, ...]
    request_id: bytes = b""
    has_lost_sectors: bool = False  # the reason; otherwise it is the space


def _includes_newest(mirror: Mirror, command: ReleaseRounds) -> bool:
    return any(r and r.round_id in command.round_ids for r in (mirror.head, mirror.current))


def _released(state: MetaState, command: ReleaseRounds) -> Text | None:
    mirror = state.mirrors.get(command.name)
    reason = "had lost sectors" if command.has_lost_sectors else "were filling the pool"
    text = Text("mirror.release", command.name, reason=f"Its snapshots {reason}.")
    return text if mirror and _includes_newest(mirror, command) else None


@handles(ReleaseRounds, MIRROR, fates.MIRRORS, _released)
def release_rounds(state: MetaState, command: ReleaseRounds) -> Done:
    mirror = need_token(state, command.name, command.token)
    if starts_anew := _includes_newest(mirror, command):
        if mirror.role is not MirrorRole.PRIMARY:
            refuse(mirror, "needs its newest round")
        mirror = replace(mirror, current=None, cursor="")
    rounds = []
    for each in mirror.rounds:
        if each.round_id in command.round_ids:
            rounds.append(mirrors.without_snapshots(each, {part.key for part in each.parts}))
        else:
            rounds.append(each)
    mirrors.store(state, replace(mirror, rounds=tuple(rounds)), new_token=starts_anew)
    remove_spent(state, mirror.name)
    return Done(changed=True)


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class EndMirror(Command[Done]):
    """A disabled mirror has left the repository."""

    at_ms: int
    name: str
    token: int
    request_id: bytes = b""


@handles(EndMirror, MIRROR, fates.MIRRORS, QUIET)
def end_mirror(state: MetaState, command: EndMirror) -> Done:
    mirror = need_token(state, command.name, command.token)
    if mirror.role is not MirrorRole.ENDING:
        refuse(mirror, "is not disabled")
    drop(state, mirror, command.at_ms)
    return Done(changed=True)
