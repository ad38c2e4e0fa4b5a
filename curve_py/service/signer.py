"""The client's side of signing: what it knows about one server, and when to sign a call again.

A server refuses a request that does not name it, and sends its id with the refusal. A client thus
learns the id with its first call, and again after the server's restart. Any thread.
"""

from __future__ import annotations

from typing import Any

import grpc

from curve_py.access.credential import Credential
from curve_py.access.key import Key
from curve_py.access.keyring import Keyring
from curve_py.service.auth import KEY_SERVER, SERVER_ID, sign
from curve_py.service.rpc_errors import is_certificate_failure


class Signer:
    def __init__(self, credential: Credential) -> None:
        self._credential = credential
        self._server_id = ""

    def sign(self, held: Keyring | Key, method: str, body: bytes) -> tuple[tuple[str, str], ...]:
        signing = held.secret if isinstance(held, Keyring) else held
        return sign(signing, method, body, self._server_id)

    def learns_from(self, error: grpc.RpcError, held: Keyring | Key) -> bool:
        """Whether a call that was signed with `held` may succeed if it is signed again."""
        trailers: Any = error.trailing_metadata() or ()
        for name, value in trailers:
            if name == KEY_SERVER and SERVER_ID.fullmatch(value):
                self._server_id = value
                return True
        if error.code() is grpc.StatusCode.UNAUTHENTICATED or is_certificate_failure(error):
            self._credential.reload()  # the cluster may have changed since the file was read
            return self._credential.held() is not held
        return False
