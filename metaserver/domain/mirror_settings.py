"""How limits, schedules and a share's networks follow a volume to the other cluster.

A standby takes over what has changed since the settings that it got last, so an operator's own
changes on the standby stay. Invariants: no address and no secret of a backup leaves the cluster. A
backup that cannot follow stays in the member's record, also after a promotion, until it is set up
or its schedule is removed. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace

from metaserver.domain import repositories, schedules
from metaserver.domain.results import RefusedError
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.records import MemberSchedule, MemberSettings, MirrorPlace
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Remote
from metaserver.features.volumes.records import Volume


def place_of(volume: Volume) -> MirrorPlace:
    assert volume.mirror is not None
    return volume.mirror


def settings_of(state: MetaState, volume: Volume) -> MemberSettings:
    """With the backups that this cluster lacks, so that the other one keeps them."""
    share = state.shares.get(volume.volume_id, place_of(volume).share)
    owed = {each.name: each for each in _owed(volume) if not each.policy}
    described = tuple(
        replace(owed[each.name], every_seconds=each.every_seconds, keep=each.keep)
        if each.name in owed
        else _described(state, each)
        for each in volume.schedules
    )
    return MemberSettings(volume.qos, share.allowed_networks if share else (), described)


def _described(state: MetaState, schedule: Schedule) -> MemberSchedule:
    described = MemberSchedule(schedule.name, schedule.every_seconds, schedule.keep)
    if (backup := schedule.backup) is None:
        return described
    return replace(
        described,
        backs_up=True,
        repository_name=backup.repository,
        encrypted=bool(repositories.resolved(state, backup).recipient),
        keep_backups=backup.keep,
        bytes_per_second=backup.bytes_per_second,
    )


def _owed(volume: Volume) -> Iterator[MemberSchedule]:
    """The other cluster's schedules that do not run here as they did there."""
    settings = place_of(volume).settings
    for each in settings.schedules if settings else ():
        if each.policy:
            is_owed = not any(own.backup or not each.backs_up for own in volume.schedules)
        elif own := volume.schedule(each.name):
            is_owed = each.backs_up and own.backup is None
        else:
            is_owed = volume.is_standby
        if is_owed:
            yield each


def missing_schedules(volume: Volume) -> list[MemberSchedule]:
    """A policy of this cluster that backs the volume up stands in for all of them."""
    is_covered = any(each.policy and each.backup for each in volume.schedules)
    return [] if is_covered else list(_owed(volume))


def followed(state: MetaState, volume: Volume, new: MemberSettings | None, at_ms: int) -> Volume:
    """The member with the settings of a round, or else with the backups that can follow by now."""
    place = place_of(volume)
    old = place.settings or MemberSettings()
    if new is not None and new != place.settings:
        if share := place.share:
            removed, added = {*old.networks} - {*new.networks}, {*new.networks} - {*old.networks}
            networks = tuple(sorted({*share.allowed_networks} - removed | added))
            share = replace(share, allowed_networks=networks, version=share.version + 1)
        before = {each.name: each for each in old.schedules if not each.policy}
        gone = before.keys() - {each.name for each in new.schedules}
        volume = replace(
            volume,
            mirror=replace(place, share=share, settings=new),
            qos=volume.qos if new.qos == old.qos else new.qos,
            schedules=tuple(each for each in volume.schedules if each.name not in gone),
        )
        for each in new.schedules:
            if not each.policy and each != before.get(each.name):
                backup = _changed_backup(state, volume, before.get(each.name), each)
                volume = _with_schedule(volume, each, backup, at_ms)
    for each in [each for each in _owed(volume) if not each.policy]:
        own, backup = volume.schedule(each.name), _named_backup(state, volume, each)
        if backup or not own:
            volume = _with_schedule(volume, own or each, backup, at_ms)
    if place.settings and not place.barred:
        left = MemberSettings(schedules=tuple(_owed(volume)))
        volume = replace(volume, mirror=replace(place, settings=left if left.schedules else None))
    return volume


def _with_schedule(
    volume: Volume, timing: MemberSchedule | Schedule, backup: Remote | None, at_ms: int
) -> Volume:
    wanted = Schedule(timing.name, timing.every_seconds, timing.keep, backup=backup)
    with contextlib.suppress(RefusedError):  # it then counts as missing
        return replace(volume, schedules=schedules.merged(volume.schedules, [wanted], at_ms))
    return volume


def _changed_backup(
    state: MetaState, volume: Volume, old: MemberSchedule | None, new: MemberSchedule
) -> Remote | None:
    schedule = volume.schedule(new.name)
    own = schedule.backup if schedule else None
    if not new.backs_up:
        return None if old and old.backs_up else own
    named = _named_backup(state, volume, new)
    if own is None or (named and old and old.repository_name != new.repository_name):
        return named
    if old is None:
        return own
    if new.encrypted > old.encrypted and not repositories.resolved(state, own).recipient:
        return named
    return own if old.keep_backups == new.keep_backups else replace(own, keep=new.keep_backups)


def _named_backup(state: MetaState, volume: Volume, wanted: MemberSchedule) -> Remote | None:
    """Into this cluster's repository of the same name, with the rights of the mirror's owner."""
    repository = state.repositories.get(wanted.repository_name)
    if repository is None or not wanted.backs_up:
        return None
    owner = state.transfers.open[state.mirrors[place_of(volume).name].transfer_id].remote.owner
    key = state.keys.get(owner.key) if owner else None
    is_barred = repositories.limit_for(state, repository.name, volume)
    if is_barred or not repositories.may_use(key, repository):
        return None
    backup = Remote(
        repository.name,
        bytes_per_second=wanted.bytes_per_second,
        keep=wanted.keep_backups,
        owner=owner,
        repository=repository.name,
    )
    is_exposed = wanted.encrypted and not repositories.resolved(state, backup).recipient
    return None if is_exposed else backup
