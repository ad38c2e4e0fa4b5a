"""Prepares a process that does nothing but run a worker."""

from __future__ import annotations

import ctypes

from curve_py.launch import load

_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _M_ARENA_MAX = -1, -3, -8


def prepare() -> None:
    """Call it before any thread starts."""
    _keep_buffers()
    load("curve_py.worker.worker")
    # Otherwise the first read of a restored volume would wait for these.
    load("curve_py.sources.backup")
    load("curve_py.backup.s3").preload()


def _keep_buffers() -> None:
    """By default, glibc returns each buffer of a MiB or more to the kernel when it is freed.
    Faulting those pages in again takes a quarter of a backup's processor time.
    """
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):
        mallopt(_M_ARENA_MAX, 1)  # otherwise each thread would keep its own
        mallopt(_M_MMAP_THRESHOLD, 32 << 20)
        mallopt(_M_TRIM_THRESHOLD, 128 << 20)
