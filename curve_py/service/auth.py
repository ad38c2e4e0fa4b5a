"""Signs and verifies gRPC calls, with the secret or a key (docs/formats/control-plane.md).

Owns: the signature over (server, key, method, time, nonce, body digest), the window of time and the
memory of nonces. Invariants: the digest is over the bytes that travel, before anything parses them;
comparison takes constant time; the memory is bounded and never forgets a nonce that could still be
accepted, unless the clock is set back. Thread: the memory belongs to one event loop.
"""

from __future__ import annotations

import functools
import hashlib
import heapq
import hmac
import re
import secrets
import socket
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, Protocol
from urllib.parse import quote, unquote

from curve_py.access.credential import Credential
from curve_py.access.key import Key
from curve_py.base import clock
from curve_py.base.types import CLOCK_WINDOW_MS
from curve_py.errors import CurveError, UnauthenticatedError, UnavailableError
from curve_py.service.callers import Caller

AUTH_VERSION = "2"
SERVER_ID = re.compile(r"[0-9a-f]{32}")
_KEY_NAME_CHARACTERS_MAX = 512
WINDOW_MS = CLOCK_WINDOW_MS
NONCES_MAX = 200_000
_OFF = re.compile(r"signed ([0-9]{1,12}) s off")
_SET_BACK_MS = 1000  # less is no clock that was set
KEY_VERSION = "curve-auth-version"
KEY_TIME = "curve-auth-time"
KEY_NONCE = "curve-auth-nonce"
KEY_MAC = "curve-auth-mac"
KEY_SERVER = "curve-auth-server"
KEY_NAME = "curve-auth-key"

Metadata = Iterable[tuple[str, str | bytes]]


class Gatekeeper(Protocol):
    """Knows the keys and what they permit. `method` is "/package.Service/Method"."""

    @property
    def unsigned_methods(self) -> Collection[str]:
        """These need TLS but no signature, and their handlers authenticate the caller."""

    def public_keys(self, name: str, /) -> Sequence[bytes]:
        """Is empty for an unknown key. Raises CurveError if this server cannot know."""

    def admit(self, caller: Caller, method: str, request: Any, /) -> None:
        """Runs before the handler and before each message of a stream. Raises ForbiddenError."""

    def timed(self, key: str, body: bytes, ahead_ms: int, /) -> None:
        """Hears by how much the time of each authentic call is ahead, also if that refuses it."""

    def refused(self, caller: Caller, method: str, error: CurveError, /) -> None:
        """Hears of every refusal. With UnauthenticatedError, `caller.key` is only a claim."""


class WrongServerError(UnavailableError):
    """The request names another server, an earlier run of this one, or none yet."""

    server_id = ""


def _message(
    method: str, body: bytes, time_ms: int, nonce: bytes, server_id: str, key: str
) -> bytes:
    texts = (server_id, key, method)
    parts = (
        f"curve grpc request {AUTH_VERSION}\0".encode(),
        *(len(text).to_bytes(4, "little") + text for text in map(str.encode, texts)),
        time_ms.to_bytes(8, "little"),
        nonce,
        hashlib.sha256(body).digest(),
    )
    return b"".join(parts)


@functools.lru_cache(maxsize=16)
def _key_signer(private_key: bytes) -> Callable[[bytes], bytes]:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey  # slow to load

    return Ed25519PrivateKey.from_private_bytes(private_key).sign


def _is_by_key(public_key: bytes, message: bytes, signature: bytes) -> bool:
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

    try:
        Ed25519PublicKey.from_public_bytes(public_key).verify(signature, message)
    except (InvalidSignature, ValueError):
        return False
    return True


def _is_by_secret(secret: bytes, message: bytes, mac: bytes) -> bool:
    return hmac.compare_digest(mac, hmac.digest(secret, message, "sha256"))


def sign(
    secret: bytes | Key, method: str, body: bytes, server_id: str
) -> tuple[tuple[str, str], ...]:
    """Metadata that proves the secret or key for this one call to "/package.Service/Method"."""
    time_ms, nonce = clock.now_ms(), secrets.token_bytes(16)
    fields = {
        KEY_VERSION: AUTH_VERSION,
        KEY_TIME: str(time_ms),
        KEY_NONCE: nonce.hex(),
        KEY_SERVER: server_id,
    }
    if isinstance(secret, Key):
        fields[KEY_NAME] = quote(secret.name)
        message = _message(method, body, time_ms, nonce, server_id, secret.name)
        mac = _key_signer(secret.private_key)(message)
    else:
        mac = hmac.digest(secret, _message(method, body, time_ms, nonce, server_id, ""), "sha256")
    return (*fields.items(), (KEY_MAC, mac.hex()))


def key_name(metadata: Mapping[str, str | bytes]) -> str:
    """The key that a call claims to be signed with; empty for the secret."""
    return unquote(metadata.get(KEY_NAME, ""))[:_KEY_NAME_CHARACTERS_MAX]


def seconds_off(error: CurveError) -> int:
    """By how much a server of any version has found the caller's clock to differ, or 0."""
    match = _OFF.search(error.message) if isinstance(error, UnauthenticatedError) else None
    return int(match[1]) if match else 0


def _clock_error(ahead_ms: int) -> UnauthenticatedError:
    """Callers of all versions read the number with `_OFF`."""
    return UnauthenticatedError(
        f"The request was signed {abs(ahead_ms) // 1000} s off this server's time: the clock of "
        f"{socket.gethostname()} is {'behind' if ahead_ms > 0 else 'ahead of'} the caller's.",
        "Compare the clocks of both machines, and set the wrong one.",
    )


class Verifier:
    """Checks signatures and remembers nonces. One per server."""

    def __init__(
        self,
        secret: bytes | Credential,
        gatekeeper: Gatekeeper | None = None,
        *,
        nonces_max: int = NONCES_MAX,
    ) -> None:
        self.server_id = secrets.token_hex(16)
        self._credential = Credential.of(secret)
        self._gatekeeper = gatekeeper
        self._nonces_max = nonces_max
        self._nonces: set[bytes] = set()
        self._ahead: set[bytes] = set()  # of a time to come, when the clock was set back
        self._by_time: list[tuple[int, bytes]] = []  # a heap
        self._latest_ms = clock.now_ms()
        self._full_ms = 0  # what was signed before this is refused, because its nonce is forgotten

    def accepted(self, key: str) -> Sequence[bytes]:
        """The public keys of that name, or without a name the secrets. Raises CurveError."""
        if not key:
            return self._credential.keyring().secrets
        if self._gatekeeper is None:
            raise UnauthenticatedError(
                "This server takes calls only from other servers, and none with a key.",
                "Give the address of a metaserver.",
            )
        return self._gatekeeper.public_keys(key)

    def verify(self, method: str, metadata: Metadata, body: bytes) -> bytes:
        """Returns the secret or public key that has verified the call.

        Raises UnauthenticatedError, or UnavailableError when the caller should sign anew.
        """
        values = dict(metadata)
        time_ms, nonce, mac = self._fields(values)
        key = key_name(values)
        self._check_server(values)
        # Before anything is remembered: strangers must not be able to fill the memory.
        message = _message(method, body, time_ms, nonce, self.server_id, key)
        verified_by = self._match(key, message, mac)
        now_ms = clock.now_ms()
        if self._gatekeeper is not None:
            self._gatekeeper.timed(key, body, time_ms - now_ms)
        if abs(now_ms - time_ms) > WINDOW_MS:
            raise _clock_error(time_ms - now_ms)
        # The clock may have been ahead, and set right since.
        if now_ms < self._latest_ms - _SET_BACK_MS:
            self._set_back(now_ms)
        self._latest_ms = now_ms
        # An earlier run had another id, so it cannot have served a request that names this one.
        if time_ms < self._full_ms:
            raise UnavailableError(
                "The request was signed before this server began to keep count.", "Sign it again."
            )
        if nonce in self._nonces or nonce in self._ahead:
            raise UnauthenticatedError("The request was sent before: a replay.")
        self._remember(now_ms, time_ms, nonce)
        return verified_by

    def _check_server(self, values: Mapping[str, str | bytes]) -> None:
        if KEY_SERVER not in values:
            raise UnauthenticatedError("The request's signature is malformed.")
        if values[KEY_SERVER] != self.server_id:
            error = WrongServerError("The request is signed for another server.", "Sign it again.")
            error.server_id = self.server_id
            raise error

    def _match(self, key: str, message: bytes, mac: bytes) -> bytes:
        is_by = _is_by_key if key else _is_by_secret
        for candidate in self.accepted(key):
            if is_by(candidate, message, mac):
                return candidate
        if key:
            raise UnauthenticatedError(
                f"The key {key[:100]!r} is revoked, or is not a key of this cluster.",
                "An administrator can create a new one with `curve key create`.",
            )
        raise UnauthenticatedError(
            "The request is not signed with this cluster's secret.",
            "Check which cluster and which secret file is used.",
        )

    def _fields(self, values: Mapping[str, str | bytes]) -> tuple[int, bytes, bytes]:
        if KEY_MAC not in values:
            raise UnauthenticatedError(
                "The request is not signed.", "Give the cluster's secret to the program."
            )
        if values.get(KEY_VERSION) != AUTH_VERSION:
            raise UnauthenticatedError(
                f"The request is signed by another version than {AUTH_VERSION}.",
                "Upgrade the program that sent it (docs/guides/upgrading.md).",
            )
        try:
            time_ms = int(str(values[KEY_TIME]))
            nonce = bytes.fromhex(str(values[KEY_NONCE]))
            mac = bytes.fromhex(str(values[KEY_MAC]))
        except (KeyError, ValueError):
            raise UnauthenticatedError("The request's signature is malformed.") from None
        if len(nonce) != 16 or not 0 <= time_ms < 2**63:
            raise UnauthenticatedError("The request's signature is malformed.")
        return time_ms, nonce, mac

    def _set_back(self, now_ms: int) -> None:
        """What was remembered while the clock was ahead neither refuses what comes now nor fills
        the memory.
        """
        self._full_ms = min(self._full_ms, now_ms)
        self._by_time = [each for each in self._by_time if each[0] <= now_ms + WINDOW_MS]
        heapq.heapify(self._by_time)
        near = {nonce for _, nonce in self._by_time}
        self._ahead = (self._nonces - near) or self._ahead
        self._nonces = near

    def _remember(self, now_ms: int, time_ms: int, nonce: bytes) -> None:
        while self._by_time and (
            self._by_time[0][0] < now_ms - WINDOW_MS or len(self._by_time) >= self._nonces_max
        ):
            # Whatever is as old as a forgotten nonce is refused from now on. That matters if the
            # memory is full, or if the clock is ahead and will be corrected.
            forgotten_ms, forgotten = heapq.heappop(self._by_time)
            self._nonces.discard(forgotten)
            self._full_ms = max(self._full_ms, forgotten_ms + 1)
        heapq.heappush(self._by_time, (time_ms, nonce))
        self._nonces.add(nonce)
