"""An open volume for asyncio.

It owns one attachment, the task that follows its map, and its handle in the cluster's native node.
It belongs to the cluster's event loop. volume_base.py has the parts that it shares with `Volume`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Self

from curve_py.base import supervisor
from curve_py.client.core import full_pool
from curve_py.client.core.attachment import Attached, detach, fetch_map, resize, try_to_detach
from curve_py.client.core.calls import Operation, noted_on, run_async
from curve_py.client.core.map_watch import watch_map
from curve_py.client.core.native import BLOCK_STATUS, FLUSH, READ, WRITE, WRITE_ZEROES, Buffer
from curve_py.client.core.volume_base import VolumeBase
from curve_py.errors import InvalidError, NoSpaceError, pool_full_error
from curve_py.records.volumes import AttachMode

if TYPE_CHECKING:
    from curve_py.client.core.async_connection import AsyncConnection


class AsyncVolume(VolumeBase):
    """`Volume` for asyncio. `AsyncVolumes.open` creates it, and it is an async context manager."""

    def __init__(
        self,
        connection: AsyncConnection,
        name: str,
        mode: AttachMode,
        attachment: Attached,
        on_change: Callable[[], None] = lambda: None,
    ) -> None:
        super().__init__(connection.node(), name, mode, attachment)
        self._connection = connection
        self._on_change = on_change
        self._closing: asyncio.Task[None] | None = None
        self._users = 0
        self._idle = asyncio.Event()
        self._idle.set()
        self._watching = supervisor.keep(
            watch_map, connection.client, attachment, self._take_map, self._take_loss
        )

    async def read(self, offset: int, size: int) -> bytes:
        """Returns `size` bytes from `offset`."""
        result = self._new_result(size)
        await self.readinto(offset, result.getbuffer())
        return result.getvalue()

    async def readinto(self, offset: int, buffer: Buffer) -> int:
        """Fills a writable buffer from `offset`, without a copy, and returns its size."""
        size = memoryview(buffer).nbytes
        await self._submit(READ, offset, size, buffer)
        return size

    async def write(self, offset: int, buffer: Buffer) -> int:
        """Writes the buffer at `offset`, without a copy, and returns its size.

        The buffer must stay unchanged until the await has returned or was cancelled.
        """
        size = memoryview(buffer).nbytes
        await self._submit(WRITE, offset, size, buffer)
        return size

    async def flush(self) -> None:
        """Waits for all earlier requests, including those of cancelled awaits. A write that has
        returned is already durable.
        """
        await self._connection.settle(self._handle)
        await self._submit(FLUSH, 0, 0)

    async def discard(self, offset: int, size: int) -> None:
        """Zeroes the range, and frees the space of each whole 64 KiB block in it."""
        await self.write_zeroes(offset, size)

    async def write_zeroes(self, offset: int, size: int, *, keep_space: bool = False) -> None:
        """Zeroes the range like `discard`. With `keep_space`, the blocks stay allocated."""
        await self._submit(WRITE_ZEROES, offset, size, no_unmap=keep_space)

    async def block_status(self, offset: int, size: int, *, changed_since: int = 0) -> bytes:
        """Returns one bit per 4 KiB sector of an aligned range. See `Volume.block_status`."""
        size = self._status_bytes(offset, size, self.size)
        bitmap = self._new_bitmap(size)
        try:
            await self._submit(BLOCK_STATUS, offset, size, bitmap, changed_since=changed_since)
        except InvalidError:
            raise self._block_status_error(offset, size, changed_since, self.size) from None
        return bytes(bitmap)

    async def _submit(
        self,
        operation: int,
        offset: int,
        size: int,
        memory: Buffer | None = None,
        no_unmap: bool = False,
        changed_since: int = 0,
    ) -> None:
        if not self._needs_io(operation, offset, size):
            return
        self._check_usable()
        self._users += 1
        self._idle.clear()
        try:
            await self._connection.submit(
                self._handle, operation, offset, size, memory, no_unmap, changed_since
            )
        except NoSpaceError:
            if self._names is None:
                look_up = full_pool.names(self.attachment, self.name)
                names = self._names = await run_async(self._connection.client, look_up)
            else:
                names = self._names
            raise pool_full_error(*names) from None
        finally:
            self._users -= 1
            if not self._users:
                self._idle.set()

    @property
    def size(self) -> int:
        """The current size in bytes. It follows a resize by any client."""
        self._check_usable()
        return self._node.size_bytes(self._handle)

    def stats(self) -> dict[str, int]:
        """Returns the counters of the native client."""
        return self._node.stats(self._handle)

    async def resize(self, size_bytes: int) -> None:
        """Grows the volume. This client can use the new size when the call returns."""
        await self._update_map(resize(self.attachment, size_bytes))

    async def refresh(self) -> None:
        """Fetches the volume's current size and map now, instead of waiting for the update."""
        await self._update_map(fetch_map(self.attachment))

    async def _update_map(self, operation: Operation[bytes]) -> None:
        encoded_map = await run_async(self._connection.client, operation)
        self._check_usable()
        self._node.update_map(self._handle, encoded_map)

    def _take_map(self, encoded_map: bytes) -> None:
        if not self._closed or self._users:  # `close` may wait for a request that needs the map
            self._names = None  # it may be in another pool now
            self._node.update_map(self._handle, encoded_map)
            self._on_change()

    def _take_loss(self, reason: str) -> None:
        self._note_loss(reason)
        self._node.lose(self._handle)  # fails requests that wait for an unreachable chunkserver
        self._on_change()

    async def close(self) -> None:
        """Waits for the requests in flight and detaches the volume.

        The call is idempotent, and every caller waits until the volume is detached. Closing
        continues if the caller is cancelled. Raises UnavailableError if no metaserver confirms the
        detach within 5 s, and another call then tries again.
        """
        self._closed = True
        if self._closing is None or (self._closing.done() and not self._detached):
            self._closing = asyncio.create_task(self._close())
        await asyncio.shield(self._closing)

    async def _close(self) -> None:
        await self._idle.wait()
        await supervisor.cancel([self._watching])
        await asyncio.to_thread(self._node.close_volume, self._handle)
        if not self._lost:
            end = detach if self._connection.reports_failed_detach else try_to_detach
            await run_async(self._connection.client, end(self.attachment))
        self._detached = True
        self._connection.forget(self)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, _kind: object, raised: BaseException | None, _trace: object) -> None:
        with noted_on(raised):
            await self.close()
