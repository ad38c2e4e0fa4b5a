"""The unix socket of an export: its path, its folder and its owner. May block."""

from __future__ import annotations

import contextlib
import grp
import os
import pwd
import socket
import stat
from collections.abc import Iterator
from pathlib import Path

from curve_py.base import clock
from curve_py.errors import ConflictError, InvalidError
from curve_py.local.processes import has_ended

_LINGER_SECONDS = 5.0
_POLL_SECONDS = 0.02
_LIBVIRT_USERS = ("libvirt-qemu", "qemu")  # as which libvirt runs QEMU on Debian, and on Fedora


def remove_dead_socket(path: str) -> None:
    """A socket that nobody listens on is removed; anything else at its place stays.

    The socket of a killed exporter accepts connections until the kernel has ended its io_uring, so
    this waits for one whose process has ended. It may also be a daemon's that has forked since.
    """
    try:
        if not stat.S_ISSOCK(os.lstat(path).st_mode):
            raise ConflictError(f"{path} exists and is no socket.", "Remove it, or use another.")
        clock.poll(lambda: not _has_listener_ended(path), _LINGER_SECONDS, _POLL_SECONDS)
        raise ConflictError(f"Another process serves {path}.", "Use another path.")
    except FileNotFoundError:
        return
    except ConnectionRefusedError:
        os.unlink(path)


def _has_listener_ended(path: str) -> bool:
    """Raises ConnectionRefusedError if the socket no longer listens."""
    with socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)
        try:
            probe.connect(path)
        except BlockingIOError:  # its backlog is full, so the kernel does not name the process
            return True
        pid = probe.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED)  # the first of three fields
    return has_ended(pid)


def owner_ids(owner: str) -> tuple[int, int]:
    """The ids of USER[:GROUP], with -1 for a part that is left out. By default, root gives the
    socket to libvirt's user. Raises InvalidError.
    """
    if not owner and os.geteuid() == 0:
        for name in _LIBVIRT_USERS:
            with contextlib.suppress(KeyError):
                return pwd.getpwnam(name).pw_uid, -1
    user, _, group = owner.partition(":")
    try:
        return _user_id(user), _group_id(group)
    except KeyError:
        raise InvalidError(
            f"This host has no user or group as in {owner!r}.",
            "Give --socket-owner as USER, USER:GROUP or :GROUP.",
        ) from None


def _user_id(user: str) -> int:
    if not user:
        return -1
    return int(user) if _is_id(user) else pwd.getpwnam(user).pw_uid


def _group_id(group: str) -> int:
    if not group:
        return -1
    return int(group) if _is_id(group) else grp.getgrnam(group).gr_gid


def _is_id(text: str) -> bool:
    return text.isdecimal() and int(text) < 2**32 - 1


@contextlib.contextmanager
def binding(path: str, owner: str) -> Iterator[None]:
    """Surrounds the bind, so that the socket is never open to others than its owner. Creates the
    folder, which a reboot removes from /run. Raises CurveError, OSError.
    """
    user, group = owner_ids(owner)
    before = os.umask(0o022)
    try:
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        remove_dead_socket(path)
        os.umask(0o177 if group < 0 else 0o117)
        yield
    except OSError as error:
        error.filename = error.filename or path
        raise
    finally:
        os.umask(before)
    try:
        os.chown(path, user, group, follow_symlinks=False)
    except PermissionError:
        os.unlink(path)
        raise InvalidError(
            f"This user cannot give a socket to {owner}.",
            "Run the command as root, or name a group of yours with --socket-owner :GROUP.",
        ) from None


def check_bindable(path: str, owner: str) -> None:
    """Raises what `binding` would raise, before anything is fenced."""
    with socket.socket(socket.AF_UNIX) as trial, binding(path, owner):
        trial.bind(path)
    os.unlink(path)
