"""Turns every failure into the error object of `curve --json`, with a fitting HTTP status.

Invariants: each error has a remedy. A validation error never quotes a value, which may be a
credential. Only Guard answers 401, so that status always means that the token is no good.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

from fastapi import Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse
from starlette.exceptions import HTTPException

from curve_py.errors import FAULTS, CurveError, ErrorKind, InternalError, InvalidError
from curve_py.service.callers import caller
from metaserver.api.gatekeeper import DeniedError

_NO_ROUTE = "Check the method and the path. After an upgrade, reload the dashboard."
_TRY_AGAIN = "Try again. `curve health` says what is wrong with the cluster."
_SEE_LOG = "The metaserver's log may have details."
# The status, and the remedy for an error that brings none.
_ANSWERS = {
    ErrorKind.INVALID: (400, "Correct that, and try again."),
    ErrorKind.UNAUTHENTICATED: (403, "Check the credentials."),
    ErrorKind.FORBIDDEN: (403, "Use a token of a key that permits it."),
    ErrorKind.HOST_DENIED: (403, "Check the permissions on the metaserver's host."),
    ErrorKind.NOT_FOUND: (404, "Check the name against the list."),
    ErrorKind.EXISTS: (409, "Choose another name."),
    ErrorKind.CONFLICT: (409, "Resolve that, and repeat the request."),
    ErrorKind.FENCED: (409, "Repeat the request."),
    ErrorKind.NO_PLACEMENT: (409, "Add chunkservers, or ask for fewer replicas."),
    ErrorKind.UNSUPPORTED: (501, "Upgrade all servers."),
    ErrorKind.NOT_LEADER: (503, _TRY_AGAIN),
    ErrorKind.UNAVAILABLE: (503, _TRY_AGAIN),
    ErrorKind.BUSY: (503, _TRY_AGAIN),
    ErrorKind.TIMEOUT: (504, "The request may still take effect. Check that before repeating it."),
    ErrorKind.NO_SPACE: (507, "Delete volumes or snapshots, or add a chunkserver."),
    ErrorKind.READ_ONLY: (500, _SEE_LOG),
    ErrorKind.LOCKED: (500, _SEE_LOG),
    ErrorKind.HOST_EXHAUSTED: (500, _SEE_LOG),
    **dict.fromkeys(FAULTS, (500, _SEE_LOG)),
}
_PROBLEMS_MAX = 5


@dataclass(frozen=True, slots=True)
class Error:
    kind: ErrorKind
    message: str
    remedy: str


@dataclass(frozen=True, slots=True)
class Failure:
    error: Error


def describe(error: CurveError) -> Error:
    _, remedy = _ANSWERS[error.kind]
    return Error(error.kind, error.message, error.remedy or remedy)


def error_response(
    error: CurveError, status: int = 0, headers: Mapping[str, str] | None = None
) -> Response:
    usual_status, _ = _ANSWERS[error.kind]
    return JSONResponse(asdict(Failure(describe(error))), status or usual_status, headers)


async def handle_error(request: Request, error: Exception) -> Response:
    # The leader has recorded its own refusals, which arrive here as plain ForbiddenErrors.
    if isinstance(error, DeniedError) and (asker := caller.get()):
        route = f"{request.method} {request.scope['path']}"
        request.app.state.backend.gatekeeper.refused(asker, route, error)
    if isinstance(error, CurveError):
        return error_response(error)
    if isinstance(error, RequestValidationError):
        return error_response(InvalidError(" ".join(map(_problem, error.errors()[:_PROBLEMS_MAX]))))
    if isinstance(error, HTTPException):
        kind = ErrorKind.NOT_FOUND if error.status_code == 404 else ErrorKind.INVALID
        message = f"{request.method} {request.scope['path']}: {error.detail}."
        refusal = CurveError(message, _NO_ROUTE, kind=kind)
        return error_response(refusal, error.status_code, error.headers)
    return error_response(InternalError("The metaserver failed to handle the request."))


def _problem(found: Mapping[str, Any]) -> str:
    place, *field = found["loc"]
    if found["type"] == "json_invalid" or not field:
        return "The body must be a JSON object, sent with `Content-Type: application/json`."
    return f"{field[0]!a} in the {place}: {found['msg']}."
