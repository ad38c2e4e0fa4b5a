"""How a running benchmark tells its caller what it is doing."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Protocol


class Observer(Protocol):
    """Receives notes and progress. The command line passes its `Output`."""

    def note(self, sentence: str) -> None:
        """Receives a remark that is not part of the result."""

    def progress(self) -> AbstractContextManager[Callable[[str, int, int], None]]:
        """Spans long work, which calls the yielded function with (step, done, total)."""
