"""Detached processes by name: started, found again, stopped.

Owns: the pid records run/NAME.pid. Invariant: a process is ours only if its pid, its start time and
the boot agree with the record, so that a number that was used again is never signalled. The records
in a copied directory name the original's processes, which are not ours either. May block.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path

from curve_py.base import clock
from curve_py.base.files import write_durably
from curve_py.base.types import ENV_POLL_US, ENV_PREFIX
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.origin import find_origin, is_same_file
from curve_py.client.discovery.place import place_variables
from curve_py.errors import ConfigError, CurveTimeoutError, UnavailableError

AGENT = "agent"  # the node agent
SHARE_SERVER = "share-server"
EXPORTER_PROGRAM = "curve-exporter"
STOP_SECONDS = 20.0
AGENT_SECONDS = 120.0  # longer than its holder waits for the devices to be synced and removed
_POLL_SECONDS = 0.02
_LAST_THREAD_SECONDS = 5.0
_SENTENCES_MAX = 6
_PROGRAM = re.compile(r"^curve[ -][a-z-]+: ")  # what services print before a sentence
_KEPT_VARIABLES = frozenset({"CURVE_TEST_RUN", "CURVE_BUILD", "CURVE_VENV", ENV_POLL_US})


def console_script(name: str) -> str:
    """Where the console script of this installation is. Raises ConfigError."""
    beside = Path(sys.executable).parent / name
    found = str(beside) if beside.exists() else shutil.which(name)
    if found is None:
        raise ConfigError(f"The program {name} is not installed.", "Run: pip install .")
    return found


def clean_environment() -> Mapping[str, str]:
    """Ours without CURVE_*: a service takes its settings from its file."""
    return {
        key: value
        for key, value in os.environ.items()
        if not key.startswith(ENV_PREFIX) or key in _KEPT_VARIABLES
    }


def _stat(pid: int) -> list[str]:
    """proc_pid_stat(5) from the state on. Raises OSError if there is no such process."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def _started_at(pid: int) -> str:
    """When the process began, on this boot; "" if there is none (or only a zombie)."""
    try:
        after_name = _stat(pid)
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return ""
    return "" if after_name[0] in "ZX" else f"{boot}/{after_name[19]}"


def has_ended(pid: int) -> bool:
    """Also true of a zombie, and of a process that this PID namespace does not show."""
    return not _started_at(pid)


def _logs_in(pid: int) -> Path | None:
    """The cluster directory that has the process's log now, also after a move; None: not known."""
    try:
        log = Path(os.readlink(f"/proc/{pid}/fd/2"))
    except OSError:
        return None
    return log.parent.parent if log.parent.name == "log" else None


class Processes:
    """The processes of one cluster directory."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory
        self._children: dict[str, subprocess.Popen[bytes]] = {}

    def pid(self, name: str) -> int | None:
        """The running process of that name."""
        child = self._children.get(name)
        if child is not None:
            child.poll()  # reaps it
        pid, started, _ = self._recorded(name)
        return pid if started and _started_at(pid) == started and self.is_own(pid) else None

    def is_own(self, pid: int) -> bool:
        """Whether a process that a file in the directory names belongs to this cluster, and not to
        the original from which the directory was copied.
        """
        here = self._directory.path.resolve()
        return _logs_in(pid) == here or find_origin(self._directory) is None

    @contextlib.contextmanager
    def alone(self) -> Iterator[None]:
        """No other command looks which processes there are, or starts one, meanwhile."""
        lock = os.open(self._directory.run_dir, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield
        finally:
            os.close(lock)

    def start(self, name: str, command: Sequence[str]) -> int:
        """A session of its own; standard error goes to log/NAME.log. Returns the pid."""
        log_file = self._directory.log_file(name)
        # CURVE_ZONE would override a chunkserver's file, and move it to another failure domain.
        place = {} if name.startswith("chunkserver") else place_variables()
        with open(log_file, "ab") as log:
            log_bytes = log.tell()
            child = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                cwd="/",
                env={**clean_environment(), **place},
            )
        try:
            self.record(name, child.pid, log_bytes)
        except OSError:  # a full disk: nobody would find it again
            child.kill()
            child.wait()
            raise
        self._children[name] = child
        return child.pid

    def start_until_ready(
        self, name: str, subject: str, command: Sequence[str], ready_file: Path, seconds: float
    ) -> None:
        """Starts a service that uses devices, and waits until it has created `ready_file`. Raises a
        CurveError whose sentence begins with `subject`.
        """
        ready_file.unlink(missing_ok=True)
        self.start(name, command)
        log_file = self._directory.log_file(name)
        for _ in clock.attempts(seconds, _POLL_SECONDS):
            if ready_file.exists():
                return
            if (words := self.ended_with(name)) is not None:
                raise UnavailableError(
                    f"{subject} did not start: {words}", f"See {log_file}, and `curve node doctor`."
                )
        self.stop([name])
        raise CurveTimeoutError(
            f"{subject} did not start within {seconds:g} s.", f"See {log_file}."
        )

    def record(self, name: str, pid: int, log_bytes: int = 0) -> None:
        """`log_bytes`: where in the log its own lines begin."""
        fields = {"pid": pid, "started": _started_at(pid), "log_bytes": log_bytes}
        # The cluster's owner must know root's agent, whatever the umask.
        write_durably(self._record(name), json.dumps(fields) + "\n", mode=0o644)

    def _recorded(self, name: str) -> tuple[int, str, int]:
        """Pid, when it started, `log_bytes`; zeros and "" if nothing that makes sense is there."""
        try:
            fields = json.loads(self._record(name).read_text())
            return int(fields["pid"]), str(fields["started"]), int(fields.get("log_bytes", 0))
        except (OSError, ValueError, KeyError, TypeError, AttributeError):
            return 0, "", 0

    def forget(self, name: str) -> None:
        """It ends by itself, in order: there is nothing to look for any more."""
        self._record(name).unlink(missing_ok=True)

    def ended_with(self, name: str) -> str | None:
        """If the process is gone: why, else None."""
        if self.pid(name) is not None:
            return None
        return self.last_words(name)

    def last_words(self, name: str) -> str:
        """Why it ended: what it printed last that is no JSON (an error and its remedy), the signal
        that killed it, or an error that it logged last.
        """
        code = self._exit_code(name)
        if code == 0:
            return "it was stopped."
        lines = self._last_lines(name)
        said: list[str] = []
        while lines and not lines[-1].startswith("{"):
            said.insert(0, _PROGRAM.sub("", lines.pop().strip()))
        if any(line.startswith("Traceback") for line in said):
            del said[:-1]
        if said:
            return " ".join(said[-_SENTENCES_MAX:])
        if code is not None and code < 0:
            return f"it was killed ({signal.Signals(-code).name})."
        with contextlib.suppress(ValueError, KeyError, IndexError):
            event = json.loads(lines[-1])
            if event["level"] in ("error", "critical"):
                return str(event["message"])
        return "it did not say why; perhaps it was killed."

    def _exit_code(self, name: str) -> int | None:
        """Returns the exit code of the last process of this name, if that was our child."""
        child = self._children.get(name)
        if child is None:
            return None
        if self._recorded(name)[0] not in (0, child.pid):
            return None
        # It may have ended since the last look. Its main thread ends before others do.
        with contextlib.suppress(subprocess.TimeoutExpired):
            return child.wait(_LAST_THREAD_SECONDS)
        return None

    def _last_lines(self, name: str) -> list[str]:
        """Returns the last lines that the process has logged since its last start."""
        began_at = self._recorded(name)[2]
        try:
            with open(self._directory.log_file(name), "rb") as file:
                file.seek(max(began_at, os.fstat(file.fileno()).st_size - 16384))
                return file.read().decode(errors="replace").strip().splitlines()
        except OSError:
            return []

    def stop(self, names: Sequence[str], seconds: float = STOP_SECONDS) -> list[str]:
        """SIGTERM to all, SIGKILL to those that do not end. Returns who ran. Raises CurveError."""
        running = {name: pid for name in names if (pid := self.pid(name)) is not None}
        for pid in running.values():
            _signal(pid, signal.SIGTERM)
            _signal(pid, signal.SIGCONT)  # one that was stopped cannot end otherwise
        if left := self._wait_gone(running, seconds):
            for name in left:
                _signal(running[name], signal.SIGKILL)
            if left := self._wait_gone(running, 10.0):
                raise CurveTimeoutError(f"{left[0]} (pid {running[left[0]]}) does not end.")
        for name in names:
            if self.pid(name) is None:  # else another one began meanwhile
                self._record(name).unlink(missing_ok=True)
        return list(running)

    def recorded_pids(self) -> set[int]:
        """Returns the pids of all recorded processes that still run."""
        names = [record.stem for record in self._directory.run_dir.glob("*.pid")]
        return {pid for name in names if (pid := self.pid(name)) is not None}

    def _wait_gone(self, running: Mapping[str, int], seconds: float) -> list[str]:
        for _ in clock.attempts(seconds, _POLL_SECONDS):
            if not (left := [name for name, pid in running.items() if self.pid(name) == pid]):
                break
        return left

    def _record(self, name: str) -> Path:
        return self._directory.run_dir / f"{name}.pid"


def _signal(pid: int, number: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


def stop_strays(directory: ClusterDirectory, seconds: float = STOP_SECONDS) -> list[str]:
    """Ends the processes of a directory that was deleted under them, also when another cluster was
    made there since: no record names them any more. Returns who ran.
    """
    found = dict(_started_for(directory))
    known = Processes(directory).recorded_pids()
    parents = {pid: _parent_of(pid) for pid in found}
    strays = {}
    for pid in found:
        if pid in known or parents[pid] in known or _has_moved_away(pid, directory):
            continue
        if started := _started_at(pid):
            strays[pid] = started

    def left() -> list[int]:
        return [pid for pid, started in strays.items() if _started_at(pid) == started]

    # Share servers need their agents to stop, and agents need the others to take their devices
    # away. Who is another's child is ended by that one; a second signal would end it at once.
    for first in (SHARE_SERVER, AGENT, None):
        mine = [pid for pid in left() if found[pid] == first]
        if first is None:
            mine = [pid for pid in left() if found[pid] not in (SHARE_SERVER, AGENT)]
        for pid in mine:
            if parents[pid] not in strays:
                _signal(pid, signal.SIGTERM)
        for _ in clock.attempts(AGENT_SECONDS if first else seconds, _POLL_SECONDS):
            if set(mine).isdisjoint(left()):
                break
    for pid in left():
        _signal(pid, signal.SIGKILL)
    return [found[pid] for pid in strays if parents[pid] not in strays]


def _has_moved_away(pid: int, directory: ClusterDirectory) -> bool:
    """The process was started here, and its directory has made way for a copy or a new cluster."""
    home = _logs_in(pid)
    if home is None or is_same_file(home, directory.path) or not directory.exists:
        return False
    return os.path.exists(ClusterDirectory(home).description_file)


def _parent_of(pid: int) -> int:
    """0 if it is gone."""
    try:
        return int(_stat(pid)[1])
    except OSError:
        return 0


def _is_exporter(words: Sequence[str]) -> bool:
    return EXPORTER_PROGRAM in map(os.path.basename, words)


def _started_for(directory: ClusterDirectory) -> Iterator[tuple[int, str]]:
    """Pid and name of processes with a configuration in the directory, and of its exporters. A path
    means the same only in the same file systems.
    """
    here = os.readlink("/proc/self/ns/mnt")
    for entry in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            words = (entry / "cmdline").read_bytes().decode(errors="replace").split("\0")
            for option, value in pairwise(words):
                ours = (option == "--config" and Path(value).parent == directory.path / "etc") or (
                    option == "--dir" and _is_exporter(words) and Path(value) == directory.path
                )
                if ours and os.readlink(entry / "ns/mnt") == here:
                    yield int(entry.name), Path(value).stem if option == "--config" else "exporter"
