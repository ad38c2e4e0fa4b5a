"""The process of a vhost-user export, which serves one volume at one socket.

It may be stopped or killed at any moment, and its guest then waits for the next one. Invariants:

- It only continues the export's attachment. That fences its predecessor and nobody else, so the
  other host of a migration goes on, and a volume that was taken away stays away (R12).
- It serves only after that fence, because the guest's open requests are then repeated (R13).
- It never detaches, and a stop fails no request.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
import threading
import time
from functools import partial
from typing import Any

from curve_py.base.host_errors import explain
from curve_py.client import AttachMode, Cluster, Volume
from curve_py.client.core import attachment
from curve_py.client.core.calls import run
from curve_py.client.core.map_watch import MapWatcher
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import (
    ConflictError,
    CurveError,
    CurveTimeoutError,
    FencedError,
    UnavailableError,
)
from curve_py.local.exports.exports import Exports
from curve_py.local.exports.vhost_user_record import VhostUserRecord
from curve_py.local.processes import Processes
from curve_py.programs.exporter.exporter import Exporter
from curve_py.programs.exporter.servers import VhostUserServer
from curve_py.programs.exporter.stand_in import StandIn, bind_marked, notify_systemd
from curve_py.records.nvme import NvmeAccess

_log = logging.getLogger(__name__)
_RETRY_SECONDS = 0.5
_REPAIR_SECONDS = 2.0  # between two tries after a failure that is no outage
_RECONNECT_SECONDS = 60.0  # a guest that has waited for this process has connected by then


def start_exporter(
    directory: ClusterDirectory, record: VhostUserRecord, refuse_after_seconds: float | None
) -> VhostUserExporter:
    """Blocks until the export has its volume. Raises CurveError or OSError, and FencedError if the
    attachment has ended.

    `refuse_after_seconds` is None if a command waits for the outcome. Otherwise the process stays
    after a failure, so that a starting guest fails too (stand_in.py).
    """
    exports, processes = Exports(directory), Processes(directory)
    name = exports.name_of(record.address)
    # The socket comes first, or the attach would fence a process that serves.
    stand_in = StandIn(record.socket, record.owner, exports.refusal_file(name))
    with contextlib.closing(stand_in):
        if refuse_after_seconds is None:
            return VhostUserExporter(directory, record, stand_in.guest_may_wait)
        exports.control_socket(name).unlink(missing_ok=True)
        processes.record(name, os.getpid())
        return _keep_trying(directory, record, stand_in, refuse_after_seconds)


def _keep_trying(
    directory: ClusterDirectory, record: VhostUserRecord, stand_in: StandIn, seconds: float
) -> VhostUserExporter:
    """Each try reads the key and the metaservers' addresses again, which may have been repaired.
    Only `curve volume unexport` ends the wait of a lost export.
    """
    late = f"The cluster has not answered for {seconds:g} s. See `curve health`."
    deadline = time.monotonic() + seconds
    while True:
        timer = threading.Timer(deadline - time.monotonic(), stand_in.refuse, [late])
        timer.start()
        try:
            return VhostUserExporter(directory, record, stand_in.guest_may_wait)
        except (UnavailableError, CurveTimeoutError) as error:
            _log.warning("the export waits for its volume", extra={"error": error.message})
            time.sleep(_RETRY_SECONDS)
            continue
        except (CurveError, OSError) as error:
            failure = error
        finally:
            timer.cancel()
            timer.join()
        is_lost = isinstance(failure, FencedError)
        if not stand_in.refuse(str(explain(failure)), is_final=is_lost):
            raise failure
        while is_lost:
            signal.pause()
        time.sleep(_REPAIR_SECONDS)
        deadline = time.monotonic() + seconds


class VhostUserExporter(Exporter):
    _server: VhostUserServer

    def __init__(
        self, directory: ClusterDirectory, record: VhostUserRecord, guest_may_wait: bool
    ) -> None:
        """Blocks. Raises CurveError, and FencedError if the attachment has ended."""
        with contextlib.ExitStack() as stack:
            cluster = stack.enter_context(record.connect(directory))
            self._volume, self._uuid = _continue_attachment(cluster, record)
            stack.pop_all()
        super().__init__(directory, record.address, record.metrics, cluster)
        self._own = record
        self._awaits_guest_until = time.monotonic() + (_RECONNECT_SECONDS if guest_may_wait else 0)

    def _listen(self) -> VhostUserServer:
        server = VhostUserServer(self._cluster.node(), self._own.socket, self._own.owner)
        server.add(self._volume, self._uuid, NvmeAccess())
        self._keep(self._volume, self._own.options, server.errors())
        return server

    def _announce(self) -> None:
        super()._announce()
        notify_systemd("Serving.")

    async def _close_server(self) -> None:
        """It leaves a dead socket, which tells the next process whether a guest may be waiting."""
        guest_may_wait = self._server.has_guest() or time.monotonic() < self._awaits_guest_until
        await asyncio.to_thread(self._server.close)
        with contextlib.suppress(CurveError, OSError):
            bind_marked(self._own.socket, self._own.owner, guest_may_wait).close()

    def _list(self) -> dict[str, Any]:
        return super()._list() | {"in_use": self._server.has_guest() and not self._volume.fenced}

    async def _remove(self, name: str) -> dict[str, Any]:
        """Older commands ask every exporter. This one ends with its record instead."""
        return {"removed": [], "left": 1, "requests_cut_off": 0}


def _continue_attachment(cluster: Cluster, record: VhostUserRecord) -> tuple[Volume, str]:
    """Returns the open volume, whose `close` leaves it attached, and its UUID."""
    node, client, mode = cluster.node(), cluster.client, AttachMode(record.mode)
    refused_id = 0
    while found := record.find_attachment(client):
        described, before = found
        request = attachment.attach_request(described.name, mode, record.holder)
        request.continues_attachment_id, request.continues_epoch = before.id, before.epoch
        try:
            attached = run(client, attachment.attach(request))
        except FencedError as error:
            if before.id == refused_id:
                raise ConflictError(error.message, record.loss().remedy) from None
            refused_id = before.id  # a late request of the predecessor may have replaced it
            continue
        watch = partial(MapWatcher, cluster.metaservers, cluster.credential, attached)
        volume = Volume(
            node, record.volume, mode, attached, watch, detach=lambda: None, resize=lambda _: None
        )
        cluster.remember(volume)
        return volume, described.uuid
    raise record.loss()
