"""One export in one gateway: its subsystems in the target and, while it is active, its attachment.

Invariants (R12): the target has a generation's hosts before the gateway attaches under it; the path
becomes optimized only after the attach is answered; a new generation drops the connections, so
that no command from before a fence runs under a later attachment. The exception is a generation
that renews the present one: no other gateway was active in between, so the remaining hosts have
repeated no command elsewhere. The gateway never detaches, because the metaservers end its
attachment. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Mapping

from curve_py.base import supervisor
from curve_py.base.backoff import jittered
from curve_py.base.types import SECTOR_BYTES
from curve_py.client.core.attachment import Attached, attach, attach_request
from curve_py.client.core.calls import run_async
from curve_py.client.core.full_pool import FullPoolWatch
from curve_py.client.core.map_watch import watch_map
from curve_py.client.core.native import NvmeStatus, VolumeNode
from curve_py.errors import CurveError, CurveTimeoutError, FencedError, UnavailableError
from curve_py.programs.gateway.stall_watch import STALL_SECONDS, StallWatch
from curve_py.proto import gateway_pb2 as pb
from curve_py.records.nvme import NvmeAccess, NvmeHost, NvmePath, NvmeSubsystem
from curve_py.records.volumes import AttachMode
from curve_py.service.meta_client import AsyncMetaClient

_log = logging.getLogger(__name__)

_RETRY_SECONDS = 1.0
LOOK_SECONDS = 2.0
_STALLED = (
    f"The chunkservers have answered none of its requests for {STALL_SECONDS:g} s. Check them, and "
    "the network between them and the gateway."
)


class ServedExport:
    def __init__(self, gateway: str, node: VolumeNode, client: AsyncMetaClient) -> None:
        self.handle: int | None = None  # of the attached volume
        self._gateway = gateway
        self._node = node
        self._client = client
        self._assignment = pb.ExportAssignment()
        self._uuids: set[str] = set()  # of its subsystems in the target
        self._task: asyncio.Task[None] | None = None  # the only one that may touch `handle`
        self._failure = ""
        self._has_news = asyncio.Event()

    @property
    def name(self) -> str:
        return self._assignment.name

    @property
    def is_chosen(self) -> bool:
        """Whether this gateway is the active one, as far as it knows."""
        return self._assignment.active == self._gateway

    def report(self, statuses: Mapping[str, NvmeStatus]) -> pb.ExportReport:
        assignment = self._assignment
        own = [statuses[uuid] for uuid in self._uuids if uuid in statuses]
        is_active = bool(own) and all(status["active"] for status in own)
        rivals = [pair for status in own for pair in status["rivals"]]
        return pb.ExportReport(
            volume_id=assignment.volume_id,
            version=assignment.version,
            generation=assignment.generation if is_active else 0,
            connected_hosts={nqn for status in own for nqn in status["hosts"]},
            misdirected_hosts={nqn for status in own for nqn in status["misdirected"]},
            failure=self._failure,
            rival_hosts=[pb.RivalHosts(nqn=nqn, addresses=ips) for nqn, ips in rivals],
        )

    def apply(self, assignment: pb.ExportAssignment) -> None:
        if assignment.generation != self._assignment.generation:
            if assignment.renews == self._assignment.generation:
                self._suspend()
            else:
                self.release()
        self._assignment = assignment
        try:
            self._put(_subsystems(assignment, self._gateway))
        except CurveError as error:
            self.release()
            self._note_failure(str(error))
            return
        if self._task is None:
            self._failure = ""
            if self.is_chosen:
                self._task = supervisor.keep(self._serve)

    def _put(self, subsystems: list[NvmeSubsystem]) -> None:
        for uuid in self._uuids - {each.uuid for each in subsystems}:
            self._node.nvme_remove(uuid)
            self._uuids.remove(uuid)
        for each in subsystems:
            self._node.nvme_put(each)
            self._uuids.add(each.uuid)
            if self.handle is not None:
                self._node.nvme_activate(each.uuid, self.handle)

    def release(self) -> None:
        """Makes the path standby. If it was active, its hosts are disconnected."""
        self._suspend()
        for uuid in self._uuids:
            self._node.nvme_deactivate(uuid)

    def _suspend(self) -> None:
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
        self._close_volume()

    def wake(self) -> None:
        """Tells the export that its volume is unsettled. It does not look at an idle one."""
        self._has_news.set()

    def end(self) -> None:
        self.release()
        self._put([])
        _log.info("export ended", extra={"volume": self.name})

    def _close_volume(self) -> None:
        """The hosts stay connected, because only the next assignment says whether they may."""
        handle, self.handle = self.handle, None
        if handle is not None:
            self._node.nvme_suspend(handle)
            self._node.close_volume(handle)
            _log.info("path inaccessible", extra={"volume": self.name})

    def _note_failure(self, failure: str) -> None:
        if failure and failure != self._failure:
            _log.error("an export is not served", extra={"volume": self.name, "error": failure})
        self._failure = failure

    def _check_not_released(self) -> None:
        """gRPC can swallow a cancellation that arrives together with an answer."""
        if self._task is not asyncio.current_task():
            raise asyncio.CancelledError

    async def _serve(self) -> None:
        """Keeps the volume attached under one generation, until `release`."""
        self._close_volume()  # after a restart by the supervisor
        while True:
            try:
                await self._use(await self._attach())
            except CurveError as error:
                self._check_not_released()
                if not isinstance(error, FencedError):  # the next heartbeat explains a fence
                    self._note_failure(str(error))
            self._close_volume()
            await asyncio.sleep(jittered(_RETRY_SECONDS))

    async def _attach(self) -> Attached:
        """Waits through an outage of the cluster, which another gateway would meet as well."""
        assignment = self._assignment
        mode = AttachMode.READ_ONLY if assignment.read_only else AttachMode.EXCLUSIVE
        request = attach_request("", mode, f"gateway {self._gateway}")
        request.volume_id = assignment.volume_id
        request.gateway, request.gateway_generation = self._gateway, assignment.generation
        attached = None
        while attached is None:
            with contextlib.suppress(CurveTimeoutError, UnavailableError):
                attached = await run_async(self._client, attach(request))
            self._check_not_released()
        return attached

    async def _use(self, attached: Attached) -> None:
        """Returns when the attachment is lost."""
        node = self._node
        handle = self.handle = node.open_volume(attached.encoded_map)
        for uuid in self._uuids:
            node.nvme_activate(uuid, handle)
        _log.info("path optimized", extra={"volume": self.name, "epoch": attached.epoch})

        def take_map(encoded: bytes) -> None:
            if self.handle == handle:
                node.update_map(handle, encoded)

        watch = supervisor.start(watch_map(self._client, attached, take_map, lambda _: None))
        watch.add_done_callback(lambda _: self.wake())
        stall, full_pool = StallWatch(time.monotonic()), FullPoolWatch()
        try:
            while not (watch.done() or node.fenced(handle)):
                self._has_news.clear()
                stats = node.stats(handle)
                self._note_failure(_STALLED if stall.look(stats, time.monotonic()) else "")
                await run_async(self._client, full_pool.look(attached, stats["errors"]))
                self._check_not_released()
                if stats["unanswered"] or stats["errors"]:
                    await asyncio.wait([watch], timeout=LOOK_SECONDS)
                else:
                    await self._has_news.wait()
                    stall = StallWatch(time.monotonic())  # the idle time is no part of a stall
                self._check_not_released()
        finally:
            watch.cancel()


def _subsystems(assignment: pb.ExportAssignment, gateway: str) -> list[NvmeSubsystem]:
    """That of the volume, and one for each private host."""
    hosts: dict[str, list[NvmeHost]] = {assignment.uuid: []}
    for each in assignment.hosts:
        host = NvmeHost(each.nqn, each.key, each.controller_key, each.read_only)
        hosts.setdefault(each.uuid or assignment.uuid, []).append(host)
    return [
        NvmeSubsystem(
            uuid,
            assignment.size_bytes,
            NvmeAccess(tuple(admitted), assignment.any_host and uuid == assignment.uuid),
            assignment.read_only,
            slot=next(path.slot for path in assignment.paths if path.gateway == gateway),
            paths=tuple(NvmePath(path.address, path.slot) for path in assignment.paths),
            sector_bytes=assignment.sector_bytes or SECTOR_BYTES,
        )
        for uuid, admitted in hosts.items()
    ]
