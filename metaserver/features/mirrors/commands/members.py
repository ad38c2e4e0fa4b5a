"""How a volume joins a mirror, is barred and freed, and leaves. For the commands beside this file.

A forced promotion must succeed, so nothing that frees a volume refuses.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterable
from dataclasses import replace
from itertools import count

from metaserver.domain import mirrors
from metaserver.domain.fencing import without_attachments
from metaserver.domain.mirror_settings import place_of, settings_of
from metaserver.domain.reach import remove_volume
from metaserver.domain.results import RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.clones.commands.clones import branch_back, check_unused
from metaserver.features.mirrors.records import FormerPlace, Mirror, MirrorPlace, Round
from metaserver.features.shares.commands.shares import reinstate
from metaserver.features.shares.records import Share
from metaserver.features.volumes.commands.renaming import CSI_VOLUME_LABELS, put_renamed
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
        settings = settings_of(state, volume) if mirrors.follows_members(state) else None
        state.drop_share(volume.volume_id)
        place = replace(place_of(volume), barred=True, share=share and share.without_users())
        place = replace(place, settings=settings)
        put_place(state, replace(without_attachments(volume, ()), publications=()), place)


def free(state: MetaState, volume: Volume, *, stays: bool) -> None:
    """Gives a member to its users. One that holds only a part of its first round is deleted."""
    place = place_of(volume)
    if place.unfinished:
        remove_volume(state, volume)
        return
    if place.barred:
        volume = without_attachments(volume, ())
    freed = replace(place, barred=False, share=None, renamed_from="")
    put_place(state, volume, freed if stays else None)
    for share in (place.share, replace(place.share, floating_address="")) if place.share else ():
        with contextlib.suppress(RefusedError):
            reinstate(state, share)
            return


def dismiss(state: MetaState, volume: Volume) -> None:
    """Frees a standby that the primary no longer has in the mirror. Its data stays, but it loses
    all by which a user, an NFS client or Kubernetes could take it for the volume in production.
    """
    place = place_of(volume)
    if mirrors.follows_members(state) and not place.unfinished:
        share = place.share and replace(place.share, allowed_networks=(), floating_address="")
        volume = replace(
            rename(state, volume.volume_id, spare_name(state, volume.name, "former")),
            labels=tuple(each for each in volume.labels if each[0] not in CSI_VOLUME_LABELS),
            schedules=(),
            mirror=replace(place, share=share),
            former=FormerPlace(place.name),
        )
    free(state, volume, stays=False)


def stem(state: MetaState, name: str, word: str) -> str:
    """A dot would give the volume "shop" to the project of that name."""
    separator = "-" if name in state.projects else "."
    return f"{name[: mirrors.STEM_CHARACTERS_MAX]}{separator}{word}-"


def spare_name(state: MetaState, name: str, word: str, reserved: Collection[str] = ()) -> str:
    """Like "db.former-1"."""
    names = (f"{stem(state, name, word)}{number}" for number in count(1))
    return next(each for each in names if each not in reserved and not state.find_volume(each, 0))


def rename(state: MetaState, volume_id: int, name: str) -> Volume:
    """Gives a barred member a free name. A deleted volume may have left snapshots under that name,
    so the member's snapshots that would collide with them are set aside.
    """
    for snapshot_id in sorted(state.snapshots.find(By.VOLUME_ID, volume_id)):
        snapshot = state.volumes[snapshot_id]
        if state.find_volume(f"{name}@{snapshot.name.partition('@')[2]}", 0):
            mirrors.set_aside(state, snapshot, name)
    return put_renamed(state, state.volumes[volume_id], name)


def fence_worker(state: MetaState, volumes: Iterable[Volume]) -> None:
    for volume in volumes:
        others = tuple(a for a in volume.attachments if not mirrors.is_worker(a.holder))
        if others != volume.attachments:
            changed = replace(volume, version=state.next_version())
            state.put_volume(without_attachments(changed, others))


def roll_back(state: MetaState, mirror: Mirror, to: Round, spared: Collection[str] = ()) -> None:
    """Rolls the barred members of this round back to it, except those with the `spared` keys.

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
    """The port and the address belong to the cluster, and the networks come with the settings."""
    version = share.version + 1
    return replace(
        share,
        version=version,
        for_directories=other.for_directories,
        directories=tuple(replace(each, version=version) for each in other.directories),
        next_directory_id=max(share.next_directory_id, other.next_directory_id),
    )
