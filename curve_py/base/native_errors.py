"""From codes of the native core (native/base/status.h) to exceptions: the one funnel."""

from __future__ import annotations

from curve_py import errors
from curve_py.base.host_errors import host_error_in, listen_remedy

_BY_CODE: dict[int, type[errors.CurveError]] = {
    1: errors.UnavailableError,
    2: errors.UnavailableError,
    3: errors.FencedError,
    4: errors.NotFoundError,
    5: errors.NoSpaceError,
    6: errors.InvalidError,
    7: errors.CorruptError,
    8: errors.BusyError,
    9: errors.NotFoundError,
    10: errors.ClosedError,
    11: errors.CurveIoError,
    12: errors.CorruptError,
    13: errors.CurveTimeoutError,
    14: errors.UnavailableError,
    15: errors.UnauthenticatedError,
    16: errors.UnsupportedError,
    17: errors.NotFoundError,
    18: errors.ExistsError,
    19: errors.LockedError,
    20: errors.ReadOnlyError,
    21: errors.ClosedError,
    22: errors.UnavailableError,
    23: errors.CurveIoError,
}

_SENTENCES: dict[int, str] = {
    3: "Another attachment of this volume has taken over; this one is fenced for good.",
    4: "The volume is not known to its chunkservers; it may have been deleted.",
    5: "The chunkservers are full; delete data or add chunkservers.",
    6: "The request is outside the volume or not aligned to 512 bytes.",
    7: "Data was damaged on its way to the chunkservers, by this machine's memory or network.",
    10: "The volume is closed.",
    12: "A sector of the volume is lost: it is corrupt or unreadable on every replica.",
    20: "The volume is open for reading only.",
    23: "This part of the volume is not loaded yet, and the load has failed.",
}
_REMEDIES = {23: "`curve task list` shows why. Remove the cause, and retry the task."}
_LOST_SECTOR = 12
_LOST_REMEDY = "`curve health` names the volume and the offset, and how to heal it."
_CANNOT_LISTEN = ": cannot listen: "
_EVENT_LOOP = "cannot create the event loop"


def native_error(code: int, message: str = "") -> errors.CurveError:
    """The exception for a native code (not 0), with `message` or a general sentence."""
    if found := _host_error(message):
        return found
    kind = _BY_CODE.get(code, errors.InternalError)
    sentence = message or _SENTENCES.get(code, f"The storage core answered with code {code}.")
    if sentence.partition(" ")[0].isalpha():  # else it begins with a path or an address
        sentence = sentence[:1].upper() + sentence[1:]
    if code == _LOST_SECTOR and not message:  # with a message, it is about a file of a store
        return kind(sentence, _LOST_REMEDY)
    if _CANNOT_LISTEN in message:
        return kind(sentence, listen_remedy(message))
    return kind(sentence, _REMEDIES.get(code, ""))


def _host_error(message: str) -> errors.HostError | None:
    """The core writes a failed system call as "what: strerror; advice"."""
    failure, _, advice = message.partition("; ")
    found = host_error_in(failure)
    if found and advice and _EVENT_LOOP in failure:  # io_uring has limits and switches of its own
        return type(found)(found.message, f"{advice[:1].upper()}{advice[1:].rstrip('.')}.")
    return found
