"""Loads a source that only this process can read, by acting as the worker of that one transfer."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Sequence
from functools import partial

from curve_py.access.credential import Credential
from curve_py.client.core.connection import Connection, VolumeOpener
from curve_py.client.core.full_pool import pool_number
from curve_py.client.transfers.api import Transfers
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2
from curve_py.proto.transfer_pb2 import TransferAssignment
from curve_py.records.transfers import OnProgress
from curve_py.records.volumes import VolumeInfo
from curve_py.transfers.jobs.loader import STEPS_MAX, Base, LoadJob
from curve_py.transfers.jobs.runner import JobRunner
from curve_py.transfers.jobs.stalls import Turns
from curve_py.transfers.sources.source import Source

_CLEAN_UP_SECONDS = 5.0


def load_job(
    connection: Connection,
    turns: Turns,
    open_source: Callable[[], Source],
    assignment: TransferAssignment,
) -> LoadJob:
    """Returns a job that writes through this connection. Workers create their loads with it too."""

    def open_base() -> tuple[Base, str]:
        # The base is hidden, so only an earlier runner of this load can have it.
        base = VolumeOpener(connection).open(
            assignment.base_name, holder=assignment.holder, steal=True, raw=True
        )
        return base, pool_number(base.attachment)

    return LoadJob(assignment, turns, open_source, open_base)


def load_here(
    metaservers: Sequence[str],
    credential: Credential,
    volume: VolumeInfo,
    open_source: Callable[[], Source],
    progress: OnProgress | None,
) -> None:
    """Blocks until the volume is loaded. If the load fails, the volume is deleted, unless a
    client has ever attached it. Raises CurveError.
    """
    with Connection(metaservers, credential) as connection:
        stop = threading.Event()
        new_job = partial(load_job, connection, Turns(STEPS_MAX), open_source)
        runner = JobRunner(connection.client, new_job, local_transfer_id=volume.load_id)
        thread = threading.Thread(target=runner.run, args=(stop,), daemon=True)
        thread.start()
        try:
            Transfers(connection.client).wait(volume.load_id, progress=progress)
        except BaseException:
            with contextlib.suppress(CurveError):
                _delete_if_untouched(connection, volume.volume_id)
            raise
        finally:
            stop.set()
            thread.join()


def _delete_if_untouched(connection: Connection, volume_id: int) -> None:
    call = connection.client.call
    now = call("GetVolume", meta_pb2.GetVolumeRequest(volume_id=volume_id), _CLEAN_UP_SECONDS)
    if now.load_id > now.version:  # both come from one counter, and an attach raises the version
        call(
            "DeleteVolume",
            meta_pb2.DeleteVolumeRequest(volume_id=volume_id, skip_trash=True),
            _CLEAN_UP_SECONDS,
        )
