"""Takes the devices from an agent that cannot hand them over, because its holder was killed or
has no socket.

Such an agent takes its devices away on SIGTERM. So its descriptors are copied out of it with
pidfd_getfd(2), the directory's lock among them, and then it is killed. That needs CAP_SYS_PTRACE
and a PID namespace in which the agent is visible. Invariants: only the worker that holds this
directory's lock, and the holder that started it, are touched; they are killed only when every live
descriptor of theirs has been copied and matched to a record. Only the standard library. Blocks.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import select
import signal
import stat
import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from node_agent import handover, pidfds, sockets
from node_agent.descriptors import Copy, Descriptors, recorded_devices

_FUSE_DEVICE = os.makedev(10, 229)
_FUSE_NOTIFY_INVAL_ENTRY, _FUSE_ROOT_ID, _FUSE_EXPIRE_ONLY = 3, 1, 1
_HOLDER_NAMES = {b"curve-agent", b"node_agent.holder"}


class NotYetError(Exception):
    """The agent has been left as it was. The text says why, in a sentence."""


@dataclass(frozen=True, slots=True)
class _Process:
    pid: int
    pidfd: int  # Signals and copies go by it, so they never reach a later process with that pid.

    def command(self) -> set[bytes]:
        words = Path(f"/proc/{self.pid}/cmdline").read_bytes().split(b"\0")
        return {os.path.basename(word) for word in words[:3]}

    def parent(self) -> int:
        return int(Path(f"/proc/{self.pid}/stat").read_bytes().rpartition(b")")[2].split()[1])

    def send(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            pidfds.send_signal(self.pidfd, number)

    def copies(
        self, is_wanted: Callable[[os.stat_result], bool], opened: contextlib.ExitStack
    ) -> Iterator[int]:
        """Duplicates of its descriptors of some files; `opened` closes them. Raises OSError."""
        for entry in Path(f"/proc/{self.pid}/fd").iterdir():
            try:
                if not is_wanted(entry.stat()):
                    continue
            except FileNotFoundError:
                continue
            copy = pidfds.copy_descriptor(self.pidfd, int(entry.name))
            opened.callback(os.close, copy)
            if is_wanted(os.fstat(copy)):
                yield copy


def adopt(directory: Path, held: Descriptors, resends: bool) -> int:
    """Ends the agent of `directory` and puts its descriptors into `held`. Returns the directory's
    lock, which was never free. `resends`: see handover.Claim. Raises NotYetError and OSError.
    """
    with contextlib.ExitStack() as opened:
        worker, lock = _find_worker(directory, opened)
        processes = [*_holder_of(worker, opened), worker]
        recorded = recorded_devices(directory)
        matched = {}
        # While the worker runs, because the kernel may need its answer before it takes the probe.
        # The worker is last, since the holder may not have read its latest messages.
        for process in processes:
            for descriptor in filter(_is_connected, process.copies(_is_fuse, opened)):
                if not resends:
                    raise NotYetError(handover.CANNOT_RESEND)
                uuid = next((each for each in recorded if _serves(descriptor, each)), None)
                if uuid is None:
                    raise NotYetError("The running agent has a device without a record.")
                matched[uuid] = descriptor
        try:
            for process in processes:
                process.send(signal.SIGSTOP)
            if recorded_devices(directory) != recorded:
                raise NotYetError("The running agent is attaching or detaching a volume.")
            for uuid, descriptor in matched.items():
                held.put(uuid, Copy(os.dup(descriptor), recorded[uuid]))
            for process in processes:
                process.send(signal.SIGKILL)
        finally:
            for process in processes:
                process.send(signal.SIGCONT)
        sockets.wait_readable([worker.pidfd], None)
        return os.dup(lock)


def _open(pid: int, opened: contextlib.ExitStack) -> _Process:
    process = _Process(pid, pidfds.open_process(pid))
    opened.callback(os.close, process.pidfd)
    return process


def _find_worker(directory: Path, opened: contextlib.ExitStack) -> tuple[_Process, int]:
    """The worker and its lock. The pid in the lock file is of the worker's own PID namespace."""
    lock_file = (directory / handover.LOCK_FILE).stat()
    for entry in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if handover.WORKER_MODULE.encode() not in _Process(int(entry.name), -1).command():
                continue
            worker = _open(int(entry.name), opened)
            for lock in worker.copies(lambda file: os.path.samestat(file, lock_file), opened):
                # Of all open files only the one that holds the lock can take it again.
                with contextlib.suppress(BlockingIOError):
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    return worker, lock
    raise NotYetError(
        f"The process that has locked {directory} is no agent, or is not visible from here. "
        "Run this agent in the host's PID namespace (hostPID), or stop that process."
    )


def _holder_of(worker: _Process, opened: contextlib.ExitStack) -> list[_Process]:
    """Empty when the holder was killed."""
    if pid := worker.parent():
        parent = _open(pid, opened)
        if parent.command() & _HOLDER_NAMES and worker.parent() == pid:
            return [parent]
    return []


def _is_fuse(file: os.stat_result) -> bool:
    return stat.S_ISCHR(file.st_mode) and file.st_rdev == _FUSE_DEVICE


def _is_connected(descriptor: int) -> bool:
    poll = select.poll()
    poll.register(descriptor, select.POLLERR)
    return not poll.poll(0)


def _serves(descriptor: int, uuid: str) -> bool:
    """Whether the descriptor's file system has the volume's file, which the loop device keeps open.

    The kernel is told that its cache entry for that name has expired. That changes nothing, since
    the name is never looked up again, and it fails for a name that the kernel does not have.
    """
    name = f"curve:{uuid}".encode()
    body = struct.pack("=QII", _FUSE_ROOT_ID, len(name), _FUSE_EXPIRE_ONLY) + name + b"\0"
    head = struct.pack("=IiQ", struct.calcsize("=IiQ") + len(body), _FUSE_NOTIFY_INVAL_ENTRY, 0)
    try:
        os.write(descriptor, head + body)
    except FileNotFoundError:
        return False
    return True
