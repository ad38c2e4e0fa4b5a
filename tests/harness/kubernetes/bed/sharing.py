"""Lets consecutive runs of pytest share a bed, without one inheriting the changes of another.

Two files carry the state from one process to the next:

- `kept` exists from `tools/kubernetes up` until `tools/kubernetes down`, even while a test has
  stopped the bed. A run leaves the bed up only if this file exists.
- `clean` says that the running bed is fit for another run. A run removes it before its first test,
  so a run that fails or is killed leaves none. Stopping the bed removes it too.
"""

from __future__ import annotations

from harness.kubernetes.bed.cache import CACHE
from harness.kubernetes.bed.cluster import Bed
from harness.kubernetes.bed.machine import STATE

_KEPT = CACHE / "kept"
_CLEAN = STATE / "clean"


def start_keeping() -> None:
    _KEPT.touch()


def stop_keeping() -> None:
    _KEPT.unlink(missing_ok=True)


def is_kept() -> bool:
    return _KEPT.exists()


def mark_clean() -> None:
    _CLEAN.touch()


def mark_used() -> None:
    _CLEAN.unlink(missing_ok=True)


def begin_run(bed: Bed) -> None:
    """Stops the bed, unless it is clean and has the checkout's present images and chart."""
    is_clean = _CLEAN.exists()
    mark_used()
    if not (is_clean and bed.is_up and bed.matches_checkout()):
        bed.down()
