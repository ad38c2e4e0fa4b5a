"""Tells data from zeros, so that volumes, backups and files stay sparse. Any thread."""

from __future__ import annotations

import os
from collections.abc import Iterator
from itertools import groupby

from curve_py.base.types import BLOCK_BYTES

Range = tuple[int, int]  # offset and length, in bytes
WINDOW_BYTES = 1024**2  # the loader reads whole, aligned windows

ZERO_BLOCK = bytes(BLOCK_BYTES)


def block_runs(data: bytes | bytearray, offset: int = 0) -> Iterator[tuple[int, memoryview, bool]]:
    """Cuts data that belongs at `offset` into runs of blocks, and yields each as (its start in the
    data, content, is_zero).
    """

    def is_zero(start: int) -> bool:
        first = max(0, start)
        return data.startswith(ZERO_BLOCK[: min(len(data), start + BLOCK_BYTES) - first], first)

    for zero, run in groupby(range(-(offset % BLOCK_BYTES), len(data), BLOCK_BYTES), is_zero):
        starts = list(run)
        first = max(0, starts[0])
        yield first, memoryview(data)[first : starts[-1] + BLOCK_BYTES], zero


def write_sparse(descriptor: int, offset: int, data: bytes | bytearray) -> None:
    """Writes the blocks that are not zero. Blocks, and raises OSError."""
    for start, run, is_zero in block_runs(data, offset):
        if not is_zero:
            write_all(descriptor, offset + start, run)


def write_all(descriptor: int, offset: int, data: memoryview) -> None:
    """Blocks, and raises OSError."""
    written = 0
    while written < len(data):
        written += os.pwrite(descriptor, data[written:], offset + written)
