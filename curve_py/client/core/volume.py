"""An open volume for blocking programs.

It owns one attachment, the thread that follows its map, and its handle in the native node, which
does all I/O with the GIL released. volume_base.py has the parts that it shares with `AsyncVolume`.

Several threads may use a volume at once. On the main thread, signal handlers run while a call
waits. A handler may close the volume. A handler that raises (Ctrl-C) ends the call, but the request
runs on without the caller's buffer.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable
from typing import Self

from curve_py.base.types import CHUNK_BYTES
from curve_py.client.core import full_pool
from curve_py.client.core.attachment import Attached
from curve_py.client.core.calls import noted_on, run
from curve_py.client.core.map_watch import MapWatcher, OnLost, OnMap
from curve_py.client.core.native import (
    BLOCK_STATUS,
    CHUNK_STATUS,
    FLUSH,
    READ,
    WRITE,
    WRITE_ZEROES,
    Buffer,
    VolumeNode,
)
from curve_py.client.core.volume_base import VolumeBase
from curve_py.errors import ClosedError, InvalidError, NoSpaceError, pool_full_error
from curve_py.records.volumes import AttachMode
from curve_py.service.forks import check_not_forked
from curve_py.service.meta_client import MetaClient


class Volume(VolumeBase):
    """An open volume. `Volumes.open` creates it, and it is a context manager.

    Offsets and sizes are multiples of 512 bytes. The I/O methods block and raise CurveError.
    """

    def __init__(
        self,
        node: VolumeNode,
        name: str,
        mode: AttachMode,
        attachment: Attached,
        watch: Callable[[OnMap, OnLost], MapWatcher],
        detach: Callable[[], None],
        resize: Callable[[int], None],
        refresh: Callable[[], None] = lambda: None,
        client: MetaClient | None = None,
    ) -> None:
        super().__init__(node, name, mode, attachment)
        self._client = client
        self._detach, self._resize, self._refresh = detach, resize, refresh
        self._pid = os.getpid()
        # The locks are reentrant, because a signal handler may interrupt the thread that has them.
        self._lock = threading.RLock()
        self._closing = threading.RLock()
        self._users: dict[int, int] = {}  # calls in the native node, by thread
        self._idle = threading.Condition(self._lock)
        try:
            self._watcher = watch(self.take_map, self._take_loss)
        except BaseException:  # for example, no thread can be started
            node.close_volume(self._handle)
            raise

    # --- I/O ------------------------------------------------------------------------------------

    def read(self, offset: int, size: int) -> bytes:
        """Returns `size` bytes from `offset`."""
        result = self._new_result(size)
        self.readinto(offset, result.getbuffer())
        return result.getvalue()

    def readinto(self, offset: int, buffer: Buffer) -> int:
        """Fills a writable buffer from `offset`, without a copy, and returns its size."""
        size = memoryview(buffer).nbytes
        self._transfer(READ, offset, size, buffer)
        return size

    def write(self, offset: int, buffer: Buffer) -> int:
        """Writes the buffer at `offset`, without a copy, and returns its size.

        When the call returns, the data is durable on a majority of the replicas.
        """
        size = memoryview(buffer).nbytes
        self._transfer(WRITE, offset, size, buffer)
        return size

    def flush(self) -> None:
        """Waits for writes that were interrupted or cancelled. A write that has returned is already
        durable.
        """
        self._transfer(FLUSH, 0, 0)

    def discard(self, offset: int, size: int) -> None:
        """Zeroes the range, and frees the space of each whole 64 KiB block in it."""
        # Like a device, the native discard may leave a partial sector unchanged.
        self.write_zeroes(offset, size)

    def write_zeroes(self, offset: int, size: int, *, keep_space: bool = False) -> None:
        """Zeroes the range like `discard`. With `keep_space`, the blocks stay allocated."""
        self._transfer(WRITE_ZEROES, offset, size, no_unmap=keep_space)

    def block_status(self, offset: int, size: int, *, changed_since: int = 0) -> bytes:
        """Returns one bit per 4 KiB sector of an aligned range, lowest bit first. A set bit means
        allocated, or with `changed_since`, the id of a snapshot, that the sector may differ from
        that snapshot. `Snapshots.diff` turns these bits into ranges. A range may always end where
        the volume does.
        """
        size = self._status_bytes(offset, size, self.size)
        bitmap = self._new_bitmap(size)
        try:
            self._transfer(BLOCK_STATUS, offset, size, bitmap, changed_since=changed_since)
        except InvalidError:
            raise self._block_status_error(offset, size, changed_since, self.size) from None
        return bytes(bitmap)

    def chunk_status(self, offset: int, size: int, *, changed_since: int = 0) -> bytes:
        """For Curve's workers. Like `block_status`, with one bit per CHUNK_BYTES, of which the
        offset is a multiple. Its cost follows the bits that are set, and not the size.
        """
        size = self._status_bytes(offset, size, self.size)
        bitmap = bytearray(-(-size // (8 * CHUNK_BYTES)))
        try:
            self._transfer(CHUNK_STATUS, offset, size, bitmap, changed_since=changed_since)
        except InvalidError:
            raise self._block_status_error(offset, size, changed_since, self.size) from None
        return bytes(bitmap)

    def _transfer(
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
        self._enter()
        try:
            self._node.transfer(
                self._handle, operation, offset, size, memory, no_unmap, changed_since
            )
        except NoSpaceError:
            raise self._pool_full_error() from None
        finally:
            self._leave()

    def _pool_full_error(self) -> NoSpaceError:
        if self._client is None:
            return pool_full_error(full_pool.pool_number(self.attachment), self.name)
        names = self._names or run(self._client, full_pool.names(self.attachment, self.name))
        self._names = names
        return pool_full_error(*names)

    def _enter(self) -> None:
        check_not_forked(self._pid)
        with self._lock:
            self._check_usable()
            self._count_in()

    def _count_in(self) -> None:
        thread = threading.get_ident()
        self._users[thread] = self._users.get(thread, 0) + 1

    def _leave(self) -> None:
        thread = threading.get_ident()
        with self._lock:
            left = self._users[thread] - 1
            if left:
                self._users[thread] = left
            else:
                del self._users[thread]
                self._idle.notify_all()

    # --- Properties -----------------------------------------------------------------------------

    @property
    def size(self) -> int:
        """The current size in bytes. It follows a resize by any client."""
        self._enter()
        try:
            return self._node.size_bytes(self._handle)
        finally:
            self._leave()

    def __len__(self) -> int:
        return self.size

    def resize(self, size_bytes: int) -> None:
        """Grows the volume. This client can use the new size when the call returns."""
        self._resize(size_bytes)

    def refresh(self) -> None:
        """Fetches the volume's current size and map now, instead of waiting for the update."""
        self._refresh()

    @property
    def fenced(self) -> bool:
        """Whether this client has learned that the attachment was lost."""
        with self._lock:
            return super().fenced

    def stats(self) -> dict[str, int]:
        """Returns the counters of the native client."""
        self._enter()
        try:
            return self._node.stats(self._handle)
        finally:
            self._leave()

    # --- Updates and closing --------------------------------------------------------------------

    def take_map(self, encoded_map: bytes) -> None:
        """Passes a map to the native client, which ignores it if it has a newer one."""
        with self._lock:
            if self._closed and not self._users:  # `close` may wait for a request that needs it
                return
            self._count_in()
        self._names = None  # it may be in another pool now
        try:
            self._node.update_map(self._handle, encoded_map)
        finally:
            self._leave()

    def _take_loss(self, reason: str) -> None:
        with self._lock:
            self._note_loss(reason)
        with contextlib.suppress(ClosedError):
            self._node.lose(self._handle)  # fails requests that wait for an unreachable chunkserver

    def close(self) -> None:
        """Waits for the requests in flight and detaches the volume. The call is idempotent, and
        every caller waits until the volume is detached. If it is interrupted, another call finishes
        the work. Raises UnavailableError if no metaserver confirms the detach within 5 s, and
        another call then tries again.

        When a signal handler calls it, the interrupted request of the same thread raises
        ClosedError. In a forked child it does nothing, because the volume belongs to the parent.
        """
        if self._pid != os.getpid():
            return
        with self._lock:
            self._closed = True
            while self._users.keys() - {threading.get_ident()}:
                self._idle.wait()
        with self._closing:
            for step in (self._watcher.close, self._close_handle, self._give_up):
                if not self._detached:  # a signal handler may have finished the work meanwhile
                    step()
            self._detached = True

    def _close_handle(self) -> None:
        self._node.close_volume(self._handle)

    def _give_up(self) -> None:
        if not self._lost:
            self._detach()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, raised: BaseException | None, _trace: object) -> None:
        with noted_on(raised):
            self.close()
