"""The operations that read and change the cluster's security settings."""

from __future__ import annotations

from collections.abc import Callable

from curve_py.access.credential import Credential
from curve_py.base import clock
from curve_py.client.core.calls import Operation, Pause, Rpc
from curve_py.errors import ConflictError, CurveTimeoutError
from curve_py.proto import access_pb2 as pb
from curve_py.proto.access_pb2 import ChangeSecurityRequest
from curve_py.records.by_name import record_from
from curve_py.records.security import SecurityStatus
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS

PATIENCE_SECONDS = 60.0
_POLL_SECONDS = 0.25


def status(seconds: float = DEFAULT_TIMEOUT_SECONDS) -> Operation[SecurityStatus]:
    answer = yield Rpc("GetSecurity", pb.GetSecurityRequest(), seconds)
    return record_from(SecurityStatus, answer)


def change(request: pb.ChangeSecurityRequest) -> Operation[SecurityStatus]:
    return record_from(SecurityStatus, (yield Rpc("ChangeSecurity", request)))


def wait(
    is_done: Callable[[SecurityStatus], bool],
    patience_seconds: float = PATIENCE_SECONDS,
    meanwhile: Callable[[], Operation[None]] | None = None,
) -> Operation[SecurityStatus]:
    """Raises CurveTimeoutError if one step takes longer than `patience_seconds`."""
    generation, deadline = -1, 0.0
    while True:
        if meanwhile is not None:
            yield from meanwhile()
        if is_done(found := (yield from status())):
            return found
        if found.generation != generation:
            generation, deadline = found.generation, clock.monotonic() + patience_seconds
        elif clock.monotonic() > deadline:
            raise CurveTimeoutError(
                " ".join(["The change is not finished.", *found.waits_for]),
                "It goes on by itself once that is mended; see `curve security status`. Restart "
                "such a client with this version and a key, or shut it out with --force.",
            )
        yield Pause(_POLL_SECONDS)


def prepare_for_keys() -> Operation[str]:
    """Makes an open cluster offer TLS and tickets. Returns its CA certificates."""
    if not (found := (yield from status())).trusted:
        yield from change(pb.ChangeSecurityRequest())
        found = yield from wait(lambda now: bool(now.trusted))
    return found.trusted


OnStatus = Callable[[SecurityStatus], None]


def rotate_authority(
    credential: Credential, certificate: str, key: str
) -> Operation[SecurityStatus]:
    if key and not credential.held().trusted:
        raise ConflictError(
            "This client has no TLS, so the CA's private key would travel unencrypted.",
            "Run `curve security strict` first, or use an admin key from `curve key create`.",
        )
    return change(
        ChangeSecurityRequest(
            new_authority=True, authority_certificate=certificate, authority_key=key
        )
    )
