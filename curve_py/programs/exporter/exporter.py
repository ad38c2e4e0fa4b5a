"""The exporter, which serves the volumes of `curve volume export` at one address.

It owns one NBD or NVMe/TCP server, an attachment for each of its volumes, a control socket
(curve_py/local/exports/exports.py) and optionally a port for /metrics. All I/O runs on the native
thread, so a stalled asyncio loop does not slow it down.

Invariants: the exporter keeps no volume for a command that has hung up, and it exits by itself when
it has no volume left.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import time
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Any

from prometheus_client import CollectorRegistry
from prometheus_client.core import Metric

from curve_py.base import supervisor
from curve_py.base.command_text import command_text
from curve_py.base.host_errors import explain
from curve_py.client import AttachMode, Cluster, Volume
from curve_py.client.core.attachment import Attached
from curve_py.client.core.calls import Operation, run
from curve_py.client.core.full_pool import FullPoolWatch
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import (
    ConflictError,
    CurveError,
    ExistsError,
    InvalidError,
    UnavailableError,
)
from curve_py.local.borrowed_rights import identity
from curve_py.local.exports.export_socket import remove_dead_socket
from curve_py.local.exports.exports import NVME_PREFIX, START_SECONDS, Export, Exports, short_path
from curve_py.local.processes import Processes
from curve_py.programs.exporter.servers import NbdServer, NvmeServer, Server
from curve_py.proto import meta_pb2 as pb
from curve_py.records.nvme import NvmeAccess, NvmeHost
from curve_py.service.http import Health, HttpPort

_log = logging.getLogger(__name__)

_GRACE_SECONDS = 5.0  # for requests in flight when an export ends
_CLUSTER_SECONDS = 20.0  # until a metaserver has to answer
_LOOK_SECONDS = 1.0  # between two checks that the caller still waits for an answer
_WATCH_SECONDS = 2.0  # between two looks at the count of failed requests
_REQUEST_BYTES_MAX = 2 << 20  # enough for the most hosts that an export admits

IsGone = Callable[[], bool]  # whether the asker has hung up


class Exporter:
    """One server and its control socket."""

    _server: Server  # from the start of `serve`

    def __init__(
        self,
        directory: ClusterDirectory,
        address: str,
        metrics: str,
        cluster: Cluster | None = None,
    ) -> None:
        self._directory = directory
        self._cluster = cluster or Cluster.connect(directory.path)
        self._cluster.reports_failed_detach = False
        self._key = identity(self._cluster.credential)
        self._wanted, self._metrics = address, metrics
        self._volumes: dict[str, Volume] = {}
        self._full_pools: dict[str, FullPoolWatch] = {}  # for each of the volumes
        self._options: dict[str, str] = {}  # likewise; see Export.options
        self._admitted: dict[str, NvmeAccess] = {}  # of those that a client has added
        self._adding: set[str] = set()
        self._conversations = 0
        self._recording = asyncio.Lock()
        self._has_changed = False  # a client asked to add or to remove a volume
        self._unused = asyncio.Event()
        self._http_address = ""

    async def serve(self, stop: asyncio.Event) -> None:
        """Until `stop` is set; then closes exports and detaches. Raises CurveError."""
        path = self._wanted.removeprefix("unix:") if self._wanted.startswith("unix:") else ""
        if path:
            await asyncio.to_thread(remove_dead_socket, path)
        self._server = self._listen()
        registry = CollectorRegistry()
        registry.register(_Collector(self))
        http = HttpPort(registry, lambda: Health(True, "serving"))
        exports = Exports(self._directory)
        control = exports.control_socket(exports.name_of(self._wanted))
        control.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        try:
            self._http_address = await http.start(self._metrics)
            with short_path(control.parent) as folder:
                # Bound under another name, so that the real one appears when it is ready.
                temporary = f"{folder}/{control.stem}.new"
                await asyncio.to_thread(Path(temporary).unlink, missing_ok=True)
                server = await asyncio.start_unix_server(
                    self._converse, temporary, limit=_REQUEST_BYTES_MAX
                )
                os.chmod(temporary, 0o600)
                os.replace(temporary, control)
            self._announce()
            asyncio.get_running_loop().call_later(START_SECONDS, self._end_if_unused)
            watching = supervisor.keep_up(self._watch_pools)
            await supervisor.first_of(stop.wait(), self._unused.wait(), watching)
            server.close()
        finally:
            control.unlink(missing_ok=True)
            await http.close()  # it asks the node
            await self._close_server()
            await asyncio.to_thread(self._cluster.close)
            if path:
                await asyncio.to_thread(Path(path).unlink, missing_ok=True)
            if self._unused.is_set():
                Processes(self._directory).forget(exports.name_of(self._wanted))

    def _listen(self) -> Server:
        if self._wanted.startswith(NVME_PREFIX):
            return NvmeServer(self._cluster.node(), self._wanted.removeprefix(NVME_PREFIX))
        return NbdServer(self._cluster.node(), self._wanted)

    def _announce(self) -> None:
        addresses = {self._server.protocol: self._server.address, "http": self._http_address}
        _log.info("serving", extra=addresses)

    async def _close_server(self) -> None:
        await _end(asyncio.to_thread(self._server.close), list(self._volumes.values()))

    def _keep(self, volume: Volume, options: str, errors: int) -> None:
        self._volumes[volume.name] = volume
        self._options[volume.name] = options
        self._full_pools[volume.name] = FullPoolWatch(errors)

    def _list(self) -> dict[str, Any]:
        usable = [name for name, volume in self._volumes.items() if not volume.fenced]
        return {
            "exports": [self._fields(name) for name in self._volumes],
            "connected": self._server.connected(usable),
            "key": self._key,
        }

    async def _watch_pools(self) -> None:
        """A client gets only ENOSPC, so the log names a full pool."""
        while True:
            await asyncio.sleep(_WATCH_SECONDS)
            for name, watch in list(self._full_pools.items()):
                if (volume := self._volumes.get(name)) is not None:
                    await self._look_at_pool(volume, watch.look)

    async def _look_at_pool(
        self, volume: Volume, look: Callable[[Attached, int], Operation[None]]
    ) -> None:
        if volume.mode is not AttachMode.READ_ONLY:
            operation = look(volume.attachment, self._errors())
            await asyncio.to_thread(run, self._cluster.client, operation)

    def _errors(self) -> int:
        """The server counts failed requests of all its volumes together."""
        return self._server.errors()

    def _end_if_unused(self) -> None:
        if not (self._volumes or self._adding or self._conversations):
            self._unused.set()

    async def _converse(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        def is_gone() -> bool:
            return reader.at_eof() or reader.exception() is not None

        self._conversations += 1
        try:
            while line := await reader.readline():
                answer = await self._answer(line, is_gone)
                writer.write(json.dumps(answer).encode() + b"\n")
                await writer.drain()
        except (ConnectionError, ValueError):
            pass
        finally:
            writer.close()
            self._conversations -= 1
            if self._has_changed:  # who only looks may come before the first volume does
                self._end_if_unused()

    async def _answer(self, line: bytes, is_gone: IsGone) -> dict[str, Any]:
        try:
            request = json.loads(line)
            match request["verb"]:
                case "add":
                    return await self._add(request, is_gone)
                case "remove":
                    return await self._remove(request["volume"])
                case "compare":  # no answer has the keys
                    return {"same": self._admitted.get(request["volume"]) == _access_in(request)}
                case "list":
                    return self._list()
            raise InvalidError(f"There is no verb '{request['verb']}'.")
        except (CurveError, OSError, MemoryError) as failure:
            error = explain(failure)
            fields = {"kind": str(error.kind), "message": error.message, "remedy": error.remedy}
            return {"error": fields}
        except (ValueError, KeyError, TypeError) as error:
            return {"error": {"kind": "invalid", "message": f"{error!r}", "remedy": ""}}

    async def _add(self, request: dict[str, Any], is_gone: IsGone) -> dict[str, Any]:
        name, mode = request["volume"], AttachMode(request["mode"])
        access = _access_in(request)
        if request.get("key", self._key) != self._key:
            raise ConflictError(
                f"The process that exports at {self._server.address} has another key.",
                "Export the volume at another address, or give the key of the exports there.",
            )
        if name in self._volumes or name in self._adding:
            known = self._volumes.get(name)
            if known is None or not known.fenced:
                raise ExistsError(
                    f"Volume '{name}' is exported at {self._server.address} already.",
                    command_text("End that export with `curve volume unexport {}`.", name),
                )
            await self._remove(name)
        self._adding.add(name)
        try:
            before = await self._wait_for_cluster(name, is_gone)
            volume = await asyncio.to_thread(
                self._cluster.volumes().open,
                name,
                mode,
                steal=bool(request.get("steal")),
                raw=bool(request.get("raw")),
                migrate=bool(request.get("migrate")),
                holder=f"{self._server.holder} {self._server.address} pid {os.getpid()}"[:128],
            )
            try:
                _check_waited_for(is_gone)
                self._server.add(volume, before.uuid, access)
            except CurveError:
                await asyncio.to_thread(volume.close)
                raise
            self._keep(volume, request.get("options", ""), self._errors())
            self._admitted[name] = access
        finally:
            self._adding.discard(name)
            self._has_changed = True
        try:
            await self._record()
        except OSError:  # without the record, nothing would end its attachment after a crash
            await self._remove(name)
            raise
        _log.info("exported", extra={"volume": name, "mode": str(mode)})
        return {"export": self._fields(name), "fenced": await self._ended(before)}

    async def _ended(self, before: pb.Volume) -> list[str]:
        """Describes the attachments that the volume had `before`, and no longer has."""
        request = pb.GetVolumeRequest(name=before.name)
        try:
            now = await asyncio.to_thread(self._cluster.client.call, "GetVolume", request)
        except CurveError:  # the export is there all the same
            return []
        left = {attachment.id for attachment in now.attachments}
        return [a.holder for a in before.attachments if a.id not in left]

    async def _wait_for_cluster(self, name: str, is_gone: IsGone) -> pb.Volume:
        """The volume. An attach goes on trying, and cannot be called back: it begins when it can be
        served. Raises CurveError, also when there is no such volume.
        """
        request = pb.GetVolumeRequest(name=name)
        deadline = time.monotonic() + _CLUSTER_SECONDS
        while True:
            _check_waited_for(is_gone)
            try:
                found: pb.Volume = await asyncio.to_thread(
                    self._cluster.client.call, "GetVolume", request, _LOOK_SECONDS
                )
            except UnavailableError:
                if time.monotonic() > deadline:
                    raise
                continue
            _check_waited_for(is_gone)  # it took a while
            return found

    async def _remove(self, name: str) -> dict[str, Any]:
        if name in self._adding:
            raise ConflictError(f"Volume '{name}' is being exported right now.", "Try again.")
        removed = []
        forced = 0
        volume = self._volumes.get(name)
        if volume is not None:
            self._has_changed = True
            removed.append(self._fields(name))
            del self._volumes[name], self._options[name]
            self._admitted.pop(name, None)
            watch = self._full_pools.pop(name)
            forced = await _end(asyncio.to_thread(self._server.remove, name), [volume])
            await self._look_at_pool(volume, watch.last_look)
            await asyncio.to_thread(volume.close)
            try:
                await self._record()
            except OSError as error:  # the export has ended all the same
                _log.error("the exports cannot be recorded", extra={"error": str(explain(error))})
            _log.info("export ended", extra={"volume": name, "requests_cut_off": forced})
        left = len(self._volumes) + len(self._adding)
        return {"removed": removed, "left": left, "requests_cut_off": forced}

    def _export(self, name: str) -> Export:
        volume = self._volumes[name]
        mode = str(volume.mode)
        return Export(
            name,
            self._server.address,
            os.getpid(),
            mode,
            self._http_address,
            volume.fenced,
            volume.attachment_id,
            self._server.nqn(name),
            self._options[name],
        )

    def _fields(self, name: str) -> dict[str, Any]:
        return asdict(self._export(name))

    async def _record(self) -> None:
        """What is exported now; an older list never comes after a newer one."""
        exports = Exports(self._directory)
        async with self._recording:
            now = [self._export(name) for name in self._volumes]
            try:
                await asyncio.to_thread(exports.record, exports.name_of(self._wanted), now)
            except OSError as error:
                error.filename = error.filename or str(exports.folder)
                raise

    def metrics(self) -> Iterator[Metric]:
        """What the server and the native clients count."""
        node = self._cluster.node()
        volumes = {name: node.stats(volume.handle) for name, volume in list(self._volumes.items())}
        return self._server.metrics(volumes)


def _access_in(request: dict[str, Any]) -> NvmeAccess:
    hosts = tuple(NvmeHost(**host) for host in request.get("hosts", ()))
    return NvmeAccess(hosts, bool(request.get("any_host")))


def _check_waited_for(is_gone: IsGone) -> None:
    if is_gone():
        raise UnavailableError("Whoever asked for the export is gone.")


async def _end(ending: Coroutine[Any, Any, None], volumes: list[Volume]) -> int:
    """Waits for requests in flight to end, but not for ever: what no majority answers then ends
    with an error, as its volume is closed. Returns how many those were.
    """
    task = asyncio.ensure_future(ending)
    done, _ = await asyncio.wait({task}, timeout=_GRACE_SECONDS)
    cut_off = 0
    if not done:
        for volume in volumes:
            with contextlib.suppress(CurveError):  # fenced: its requests end by themselves
                cut_off += volume.stats()["inflight"]
        _log.warning("requests do not end", extra={"requests_cut_off": cut_off})
        await asyncio.gather(*(asyncio.to_thread(volume.close) for volume in volumes))
    await task
    return cut_off


class _Collector:
    def __init__(self, exporter: Exporter) -> None:
        self._exporter = exporter

    def collect(self) -> Iterator[Metric]:
        return self._exporter.metrics()

    def describe(self) -> list[Metric]:
        return []
