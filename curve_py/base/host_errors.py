"""Translates failures of the operating system into errors that name the cause and the remedy.

A host can run out of a resource (disk space, inodes, descriptors, memory, processes, ports, loop
devices) or refuse a permission. Each service and the command line pass their failures through
`explain`, so that all of them say what ran out, on which host and path, and what to do
(docs/guides/failures.md). A full disk of a host is never a NoSpaceError, which means a full pool.

Nothing here opens a file or imports a module late, because descriptors may be what ran out.
Any thread.
"""

from __future__ import annotations

import errno
import os
import resource
from pathlib import Path

from curve_py.base.chart import by_place
from curve_py.errors import CurveError, CurveIoError, HostDeniedError, HostError, HostExhaustedError

_DENIED = (errno.EACCES, errno.EPERM, errno.EROFS)
_EXHAUSTED = (
    errno.ENOSPC,
    errno.EDQUOT,
    errno.EFBIG,
    errno.ENFILE,  # before EMFILE, whose text is the beginning of this one's
    errno.EMFILE,
    errno.ENOMEM,
    errno.ENOBUFS,
    errno.EAGAIN,
)
_NO_THREAD = "can't start new thread"  # CPython's RuntimeError has no error number


def explain(error: CurveError | OSError | MemoryError) -> CurveError:
    """The error to report for `error`: `host_error` if the host is the cause."""
    if found := host_error(error):
        return found
    if isinstance(error, CurveError):
        return error
    assert isinstance(error, OSError)  # a MemoryError is always the host's
    where = f": {path}" if (path := _path(error)) else ""
    return CurveIoError(f"{error.strerror or error}{where}.")


def host_error(error: BaseException) -> HostError | None:
    """What `error` says about this host; None if no resource or permission is its cause.

    A CurveError without a remedy is looked through if it only quotes the OSError that it replaces.
    """
    if isinstance(error, HostError):
        return error
    if isinstance(error, CurveError):
        return None if error.remedy else quoted_host_error(error.message, error.__context__)
    if isinstance(error, OSError):
        return _translate(error.errno, _detail(error), _path(error))
    if isinstance(error, MemoryError):
        return _translate(errno.ENOMEM, "an allocation failed", "")
    if isinstance(error, RuntimeError) and _NO_THREAD in str(error):
        return _translate(errno.EAGAIN, "a thread cannot be started", "")
    return None


def quoted_host_error(message: str, cause: BaseException | None) -> HostError | None:
    """`host_error` of `cause`, in the words of `message`, if `message` quotes it."""
    if isinstance(cause, OSError) and cause.strerror and cause.strerror in message:
        return _translate(cause.errno, message.rstrip("."), _path(cause))
    return None


def host_error_in(text: str) -> HostError | None:
    """For a failure of this process that exists only as text with strerror(3) in it, as the native
    core and gRPC report theirs. An absolute path in the text is taken for the place.
    """
    for number in (*_EXHAUSTED, *_DENIED):
        if f": {os.strerror(number)}" in text:
            paths = (word.rstrip(":;,") for word in text.split() if word.startswith("/"))
            return _translate(number, text.rstrip("."), next(paths, ""))
    return None


def listen_remedy(text: str) -> str:
    """What to do if `text` says that this host lacks the address to listen on; else empty."""
    if os.strerror(errno.EADDRNOTAVAIL) not in text:
        return ""
    return by_place(
        "Give this host that address, or listen on one that it has. If the host's address has "
        "changed, run `curve host move NEW`.",
        "Listen on an address that this Pod has.",
    )


def connect_remedy(text: str) -> str:
    """What to do if this host is why a connection failed, by gRPC's `text`; else empty."""
    if os.strerror(errno.EADDRNOTAVAIL) in text:
        return (
            f"Host {_host()} has run out of local ports, or has no address of that IP version. "
            "Close connections, or widen the sysctl net.ipv4.ip_local_port_range."
        )
    if os.strerror(errno.EAGAIN) in text:  # here it means that the server's backlog is full
        return ""
    found = host_error_in(text)
    return found.remedy if found else ""


def _translate(number: int | None, detail: str, path: str) -> HostError | None:
    if number in _DENIED:
        finding, remedy = _denied(number, path)
        return HostDeniedError(f"Host {_host()} {finding}: {detail}.", remedy)
    if number in _EXHAUSTED:
        what, remedy = _exhausted(number, detail, path)
        return HostExhaustedError(f"Host {_host()} has run out of {what}: {detail}.", remedy)
    return None


def _denied(number: int, path: str) -> tuple[str, str]:
    user = f"user {os.geteuid()}"
    if number == errno.EROFS:
        return "has a read-only file system", (
            f"Mount {_file_system(path)} for writing. If it became read-only by itself, look for "
            "disk errors in the kernel's log."
        )
    if number == errno.EACCES and path:
        return f"denies {user} access", (
            f"Run the program as the owner of {path}, or correct the owner and mode of that path "
            "and of the directories above it."
        )
    return f"denies {user} an operation", (
        "Run the program as root or with the capability that it lacks, and check for an immutable "
        "file (lsattr) and for a seccomp, SELinux or AppArmor profile."
    )


def _exhausted(number: int, detail: str, path: str) -> tuple[str, str]:
    match number:
        case errno.ENOSPC if "a loop device" in detail:  # as /dev/loop-control says it
            return "loop devices", "Detach loop devices that are not in use (losetup --list)."
        case errno.ENOSPC if _lacks_inodes(path):
            return "inodes", f"Delete files on {_file_system(path)} (df -i)."
        case errno.ENOSPC:
            return "disk space", (
                f"Free space on {_file_system(path)} (df -h). This is the host's own disk, not a "
                "Curve pool."
            )
        case errno.EDQUOT:
            return "disk quota", f"Delete files on {_file_system(path)}, or raise the quota."
        case errno.EFBIG:
            return "its allowed file size", (
                "Raise the limit (ulimit -f, or LimitFSIZE in a systemd unit), or use a file "
                "system that takes larger files."
            )
        case errno.EMFILE:
            limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
            return f"file descriptors for process {os.getpid()}", (
                f"Raise the process's limit of {limit} open files (ulimit -n, or LimitNOFILE in a "
                "systemd unit)."
            )
        case errno.ENFILE:
            return "file descriptors", "Raise the sysctl fs.file-max, or stop other programs."
        case errno.EAGAIN:
            return "processes or threads", (
                "Raise the limit (ulimit -u, TasksMax in a systemd unit, or the container's limit "
                "of PIDs), or stop other programs."
            )
        case _:
            return "memory", "Free memory on the host, or raise the program's memory limit."


def _host() -> str:
    return os.uname().nodename


def _path(error: OSError) -> str:
    """Of two paths, as in a rename or a symbolic link, the second is the one that is written."""
    path = error.filename2 or error.filename
    return os.fsdecode(path) if isinstance(path, str | bytes | os.PathLike) else ""


def _detail(error: OSError) -> str:
    reason = error.strerror or str(error) or type(error).__name__
    return f"{path}: {reason}" if (path := _path(error)) else reason


def _mount_point(path: str) -> Path:
    """The path itself need not exist."""
    place = Path(os.path.realpath(path))
    return next((each for each in (place, *place.parents) if os.path.ismount(each)), place)


def _file_system(path: str) -> str:
    if not path:
        return "the file system that the program writes to"
    return f"the file system at {_mount_point(path)}"


def _lacks_inodes(path: str) -> bool:
    try:
        found = os.statvfs(_mount_point(path)) if path else None
    except OSError:
        return False
    return found is not None and found.f_files > 0 and found.f_favail == 0 and found.f_bavail > 0
