"""The routes that list, create, restore and delete backups, and that import images.

The metaserver that answers opens the repository itself, as `curve backup` does on its user's
machine. repositories.py chooses the credentials, and no answer holds any. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Annotated, Any, NamedTuple

from fastapi import Depends, Header, Query
from pydantic import Field

from curve_py.backup import layout
from curve_py.backup.catalog import BackupCatalog, BackupInfo
from curve_py.backup.documents import Description, Manifest, checksum
from curve_py.backup.location import is_name
from curve_py.backup.named import Call
from curve_py.backup.newest import Tell
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.parallel import in_order
from curve_py.backup.repository import Repository
from curve_py.backup.requests import restore_request
from curve_py.base.types import URL_CHARACTERS_MAX
from curve_py.client import ScheduleInfo
from curve_py.client.backups import operations as backup_operations
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Rpc, blocking_call, only
from curve_py.client.snapshots import operations as snapshot_operations
from curve_py.client.transfers import operations as transfer_operations
from curve_py.errors import CurveError, ForbiddenError, InvalidError
from curve_py.parsing.durations import parse_duration
from curve_py.parsing.sizes import parse_rate
from curve_py.proto.meta_pb2 import GetVolumeRequest, LoadVolumeRequest
from curve_py.proto.snapshot_pb2 import SnapshotSchedule, UpdateSchedulesRequest
from curve_py.proto.transfer_pb2 import ChangeTransferRequest, CreateBackupRequest, TransferSecrets
from curve_py.records.transfers import BackupOrders, TransferInfo, transfer_info
from curve_py.records.volumes import VolumeInfo, volume_info
from metaserver.adapters.repository_calls import off_loop
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.errors import Error, describe
from metaserver.api.rest.identity import ClusterById, OfVolume, accepting, only_if
from metaserver.api.rest.permissions import needs, needs_cluster_admin
from metaserver.api.rest.routers import api_router
from metaserver.features.backups import repositories
from metaserver.features.backups.renames import names_by_chain, renamed_to
from metaserver.features.backups.repositories import Access, access_to, target_at
from metaserver.features.backups.search import by_text, of_volume
from metaserver.features.transfers.rest import TaskId
from metaserver.features.volumes.rest import NewClone, Volume, volume_of

router = api_router(tag="backups")

_LISTED_OBJECTS_MAX = 75_000  # three for each backup
_REPOSITORIES_MAX = 8  # in one list
_DELETION_SECONDS = 20.0  # a longer deletion goes on after the answer

Url = Annotated[str, Field(min_length=1, max_length=URL_CHARACTERS_MAX)]
Rate = Annotated[shapes.Size, Field(description="Bytes per second; 0: no limit.")]
Credential = Annotated[str, Header(max_length=8192, pattern="^[ -~]*$")]


@dataclass(frozen=True, kw_only=True)
class Backup(BackupInfo):
    url: str
    renamed_to: str  # the present name of its volume, if `name` has an earlier one


@dataclass(frozen=True)
class SearchedRepository:
    url: str
    error: Error | None  # why its backups are missing from the list


@dataclass(frozen=True)
class BackupPage(shapes.Page):
    backups: Sequence[Backup]
    repositories: Sequence[SearchedRepository]
    next_cursor: Annotated[
        str | None, Field(description="`cursor` of the next page; null on the last.")
    ]


class NewBackup(shapes.Body):
    snapshot: shapes.Name
    url: Url
    recipient: Annotated[str, Field(pattern="^(age1[a-z0-9]{58})?$")] | None = Field(
        None,
        description="The repository's public age key, unless the cluster stores it.",
    )
    rate: Rate = 0
    full: bool = False


class Restore(NewClone):
    backup: shapes.Name
    url: Url
    rate: Rate = 0


@dataclass(frozen=True, kw_only=True)
class Restored(Volume):
    notes: Sequence[str]  # say if the backup is of another cluster or an earlier volume


class NewSchedule(shapes.Body):
    """It replaces the schedule with its name, which keeps its backups unless the body says more."""

    every: shapes.Duration
    keep: shapes.Count
    name: shapes.Text = Field("", description="By default, its interval.")
    backup_to: Annotated[str, Field(max_length=URL_CHARACTERS_MAX)] = ""
    keep_backups: shapes.Count | None = None
    no_backup: bool = False
    only_new: bool = Field(False, description="Refuse to replace a schedule.")
    refuse_deletions: shapes.RefuseDeletions = False
    accepted_loss: shapes.AcceptedLoss = None


@dataclass(frozen=True)
class Schedules:
    schedules: Sequence[ScheduleInfo]


class Import(NewClone):
    url: Url
    format: shapes.Text = Field("", description="By default, it is detected.")
    sector_size: shapes.Size | None = None
    rate: Rate = 0


@dataclass(frozen=True)
class BackupDeletion:
    deleted_bytes: int | None  # that no other backup used; None: the deletion is still running
    keeps_versions: bool  # the bucket is versioned, so the deleted objects keep their space


class Adoption(shapes.Body):
    volume: shapes.Text = ""
    key: shapes.Text = Field("", description="The name of a revoked key.")
    metadata: bool = False
    unowned: bool = False


class _Listed(NamedTuple):
    place: str
    # It blocks. None: a search has got only this far.
    describe: Callable[[], tuple[Backup, Description | None]] | None


class _Cursor(NamedTuple):
    """Where a page has ended."""

    position: int = 0
    url: str = ""
    place: str = ""

    def encode(self) -> str:
        return f"{self.position}:{checksum(self.url.encode())[:16]}:{self.place}"

    @classmethod
    def decode(cls, text: str, urls: Sequence[str]) -> _Cursor:
        if match := re.fullmatch(r"([0-9]{1,18}):\w+:(.+)", text):
            for url in urls:
                if (cursor := cls(int(match[1]), url, match[2])).encode() == text:
                    return cursor
        raise InvalidError(
            "The cursor belongs to none of the repositories in this list.",
            "Give `next_cursor` of the previous page, or begin again without a cursor.",
        )


class _Repository(Repository):
    """Keeps what each manifest says of its snapshot, so that a list reads none twice."""

    def __init__(self, access: Access) -> None:
        super().__init__(access.url, access.secrets)
        self.listed_objects_max = _LISTED_OBJECTS_MAX
        self.snapshots: dict[str, Description] = {}  # by place

    def manifest(self, backup: layout.Backup, file: str = "") -> Manifest:
        manifest = super().manifest(backup, file)
        self.snapshots[backup.place] = manifest.snapshot
        return manifest


class _Catalog(BackupCatalog):
    """A catalog that has its own credentials, and reads only the manifests of one page."""

    def __init__(self, access: Access, call: Call | None = None) -> None:
        self._repository: _Repository = _Repository(access)
        self._notes = ClusterNotes(self._repository, call)
        self._call, self._tell = call, lambda sentence: None

    def listed(
        self, volume: str | VolumeInfo, text: str, names: Mapping[str, str], after: str, count: int
    ) -> Sequence[_Listed]:
        def read(backup: layout.Backup) -> tuple[Backup, Description | None]:
            url = self._repository.reference
            info = shapes.extended(Backup, self._info(backup), url=url, renamed_to="")
            return info, self._repository.snapshots.get(backup.place)

        stop = ""
        if isinstance(volume, VolumeInfo):
            backups = of_volume(self._repository, volume, after, count)
        elif text:
            backups, stop = by_text(self._repository, text, names, after, count)
        else:
            backups = self._repository.page(volume, after, count)
        listed = [_Listed(each.place, partial(read, each)) for each in backups]
        return [*listed, _Listed(stop, None)] if stop else listed


async def _credentials(
    s3_access_key_id: Credential = "",
    s3_secret_access_key: Credential = "",
    s3_session_token: Credential = "",
) -> TransferSecrets | None:
    if not (s3_access_key_id or s3_secret_access_key or s3_session_token):
        return None
    if not (s3_access_key_id and s3_secret_access_key):
        raise InvalidError(
            "The S3 credentials are incomplete.", "Give both the access key and the secret key."
        )
    return TransferSecrets(
        access_key_id=s3_access_key_id,
        secret_access_key=s3_secret_access_key,
        session_token=s3_session_token,
    )


Credentials = Annotated[TransferSecrets | None, Depends(_credentials)]


def _barred(name: str) -> SearchedRepository:
    error = ForbiddenError(
        f"Backups go to '{name}'. Your key cannot list that repository.",
        "Ask an administrator of the cluster to list or restore them.",
    )
    return SearchedRepository(name, describe(error))


@router.get("/backups")
@needs("ListTransfers")
async def list_backups(
    cluster: Cluster,
    credentials: Credentials,
    volume: shapes.Filter = "",
    volume_id: OfVolume = 0,
    search: Annotated[
        str,
        Query(
            max_length=shapes.TEXT_CHARACTERS_MAX,
            description="A part of the name, also with the volume's present name. Pages may be "
            "short or empty before the last.",
        ),
    ] = "",
    url: Annotated[str, Query(max_length=URL_CHARACTERS_MAX)] = "",
    after: shapes.After = 0,
    limit: shapes.Limit = shapes.PAGE_DEFAULT,
    cursor: Annotated[
        str, Query(max_length=512, description="`next_cursor` of the previous page.")
    ] = "",
) -> BackupPage:
    """The backups of one volume or of all, at `url`. Without `url`, it searches the named
    repositories and those of schedules and recent transfers, and reports each that it cannot read.
    """
    if credentials and not url:
        raise InvalidError("S3 credentials are for one repository.", "Name it in `url`.")
    if cursor and after:
        raise InvalidError("`cursor` and `after` exclude each other.", "Give only `cursor`.")
    if sum(map(bool, (volume, volume_id, search))) > 1:
        raise InvalidError("`volume`, `volume_id` and `search` exclude each other.", "Give one.")
    if search and after:
        raise InvalidError("A search cannot skip to a position.", "Give `cursor`, not `after`.")
    whose: str | VolumeInfo = volume
    if volume_id:
        request = GetVolumeRequest(volume_id=volume_id)
        whose = volume_info(await cluster.client.call("GetVolume", request))
    state = await cluster.current_state()
    urls, barred = ([url], []) if url else await repositories.urls_of(state, volume, volume_id)
    start = _Cursor.decode(cursor, urls) if cursor else _Cursor()
    errors: dict[str, Error] = {}
    names = await names_by_chain(state, search)

    async def list_at(index: int, where: str) -> Sequence[_Listed]:
        try:
            if index >= _REPOSITORIES_MAX:
                message = f"One request searches at most {_REPOSITORIES_MAX} repositories."
                raise InvalidError(message, "Name this one in `url`.")
            if where < start.url:
                return ()
            access = await access_to(cluster, state, where, credentials)
            place = start.place if where == start.url else ""
            count = after + limit + 1
            return await off_loop(
                lambda: _Catalog(access).listed(whose, search, names, place, count)
            )
        except CurveError as error:
            if url:
                raise
            errors[where] = describe(error)
            return ()

    found = await asyncio.gather(*(list_at(*each) for each in enumerate(urls)))
    # The order of `urls` changes with each new transfer, and would shift the pages.
    by_url = sorted(zip(urls, found, strict=True))
    page, more = shapes.page_of([(u, each) for u, own in by_url for each in own], after, limit)
    if stops := [at for at, (_, each) in enumerate(page) if each.describe is None]:
        page, more = page[: stops[0] + 1], stops[0]
    reads = [each.describe for _, each in page if each.describe]
    described = await off_loop(lambda: list(in_order(lambda read: read(), reads)))
    backups = [replace(each, renamed_to=renamed_to(state, each.name, of)) for each, of in described]
    searched = [SearchedRepository(each, errors.get(each)) for each in urls]
    searched += map(_barred, barred)
    if more is None:
        return BackupPage(backups, searched, None, next=None)
    where, last = page[-1]
    end = _Cursor(start.position + more, where, last.place)
    return BackupPage(backups, searched, end.encode(), next=end.position)


@router.post("/backups", status_code=202)
@needs("CreateBackup")
async def create_backup(
    cluster: ClusterById, credentials: Credentials, body: NewBackup
) -> TransferInfo:
    """Starts or resumes the backup of a snapshot, and returns its task."""
    snapshot = await cluster.run(snapshot_operations.get(body.snapshot))
    state = await cluster.current_state()
    access = await access_to(cluster, state, body.url, credentials)
    target = await target_at(cluster, access, body.recipient or "", rate=parse_rate(body.rate))
    request = CreateBackupRequest(name=snapshot.name, target=target, full=body.full)
    return transfer_info(await cluster.run(only(Rpc("CreateBackup", request, FENCE_SECONDS))))


@router.post("/backups/restore", status_code=201)
@needs("LoadVolume")
async def restore_backup(cluster: Cluster, credentials: Credentials, body: Restore) -> Restored:
    """Creates a volume from a backup, or from the newest complete one of a volume. It can be used
    at once, while the task `load_id` loads it. `notes` say if the backup is another volume's.
    """
    request = transfer_operations.load_options(body.name, body.size, body.pool, body.rate)
    access = await access_to(cluster, await cluster.current_state(), body.url, credentials)
    call = blocking_call(cluster.client)
    notes: list[str] = []
    request.MergeFrom(await off_loop(lambda: _look_up(access, body.backup, call, notes.append)))
    volume = volume_of(await cluster.run(transfer_operations.load(request)))
    return shapes.extended(Restored, volume, notes=notes)


@router.delete("/backups/{name}")
@needs_cluster_admin  # the cluster's credentials reach every key's backups
async def delete_backup(
    cluster: Cluster,
    credentials: Credentials,
    name: shapes.PathName,
    url: Annotated[str, Query(min_length=1, max_length=URL_CHARACTERS_MAX)],
) -> BackupDeletion:
    """Deletes VOLUME@SNAPSHOT or VOLUME@ID, unless it is being restored or verified."""
    access = await access_to(cluster, await cluster.current_state(), url, credentials)
    call = blocking_call(cluster.client)
    catalog = await off_loop(lambda: _Catalog(access, call))
    try:
        async with asyncio.timeout(_DELETION_SECONDS):
            deleted_bytes = await off_loop(lambda: catalog.delete(name))
    except TimeoutError:
        deleted_bytes = None
    return BackupDeletion(deleted_bytes, catalog.keeps_versions)


@router.post("/volumes/import", status_code=201)
@needs_cluster_admin  # the metaserver itself fetches and parses the image
async def import_volume(cluster: Cluster, credentials: Credentials, body: Import) -> Volume:
    """Creates a volume from a disk image, which the task `load_id` loads while it can be used."""
    # A caller must reach neither the files nor the AWS credentials of the metaserver's host.
    if not body.url.lower().startswith(("http://", "https://", "s3://")):
        raise InvalidError(
            "The image needs an http://, https:// or s3:// URL.",
            "Import a file with `curve volume import NAME FILE` on the host that has it.",
        )
    if body.url.lower().startswith("s3://") and credentials is None:
        raise InvalidError("An image in S3 needs credentials.", "Give an S3 access key and secret.")
    request = transfer_operations.load_options(
        body.name, body.size, body.pool, body.rate, body.sector_size
    )

    def inspect() -> Any:
        from curve_py.transfers.sources.images import (
            inspect_image,  # it would delay the first request
        )

        return inspect_image(body.url, body.format, credentials)

    source = await off_loop(inspect)
    request.source.MergeFrom(source)
    return volume_of(await cluster.run(transfer_operations.load(request)))


@router.post("/backups/adopt")
@needs("AdoptBackups")
async def adopt_backups(cluster: Cluster, body: Adoption) -> BackupOrders:
    """Takes over and resumes the paused or unowned backups that one of the fields selects."""
    adoption = backup_operations.adopt(body.volume, body.key, body.metadata, body.unowned)
    return await cluster.run(adoption)


@router.post("/volumes/{name}/schedules", dependencies=only_if("volume", "backup_schedules"))
@needs("UpdateSchedules")
async def set_schedule(
    cluster: ClusterById, credentials: Credentials, name: shapes.PathName, body: NewSchedule
) -> Schedules:
    """Schedules snapshots, and with `backup_to` their backups. To encrypt these, name the
    repository with its key.
    """
    if (body.no_backup and body.backup_to) or (body.keep_backups and not body.backup_to):
        raise InvalidError("`keep_backups` needs `backup_to`, and `no_backup` excludes it.")
    seconds = parse_duration(body.every)
    wanted = SnapshotSchedule(name=body.name, every_seconds=seconds, keep=body.keep)
    if body.backup_to:
        state = await cluster.current_state()
        access = await access_to(cluster, state, body.backup_to, credentials)
        wanted.backup.CopyFrom(await target_at(cluster, access, keep=body.keep_backups or 0))
    request = UpdateSchedulesRequest(
        name=name,
        set=[wanted],
        no_backup=body.no_backup,
        keeps_rate=True,
        only_new=body.only_new,
        refuse_deletions=body.refuse_deletions,
    )
    with accepting(body.accepted_loss):
        return Schedules(await cluster.run(snapshot_operations.update_schedules(request)))


@router.delete("/volumes/{name}/schedules")
@needs("UpdateSchedules")
async def remove_schedule(
    cluster: ClusterById, name: shapes.PathName, schedule: shapes.Filter
) -> Schedules:
    """The schedule's snapshots and backups stay."""
    return Schedules(await cluster.run(snapshot_operations.unschedule(name, [schedule])))


@router.post("/tasks/{task_id}/retry")
@needs("RetryTransfer")
async def retry_task(cluster: Cluster, credentials: Credentials, task_id: TaskId) -> TransferInfo:
    """Resumes a backup or a load that has failed, with these credentials or with those it has."""
    request = ChangeTransferRequest(transfer_id=task_id, secrets=credentials)
    return transfer_info(await cluster.client.call("RetryTransfer", request))


def _look_up(access: Access, backup: str, call: Call, tell: Tell) -> LoadVolumeRequest:
    if not is_name(access.url) and _Catalog(access, call).newest(backup).encrypted:
        raise InvalidError(
            f"Backup '{backup}' is encrypted, and its private key must not reach the cluster.",
            "Restore it with `curve backup restore --key-file FILE`.",
        )
    return restore_request(access.url, backup, access.secrets, call=call, tell=tell)
