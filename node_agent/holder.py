"""`curve-agent --config F`: keeps the devices' descriptors, and their worker running.

Owns: the worker process, and a duplicate of each descriptor without which a device would die with
the worker. A worker that exits unasked is started again at once and takes up the devices; SIGHUP
replaces it. SIGTERM and SIGINT stop it, and then this process. Under systemd, SIGINT announces a
restart of the unit, and the devices stay for the next holder. SIGUSR1 announces that the node shuts
down, so the stop that follows waits for no successor. Invariants: a worker serves only while its
holder has the directory's lock, and has exited before the lock is handed over (succession.py); a
holder leaves devices behind only with a process that has all their descriptors.
Nothing but the standard library is loaded here, so that there is little to go wrong. Thread: one;
it waits in poll.
"""

from __future__ import annotations

import contextlib
import fcntl
import logging
import os
import resource
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Sequence
from typing import Literal

from curve_py.service import memory
from curve_py.service.structured_log import set_up_logging
from node_agent import handover, keeper, pidfds, sockets
from node_agent.descriptors import Descriptors, pin_mount_namespace, recorded_devices
from node_agent.followers import Followers
from node_agent.handover import WORKER_MODULE
from node_agent.signals import Signals
from node_agent.succession import Succession
from node_agent.systemd_store import SystemdStore

_RESTART_CODE = 75  # the unit's RestartForceExitStatus
_PAUSE_SECONDS = 0.2
_PAUSE_SECONDS_MAX = 5.0
# After stop_seconds, for a worker to sync and remove its devices. The unit allows 120 s in all.
_REMOVAL_SECONDS = 50.0
_EXIT_SECONDS = 5.0  # for a killed worker, one of whose threads may wait in the kernel
_START_REMEDY = (
    "Free memory, or raise the agent's limits of processes and open files (ulimit -u and -n; "
    "TasksMax and LimitNOFILE in a systemd unit)."
)
_log = logging.getLogger(__name__)


class _Worker:
    """One worker process, and how far it has got."""

    def __init__(self, arguments: Sequence[str]) -> None:
        self.connection, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        inherited = {handover.ENV_DESCRIPTOR: str(theirs.fileno()), handover.ENV_CLAIMS: "1"}
        inherited[handover.ENV_EXCUSES] = "1"
        with theirs, contextlib.ExitStack() as undo:
            undo.callback(self.connection.close)
            self.process = subprocess.Popen(
                [sys.executable, "-m", WORKER_MODULE, *arguments],
                env=os.environ | inherited,
                pass_fds=[theirs.fileno()],
            )
            undo.callback(self.process.wait)
            undo.callback(self.process.kill)
            self.pidfd = pidfds.open_process(self.process.pid)
            undo.pop_all()
        self.is_connected = True
        self.is_waiting = self.has_served = self.is_stopping = False
        self.stop_seconds = 0.0  # of its claim

    def watched(self) -> list[int]:
        return [self.pidfd, self.connection.fileno()] if self.is_connected else [self.pidfd]

    def answer_claim(self, answer: Literal["granted", "refused", "alone"], lock: int = -1) -> None:
        self.is_waiting = False
        with contextlib.suppress(OSError):
            handover.send(self.connection, {"is": answer}, lock)

    def close(self) -> None:
        self.connection.close()
        os.close(self.pidfd)


class Supervisor:
    """One per process."""

    def __init__(self, arguments: Sequence[str]) -> None:
        self._arguments = list(arguments)
        self._store = SystemdStore.of_unit()
        self._held = Descriptors(self._store)
        self._signals = Signals()
        self._worker: _Worker | None = None
        self._succession: Succession | None = None  # from a worker's first claim on
        self._ever_served = False
        self._failures = 0  # workers in a row that exited before they served
        self._start_at = 0.0  # of the next worker
        self._stop_asked_at: float | None = None
        self._node_shuts_down = False
        self._is_draining = False  # the worker has been told to take the devices away
        self._drain_ends_at = 0.0
        self._is_done = False
        self._code = 0

    def run(self) -> int:
        """Until stopped; the exit code."""
        while not self._is_done:
            is_needed = not self._is_stopping or self._followers is not None
            if self._worker is None and is_needed and time.monotonic() >= self._start_at:
                self._start_worker()
            self._wait()
            self._take_signals()
            if self._code != _RESTART_CODE:
                self._look_after_worker()
            if not self._is_done:
                self._decide()
        self._kill_worker(_EXIT_SECONDS)
        if self._succession is not None:
            self._succession.close()
        return self._code

    @property
    def _is_stopping(self) -> bool:
        return self._stop_asked_at is not None

    @property
    def _followers(self) -> Followers | None:
        """None unless this holder is in charge."""
        return self._succession.followers if self._succession else None

    def _wait(self) -> None:
        watched = [self._signals.fileno()]
        for each in (self._worker, self._succession):
            watched += each.watched() if each else []
        stands_by = self._succession is not None and self._followers is None
        has_timer = stands_by or self._worker is None or self._is_stopping
        sockets.wait_readable(watched, keeper.RETRY_SECONDS if has_timer else None)

    def _take_signals(self) -> None:
        for number in self._signals.take():
            if number == signal.SIGHUP:
                self._start_at = 0
                if self._worker is not None:
                    self._send_kill(self._worker)  # the way of replacement is always the same
            elif number == signal.SIGUSR1:
                self._node_shuts_down = True
            elif self._is_stopping:
                self._is_done = True
            elif number == signal.SIGINT and self._survives_restart:
                _log.info("restarting: systemd keeps the devices")
                self._is_done, self._code = True, _RESTART_CODE
            else:
                self._stop_asked_at = time.monotonic()

    @property
    def _survives_restart(self) -> bool:
        succession = self._succession
        return self._store is not None and (succession is None or succession.can_hand_over)

    # --- The worker -----------------------------------------------------------------------------

    def _start_worker(self) -> None:
        """The devices would die with this process, so it outlasts a host that cannot start one."""
        try:
            self._worker = _Worker(self._arguments)
        except OSError as error:
            _log.error(
                "a worker cannot be started",
                extra={"host": os.uname().nodename, "error": str(error), "remedy": _START_REMEDY},
            )
            if not self._ever_served and not self._held:
                self._is_done, self._code = True, 1
            self._failures += 1
            pause = min(_PAUSE_SECONDS * self._failures, _PAUSE_SECONDS_MAX)
            self._start_at = time.monotonic() + pause

    def _look_after_worker(self) -> None:
        worker = self._worker
        if worker is None:
            return
        code = worker.process.poll()
        self._listen(worker)  # What a worker has said counts, also when it has exited.
        if code is None:
            return
        worker.close()
        self._worker = None
        if self._is_draining:
            self._is_done, self._code = True, max(code, 0)
        elif not self._ever_served and not (self._held and self._followers):
            self._is_done, self._code = True, code if code > 0 else 1  # it has said why
        # At once, since I/O waits, unless the last one did not even get as far as that.
        self._failures = 0 if worker.has_served else self._failures + 1
        pause = min(_PAUSE_SECONDS * self._failures, _PAUSE_SECONDS_MAX)
        self._start_at = time.monotonic() + pause

    def _listen(self, worker: _Worker) -> None:
        while worker.is_connected and sockets.wait_readable([worker.connection.fileno()], 0):
            received = handover.receive(worker.connection)
            if received is None:
                worker.is_connected = False
                return
            message, descriptor = received
            match message["is"]:
                case "put" | "drop":
                    self._held.apply(message, descriptor)
                    if self._followers is not None:
                        self._followers.forward(message, descriptor)
                case "claim":
                    self._take_claim(worker, handover.Claim.from_message(message))
                case "serving":
                    worker.has_served = self._ever_served = True
                case "stopping":
                    worker.is_stopping = True
                case "get":
                    with contextlib.suppress(OSError):
                        self._held.send_all(worker.connection)

    def _take_claim(self, worker: _Worker, claim: handover.Claim) -> None:
        worker.is_waiting = True
        worker.stop_seconds = claim.stop_seconds
        if self._succession is not None and self._succession.claim.directory == claim.directory:
            self._succession.claim = claim
            return
        if self._succession is not None:
            self._succession.close()
        self._succession = Succession(claim, self._held)
        if claim.instance:
            return
        try:
            if self._succession.take_if_free() or self._ever_served:
                return
            worker.answer_claim("refused")
        except TimeoutError:
            return  # A keeper does not answer. The next step tries again, and logs that.
        except OSError:
            # The directory takes no sockets, which this agent can do without; or it cannot be used
            # at all, which the worker will report.
            self._succession.close()
            worker.answer_claim("alone")
        self._succession = None

    def _kill_worker(self, seconds: float | None = None) -> None:
        """Leaves the devices as they are, and forwards the worker's last messages."""
        worker, self._worker = self._worker, None
        if worker is not None:
            self._send_kill(worker)
            with contextlib.suppress(subprocess.TimeoutExpired):  # it keeps the lock until it exits
                worker.process.wait(seconds)
            self._listen(worker)
            worker.close()

    def _send_kill(self, worker: _Worker) -> None:
        """Waits while the worker resizes an nbd device, which would not survive its death."""
        succession = self._succession
        directory = succession.directory if succession and succession.followers else None
        with handover.kill_lock(directory, fcntl.LOCK_EX):
            worker.process.kill()
        if succession is not None:  # this was no crash
            with contextlib.suppress(OSError):
                (succession.directory / handover.CRASH_RECORD).unlink()

    def _drain(self) -> None:
        """Has the worker take the devices away and exit. One that does not is killed. The exit of
        this process then fails the I/O of the FUSE devices that are left.
        """
        if self._worker is None:
            self._is_done = True
        elif not self._is_draining:
            if not self._worker.is_stopping:  # a second signal would make it leave its devices
                self._worker.process.terminate()
            self._drain_ends_at = time.monotonic() + self._worker.stop_seconds + _REMOVAL_SECONDS
        elif time.monotonic() >= self._drain_ends_at:
            remedy = "See the kernel's log. The next agent finds the devices that are left."
            _log.error("the worker does not stop, and is killed", extra={"remedy": remedy})
            self._worker.process.kill()  # at once, since it may never release the kill lock
            self._worker, self._is_done, self._code = None, True, 1
        self._is_draining = True

    # --- Other agents and keepers ---------------------------------------------------------------

    def _decide(self) -> None:
        succession, worker = self._succession, self._worker
        if succession is None:
            if self._is_stopping:
                self._drain()
            return
        succession.step(worker is not None and worker.is_waiting, self._is_stopping)
        if succession.followers is not None:
            self._lead(succession, succession.followers)
        elif self._is_stopping:
            self._is_done = succession.may_leave or self._is_overdue(succession)

    def _lead(self, succession: Succession, followers: Followers) -> None:
        is_broken = self._failures > 0 and not self._ever_served
        successors = followers.wishing("take over")
        if self._is_stopping or is_broken:
            successors += followers.wishing("serve")
        if successors and succession.can_hand_over:
            self._kill_worker()
            succession.hand_over(successors[0])
            self._is_draining = False
            if is_broken and not self._is_stopping:
                self._stop_asked_at, self._code = time.monotonic(), 1
            return
        if self._worker is not None and self._worker.is_waiting:
            self._worker.answer_claim("granted", succession.lock)
        if self._ever_served or not self._held:
            followers.release()
        if self._is_stopping:
            self._stop_in_charge(succession, followers)

    def _stop_in_charge(self, succession: Succession, followers: Followers) -> None:
        """An agent that expects a successor serves until that comes. If none comes in time, it
        leaves the devices with a keeper. Every other agent takes its devices away, and so does one
        whose node shuts down: the last unmount would wait for ever on a device without an agent.
        """
        has_devices = bool(self._held)
        with contextlib.suppress(OSError):
            has_devices = has_devices or bool(recorded_devices(succession.directory))
        # At a shutdown, systemd signals all processes of a container. A runtime signals only this.
        is_last = self._node_shuts_down or (self._worker is not None and self._worker.is_stopping)
        if is_last or not (succession.claim.instance and succession.can_hand_over and has_devices):
            self._drain()
        elif not self._is_overdue(succession):
            return
        elif followers.wishing("keep"):
            _log.warning("no agent has taken over: I/O waits for one, and a keeper has the devices")
            self._is_done = True
        else:
            self._drain()

    def _is_overdue(self, succession: Succession) -> bool:
        assert self._stop_asked_at is not None
        return time.monotonic() >= self._stop_asked_at + succession.claim.stop_seconds


def main() -> int:
    """The console script; returns the exit code."""
    arguments = sys.argv[1:]
    is_keeper = any(word.partition("=")[0] == "--keep" for word in arguments)
    if {"-h", "--help"} & set(arguments) and not is_keeper:
        os.execv(sys.executable, [sys.executable, "-m", WORKER_MODULE, *arguments])
    if "--wait" in arguments:
        arguments.remove("--wait")
        os.execv(sys.executable, [sys.executable, "-m", "node_agent.readiness", *arguments])
    # Inherited by a worker, but for the locking: the kernel may wait for it to write while it is
    # still starting. It says itself what is missing.
    memory.prepare()
    pin_mount_namespace()
    with contextlib.suppress(ValueError, OSError):  # one descriptor for each device
        limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    set_up_logging("keeper" if is_keeper else "agent", "INFO")
    return keeper.keep(arguments) if is_keeper else Supervisor(arguments).run()
