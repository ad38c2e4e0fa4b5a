"""Gives a standby the members, names and settings of its newest complete round.

Invariants: all names change in one command, so they always belong to one round. A member has the
name that this round gives it, or a spare one if a volume outside the mirror has that name. The
mirror never renames such a volume. A name that a user gives a standby stays until the primary
renames that volume. Settling never refuses, because a forced promotion includes it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from metaserver.domain import fates, mirrors
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import Text, joined
from metaserver.domain.log_version import LOG_0_4, since
from metaserver.domain.mirror_settings import followed, place_of
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.touches import MIRROR
from metaserver.features.mirrors.commands import members
from metaserver.features.mirrors.records import Mirror, MirrorRole, RoundPart
from metaserver.features.snapshots.commands.snapshots import removable_spent, remove_spent
from metaserver.features.volumes.records import Volume


def _parts(mirror: Mirror) -> dict[str, RoundPart] | None:
    """By key. None unless the volumes are those of a standby with the content of this round."""
    if mirror.role is not MirrorRole.STANDBY or mirror.current or mirror.kept is None:
        return None
    return {part.key: part for part in mirror.kept.parts if part.snapshot_id}


def _leaving(state: MetaState, mirror: Mirror) -> list[Volume]:
    if (parts := _parts(mirror)) is None:
        return []
    return [each for key, each in mirrors.members(state, mirror.name).items() if key not in parts]


def _moves(state: MetaState, mirror: Mirror) -> Iterator[tuple[int, str, bool]]:
    """The members to rename: the id, the name in the round, and whether it can have that name."""
    present, parts = mirrors.members(state, mirror.name), _parts(mirror) or {}
    wanted = {
        key: part.name
        for key, part in parts.items()
        if key in present and part.name not in ("", place_of(present[key]).renamed_from)
    }
    owners = {name: key for key, name in wanted.items()}
    movable = {present[key].volume_id for key in wanted}
    for key, name in wanted.items():
        volume, holder = present[key], state.find_volume(name, 0)
        if owners[name] == key and (holder is None or holder.volume_id in movable):
            if volume.name != name:
                yield volume.volume_id, name, True
        elif volume.name in owners or not volume.name.startswith(
            members.stem(state, name, "standby")
        ):
            yield volume.volume_id, name, False


def _with_new_settings(state: MetaState, mirror: Mirror, at_ms: int) -> Iterator[Volume]:
    parts = _parts(mirror) or {}
    for key, volume in mirrors.members(state, mirror.name).items():
        changed = followed(state, volume, parts[key].settings if key in parts else None, at_ms)
        if key in parts and place_of(changed).renamed_from not in ("", parts[key].name):
            changed = replace(changed, mirror=replace(place_of(changed), renamed_from=""))
        if changed is not volume and changed != volume:
            yield changed


def is_settled(state: MetaState, mirror: Mirror) -> bool:
    return not mirrors.follows_members(state) or not (
        _leaving(state, mirror)
        or any(_moves(state, mirror))
        or any(_with_new_settings(state, mirror, 0))
        or any(removable_spent(state, mirror.name))
    )


def settle(state: MetaState, mirror: Mirror, at_ms: int) -> None:
    for volume in _leaving(state, mirror):
        members.dismiss(state, state.volumes[volume.volume_id])
    moves = list(_moves(state, mirror))
    wanted = {name for _, name, _ in moves}
    for volume_id, name, _ in moves:  # first out of each other's way, because names can be swapped
        members.rename(state, volume_id, members.spare_name(state, name, "standby", wanted))
    for volume_id, name, is_free in moves:
        if is_free:
            members.rename(state, volume_id, name)
    for volume in list(_with_new_settings(state, mirror, at_ms)):
        state.put_volume(replace(volume, version=state.next_version()))


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class SettleMirror(Command[Done]):
    at_ms: int
    name: str
    request_id: bytes = b""


def _settled(state: MetaState, command: SettleMirror) -> Text | None:
    if (mirror := state.mirrors.get(command.name)) is None:
        return None
    left = [f"{each.name} has left" for each in _leaving(state, mirror)]
    moved = [f"{state.volumes[i].name} to {to}" for i, to, free in _moves(state, mirror) if free]
    action = "mirror.leave" if left else "mirror.rename"
    reason = "The standby follows the primary's round."
    return Text(action, mirror.name, joined(*left, *moved), reason) if left or moved else None


@handles(SettleMirror, MIRROR, fates.MIRRORS, _settled)
def settle_mirror(state: MetaState, command: SettleMirror) -> Done:
    if (mirror := state.mirrors.get(command.name)) is None:
        return Done(changed=False)
    settle(state, mirror, command.at_ms)
    remove_spent(state, mirror.name)
    mirrors.store(state, mirror)
    return Done(changed=True)
