"""Lets a command clean up when a signal tells it to exit, as it does after Ctrl-C."""

from __future__ import annotations

import contextlib
import signal
import sys
from collections.abc import Iterator

ENDING_SIGNALS = (signal.SIGTERM, signal.SIGHUP)  # SIGHUP comes when the terminal is gone


@contextlib.contextmanager
def ended_in_order() -> Iterator[None]:
    """Within it, SIGTERM and SIGHUP raise SystemExit, so that cleanups run. Main thread."""

    def end(number: int, _: object) -> None:
        for one in ENDING_SIGNALS:  # a second signal would interrupt the cleanup
            signal.signal(one, signal.SIG_IGN)
        sys.exit(128 + number)

    before = {number: signal.getsignal(number) for number in ENDING_SIGNALS}
    for number, handler in before.items():
        if handler is not signal.SIG_IGN:  # nohup ignores SIGHUP, and that must stay so
            signal.signal(number, end)
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
