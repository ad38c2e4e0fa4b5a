"""Tunes glibc's allocator for a process that does nothing but copy data.

The setting holds for the whole process, so only Curve's own programs make it, never the library.
"""

from __future__ import annotations

import ctypes

_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _M_ARENA_MAX = -1, -3, -8


def keep_buffers() -> None:
    """By default, glibc returns each buffer of a MiB or more to the kernel when it is freed.
    Faulting those pages in again takes a quarter of a backup's processor time.
    """
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):
        mallopt(_M_ARENA_MAX, 1)  # otherwise each thread would keep its own
        mallopt(_M_MMAP_THRESHOLD, 32 << 20)
        mallopt(_M_TRIM_THRESHOLD, 128 << 20)
