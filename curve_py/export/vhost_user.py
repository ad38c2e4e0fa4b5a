"""The process of a vhost-user export, which serves one volume at one socket.

It may be stopped or killed at any moment, and its guest then waits for the next one. Invariants:

- It only continues the export's attachment. That fences its predecessor and nobody else, so the
  other host of a migration goes on, and a volume that was taken away stays away (R12).
- It listens only after that fence, because the guest's open requests are then repeated (R13).
- It never detaches, and a stop fails no request.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import time
from functools import partial
from typing import Any

from curve_py.client import AttachMode, Cluster, Volume
from curve_py.client.core import attachment
from curve_py.client.core.calls import run
from curve_py.client.core.map_watch import MapWatcher
from curve_py.discovery.directory import ClusterDirectory
from curve_py.errors import CurveTimeoutError, FencedError, UnavailableError
from curve_py.export.exporter import Exporter
from curve_py.export.servers import VhostUserServer
from curve_py.local.export_socket import check_bindable
from curve_py.local.exports import Exports
from curve_py.local.processes import Processes
from curve_py.local.vhost_user_record import VhostUserRecord
from curve_py.nvme import NvmeAccess

_log = logging.getLogger(__name__)
_RETRY_SECONDS = 0.5


class VhostUserExporter(Exporter):
    _server: VhostUserServer

    def __init__(self, directory: ClusterDirectory, record: VhostUserRecord) -> None:
        """Blocks until the cluster answers. Raises FencedError if the attachment has ended."""
        check_bindable(record.socket, record.owner)  # else it would fence a process that serves
        exports, processes = Exports(directory), Processes(directory)
        name = exports.name_of(record.address)
        if _is_unit():  # no command has recorded it
            exports.control_socket(name).unlink(missing_ok=True)
            processes.record(name, os.getpid())
        super().__init__(directory, record.address, record.metrics, record.connect(directory))
        self._own = record
        self._volume, self._uuid = _continue_attachment(self._cluster, record)

    def _listen(self) -> VhostUserServer:
        server = VhostUserServer(self._cluster.node(), self._own.socket, self._own.owner)
        server.add(self._volume, self._uuid, NvmeAccess())
        self._keep(self._volume, self._own.options, server.errors())
        return server

    def _announce(self) -> None:
        super()._announce()
        if _is_unit() and (address := os.environ.get("NOTIFY_SOCKET")):  # sd_notify(3)
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
                systemd.sendto(b"READY=1", "\0" + address[1:] if address[0] == "@" else address)

    async def _close_server(self) -> None:
        await asyncio.to_thread(self._server.close)

    def _list(self) -> dict[str, Any]:
        return super()._list() | {"in_use": self._server.has_guest() and not self._volume.fenced}

    async def _remove(self, name: str) -> dict[str, Any]:
        """Older commands ask every exporter. This one ends with its record instead."""
        return {"removed": [], "left": 1, "requests_cut_off": 0}


def _is_unit() -> bool:
    return os.environ.get("SYSTEMD_EXEC_PID") == str(os.getpid())


def _continue_attachment(cluster: Cluster, record: VhostUserRecord) -> tuple[Volume, str]:
    """Returns the open volume, whose `close` leaves it attached, and its UUID."""
    node, client, mode = cluster.node(), cluster.client, AttachMode(record.mode)
    while True:
        try:
            if (found := record.find_attachment(client)) is None:
                break
            described, before = found
            request = attachment.attach_request(described.name, mode, record.holder, True)
            request.continues_attachment_id, request.continues_epoch = before.id, before.epoch
            attached = run(client, attachment.attach(request))
        except (UnavailableError, CurveTimeoutError, FencedError) as error:
            # Fenced: a late request of the predecessor may have replaced the attachment.
            _log.warning("the export waits for its volume", extra={"error": error.message})
            time.sleep(_RETRY_SECONDS)
            continue
        watch = partial(MapWatcher, cluster.metaservers, cluster.credential, attached)
        volume = Volume(
            node, record.volume, mode, attached, watch, detach=lambda: None, resize=lambda _: None
        )
        cluster.remember(volume)
        return volume, described.uuid
    raise record.loss()
