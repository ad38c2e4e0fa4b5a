"""One family of exceptions for the whole library: a kind for programs, a sentence and a remedy for
people.

Must not know gRPC nor native code: curve_py.service.rpc and curve_py.client translate. Any thread.
"""

from __future__ import annotations

from enum import StrEnum

from curve_py.base.command_text import command_text


class ErrorKind(StrEnum):
    """Stable names; `curve --json` prints them."""

    NOT_LEADER = "not_leader"
    UNAVAILABLE = "unavailable"
    BUSY = "busy"
    NOT_FOUND = "not_found"
    EXISTS = "exists"
    INVALID = "invalid"
    CONFLICT = "conflict"
    FENCED = "fenced"
    NO_PLACEMENT = "no_placement"
    UNAUTHENTICATED = "unauthenticated"
    FORBIDDEN = "forbidden"
    TIMEOUT = "timeout"
    UNSUPPORTED = "unsupported"
    INTERNAL = "internal"
    # Of the data path and of local work:
    NO_SPACE = "no_space"
    READ_ONLY = "read_only"
    IO = "io"
    CORRUPT = "corrupt"
    LOCKED = "locked"
    CLOSED = "closed"
    HOST_EXHAUSTED = "host_exhausted"
    HOST_DENIED = "host_denied"


# The caller can do nothing about these, so gRPC, REST and CSI all report them as internal errors.
FAULTS = (ErrorKind.INTERNAL, ErrorKind.IO, ErrorKind.CORRUPT, ErrorKind.CLOSED)


TEXT_CHARACTERS_MAX = 10_000


def _abridged(text: str) -> str:
    """Cuts the middle out, where a text quotes over-long input."""
    half = TEXT_CHARACTERS_MAX // 2 - 2
    return text if len(text) <= TEXT_CHARACTERS_MAX else f"{text[:half]}...{text[-half:]}"


class CurveError(Exception):
    """What failed, in one sentence, and what to do about it."""

    kind: ErrorKind = ErrorKind.INTERNAL

    def __init__(self, message: str, remedy: str = "", *, kind: ErrorKind | None = None) -> None:
        self.message = _abridged(message)
        self.remedy = _abridged(remedy)
        super().__init__(self.message)
        if kind is not None:
            self.kind = kind

    def __str__(self) -> str:
        return f"{self.message} {self.remedy}".strip()


class NotLeaderError(CurveError):
    """Another metaserver leads; `leader_address` says which, when known."""

    kind = ErrorKind.NOT_LEADER

    def __init__(self, message: str, remedy: str = "", *, leader_address: str = "") -> None:
        super().__init__(message, remedy)
        self.leader_address = leader_address


class UnavailableError(CurveError):
    """A service that the call needs does not answer, or too many replicas are down."""

    kind = ErrorKind.UNAVAILABLE


class BusyError(CurveError):
    """Other work is in the way. Try again later."""

    kind = ErrorKind.BUSY


class NotFoundError(CurveError):
    """The volume, pool, chunkserver or file does not exist."""

    kind = ErrorKind.NOT_FOUND


class ExistsError(CurveError):
    """The name is already in use."""

    kind = ErrorKind.EXISTS


class InvalidError(CurveError):
    """An argument is wrong, such as an unaligned offset or one beyond the end of the volume."""

    kind = ErrorKind.INVALID


class ConflictError(CurveError):
    """The present state forbids the call, for example because the volume is attached."""

    kind = ErrorKind.CONFLICT


class FencedError(CurveError):
    """A newer attachment has taken the volume over (R12), or the store was removed (R1)."""

    kind = ErrorKind.FENCED


class NoPlacementError(CurveError):
    """There are too few chunkservers, servers or zones for the replicas."""

    kind = ErrorKind.NO_PLACEMENT


class UnauthenticatedError(CurveError):
    """The secret is not the cluster's, or the clocks are too far apart."""

    kind = ErrorKind.UNAUTHENTICATED


class ForbiddenError(CurveError):
    """The role or the pool of the caller's key does not permit the call."""

    kind = ErrorKind.FORBIDDEN


class CurveTimeoutError(CurveError):
    """A control call did not finish in time. It may still take effect."""

    kind = ErrorKind.TIMEOUT


class UnsupportedError(CurveError):
    """This machine or this version of a service cannot do it."""

    kind = ErrorKind.UNSUPPORTED


class InternalError(CurveError):
    """An unexpected failure. The service's log has the details."""

    kind = ErrorKind.INTERNAL


class NoSpaceError(CurveError):
    """The pool is full. A full disk of a host is a `HostExhaustedError`."""

    kind = ErrorKind.NO_SPACE


class ReadOnlyError(CurveError):
    """The volume was attached read-only."""

    kind = ErrorKind.READ_ONLY


class CurveIoError(CurveError):
    """A disk or a system call failed."""

    kind = ErrorKind.IO


class HostError(CurveIoError):
    """The operating system of a host is the cause. host_errors.py creates these."""


class HostExhaustedError(HostError):
    """A host has run out of a resource, such as disk space or descriptors. A `CurveIoError`."""

    kind = ErrorKind.HOST_EXHAUSTED


class HostDeniedError(HostError):
    """A host refused a permission, or its file system is read-only. A `CurveIoError`."""

    kind = ErrorKind.HOST_DENIED


class CorruptError(CurveError):
    """Stored data is corrupt."""

    kind = ErrorKind.CORRUPT


class LockedError(CurveError):
    """Another process is using the store."""

    kind = ErrorKind.LOCKED


class ClosedError(CurveError):
    """The volume or the cluster was closed."""

    kind = ErrorKind.CLOSED


class ConfigError(InvalidError):
    """A configuration that cannot be used; raised before anything is started."""


_CLASSES: tuple[type[CurveError], ...] = (
    NotLeaderError,
    UnavailableError,
    BusyError,
    NotFoundError,
    ExistsError,
    InvalidError,
    ConflictError,
    FencedError,
    NoPlacementError,
    UnauthenticatedError,
    ForbiddenError,
    CurveTimeoutError,
    UnsupportedError,
    InternalError,
    NoSpaceError,
    ReadOnlyError,
    CurveIoError,
    CorruptError,
    LockedError,
    ClosedError,
    HostExhaustedError,
    HostDeniedError,
)
_CLASS_OF_KIND = {cls.kind: cls for cls in _CLASSES}


def error_of_kind(kind: ErrorKind, message: str, remedy: str = "") -> CurveError:
    """The exception for `kind`."""
    return _CLASS_OF_KIND[kind](message, remedy)


def pool_full_error(pool: str, volume: str) -> NoSpaceError:
    """The error for an operation on `volume` that failed because its pool has no free space."""
    return NoSpaceError(
        f"Pool '{pool}' is full, so volume '{volume}' cannot store more data.",
        command_text(
            "Delete volumes or snapshots, add a chunkserver, or run `curve volume headroom {}` "
            "and then delete files in the volume. Outside Kubernetes, run fstrim afterwards.",
            volume,
        ),
    )
