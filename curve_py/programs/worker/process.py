"""Prepares a process that does nothing but run a worker."""

from __future__ import annotations

from curve_py.base.launch import load
from curve_py.transfers.jobs.allocator import keep_buffers


def prepare() -> None:
    """Call it before any thread starts."""
    keep_buffers()
    load("curve_py.programs.worker.worker")
    # Otherwise the first read of a restored volume would wait for these.
    load("curve_py.transfers.sources.backup")
    load("curve_py.backup.s3").preload()
