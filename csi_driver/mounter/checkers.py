"""Runs e2fsck or xfs_repair so that it mends all that it finds, also at the cost of files.

Only node/repairs.py calls it, after a snapshot. A checker can print gigabytes, so only the
beginning and the end of its output are kept. Every call blocks; any thread.
"""

from __future__ import annotations

import errno
import os
import subprocess
import threading
import time
from dataclasses import dataclass

from csi_driver.mounter import ext4, ext4_superblock, mount_api
from csi_driver.mounter.programs import CHECK_SECONDS, CommandError
from curve_py.rules.repairs import OUTPUT_CHARACTERS_MAX

_HEAD_BYTES = OUTPUT_CHARACTERS_MAX // 2
_TAIL_BYTES = OUTPUT_CHARACTERS_MAX // 2 - 100
_READ_BYTES = 1 << 16
_EXT4_RUNS_MAX = 3  # one correction can uncover the need for another
_E2FSCK_ERRORS_LEFT, _E2FSCK_CANNOT_RUN = 4, 8
_XFS_DIRTY_LOG = 2
_DAMAGE = (errno.EUCLEAN, errno.EBADMSG, errno.EIO, errno.EINVAL)
_SUPERBLOCK_REBUILT = "The superblock was lost and had no spare, so it is rebuilt, without a label."
_LOG_DROPPED = "The log cannot be replayed, so it is discarded, and with it the latest changes."


@dataclass(frozen=True, slots=True)
class Outcome:
    failure: str  # empty if the file system is sound now
    output: str


class _Transcript:
    """Runs programs until one deadline, and collects what they print."""

    def __init__(self, seconds: float) -> None:
        self._seconds, self._deadline = seconds, time.monotonic() + seconds
        self._kept = b""
        self._dropped_bytes = 0

    def note(self, line: str) -> None:
        self._add(f"{line}\n".encode())

    def _add(self, data: bytes) -> None:
        self._kept += data
        if (excess := len(self._kept) - _HEAD_BYTES - _TAIL_BYTES) > 0:
            self._kept = self._kept[:_HEAD_BYTES] + self._kept[-_TAIL_BYTES:]
            self._dropped_bytes += excess

    def text(self) -> str:
        gap = f"\n[{self._dropped_bytes} bytes are left out]\n" if self._dropped_bytes else ""
        whole = self._kept[:_HEAD_BYTES] + gap.encode() + self._kept[_HEAD_BYTES:]
        return whole.decode(errors="replace").strip()

    def run(self, *arguments: str) -> int:
        """Returns the exit code. Raises CommandError if the program has none."""
        self.note(f"$ {' '.join(arguments)}")
        try:
            process = subprocess.Popen(
                arguments,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                env={**os.environ, "LC_ALL": "C", **ext4.WHOLE_BLOCK_WRITES},
            )
        except FileNotFoundError:
            raise CommandError("failed", f"The program {arguments[0]} is not installed.") from None
        limit = threading.Timer(self._deadline - time.monotonic(), process.kill)
        limit.start()
        with process:
            assert process.stdout
            while data := os.read(process.stdout.fileno(), _READ_BYTES):
                self._add(data)
        limit.cancel()
        if process.returncode >= 0:
            return process.returncode
        if time.monotonic() >= self._deadline:
            raise CommandError("failed", f"{arguments[0]} took more than {self._seconds:g} s.")
        raise CommandError(
            "failed",
            f"Signal {-process.returncode} has ended {arguments[0]}. See in the node's kernel log "
            "whether it has run out of memory.",
        )


def repair(device: str, kind: str, seconds: float = CHECK_SECONDS) -> Outcome:
    """Both checkers refuse a device that is mounted."""
    transcript = _Transcript(seconds)
    try:
        (_repair_xfs if kind == "xfs" else _repair_ext4)(device, transcript)
    except CommandError as error:
        return Outcome(error.message, transcript.text())
    return Outcome("", transcript.text())


def _repair_ext4(device: str, transcript: _Transcript) -> None:
    if ext4_superblock.rebuild_if_lost(device):
        transcript.note(_SUPERBLOCK_REBUILT)
    for _ in range(_EXT4_RUNS_MAX):
        code = transcript.run("e2fsck", "-f", "-y", device)
        if code == 0:
            return
        if code >= _E2FSCK_CANNOT_RUN:
            break
    if code >= _E2FSCK_ERRORS_LEFT:
        raise CommandError("failed", f"e2fsck could not repair it (exit code {code}).")


def _repair_xfs(device: str, transcript: _Transcript) -> None:
    code = transcript.run("xfs_repair", device)
    if code == _XFS_DIRTY_LOG and _replay_log(device, transcript):
        code = transcript.run("xfs_repair", device)
    if code == _XFS_DIRTY_LOG:
        transcript.note(_LOG_DROPPED)
        code = transcript.run("xfs_repair", "-L", device)
    if code:
        raise CommandError("failed", f"xfs_repair could not repair it (exit code {code}).")


def _replay_log(device: str, transcript: _Transcript) -> bool:
    """Lets the kernel replay the XFS log, which no program can do. Returns False if the log is
    damaged, and raises CommandError for other causes.
    """
    try:
        with mount_api.configured("xfs", ["nouuid"], device):
            transcript.note("The kernel has replayed the log.")
    except OSError as error:
        cause = f"The kernel does not mount it: {error.strerror}."
        if error.errno not in _DAMAGE:
            raise CommandError("failed", cause) from None
        transcript.note(cause)
        return False
    return True
