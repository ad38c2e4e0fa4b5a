"""The timeouts and retries of calls to the node agent."""

from __future__ import annotations

from pathlib import Path

import grpc

from curve_py.base import clock
from curve_py.base.chart import by_place
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.errors import UnavailableError
from curve_py.service.connection_options import channel_options
from curve_py.service.rpc_errors import from_rpc_error, is_answer

# An attach waits for the fence on every copyset (R12), and for the device. The client waits longer
# than the agent waits for the metaservers, so that it receives the agent's error.
ATTACH_SECONDS = FENCE_SECONDS + 30.0
CALL_SECONDS = 30.0
ROUTE_SECONDS = 60.0  # longer than the agent waits for a share's server
# An agent that is being replaced returns within this time. Every call is safe to repeat.
REPLACED_SECONDS = 5.0
_PAUSE_SECONDS = 0.05
CHANNEL_OPTIONS = channel_options(first_pause_ms=50, pause_ms_max=500)


class Attempts:
    """Decides whether a failed call is repeated, which it is while the agent is being replaced."""

    def __init__(self, socket: Path, seconds: float) -> None:
        self._socket = socket
        self._deadline = clock.monotonic() + min(seconds, REPLACED_SECONDS)

    def pause_after(self, error: grpc.RpcError) -> float:
        """Returns the pause before the next attempt, in seconds, or raises CurveError."""
        failure = from_rpc_error(error, f"The node agent at {self._socket}")
        if not isinstance(failure, UnavailableError):
            raise failure from None
        if clock.monotonic() <= self._deadline:
            return _PAUSE_SECONDS
        if is_answer(error) or failure.remedy:
            raise failure from None
        remedy = by_place(
            "See: systemctl status curve-agent", "Check the agent's Pod on this node."
        )
        raise UnavailableError(failure.message, remedy) from None
