"""Keeps a client's credential valid while the cluster's security settings change.

A client with the bare secret trades it for a key just before the cluster ends that secret. A client
with a key learns each new certificate authority, and stops trusting the old one.
"""

from __future__ import annotations

import logging
import socket
from dataclasses import replace
from functools import partial
from urllib.parse import quote

from curve_py.access.credential import Credential
from curve_py.access.key import Key, Role
from curve_py.access.proofs import check_proof
from curve_py.client.access import security
from curve_py.client.access.keys import create_key
from curve_py.client.access.security import OnStatus
from curve_py.client.core.calls import Blocking, Operation, Rpc
from curve_py.proto.access_pb2 import GetTrustRequest
from curve_py.records.security import SecurityStatus

_log = logging.getLogger(__name__)


def refresh(credential: Credential, role: Role, subject: str = "") -> Operation[None]:
    """`role` and `subject` are those of the key for which a bare secret would be traded."""
    held = credential.held()
    if not isinstance(held, Key) and (held.generation or held.managed):
        return  # a server on this host keeps the keyring current
    trust = yield Rpc("GetTrust", GetTrustRequest())
    if credential.held() is not held:
        return
    if isinstance(held, Key):
        if trust.trusted not in ("", held.trusted):
            yield Blocking(partial(credential.update, replace(held, trusted=trust.trusted)))
    elif trust.wants_keys:
        check_proof(held, "certificate authority", trust.trusted, trust.proof)
        name = f"{role}:{quote(subject or socket.gethostname())}"
        key = yield from create_key(name, role, trust.trusted, subject=subject, enrol=True)
        yield Blocking(partial(credential.update, key))
        _log.info("the secret was traded for a key", extra={"key": name})


def wait_until_settled(
    credential: Credential, progress: OnStatus | None, patience_seconds: float
) -> Operation[SecurityStatus]:
    def is_done(status: SecurityStatus) -> bool:
        if progress is not None:
            progress(status)
        return status.is_settled

    return security.wait(is_done, patience_seconds, partial(refresh, credential, Role.ADMIN))
