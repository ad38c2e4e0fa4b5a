"""Measures for how long a condition has held in every pass. This is the planner's only memory.

A decision asks for a timer only while its condition holds. A timer for which a pass does not ask is
dropped, and so starts from zero the next time. An answer depends only on the earlier pass, never on
what else this pass has asked. It reads no clock. One thread.
"""

from __future__ import annotations

from collections.abc import Mapping

Key = tuple[object, ...]  # begins with its subject: the name or UID of a node, a Pod or a claim


class Timers:
    """The timers of one pass."""

    def __init__(self, earlier: Mapping[Key, float], now: float) -> None:
        """`earlier` is `since` of the pass before, and `now` is on the same monotonic clock."""
        self._earlier, self._now = earlier, now
        self._since: dict[Key, float] = {}

    def seconds(self, *key: object) -> float:
        """Keeps this timer running, or starts it, and returns for how long it has run."""
        began = min(self._now, self._earlier.get(key, self._now))
        return self._now - self._since.setdefault(key, began)

    def keep(self, subject: object) -> None:
        """Keeps all timers of `subject` running through a pass that cannot judge it."""
        self._since |= {key: began for key, began in self._earlier.items() if key[0] == subject}

    def since(self) -> dict[Key, float]:
        """When each timer that still runs has started."""
        return dict(self._since)
