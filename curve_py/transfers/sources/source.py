"""What the loader needs of the content that it loads into a volume."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from curve_py.backup.blocks import Range

if TYPE_CHECKING:
    from curve_py.backup.reader import Piece, Step


class Source(Protocol):
    """One fixed version of some content. Several threads may use it at once, and calls block.

    NotFoundError, ConflictError and CorruptError fail the load, so a call raises them only on proof
    that the source is gone, has changed or is corrupt. After any other error the loader tries
    again. A source never returns a byte of another version.
    """

    size_bytes: int

    def data_ranges(self, offset: int) -> Iterator[Range]:
        """Yields, in order, ranges from `offset` on outside of which there are only zeros."""
        ...

    def read(self, offset: int, size: int) -> bytes | bytearray:
        """Returns exactly these bytes, at most 8 MiB. The range lies within `size_bytes`."""
        ...

    def close(self) -> None: ...


@runtime_checkable
class PackedSource(Source, Protocol):
    """A source that is cheaper to read in its own order than by offset. See `BackupReader`."""

    def steps(
        self, offset: int, step_bytes: int, *, for_volume: bool, is_needed: Callable[[int], bool]
    ) -> Generator[Step]: ...

    def pieces(self, step: Step, end: int) -> Iterator[Piece]: ...


@runtime_checkable
class ReservedSource(Source, Protocol):
    """A source that stays protected from deletion after `close`, so that its load can resume."""

    def release(self) -> None:
        """Ends the protection, because no worker will continue the load."""
