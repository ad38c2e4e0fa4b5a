"""The operations that order backups and loads, and follow them.

calls.py runs them, and the methods of `Backups`, `Transfers` and `Volumes` document their meaning.
The code for repositories and images is imported when it is needed, because that is slow.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from curve_py.access.credential import Credential
from curve_py.client.attachment import FENCE_SECONDS
from curve_py.client.calls import Blocking, Operation, Pause, Rpc, feature_call
from curve_py.client.operations import check_sectors_known, get_volume
from curve_py.client.records import VolumeInfo, volume_info
from curve_py.client.snapshot_records import is_snapshot_name
from curve_py.client.transfer_records import (
    BackupOrders,
    BackupPlan,
    OnProgress,
    TransferInfo,
    backup_orders,
    backup_plan,
    transfer_info,
)
from curve_py.durations import parse_duration
from curve_py.errors import (
    ConflictError,
    CurveError,
    ErrorKind,
    ExistsError,
    ForbiddenError,
    InvalidError,
    NotFoundError,
    error_of_kind,
)
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.proto.keys_pb2 import AdoptBackupsRequest
from curve_py.sizes import parse_device_sector, parse_rate, parse_sector_size, refuse_increment

if TYPE_CHECKING:
    from curve_py.sources.images import Image

PATIENCE_SECONDS = 60.0
_START_SECONDS = 10.0
_POLL_SECONDS_MIN, _POLL_SECONDS_MAX = 0.02, 0.5
_call = partial(feature_call, "backups")

KeyFile = Path | str | None

# --- Transfers ----------------------------------------------------------------------------------


def _checked(task_id: int) -> int:
    if not 0 < task_id < 2**63:
        raise InvalidError(f"{task_id} is not the id of a task.", "See: curve task list")
    return task_id


def get(task_id: int) -> Operation[TransferInfo]:
    answer = yield from _call(
        "ListTransfers", pb.ListTransfersRequest(transfer_id=_checked(task_id))
    )
    return transfer_info(answer.transfers[0])


def wait(
    task_id: int, progress: OnProgress | None, patience_seconds: float
) -> Operation[TransferInfo]:
    began = moved_at = time.monotonic()
    while True:
        transfer = yield from get(task_id)
        if progress is not None:
            progress(transfer)
        now = time.monotonic()
        if transfer.state == "done":
            return transfer
        if transfer.state == "cancelled":
            raise ConflictError(
                f"Task {task_id}, the {transfer.kind} of '{transfer.name}', was cancelled."
            )
        if transfer.state == "failed":
            raise _error_of(transfer, "")
        if transfer.state != "waiting":
            moved_at = now
        elif now >= moved_at + patience_seconds:
            raise _error_of(transfer, f"`curve task list` shows whether task {task_id} goes on.")
        yield Pause(min(_POLL_SECONDS_MIN + (now - began) / 50, _POLL_SECONDS_MAX))


def _error_of(transfer: TransferInfo, more: str) -> CurveError:
    kind = next((each for each in ErrorKind if each == transfer.error_kind), ErrorKind.INTERNAL)
    return error_of_kind(kind, transfer.error, f"{transfer.remedy} {more}".strip())


def cancel(task_id: int) -> Operation[TransferInfo]:
    request = pb.ChangeTransferRequest(transfer_id=_checked(task_id))
    return transfer_info((yield from _call("CancelTransfer", request)))


def retry(task_id: int, url: str) -> Operation[TransferInfo]:
    known = yield from get(task_id)

    def find_secrets() -> pb.TransferSecrets:
        from curve_py.backup.objects import open_objects

        if url and not (known.url.startswith("http") and url.startswith("http")):
            raise InvalidError("Only the HTTP URL of an import can be replaced, by another one.")
        is_s3 = known.url.startswith("s3://")
        return open_objects(known.url).secrets if is_s3 else pb.TransferSecrets(url=url)

    request = pb.ChangeTransferRequest(transfer_id=task_id, secrets=(yield Blocking(find_secrets)))
    return transfer_info((yield from _call("RetryTransfer", request)))


# --- Backups ------------------------------------------------------------------------------------


def target(
    url: str, key_file: KeyFile, rate: int | str, keep: int | None = None
) -> Operation[pb.BackupTarget]:
    """`keep` is for a schedule."""
    if keep is not None and keep < 1:
        raise InvalidError(f"A schedule cannot keep {keep} backups.", "Give a number like 30.")

    def check() -> pb.BackupTarget:
        from curve_py.backup.keys import read_key
        from curve_py.backup.requests import backup_target

        return backup_target(url, None, read_key(key_file), parse_rate(rate), keep or 0)

    checked: pb.BackupTarget = yield Blocking(check)
    return checked


def create_backup(
    snapshot: str, url: str, key_file: KeyFile, rate: int | str, full: bool
) -> Operation[TransferInfo]:
    if not is_snapshot_name(snapshot):
        raise InvalidError(
            f"A backup copies a snapshot, and '{snapshot}' is not the name of one.",
            f"Take one with `curve snapshot create {snapshot}@NAME`, and back that up.",
        )
    yield from get_volume(snapshot)  # a mistyped name must not create a repository
    where = yield from target(url, key_file, rate)
    request = pb.CreateBackupRequest(name=snapshot, target=where, full=full)
    return transfer_info((yield from _call("CreateBackup", request, FENCE_SECONDS)))


def adopt(volume: str, key: str, metadata: bool, unowned: bool) -> Operation[BackupOrders]:
    if sum(map(bool, (volume, key, metadata, unowned))) != 1:
        raise InvalidError(
            "It is not clear which backups to adopt.",
            "Give exactly one of VOLUME, --key NAME, --metadata and --unowned.",
        )
    request = AdoptBackupsRequest(volume_name=volume, key=key, metadata=metadata, unowned=unowned)
    answer = yield from feature_call("owners of backups", "AdoptBackups", request, FENCE_SECONDS)
    return backup_orders(answer)


def check_encryption(key_file: KeyFile, no_encryption: bool) -> None:
    if key_file and no_encryption:
        raise InvalidError("--key-file and --no-encryption exclude each other.", "Give one.")


def schedule_metadata(
    url: str, every: int | str, keep: int, key_file: KeyFile, no_encryption: bool
) -> Operation[None]:
    check_encryption(key_file, no_encryption)
    schedule = pb.MetadataSchedule(
        every_seconds=parse_duration(every), target=(yield from target(url, key_file, 0, keep))
    )
    request = pb.ScheduleMetadataRequest(schedule=schedule, no_encryption=no_encryption)
    yield from _call("ScheduleMetadata", request)


def unschedule_metadata() -> Operation[None]:
    yield from _call("ScheduleMetadata", pb.ScheduleMetadataRequest())


def metadata_schedule() -> Operation[BackupPlan | None]:
    found = (yield from _call("ListTransfers", pb.ListTransfersRequest())).metadata_schedule
    return backup_plan(found.target, found.every_seconds, found.backed_up_at_ms)


# --- Loads --------------------------------------------------------------------------------------


def load_options(
    name: str,
    size: int | str | None,
    pool: str,
    rate: int | str,
    sector_size: int | str | None = None,
) -> meta_pb2.LoadVolumeRequest:
    """The part of a request that does not depend on the source."""
    refuse_increment(size)
    size_bytes = 0 if size is None else parse_sector_size(size)
    if size is not None and not size_bytes:  # on the wire, 0 selects the default
        raise InvalidError("A volume cannot be smaller than its source.", "Leave the size out.")
    return meta_pb2.LoadVolumeRequest(
        volume=meta_pb2.CreateVolumeRequest(
            name=name,
            size_bytes=size_bytes,
            pool_name=pool,
            sector_bytes=parse_device_sector(sector_size),
        ),
        source=pb.LoadSource(bytes_per_second=parse_rate(rate)),
    )


def restore(
    backup: str, url: str, key_file: KeyFile, request: meta_pb2.LoadVolumeRequest
) -> Operation[VolumeInfo]:
    def look_up() -> None:
        from curve_py.backup.keys import read_key
        from curve_py.backup.requests import restore_request

        request.MergeFrom(restore_request(url, backup, None, read_key(key_file)))

    def change_mark(transfer: TransferInfo, cluster: str) -> None:
        from curve_py.backup.repository import Repository

        repository, reader = Repository(url), f"{transfer.started_at_ms}@{transfer.name}"
        found = repository.find(request.source.version)
        if _has_ended(transfer):
            repository.unmark_reader(found, reader)
        else:
            repository.mark_reader(found, reader, cluster)

    def mark(transfer: TransferInfo) -> Operation[None]:
        notes = pb.BackupNotes()
        with contextlib.suppress(CurveError):
            notes = yield Rpc("GetBackupNotes", pb.GetBackupNotesRequest())
        with contextlib.suppress(CurveError):  # the credentials may be read-only
            yield Blocking(partial(change_mark, transfer, notes.incarnation))

    yield from _call("PrepareWorker", pb.PrepareWorkerRequest())  # it starts during the look-up
    yield Blocking(look_up)
    return (yield from load(request, mark))


def import_image(
    source: str,
    image_format: str,
    sha256: str,
    request: meta_pb2.LoadVolumeRequest,
    cluster: tuple[Sequence[str], Credential],
    progress: OnProgress | None,
    explain: Callable[[str], None] | None = None,
) -> Operation[VolumeInfo]:
    """`cluster` has the metaservers and the secret."""
    name = request.volume.name

    def report(**fields: Any) -> None:
        if progress is not None:  # no task exists yet
            progress(transfer_info(pb.Transfer(kind="load", name=name, **fields)))

    def prepare() -> Image:
        from curve_py.sources.images import Following, prepare_image

        following = Following(
            lambda done, total: report(state="running", done_bytes=done, size_bytes=total),
            lambda why: report(state="waiting", error=why),
        )
        return stack.enter_context(prepare_image(source, image_format, sha256, following))

    def load_locally() -> None:
        from curve_py.worker.local_load import load_here

        load_here(*cluster, volume, image.open, progress)

    yield from _check_name_is_free(name)
    with contextlib.ExitStack() as stack:
        image: Image = yield Blocking(prepare)
        request.source.MergeFrom(image.source)
        volume = yield from load(request)
        if explain and not request.volume.sector_bytes:
            explain(_sector_sentence(volume, image))
        if not request.source.local:
            return volume
        yield Blocking(load_locally)
    return (yield from get_volume(volume.name))


def _sector_sentence(volume: VolumeInfo, image: Image) -> str:
    detected = image.source.sector_bytes
    if volume.sector_bytes == detected:
        return f"It has sectors of {detected} bytes, {image.sector_reason}."
    return (
        f"It has sectors of {volume.sector_bytes} bytes, but may need {detected}, "
        f"{image.sector_reason}. Once all servers are upgraded, run: curve volume sector-size "
        f"{volume.name} {detected}"
    )


def _check_name_is_free(name: str) -> Operation[None]:
    """Before a long download. The import of a volume that is still loading may resume."""
    with contextlib.suppress(NotFoundError, InvalidError, ForbiddenError):
        if not (yield from get_volume(name)).load_id:
            raise ExistsError(f"There is a volume '{name}' already.", "Choose another name.")


def _has_ended(transfer: TransferInfo) -> bool:
    return transfer.state in ("done", "cancelled")


def load(
    request: meta_pb2.LoadVolumeRequest,
    mark: Callable[[TransferInfo], Operation[None]] | None = None,
) -> Operation[VolumeInfo]:
    """Waits briefly until a worker has opened the source, so that a mistake fails this call. If no
    worker has the load yet, `mark` protects the source from deleters that do not ask this cluster.
    """
    yield from check_sectors_known(request.volume.sector_bytes)
    volume = volume_info((yield from _call("LoadVolume", request, FENCE_SECONDS)))
    if mark and volume.load_id and (first := (yield from get(volume.load_id))).state == "queued":
        yield from mark(first)
        if _has_ended(then := (yield from get(volume.load_id))):
            yield from mark(then)
    deadline = time.monotonic() + _START_SECONDS
    while volume.load_id and not request.source.local and time.monotonic() < deadline:
        transfer = yield from get(volume.load_id)
        if transfer.state == "failed":
            more = f"Then run `curve task retry {volume.load_id}`, or delete '{volume.name}'."
            raise _error_of(transfer, more)
        if transfer.size_bytes or transfer.error:
            break
        yield Pause(_POLL_SECONDS_MIN)
    return volume
