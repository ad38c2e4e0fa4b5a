"""Loads a source that only this process can read, by acting as the worker of that one transfer."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Sequence

from curve_py.access.credential import Credential
from curve_py.client import Cluster, VolumeInfo
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2
from curve_py.records.transfers import OnProgress
from curve_py.sources.source import Source
from curve_py.worker.worker import LocalLoad, Worker

_CLEAN_UP_SECONDS = 5.0


def load_here(
    metaservers: Sequence[str],
    credential: Credential,
    volume: VolumeInfo,
    open_source: Callable[[], Source],
    progress: OnProgress | None,
) -> None:
    """Blocks until the volume is loaded. Otherwise the volume is deleted, unless a client has ever
    attached it. Raises CurveError.
    """
    with Cluster(metaservers, credential) as cluster:
        stop = threading.Event()
        worker = Worker(cluster, local=LocalLoad(volume.load_id, open_source))
        thread = threading.Thread(target=worker.run, args=(stop,), daemon=True)
        thread.start()
        try:
            cluster.transfers().wait(volume.load_id, progress=progress)
        except BaseException:
            with contextlib.suppress(CurveError):
                _delete_if_untouched(cluster, volume.volume_id)
            raise
        finally:
            stop.set()
            thread.join()


def _delete_if_untouched(cluster: Cluster, volume_id: int) -> None:
    call = cluster.client.call
    now = call("GetVolume", meta_pb2.GetVolumeRequest(volume_id=volume_id), _CLEAN_UP_SECONDS)
    if now.load_id > now.version:  # both come from one counter, and an attach raises the version
        call(
            "DeleteVolume",
            meta_pb2.DeleteVolumeRequest(volume_id=volume_id, skip_trash=True),
            _CLEAN_UP_SECONDS,
        )
