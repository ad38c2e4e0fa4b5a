"""The resources of an asyncio client, and the opening of volumes on them.

A connection belongs to one event loop. It owns a native node, which reports completed I/O to that
loop through one descriptor. After a cancelled await, a request runs on without the caller's buffer.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Self

from curve_py.access.credential import Credential
from curve_py.client.core import attachment
from curve_py.client.core.async_volume import AsyncVolume
from curve_py.client.core.calls import noted_on, run_async
from curve_py.client.core.native import Buffer, VolumeNode, start_node
from curve_py.client.core.stalls import StallReporter
from curve_py.errors import UnavailableError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volumes import AttachMode, attach_mode
from curve_py.service.meta_client import AsyncMetaClient

_COMPLETIONS_PER_TURN = 256


class AsyncConnection:
    """The part of `AsyncCluster` that does not depend on any feature."""

    def __init__(self, metaservers: Sequence[str], secret: bytes | Credential) -> None:
        self.metaservers = tuple(metaservers)
        self.credential = Credential.of(secret)
        self.client = AsyncMetaClient(metaservers, self.credential)
        self._node: VolumeNode | None = None
        self._stalls: StallReporter | None = None
        # The future and the volume handle of each request in flight, even of a cancelled one.
        self._inflight: dict[int, tuple[asyncio.Future[None], int]] = {}
        self._settle_waiters: list[tuple[set[int], asyncio.Future[None]]] = []
        # False in a service, which logs a failed detach: its successor or the leader ends it.
        self.reports_failed_detach = True
        self._open: set[AsyncVolume] = set()
        self._pending_detaches: set[asyncio.Task[None]] = set()

    @property
    def secret(self) -> bytes:
        """The cluster's secret; empty for a client with a key."""
        return self.credential.secret()

    def node(self) -> VolumeNode:
        """Returns the native node. The first call starts its thread."""
        if self._node is None:
            self._node = start_node(self.credential.secret())
            self._stalls = StallReporter.of_node(self.metaservers, self.credential, self._node)
            asyncio.get_running_loop().add_reader(self._node.fileno(), self._take_completions)
        return self._node

    def _take_completions(self) -> None:
        assert self._node is not None
        for ticket, error in self._node.poll(_COMPLETIONS_PER_TURN):
            future, _ = self._inflight.pop(ticket)
            if self._settle_waiters:
                self._settle(ticket)
            if future.done():
                continue
            if error is None:
                future.set_result(None)
            else:
                future.set_exception(error)

    async def submit(
        self,
        volume: int,
        operation: int,
        offset: int,
        size: int,
        memory: Buffer | None = None,
        no_unmap: bool = False,
        changed_since: int = 0,
    ) -> None:
        """Runs one I/O request on the volume with this native handle. Raises CurveError."""
        ticket = self.node().submit(
            volume, operation, offset, size, memory, no_unmap, changed_since
        )
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._inflight[ticket] = future, volume
        try:
            await future
        finally:
            if ticket in self._inflight and self._node is not None:  # cancelled
                self._node.disown(ticket)

    async def settle(self, volume: int) -> None:
        """Waits for the volume's requests in flight, including those of cancelled awaits."""
        pending = {ticket for ticket, (_, handle) in self._inflight.items() if handle == volume}
        if pending:
            settled: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self._settle_waiters.append((pending, settled))
            await settled

    def _settle(self, ticket: int) -> None:
        for pending, settled in list(self._settle_waiters):
            pending.discard(ticket)
            if not pending:
                self._settle_waiters.remove((pending, settled))
                if not settled.done():
                    settled.set_result(None)

    def remember(self, volume: AsyncVolume) -> None:
        """Registers an open volume, so that `close` closes it."""
        self._open.add(volume)

    def forget(self, volume: AsyncVolume) -> None:
        """Unregisters a volume that was closed."""
        self._open.discard(volume)

    def give_up(self, request: pb.AttachVolumeRequest) -> None:
        """Undoes an attach in the background, because its caller was cancelled."""
        task = asyncio.create_task(run_async(self.client, attachment.give_up(request)))
        self._pending_detaches.add(task)
        task.add_done_callback(self._pending_detaches.discard)

    async def close(self) -> None:
        """Closes the open volumes and the connection. The call is idempotent. Raises
        UnavailableError, after it has closed everything, if a volume may still be attached.
        """
        failures = []
        for volume in list(self._open):
            try:
                await volume.close()
            except UnavailableError as error:
                failures.append(error)
                self.forget(volume)
        await asyncio.gather(*self._pending_detaches)
        node, self._node = self._node, None
        if self._stalls is not None:
            self._stalls.close()
        if node is not None:
            asyncio.get_running_loop().remove_reader(node.fileno())
            await asyncio.to_thread(node.close)
        for _, settled in self._settle_waiters:
            if not settled.done():
                settled.set_result(None)
        await self.client.close()
        if failures:
            raise failures[0]

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, _kind: object, raised: BaseException | None, _trace: object) -> None:
        with noted_on(raised):
            await self.close()


class AsyncVolumeOpener:
    """The part of `AsyncVolumes` that other features need for their I/O."""

    def __init__(self, connection: AsyncConnection) -> None:
        self._connection = connection
        self._client = connection.client

    async def open(
        self,
        name: str,
        mode: AttachMode = AttachMode.EXCLUSIVE,
        *,
        steal: bool = False,
        raw: bool = False,
        holder: str | None = None,
        migrate: bool = False,
    ) -> AsyncVolume:
        """Attaches the volume and returns it, ready for I/O. See `Volumes.open`."""
        mode = attach_mode(mode, name)
        request = attachment.attach_request(
            name, mode, holder, steal=steal, raw=raw, migrate=migrate
        )
        return await self.attach(request, mode)

    async def attach(
        self,
        request: pb.AttachVolumeRequest,
        mode: AttachMode,
        on_change: Callable[[], None] = lambda: None,
    ) -> AsyncVolume:
        """Opens a volume with a request that the caller has built, as the node agent does.

        `on_change` is called after each new map, and after the loss of the attachment. A request
        that continues an attachment leaves it in place on failure, so that the caller can retry.
        """
        self._connection.node()  # first, so that a host that cannot do I/O fences no other user
        try:
            attached = await run_async(self._client, attachment.attach(request))
        except asyncio.CancelledError:
            if not request.continues_attachment_id:
                self._connection.give_up(request)
            raise
        try:
            volume = AsyncVolume(self._connection, request.name, mode, attached, on_change)
        except Exception:
            if not request.continues_attachment_id:
                await run_async(self._client, attachment.try_to_detach(attached))
            raise
        self._connection.remember(volume)
        return volume
