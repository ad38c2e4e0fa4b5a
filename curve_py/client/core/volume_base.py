"""The state and the checks that `Volume` and `AsyncVolume` share.

Both classes pass their I/O to the native client. They differ in how they wait for it, and in how
`close` waits for other callers, so this class neither waits nor locks.
"""

from __future__ import annotations

import io

from curve_py.base.types import SECTOR_BYTES
from curve_py.client.core.attachment import Attached
from curve_py.client.core.native import FLUSH, VolumeNode
from curve_py.errors import ClosedError, CurveError, FencedError, InvalidError, NotFoundError
from curve_py.parsing.sizes import round_to_sectors
from curve_py.records.volumes import AttachMode


class VolumeBase:
    """One attachment, opened in a native node."""

    def __init__(self, node: VolumeNode, name: str, mode: AttachMode, attachment: Attached) -> None:
        self.name, self.mode, self.attachment = name, mode, attachment
        self._node = node
        self._lost = ""
        self._names: tuple[str, str] | None = None  # of pool and volume, once the pool was full
        self._closed = False  # `close` has begun, so new calls are refused
        self._detached = False  # `close` has finished
        self._handle = node.open_volume(attachment.encoded_map)

    @property
    def attachment_id(self) -> int:
        """The id of this attachment, as in `VolumeInfo.attachments`."""
        return self.attachment.attachment_id

    @property
    def epoch(self) -> int:
        """The epoch of this attachment. Each later attachment of the volume has a higher one."""
        return self.attachment.epoch

    @property
    def sector_bytes(self) -> int:
        """The sector size of the volume's devices. The library takes multiples of 512 anyway."""
        return self.attachment.sector_bytes

    @property
    def fenced(self) -> bool:
        """Whether this client has learned that the attachment was lost."""
        return bool(self._lost) or (not self._closed and self._node.fenced(self._handle))

    @property
    def lost_reason(self) -> str:
        """The metaservers' reason for the loss of the attachment. Empty until they report one."""
        return self._lost

    @property
    def closed(self) -> bool:
        """Whether `close` has finished."""
        return self._detached

    @property
    def handle(self) -> int:
        """The volume's handle in the native node, which exports need."""
        return self._handle

    def __repr__(self) -> str:
        state = "closed" if self._closed else "lost" if self._lost else "open"
        return f"<{type(self).__name__} {self.name!r} {self.mode} {state}>"

    def _check_usable(self) -> None:
        if self._closed:
            raise ClosedError(f"Volume '{self.name}' is closed.")
        if self._lost:
            raise FencedError(self._lost)

    def _note_loss(self, reason: str) -> None:
        self._lost = reason or "Another attachment of this volume has taken over."

    @staticmethod
    def _status_bytes(offset: int, size: int, end: int) -> int:
        """The core counts whole sectors, also where the volume ends inside one."""
        return round_to_sectors(size) if offset + size == end else size

    @staticmethod
    def _new_result(size: int) -> io.BytesIO:
        """A BytesIO lends its bytes for writing, and afterwards returns them without a copy."""
        return io.BytesIO(bytes(size))

    @staticmethod
    def _new_bitmap(size: int) -> bytearray:
        """One bit for each sector of `size` bytes."""
        return bytearray((max(0, size) // SECTOR_BYTES + 7) // 8)

    def _block_status_error(
        self, offset: int, size: int, changed_since: int, end: int
    ) -> CurveError:
        """The core has one code for a bad range and for a comparison with a deleted snapshot."""
        is_inside = 0 <= offset <= offset + size <= round_to_sectors(end)
        if changed_since and is_inside and not (offset % SECTOR_BYTES or size % SECTOR_BYTES):
            return NotFoundError(
                f"The snapshot with which '{self.name}' is compared was deleted.",
                "Compare it with another snapshot, or with none.",
            )
        return InvalidError(
            f"The range is outside the volume or not aligned to {SECTOR_BYTES} bytes."
        )

    @staticmethod
    def _needs_io(operation: int, offset: int, size: int) -> bool:
        """False for an empty range. Raises InvalidError for a negative offset or size."""
        if offset < 0 or size < 0:
            raise InvalidError(f"Offset {offset} and size {size} cannot be negative.")
        return size > 0 or operation == FLUSH
