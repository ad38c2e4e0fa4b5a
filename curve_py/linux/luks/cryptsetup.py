"""Runs cryptsetup, and turns its exit codes into errors with a remedy.

Invariant: a passphrase reaches cryptsetup only through a pipe. Blocks; any thread.
"""

from __future__ import annotations

import contextlib
import signal
import subprocess
import threading
from collections.abc import Iterator, Sequence

from curve_py.errors import (
    ConflictError,
    CurveError,
    CurveIoError,
    CurveTimeoutError,
    HostExhaustedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.linux.distribution import install_remedy
from curve_py.linux.luks.passphrase import Passphrase
from curve_py.linux.programs import find_program, run_with_limit

LOAD_MODULE = "Run `modprobe dm-crypt` on the host, or use a kernel with CONFIG_DM_CRYPT."
_SECONDS_MAX = 180
_TURN_SECONDS = 60
_WRONG_KEY, _NO_MEMORY, _BUSY = 2, 3, 5  # cryptsetup(8), "Return codes"
_one_derivation = threading.Lock()


def need_program(name: str) -> str:
    """The path of cryptsetup or dmsetup. Raises UnsupportedError."""
    try:
        return find_program(name)
    except UnavailableError:
        raise UnsupportedError(
            f"Encrypted volumes need the program {name}, which is not installed.",
            install_remedy("cryptsetup", "dmsetup"),
        ) from None


def cryptsetup(
    *arguments: str, passphrase: Passphrase | None = None, inherited: Sequence[int] = ()
) -> str:
    """Returns the output. The program keeps the descriptors `inherited`. Raises CurveError."""
    if passphrase is None:
        done = _run(arguments, b"", inherited)
    else:
        with _turn():
            for spelling in passphrase.spellings:
                done = _run([*arguments, "--key-file=-"], spelling, inherited)
                if done.returncode != _WRONG_KEY:
                    break
    if done.returncode:
        raise _failure(arguments[0], done)
    return done.stdout.decode(errors="replace")


@contextlib.contextmanager
def _turn() -> Iterator[None]:
    """Key derivations take turns, so that their memory does not add up. The wait is limited,
    because one volume whose I/O hangs must not keep all others closed.
    """
    has_turn = _one_derivation.acquire(timeout=_TURN_SECONDS)
    try:
        yield
    finally:
        if has_turn:
            _one_derivation.release()


def _run(
    arguments: Sequence[str], stdin: bytes, inherited: Sequence[int]
) -> subprocess.CompletedProcess[bytes]:
    try:
        command = [need_program("cryptsetup"), "--batch-mode", *arguments]
        return run_with_limit(command, stdin, _SECONDS_MAX, pass_fds=inherited)
    except subprocess.TimeoutExpired:
        raise CurveTimeoutError(
            f"`cryptsetup {arguments[0]}` did not finish within {_SECONDS_MAX} s.",
            "See `curve health`, and try again.",
        ) from None


def _failure(action: str, done: subprocess.CompletedProcess[bytes]) -> CurveError:
    if done.returncode == _WRONG_KEY:
        return ConflictError(
            "The passphrase does not open the volume.",
            "Give the passphrase that it was encrypted with. A clone or a restored backup has the "
            "passphrase that its source had at the time of the snapshot.",
        )
    if done.returncode in (_NO_MEMORY, -signal.SIGKILL):
        return HostExhaustedError(
            f"`cryptsetup {action}` was killed or ran out of memory.",
            "Raise the memory limit, or give the key slot less with `cryptsetup luksConvertKey "
            "--pbkdf-memory 32768`.",
        )
    said = " ".join(done.stderr.decode(errors="replace").split())
    message = f"`cryptsetup {action}` failed: {said.rstrip('.')}."
    if done.returncode == _BUSY:
        return ConflictError(message, "Stop what uses the device on this machine.")
    if action == "open" and "device-mapper" in said:
        return UnsupportedError(message, f"The kernel may lack dm-crypt. {LOAD_MODULE}")
    return CurveIoError(message, "See the kernel's log and `curve health`.")
