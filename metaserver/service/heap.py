"""Tunes the cycle collector and the allocator for a large state. Any thread."""

from __future__ import annotations

import contextlib
import ctypes
import gc
from collections.abc import Iterator

_LARGE_STATE_BYTES = 4 << 20


@contextlib.contextmanager
def without_collections() -> Iterator[None]:
    """For a short block that creates many objects which stay."""
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


@contextlib.contextmanager
def loading(state_bytes: int) -> Iterator[None]:
    """No collection runs during the block, and later ones skip the tables that it has built."""
    if state_bytes < _LARGE_STATE_BYTES:
        yield
        return
    with without_collections():
        yield
    gc.unfreeze()  # so that garbage from before the last load is freed
    gc.collect()
    gc.freeze()
    trim()


def trim() -> None:
    """glibc would keep the memory of outgrown tables and of their copies."""
    if malloc_trim := getattr(ctypes.pythonapi, "malloc_trim", None):
        malloc_trim(ctypes.c_size_t(0))
