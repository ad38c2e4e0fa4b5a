"""Tells data from zeros, so that volumes, backups and files stay sparse. Any thread."""

from __future__ import annotations

import os
from collections.abc import Iterator
from itertools import groupby

from curve_py.types import BLOCK_BYTES

Range = tuple[int, int]  # offset and length, in bytes
WINDOW_BYTES = 1024**2  # the loader reads whole, aligned windows

ZERO_BLOCK = bytes(BLOCK_BYTES)


def block_runs(data: bytes | bytearray) -> Iterator[tuple[int, memoryview, bool]]:
    """Cuts the data into runs of blocks, and yields each as (offset, content, is_zero)."""

    def is_zero(offset: int) -> bool:
        return data.startswith(ZERO_BLOCK[: len(data) - offset], offset)

    for zero, run in groupby(range(0, len(data), BLOCK_BYTES), is_zero):
        offsets = list(run)
        yield offsets[0], memoryview(data)[offsets[0] : offsets[-1] + BLOCK_BYTES], zero


def write_sparse(descriptor: int, offset: int, data: bytes | bytearray) -> None:
    """Writes the blocks that are not zero. Blocks, and raises OSError."""
    for start, run, is_zero in block_runs(data):
        written = len(run) if is_zero else 0
        while written < len(run):
            written += os.pwrite(descriptor, run[written:], offset + start + written)
