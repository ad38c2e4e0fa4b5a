"""How a volume joins a mirror, is barred and freed, and leaves. For the commands beside this file.

A forced promotion must succeed, so nothing that frees a volume refuses.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterable
from dataclasses import replace

from metaserver.domain import mirrors
from metaserver.domain.fencing import without_attachments
from metaserver.domain.mirrors import place_of
from metaserver.domain.reach import remove_volume
from metaserver.domain.results import RefusedError
from metaserver.domain.state import MetaState
from metaserver.features.clones.commands.clones import branch_back, check_unused
from metaserver.features.mirrors.records import Mirror, MirrorPlace, Round
from metaserver.features.shares.commands.shares import reinstate
from metaserver.features.shares.records import Share
from metaserver.features.volumes.records import Volume, facts_of


def put_place(state: MetaState, volume: Volume, place: MirrorPlace | None) -> Volume:
    volume = replace(volume, mirror=place, version=state.next_version())
    state.put_volume(volume)
    return volume


def bar_all(state: MetaState, mirror: Mirror, participle: str) -> None:
    """Raises RefusedError if a volume is in use. It fences the servers of shares."""
    free = [v for v in mirrors.members(state, mirror.name).values() if not v.is_standby]
    for volume in free:
        check_unused(state, volume, participle)
    for volume in free:
        share = state.shares.get(volume.volume_id)
        state.drop_share(volume.volume_id)
        place = replace(place_of(volume), barred=True, share=share and share.without_users())
        put_place(state, replace(without_attachments(volume, ()), publications=()), place)


def free(state: MetaState, volume: Volume, *, stays: bool) -> None:
    """Gives a member to its users. One that holds only a part of its first round is deleted."""
    place = place_of(volume)
    if place.unfinished:
        remove_volume(state, volume)
        return
    if place.barred:
        volume = without_attachments(volume, ())
    put_place(state, volume, MirrorPlace(place.name, place.key) if stays else None)
    for share in (place.share, replace(place.share, floating_address="")) if place.share else ():
        with contextlib.suppress(RefusedError):
            reinstate(state, share)
            return


def fence_worker(state: MetaState, volumes: Iterable[Volume]) -> None:
    for volume in volumes:
        others = tuple(a for a in volume.attachments if not mirrors.is_worker(a.holder))
        if others != volume.attachments:
            changed = replace(volume, version=state.next_version())
            state.put_volume(without_attachments(changed, others))


def roll_back(state: MetaState, mirror: Mirror, to: Round, spared: Collection[str] = ()) -> None:
    """Of the barred members that are in this round, except for those with the `spared` keys.

    It raises PostponedError before it changes anything.
    """
    pairs = [
        (volume, snapshot)
        for key, volume in mirrors.members(state, mirror.name).items()
        if key not in spared and (snapshot := state.volumes.get(to.snapshot_id(key)))
    ]
    for volume, _ in pairs:
        state.postpone_if_busy(volume)
    for volume, snapshot in pairs:
        place = place_of(volume)
        if place.share and (then := facts_of(snapshot).share):
            place = replace(place, share=with_directories_of(place.share, then))
        branch_back(state, replace(volume, mirror=place), snapshot)


def with_directories_of(share: Share, other: Share) -> Share:
    """The networks, the port and the address of a share belong to its cluster."""
    version = share.version + 1
    return replace(
        share,
        version=version,
        for_directories=other.for_directories,
        directories=tuple(replace(each, version=version) for each in other.directories),
        next_directory_id=max(share.next_directory_id, other.next_directory_id),
    )
