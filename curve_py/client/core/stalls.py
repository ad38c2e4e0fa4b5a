"""Tells the metaservers about requests that wait for long, so that `curve health` shows them.

I/O waits through every fault, and only the client knows that it does. The native client says which
request has waited longest and what it suspects (client::Stall in native/client/volume_client.h).
A reporter has one thread for all volumes of a node, and connects only when there is a stall.
"""

from __future__ import annotations

import logging
import struct
import threading
import weakref
from collections.abc import Callable, Sequence

from curve_py.access.credential import Credential
from curve_py.base import clock, supervisor
from curve_py.client.core.native import VolumeNode
from curve_py.errors import ClosedError, CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import SLOW_REQUEST_SECONDS
from curve_py.service.meta_client import MetaClient

STALL = struct.Struct("<4Q16sI4x")
_WAITED_NS_MIN = SLOW_REQUEST_SECONDS * 10**9
_LOOK_SECONDS = 1.0
_REPEAT_SECONDS = 2.0
_CALL_SECONDS = 2.0
_log = logging.getLogger(__name__)


class StallReporter:
    """`look` returns the present stalls, each packed as STALL. It runs on the reporter's thread,
    and ends that by raising ClosedError.
    """

    def __init__(
        self, addresses: Sequence[str], credential: Credential, look: Callable[[], bytes]
    ) -> None:
        self._addresses, self._credential, self._look = addresses, credential, look
        self._client: MetaClient | None = None
        self._reported: dict[tuple[int, int], float] = {}  # when, by volume and epoch
        self._stop = threading.Event()
        self._looking = threading.RLock()  # a signal handler may close it
        supervisor.keep_in_thread("curve-stalls", self._run)

    @classmethod
    def of_node(
        cls, addresses: Sequence[str], credential: Credential, node: VolumeNode
    ) -> StallReporter:
        """It does not keep the node alive. Close it before the node."""
        reference = weakref.ref(node)

        def look() -> bytes:
            if (alive := reference()) is None:
                raise ClosedError("The volume node is closed.")
            return alive.stalls(_WAITED_NS_MIN)

        return cls(addresses, credential, look)

    def close(self) -> None:
        """Afterwards `look` is not called any more. Idempotent; it waits for no metaserver."""
        with self._looking:
            self._stop.set()

    def _run(self) -> None:
        try:
            while not self._stop.wait(_LOOK_SECONDS):
                with self._looking:
                    packed = b"" if self._stop.is_set() else self._look()
                self._report(packed)
            self._report(b"")
        except ClosedError:
            pass
        finally:
            if self._client is not None:
                self._client.close()
                self._client = None

    def _report(self, packed: bytes) -> None:
        stalls = {
            (volume_id, epoch): pb.Stall(
                waited_ms=waited_ns // 10**6,
                copyset_id=copyset_id,
                store_id=store if any(store) else b"",
                suspect=suspect,
            )
            for volume_id, epoch, waited_ns, copyset_id, store, suspect in STALL.iter_unpack(packed)
            if waited_ns >= _WAITED_NS_MIN
        }
        try:
            for ended in self._reported.keys() - stalls.keys():
                del self._reported[ended]
                self._send(ended, None)
            for key, stall in stalls.items():
                if clock.monotonic() >= self._reported.get(key, 0.0) + _REPEAT_SECONDS:
                    self._reported[key] = clock.monotonic()
                    self._send(key, stall)
        except CurveError as error:
            _log.debug("a stall is not reported", extra={"error": str(error)})

    def _send(self, key: tuple[int, int], stall: pb.Stall | None) -> None:
        if self._client is None:
            self._client = MetaClient(self._addresses, self._credential)
        request = pb.ReportStallRequest(volume_id=key[0], epoch=key[1], stall=stall)
        self._client.call("ReportStall", request, _CALL_SECONDS)
