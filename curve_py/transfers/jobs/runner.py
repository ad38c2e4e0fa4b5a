"""Reports a worker's jobs to the leader, and starts and stops them on the leader's orders.

A worker stores nothing, so it may be killed at any time. Its jobs go on while the metaservers are
away. Thread: the one that calls `run`.
"""

from __future__ import annotations

import contextlib
import logging
import os
import secrets
import socket
import threading
import time
from collections.abc import Callable

from curve_py.base.backoff import jittered
from curve_py.errors import CurveError
from curve_py.proto import transfer_pb2 as pb
from curve_py.service.meta_client import MetaClient
from curve_py.transfers.jobs.job import Job
from curve_py.transfers.jobs.loader import LoadJob

_log = logging.getLogger(__name__)

BACKUPS_MAX = 2
_MOVES_MAX = 2
_CALL_SECONDS = 3.0
_RETRY_SECONDS = 0.2
_LEAVE_SECONDS = 1.0


class JobRunner:
    def __init__(
        self,
        client: MetaClient,
        new_job: Callable[[pb.TransferAssignment], Job],
        backups_max: int = BACKUPS_MAX,
        local_transfer_id: int = 0,
    ) -> None:
        """With `local_transfer_id`, the leader assigns only that load to this runner."""
        self.name = f"{socket.gethostname()} pid {os.getpid()} {secrets.token_hex(2)}"
        self.problem = "It has not reached the metaservers yet."  # empty: there is none
        self._client = client
        self._new_job = new_job
        self._backups_max = backups_max
        self._local_transfer_id = local_transfer_id
        self._jobs: dict[int, Job] = {}
        self._stopping: list[Job] = []

    def run(self, stop: threading.Event, idle_seconds: float = float("inf")) -> None:
        """Returns when `stop` is set, or after `idle_seconds` without a job."""
        busy_at = time.monotonic()
        try:
            while not stop.is_set() and time.monotonic() < busy_at + idle_seconds:
                try:
                    self._apply_orders(self._heartbeat(_CALL_SECONDS))
                    self.problem = ""
                except CurveError as error:
                    if error.message != self.problem:
                        _log.info("no answer from the metaservers", extra={"error": str(error)})
                    self.problem = error.message
                    stop.wait(jittered(_RETRY_SECONDS))
                if self._jobs:
                    busy_at = time.monotonic()
        finally:
            self._leave()

    def _heartbeat(self, seconds: float, *, leaving: bool = False) -> pb.WorkerHeartbeatResponse:
        request = pb.WorkerHeartbeatRequest(
            worker=self.name,
            reports=[job.report() for job in self._jobs.values()],
            backups_max=self._backups_max,
            local_transfer_id=self._local_transfer_id,
            moves_max=_MOVES_MAX,
            leaving=leaving,
        )
        answer: pb.WorkerHeartbeatResponse
        answer = self._client.call("WorkerHeartbeat", request, seconds)
        return answer

    def _apply_orders(self, orders: pb.WorkerHeartbeatResponse) -> None:
        self._stopping = [job for job in self._stopping if job.thread.is_alive()]
        for transfer_id in orders.stop_ids:
            self._stopping.append(self._jobs.pop(transfer_id))
            self._stopping[-1].stop(cancelled=transfer_id in orders.cancelled_ids)
        for assignment in orders.start:
            transfer = assignment.transfer
            _log.info("transfer started", extra={"task": transfer.id, "of": transfer.name})
            self._jobs[transfer.id] = self._new_job(assignment)
        for transfer_id, each in self._jobs.items():
            each.room.set(orders.room_bytes.get(transfer_id))
        for assignment in orders.start:
            self._jobs[assignment.transfer.id].thread.start()
        for wanted in orders.wanted:
            if isinstance(job := self._jobs.get(wanted.transfer_id), LoadJob):
                job.want(wanted.offset_bytes)

    def _leave(self) -> None:
        """Lets another worker take over at once."""
        for job in self._jobs.values():
            job.stop()
        deadline = time.monotonic() + _LEAVE_SECONDS
        for job in (*self._jobs.values(), *self._stopping):
            job.thread.join(max(0, deadline - time.monotonic()))
        with contextlib.suppress(CurveError):
            self._heartbeat(_LEAVE_SECONDS, leaving=True)
