"""Hides the most numerous records from Python's cycle collector.

A full collection visits every tracked object while the loop stands still, so its pause would grow
with the number of snapshots. A frozen record cannot be part of a cycle, and its reference count
alone frees it. CPython treats tuples of plain values in the same way. Repeated calls of `gc.freeze`
would instead keep the cycles of all running requests for ever. Any thread.
"""

from __future__ import annotations

import ctypes
import gc

_untrack = ctypes.PYFUNCTYPE(None, ctypes.py_object)(("PyObject_GC_UnTrack", ctypes.pythonapi))


def untrack(record: object) -> None:
    """`record` is a frozen dataclass, a list of ids, or None."""
    if gc.is_tracked(record):
        _untrack(record)
