"""Keeps a client's credential valid while the cluster's security settings change.

A client with the bare secret trades it for a key just before the cluster ends that secret. A client
with a key learns each new certificate authority, and stops trusting the old one. In a Pod of the
chart, a service also logs in again when the cluster no longer knows its key.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import threading
from dataclasses import replace
from functools import partial
from urllib.parse import quote

from curve_py.access.credential import TRUST_SECONDS, Credential
from curve_py.access.key import Key, Role
from curve_py.access.proofs import check_proof
from curve_py.client.calls import Blocking, Operation, Rpc, run_async
from curve_py.client.keys import create_key
from curve_py.client.pod_login import Login
from curve_py.errors import CurveError, UnavailableError, UnsupportedError
from curve_py.proto.access_pb2 import GetTrustRequest
from curve_py.service.meta_client import AsyncMetaClient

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


async def keep_refreshed(client: AsyncMetaClient, role: Role, subject: str = "") -> None:
    """For a service; runs until it is cancelled."""
    if login := Login.of_this_pod(client.credential.path, client.metaservers):
        threading.Thread(target=login.run, args=(False,), name="login", daemon=True).start()
    complaint = ""
    while True:
        await asyncio.sleep(TRUST_SECONDS)
        try:
            await run_async(client, refresh(client.credential, role, subject))
        except (UnavailableError, UnsupportedError):
            continue  # the metaservers are away, or of version 0.1.0
        except CurveError as error:
            if error.message != complaint:
                complaint = error.message
                _log.warning("the credential cannot be refreshed", extra={"error": str(error)})
