"""Errors across gRPC: a status code for everybody and `curve-error-bin` for ourselves.

Owns: the mapping of ErrorKind to curve.v1.ErrorCode and to gRPC status codes, both ways
(docs/formats/control-plane.md). Any thread.
"""

from __future__ import annotations

import re
from itertools import takewhile
from typing import Any, NoReturn

import grpc

from curve_py.base.host_errors import connect_remedy
from curve_py.errors import (
    FAULTS,
    BusyError,
    CurveError,
    CurveTimeoutError,
    ErrorKind,
    InternalError,
    InvalidError,
    NotLeaderError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
    error_of_kind,
)
from curve_py.proto import common_pb2 as pb

KEY_ERROR = "curve-error-bin"
# gRPC replaces trailers of more than 8 KiB by RESOURCE_EXHAUSTED, which a client would retry.
_MESSAGE_BYTES_MAX = 2000
_TOO_LARGE = re.compile("SERVER: Received message larger than max")
_CERTIFICATE_FAILURES = ("CERTIFICATE_VERIFY_FAILED", "Hostname Verification Check failed")

_CODES: dict[ErrorKind, tuple[pb.ErrorCode, grpc.StatusCode]] = {
    ErrorKind.NOT_LEADER: (pb.ERROR_CODE_NOT_LEADER, grpc.StatusCode.UNAVAILABLE),
    ErrorKind.UNAVAILABLE: (pb.ERROR_CODE_UNAVAILABLE, grpc.StatusCode.UNAVAILABLE),
    ErrorKind.BUSY: (pb.ERROR_CODE_BUSY, grpc.StatusCode.RESOURCE_EXHAUSTED),
    ErrorKind.NOT_FOUND: (pb.ERROR_CODE_NOT_FOUND, grpc.StatusCode.NOT_FOUND),
    ErrorKind.EXISTS: (pb.ERROR_CODE_EXISTS, grpc.StatusCode.ALREADY_EXISTS),
    ErrorKind.INVALID: (pb.ERROR_CODE_INVALID, grpc.StatusCode.INVALID_ARGUMENT),
    ErrorKind.CONFLICT: (pb.ERROR_CODE_CONFLICT, grpc.StatusCode.FAILED_PRECONDITION),
    ErrorKind.FENCED: (pb.ERROR_CODE_FENCED, grpc.StatusCode.ABORTED),
    ErrorKind.NO_PLACEMENT: (pb.ERROR_CODE_NO_PLACEMENT, grpc.StatusCode.FAILED_PRECONDITION),
    ErrorKind.UNAUTHENTICATED: (pb.ERROR_CODE_UNAUTHENTICATED, grpc.StatusCode.UNAUTHENTICATED),
    ErrorKind.FORBIDDEN: (pb.ERROR_CODE_FORBIDDEN, grpc.StatusCode.PERMISSION_DENIED),
    ErrorKind.TIMEOUT: (pb.ERROR_CODE_TIMEOUT, grpc.StatusCode.DEADLINE_EXCEEDED),
    ErrorKind.UNSUPPORTED: (pb.ERROR_CODE_UNSUPPORTED, grpc.StatusCode.UNIMPLEMENTED),
    ErrorKind.INTERNAL: (pb.ERROR_CODE_INTERNAL, grpc.StatusCode.INTERNAL),
    ErrorKind.NO_SPACE: (pb.ERROR_CODE_NO_SPACE, grpc.StatusCode.RESOURCE_EXHAUSTED),
}
_KIND_OF_CODE = {code: kind for kind, (code, _) in _CODES.items()}
# These travel as INTERNAL, and the status tells them apart.
_HOST_KINDS = {
    grpc.StatusCode.RESOURCE_EXHAUSTED: ErrorKind.HOST_EXHAUSTED,
    grpc.StatusCode.PERMISSION_DENIED: ErrorKind.HOST_DENIED,
}
_CODES |= {kind: (pb.ERROR_CODE_INTERNAL, status) for status, kind in _HOST_KINDS.items()}
# The protocol has no code for the rest, which arise on the data path and in local work.
_CODES |= dict.fromkeys(
    (*FAULTS, ErrorKind.READ_ONLY, ErrorKind.LOCKED), _CODES[ErrorKind.INTERNAL]
)


async def abort(context: Any, error: CurveError, *trailers: tuple[str, str]) -> NoReturn:
    """Ends the call of a grpc.aio handler with `error`."""
    code, status = _CODES[error.kind]
    detail = pb.ErrorDetail(
        code=code,
        message=_shortened(error.message, _MESSAGE_BYTES_MAX),
        remedy=_shortened(error.remedy, _MESSAGE_BYTES_MAX // 2),
        leader_address=getattr(error, "leader_address", ""),
        retry_after_ms=50 if error.kind is ErrorKind.BUSY else 0,
    )
    text = _shortened(error.message, _MESSAGE_BYTES_MAX // 2)
    await context.abort(status, text, ((KEY_ERROR, detail.SerializeToString()), *trailers))
    raise AssertionError("abort returned")


def _shortened(text: str, size_bytes: int) -> str:
    """Cuts the middle out, where a message quotes the request."""
    if len(encoded := text.encode()) <= size_bytes:
        return text
    half = size_bytes // 2
    return (encoded[:half] + b"..." + encoded[-half:]).decode(errors="ignore")


def is_certificate_failure(error: grpc.RpcError) -> bool:
    """Whether this client has refused the server's certificate. gRPC says so only in its text."""
    text = error.details() or ""
    is_named = any(each in text for each in _CERTIFICATE_FAILURES)
    return is_named and error.code() is grpc.StatusCode.UNAVAILABLE


def is_answer(error: grpc.RpcError) -> bool:
    """Whether a server has sent this error, as opposed to gRPC for a call without an answer."""
    return _detail(error) is not None


def from_rpc_error(error: grpc.RpcError, address: str) -> CurveError:
    """What a failed call to `address` means. Works for grpc and grpc.aio."""
    detail = _detail(error)
    if detail is not None:
        kind = _KIND_OF_CODE.get(detail.code, ErrorKind.INTERNAL)
        if detail.code == pb.ERROR_CODE_INTERNAL:
            kind = _HOST_KINDS.get(error.code(), kind)
        if kind is ErrorKind.NOT_LEADER:
            return NotLeaderError(
                detail.message, detail.remedy, leader_address=detail.leader_address
            )
        return error_of_kind(kind, detail.message, detail.remedy)
    status = error.code()
    # After "socket: Too many open files", gRPC appends the raw bytes of a socket address.
    text = "".join(takewhile(str.isprintable, error.details() or status.name)).rstrip(".")
    if is_certificate_failure(error):
        return _certificate_error(address, text)
    match status:
        case grpc.StatusCode.UNAVAILABLE if "Failed to create security handshaker" in text:
            return UnauthenticatedError(
                "The CA certificates in the key or keyring cannot be parsed.",
                "Copy the file again.",
            )
        case grpc.StatusCode.UNAVAILABLE if "WRONG_VERSION_NUMBER" in text:
            return UnavailableError(
                f"{address} does not speak TLS, which this key or keyring requires.",
                "Check which cluster and which file is used.",
            )
        case grpc.StatusCode.UNAVAILABLE | grpc.StatusCode.CANCELLED:
            return UnavailableError(f"{address} cannot be reached: {text}.", connect_remedy(text))
        case grpc.StatusCode.DEADLINE_EXCEEDED:
            return CurveTimeoutError(f"{address} did not answer in time.")
        case grpc.StatusCode.UNAUTHENTICATED:
            return UnauthenticatedError(f"{address} refused the request: {text}.")
        case grpc.StatusCode.RESOURCE_EXHAUSTED if _TOO_LARGE.match(text):
            return InvalidError(f"The request is too large: {text}.", "Shorten its names or lists.")
        case grpc.StatusCode.RESOURCE_EXHAUSTED:
            return BusyError(f"{address} is busy: {text}.")
        case grpc.StatusCode.UNIMPLEMENTED:
            return UnsupportedError(
                f"{address} does not know this request: {text}.",
                "Upgrade that server. `curve status` shows the versions.",
            )
        case _:
            return InternalError(f"{address} failed: {text}.")


def _certificate_error(address: str, text: str) -> CurveError:
    if "expired" in text or "not yet valid" in text:
        return UnauthenticatedError(
            f"The certificate of {address}, or of its CA, has expired or is not valid yet.",
            "Check the clocks of both machines. If the CA has expired, run "
            "`curve security rotate-ca` on a host with servers. If this error remains after that, "
            "run it with this key too.",
        )
    return UnauthenticatedError(
        f"The certificate of {address} is not from a CA that this key or keyring trusts.",
        "Check which cluster and which file is used. If the CA was replaced, use a new key file.",
    )


def _detail(error: grpc.RpcError) -> pb.ErrorDetail | None:
    metadata: Any = error.trailing_metadata() or ()
    for key, value in metadata:
        if key == KEY_ERROR:
            detail = pb.ErrorDetail()
            try:
                detail.ParseFromString(value)
            except Exception:
                return None
            return detail
    return None
