"""Prepares a process that does nothing but run a worker."""

from __future__ import annotations

from curve_py.jobs.allocator import keep_buffers
from curve_py.launch import load


def prepare() -> None:
    """Call it before any thread starts."""
    keep_buffers()
    load("curve_py.worker.worker")
    # Otherwise the first read of a restored volume would wait for these.
    load("curve_py.sources.backup")
    load("curve_py.backup.s3").preload()
