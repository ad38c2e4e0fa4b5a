"""The operations that manage snapshots and their schedules."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from curve_py.base.types import name_prefix
from curve_py.client.backups.operations import KeyFile, check_encryption, metadata_schedule, target
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Operation, Rpc
from curve_py.client.core.requests import get_volume
from curve_py.errors import ForbiddenError, InvalidError, UnsupportedError
from curve_py.parsing.durations import parse_duration
from curve_py.parsing.lists import split_list
from curve_py.parsing.sizes import parse_rate
from curve_py.proto import snapshot_pb2 as pb
from curve_py.records.snapshots import (
    OfferInfo,
    ScheduleInfo,
    SnapshotInfo,
    is_snapshot_name,
    offer_info,
    snapshot_info,
)
from curve_py.records.volumes import VolumeInfo, volume_info


def split_name(name: str) -> tuple[str, str]:
    """Returns the two parts of VOLUME@NAME. Raises InvalidError."""
    volume, _, short_name = name.partition("@")
    if not volume or not short_name or "@" in short_name:
        raise InvalidError(
            f"'{name}' is not the name of a snapshot.",
            f"Write VOLUME@NAME, like {volume or 'data'}@monday.",
        )
    return volume, short_name


def _checked(name: str) -> str:
    split_name(name)
    return name


# --- Snapshots ----------------------------------------------------------------------------------


def create(
    names: Sequence[str], group: str, labels: Mapping[str, str] | None
) -> Operation[list[SnapshotInfo]]:
    parts = [split_name(name) for name in split_list(names)]
    if not parts:
        raise InvalidError("No snapshot is named.", "Write VOLUME@NAME, like data@monday.")
    request = pb.CreateSnapshotsRequest(
        snapshots=[pb.NewSnapshot(volume_name=volume, name=name) for volume, name in parts],
        labels=labels,
        group=group,
    )
    answer = yield Rpc("CreateSnapshots", request, FENCE_SECONDS)
    return [snapshot_info(message) for message in answer.snapshots]


def get(name: str, with_space: bool = False) -> Operation[SnapshotInfo]:
    request = pb.GetSnapshotRequest(name=_checked(name), with_space=with_space)
    return snapshot_info((yield Rpc("GetSnapshot", request)))


def delete(name: str, force: bool) -> Operation[None]:
    request = pb.DeleteSnapshotRequest(name=_checked(name), force=force)
    yield Rpc("DeleteSnapshot", request, FENCE_SECONDS)


def rollback(name: str) -> Operation[VolumeInfo]:
    request = pb.RollbackVolumeRequest(name=_checked(name))
    return volume_info((yield Rpc("RollbackVolume", request, FENCE_SECONDS)))


def list_request(volume: str, group: str) -> pb.ListSnapshotsRequest:
    """`volume` may also be VOLUME@NAME, or @NAME for the snapshots of that name of all volumes."""
    volume, _, short_name = volume.partition("@")
    return pb.ListSnapshotsRequest(volume_name=volume, short_name=short_name, group=group)


class SnapshotPages:
    """A position in the list of snapshots, which the metaservers return one page at a time."""

    def __init__(
        self, volume: str, group: str, with_space: bool, only_attached: bool = False
    ) -> None:
        self.has_more = True
        self._filters = volume, group
        self._with_space, self._only_attached = with_space, only_attached
        self._after_id = 0

    def next_page(self) -> Operation[list[SnapshotInfo]]:
        request = list_request(*self._filters)
        request.with_space, request.only_attached = self._with_space, self._only_attached
        request.after_id = self._after_id
        page = yield Rpc("ListSnapshots", request)
        self.has_more = page.more and bool(page.snapshots)
        if self.has_more:
            self._after_id = page.snapshots[-1].id
        return [snapshot_info(message) for message in page.snapshots]


# --- Offers -------------------------------------------------------------------------------------


def offer(name: str, projects: Sequence[str]) -> Operation[SnapshotInfo]:
    request = pb.UpdateOffersRequest(name=_checked(name), projects=split_list(projects))
    return snapshot_info((yield Rpc("UpdateOffers", request)))


def withdraw(name: str, projects: Sequence[str] | None) -> Operation[SnapshotInfo]:
    names = split_list(projects or ())
    if projects is not None and not names:  # on the wire, an empty list means all
        raise InvalidError("No project is named.", "Leave the projects out to end every offer.")
    request = pb.UpdateOffersRequest(name=_checked(name), projects=names, withdraw=True)
    return snapshot_info((yield Rpc("UpdateOffers", request)))


def offers(project: str) -> Operation[list[OfferInfo]]:
    found: list[OfferInfo] = []
    while True:
        after_id = found[-1].snapshot_id if found else 0
        page = yield Rpc("ListOffers", pb.ListOffersRequest(project=project, after_id=after_id))
        found += map(offer_info, page.offers)
        if not page.more:
            return found


def offer_for(source: str, clone_name: str) -> Operation[OfferInfo | None]:
    """The offer of a clone's source. A receiver's key can look the source up in no other way."""
    if not is_snapshot_name(source) or name_prefix(clone_name) in ("", name_prefix(source)):
        return None
    try:
        page = yield Rpc("ListOffers", pb.ListOffersRequest(only=source))
    except (UnsupportedError, ForbiddenError):  # metaservers of 0.6.0 do not know the call
        return None
    return next(map(offer_info, page.offers), None)


# --- Schedules ----------------------------------------------------------------------------------


def schedule(
    volume: str,
    every: int | str,
    keep: int,
    name: str,
    backup_to: str,
    keep_backups: int | None,
    key_file: KeyFile,
    rate: int | str | None,
    no_backup: bool,
    no_encryption: bool,
) -> Operation[tuple[ScheduleInfo, ...]]:
    if not 1 <= keep < 2**32:
        raise InvalidError(f"A schedule cannot keep {keep} snapshots.", "Give a number like 24.")
    if backup_to and no_backup:
        raise InvalidError("--backup-to and --no-backup exclude each other.", "Give one.")
    check_encryption(key_file, no_encryption)
    wanted = pb.SnapshotSchedule(name=name, every_seconds=parse_duration(every), keep=keep)
    if backup_to:
        yield from metadata_schedule()  # it fails with metaservers that would ignore the target
        kept = keep if keep_backups is None else keep_backups
        wanted.backup.CopyFrom((yield from target(backup_to, key_file, rate or 0, kept)))
        wanted.backup.keep = keep_backups or 0  # the leader knows how many it has kept so far
    elif keep_backups is not None or key_file or no_encryption or parse_rate(rate or 0):
        raise InvalidError(
            "A key, a rate and a number of backups apply only to a schedule that backs up.",
            "Add --backup-to URL.",
        )
    request = pb.UpdateSchedulesRequest(
        name=volume,
        set=[wanted],
        no_backup=no_backup,
        no_encryption=no_encryption,
        keeps_rate=rate is None,
    )
    return (yield from update_schedules(request))


def unschedule(volume: str, names: Sequence[str]) -> Operation[tuple[ScheduleInfo, ...]]:
    request = pb.UpdateSchedulesRequest(name=volume, remove=split_list(names))
    return (yield from update_schedules(request))


def update_schedules(request: pb.UpdateSchedulesRequest) -> Operation[tuple[ScheduleInfo, ...]]:
    return volume_info((yield Rpc("UpdateSchedules", request))).schedules


def schedules(volume: str) -> Operation[tuple[ScheduleInfo, ...]]:
    return (yield from get_volume(volume)).schedules
