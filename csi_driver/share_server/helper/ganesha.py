"""Starts, reloads and kills Ganesha processes, and copies their logs into the structured log.

Ganesha has no control channel without D-Bus, so its log says when it has started or reloaded.
Invariants: Ganesha is only ever ended by SIGKILL, which leaves its recovery records in place; it
dies with this process. Every command blocks; any thread. A share's `home` names its process.
"""

from __future__ import annotations

import collections
import logging
import os
import re
import signal
import struct
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from uuid import UUID

from csi_driver.mounter.programs import CommandError, run, summary
from csi_driver.share_server.ganesha_config import NEWER_SETTINGS
from csi_driver.share_server.ganesha_version import GaneshaVersion
from csi_driver.share_server.helper.volume import file_system_uuid
from csi_driver.share_server.paths import SharePaths
from curve_py import _native

_log = logging.getLogger("ganesha")

LINES_PER_MINUTE_MAX = 120
_LINE_BYTES_MAX = 2048
_LINE = re.compile(r"([A-Z][A-Z0-9_ ]*) :([A-Z_]+) :(.*)")
_FILE_SYSTEM = re.compile(r"Added filesystem \S+ (.*) namelen=\d+ dev=\S+ fsid=(\w+)\.(\w+) ")
_LEVELS = {
    "FATAL": logging.ERROR,
    "MAJ": logging.ERROR,
    "CRIT": logging.ERROR,
    "WARN": logging.WARNING,
    "EVENT": logging.INFO,
}
# Routine lines, and complaints about D-Bus, rpcbind, Kerberos and Ceph, none of which a share uses.
_ROUTINE = re.compile(
    r"(?i)dbus|Cannot register NFS|krb5|keytab|realm|full hostname|creds directory|"
    r"RADOS URLs|log fields|"
    r"capabilities|CAP_SYS_RESOURCE|ID Mapper|successfully (started|parsed)|started successfully|"
    r"Admin thread|delayed executor|will set dead|SIGHUP_HANDLER|Reread exports|-{20}|"
    r"DIRECTORY_SERVICES|Conditional logging|pwnam implementation|NFS_CORE_PARAM update|"
    rf"Unknown (parameter|block) \(({'|'.join(NEWER_SETTINGS)})\)|PR_SET_IO_FLUSHER|"
    r"^check grace"  # ten times a second during a grace period
)
_LIBRARY = Path(_native.__file__).with_name("grace_waker.preload.so")  # native/ganesha
_START_SECONDS = 60.0
_LOAD_SECONDS = 10  # from Ganesha's start until its grace period begins, generously
_ENVIRONMENT = {
    "LC_ALL": "C",
    "BLKID_FILE": "/dev/null",  # a cache could hold the UUID of a device's previous volume
    "DBUS_SYSTEM_BUS_ADDRESS": "unix:path=/dev/null",
    "RES_OPTIONS": "attempts:0",  # its start would wait for DNS, to find a name for Kerberos
    "MALLOC_ARENA_MAX": "4",  # glibc keeps freed memory in each arena
}


class _Ganesha:
    """One process, and the thread that is its parent and reads its output."""

    def __init__(self, share: str, command: list[str], environment: dict[str, str]) -> None:
        self.process: subprocess.Popen[bytes] | None = None
        self.has_started = False
        self.reloads = 0
        self.config_errors: list[str] = []
        self.corrected: list[str] = []  # the topics that the preloaded library has announced
        self.file_system_ids: dict[str, UUID] = {}  # by mount point
        self.ending = ""  # how it has exited
        self._share = share
        self._changed = threading.Condition()
        self._complaints: collections.deque[str] = collections.deque(maxlen=3)
        self._minute_began = time.monotonic()
        self._lines_of_minute = 0
        threading.Thread(target=self._run, args=(command, environment), daemon=True).start()
        self.wait(lambda: self.process is not None, None)

    def wait(self, condition: Callable[[], bool], seconds: float | None) -> bool:
        """Until the condition holds or the process has exited. False: the time is over."""
        with self._changed:
            return self._changed.wait_for(lambda: condition() or bool(self.ending), seconds)

    def send(self, number: signal.Signals) -> None:
        if self.process is not None:
            self.process.send_signal(number)

    def _run(self, command: list[str], environment: dict[str, str]) -> None:
        try:
            # The kernel sends the signal when this thread ends.
            process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "--", *command],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                cwd="/",
                env={**os.environ, **_ENVIRONMENT, **environment},
            )
        except OSError as error:
            ending = f"Ganesha cannot be started: {error}."
        else:
            ending = self._follow(process)
        with self._changed:
            self.ending = ending
            self._changed.notify_all()

    def _follow(self, process: subprocess.Popen[bytes]) -> str:
        with self._changed:
            self.process = process
            self._changed.notify_all()
        assert process.stdout is not None
        with process.stdout as output:
            while line := output.readline(_LINE_BYTES_MAX):
                with self._changed:
                    self._read(line.decode(errors="replace").strip())
                    self._changed.notify_all()
        code = process.wait()
        if code < 0:
            return f"Ganesha was ended by signal {-code}."
        return f"Ganesha exited with code {code}: {summary(' '.join(self._complaints))}"

    def _read(self, line: str) -> None:
        found = _LINE.search(line)  # the first lines have a longer prefix
        component, level, text = found.groups() if found else ("", "WARN", line)
        text = text.strip()
        if text == "NFS SERVER INITIALIZED":
            self.has_started = True
        elif text == "Reread exports complete":
            self.reloads += 1
        elif component == "CURVE":
            self.corrected.append(text)
        elif added := _FILE_SYSTEM.match(text):
            halves = struct.pack("=QQ", int(added[2], 16), int(added[3], 16))
            self.file_system_ids[added[1]] = UUID(bytes=halves)
        severity = _LEVELS.get(level, logging.DEBUG)
        is_vital = level == "FATAL" or (component == "CONFIG" and severity >= logging.ERROR)
        if not text or (not is_vital and (component == "DBUS" or _ROUTINE.search(text))):
            severity = logging.DEBUG
        if severity >= logging.WARNING:
            self._complaints.append(text)
        if severity >= logging.ERROR and component == "CONFIG":
            self.config_errors = [*self.config_errors[:2], text]
        self._forward(severity, component, text)

    def _forward(self, severity: int, component: str, text: str) -> None:
        if not _log.isEnabledFor(severity):
            return
        if time.monotonic() > self._minute_began + 60:
            self._minute_began, self._lines_of_minute = time.monotonic(), 0
        self._lines_of_minute += 1
        if self._lines_of_minute <= LINES_PER_MINUTE_MAX:
            _log.log(severity, text, extra={"share": self._share, "component": component})
        elif self._lines_of_minute == LINES_PER_MINUTE_MAX + 1:
            _log.warning("further lines of this minute are dropped", extra={"share": self._share})


_running: dict[Path, _Ganesha] = {}


def ganesha_version(program: str) -> GaneshaVersion:
    return GaneshaVersion.parse(run([program, "-v"], _START_SECONDS)[1])


def start_ganesha(
    paths: SharePaths,
    program: str,
    share: str,
    device: str,
    epoch: int,
    configuration: str,
    grace_seconds: int,
) -> list[str]:
    """Returns what the preloaded library has corrected, when Ganesha has started. The caller kills
    Ganesha after an error, too.
    """
    _write(paths, configuration)
    files = ["-f", str(paths.configuration), "-p", str(paths.pid_file)]
    command = [program, "-F", "-L", "STDOUT", "-E", str(epoch), *files]
    # LD_PRELOAD is split at spaces, which the library's own path may have.
    with _LIBRARY.open("rb") as library:
        environment = {
            "LD_PRELOAD": f"/proc/{os.getpid()}/fd/{library.fileno()}",
            "GRACE_WAKER_SECONDS": str(grace_seconds + _LOAD_SECONDS),
        }
        ganesha = _running[paths.home] = _Ganesha(share, command, environment)
        _expect(ganesha, lambda: ganesha.has_started, "started", _START_SECONDS)
    # File handles hold this id. If Ganesha cannot read the UUID, it silently uses the device number
    # instead, and every client's handles would be stale after the next takeover.
    uuid = file_system_uuid(device)
    if ganesha.file_system_ids.get(str(paths.volume)) != uuid:
        raise CommandError(
            "refused",
            f"Ganesha does not identify the file system at {paths.volume} by its UUID {uuid}, so "
            "its file handles would not be valid on another node. Ganesha needs libblkid, the "
            "node's /dev, and /etc/mtab as a link to /proc/mounts.",
        )
    return ganesha.corrected


def reload_ganesha(paths: SharePaths, configuration: str, seconds: float) -> None:
    """Returns when the export's new list of clients is in force."""
    ganesha = _running[paths.home]
    before = ganesha.reloads
    _write(paths, configuration)
    ganesha.send(signal.SIGHUP)
    _expect(ganesha, lambda: ganesha.reloads > before, "reloaded its configuration", seconds)


def wait_for_ganesha(paths: SharePaths) -> str:
    """Returns how it has exited, once it has."""
    ganesha = _running[paths.home]
    ganesha.wait(lambda: False, None)
    return ganesha.ending


def kill_ganesha(paths: SharePaths, seconds: float) -> bool:
    """Returns whether it has exited. It cannot while one of its threads waits for the device."""
    if ganesha := _running.get(paths.home):
        ganesha.send(signal.SIGKILL)
        if not ganesha.wait(lambda: False, seconds):
            return False
        _running.pop(paths.home, None)
    return True


def kill_all() -> None:
    for ganesha in list(_running.values()):
        ganesha.send(signal.SIGKILL)


def _expect(ganesha: _Ganesha, condition: Callable[[], bool], what: str, seconds: float) -> None:
    if not ganesha.wait(lambda: condition() or bool(ganesha.config_errors), seconds):
        raise CommandError("timeout", f"Ganesha has not {what} after {seconds:g} s.")
    if ganesha.config_errors:
        errors = summary(" ".join(ganesha.config_errors))
        raise CommandError("refused", f"Ganesha refuses its configuration: {errors}")
    if ganesha.ending:
        raise CommandError("refused", ganesha.ending)


def _write(paths: SharePaths, configuration: str) -> None:
    draft = paths.configuration.with_suffix(".new")
    draft.write_text(configuration, encoding="utf-8")
    draft.replace(paths.configuration)
