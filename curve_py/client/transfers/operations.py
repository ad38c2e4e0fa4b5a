"""The operations that start a load, and that follow, cancel and retry any transfer."""

from __future__ import annotations

import logging
from collections.abc import Callable

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.types import SMALL_SECTOR_BYTES
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Blocking, Operation, Pause, Rpc
from curve_py.errors import (
    ConflictError,
    CurveError,
    ErrorKind,
    InvalidError,
    NoSpaceError,
    error_of_kind,
)
from curve_py.parsing.sizes import (
    is_exact_size,
    parse_device_sector,
    parse_rate,
    parse_sector_size,
    parse_volume_size,
    refuse_increment,
)
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.records.transfers import OnProgress, TransferInfo, transfer_info
from curve_py.records.volumes import VolumeInfo, volume_info

PATIENCE_SECONDS = 60.0
_START_SECONDS = 10.0
_POLL_SECONDS_MIN, _POLL_SECONDS_MAX = 0.02, 0.5
_log = logging.getLogger(__name__)

# --- Transfers ----------------------------------------------------------------------------------


def _valid_task_id(task_id: int) -> int:
    if not 0 < task_id < 2**63:
        raise InvalidError(f"{task_id} is not the id of a task.", "See: curve task list")
    return task_id


def get(task_id: int) -> Operation[TransferInfo]:
    answer = yield Rpc(
        "ListTransfers", pb.ListTransfersRequest(transfer_id=_valid_task_id(task_id))
    )
    return transfer_info(answer.transfers[0])


def wait(
    task_id: int, progress: OnProgress | None, patience_seconds: float
) -> Operation[TransferInfo]:
    began = moved_at = clock.monotonic()
    while True:
        transfer = yield from get(task_id)
        if progress is not None:
            progress(transfer)
        now = clock.monotonic()
        if transfer.state == "done":
            return transfer
        if transfer.state == "cancelled":
            noun = "flattening" if transfer.kind == "flatten" else transfer.kind
            message = f"Task {task_id}, the {noun} of '{transfer.name}', was cancelled."
            kind = NoSpaceError if transfer.error_kind == ErrorKind.NO_SPACE else ConflictError
            raise kind(f"{message} {transfer.error}".strip(), transfer.remedy)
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
    request = pb.ChangeTransferRequest(transfer_id=_valid_task_id(task_id))
    return transfer_info((yield Rpc("CancelTransfer", request)))


def retry(task_id: int, url: str) -> Operation[TransferInfo]:
    known = yield from get(task_id)

    def find_secrets() -> pb.TransferSecrets:
        from curve_py.backup.objects import open_objects

        if url and not (known.url.startswith("http") and url.startswith("http")):
            raise InvalidError("Only the HTTP URL of an import can be replaced, by another one.")
        is_s3 = known.url.startswith("s3://")
        return open_objects(known.url).secrets if is_s3 else pb.TransferSecrets(url=url)

    request = pb.ChangeTransferRequest(transfer_id=task_id, secrets=(yield Blocking(find_secrets)))
    return transfer_info((yield Rpc("RetryTransfer", request)))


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
            exact_size_bytes=parse_volume_size(size or 0),
            pool_name=pool,
            sector_bytes=parse_device_sector(sector_size),
        ),
        source=pb.LoadSource(bytes_per_second=parse_rate(rate)),
    )


def has_ended(transfer: TransferInfo) -> bool:
    return transfer.state in ("done", "cancelled")


def _warn_if_padded(request: meta_pb2.LoadVolumeRequest, volume: VolumeInfo) -> None:
    asked_bytes = request.volume.exact_size_bytes or request.source.size_bytes
    could_be_kept = is_exact_size(asked_bytes) and volume.sector_bytes == SMALL_SECTOR_BYTES
    if could_be_kept and volume.size_bytes != asked_bytes:
        _log.warning(
            "Volume '%s' has %d bytes instead of %d. To keep such a size, upgrade the cluster.",
            volume.name,
            volume.size_bytes,
            asked_bytes,
        )


def load(
    request: meta_pb2.LoadVolumeRequest,
    mark: Callable[[TransferInfo], Operation[None]] | None = None,
) -> Operation[VolumeInfo]:
    """Waits briefly until a worker has opened the source, so that a mistake fails this call. Until
    then, `mark` protects the source from deleters that do not ask this cluster.
    """
    volume = volume_info((yield Rpc("LoadVolume", request, FENCE_SECONDS)))
    _warn_if_padded(request, volume)
    if mark and volume.load_id and not has_ended(first := (yield from get(volume.load_id))):
        yield from mark(first)
        if has_ended(then := (yield from get(volume.load_id))):
            yield from mark(then)
    deadline = clock.monotonic() + _START_SECONDS
    while volume.load_id and not request.source.local and clock.monotonic() < deadline:
        transfer = yield from get(volume.load_id)
        if transfer.state == "failed":
            more = (
                command_text("Then run `curve task retry {}`, ", volume.load_id)
                + f"or delete '{volume.name}'."
            )
            raise _error_of(transfer, more)
        if transfer.size_bytes or transfer.error:
            break
        yield Pause(_POLL_SECONDS_MIN)
    return volume
