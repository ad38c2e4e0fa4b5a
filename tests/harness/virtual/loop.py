"""An event loop that never waits: when nothing is ready, the clock jumps to the next timer.

It still polls descriptors, because the stand-ins for native parts signal through eventfds. It
refuses connections and child processes, whose answers would come in real time.
"""

import asyncio
import selectors

from curve_py.base import clock
from harness.virtual.clock import advance
from harness.virtual.threads import run_worker

_TURN_SECONDS = 1e-6  # timers must also fire beside a task that only ever yields


class _Selector(selectors.DefaultSelector):
    def select(self, timeout=None):
        ready = super().select(0)
        assert ready or timeout is not None, "deadlock: all tasks wait, and no timer is set"
        advance(_TURN_SECONDS if ready else max(timeout, _TURN_SECONDS))
        return ready


class VirtualLoop(asyncio.SelectorEventLoop):
    """Runs only inside `simulation`."""

    time = staticmethod(clock.monotonic)

    def __init__(self):
        super().__init__(_Selector())

    def run_in_executor(self, executor, func, *args):
        # A real thread also goes on when its caller is cancelled.
        return asyncio.shield(self.create_task(run_worker(func, *args)))

    async def _refuse(self, *_, **__):
        raise AssertionError("a test with sockets or processes needs @pytest.mark.real_time")

    sock_connect = create_server = subprocess_exec = subprocess_shell = _refuse
