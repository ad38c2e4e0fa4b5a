"""Decides which join tokens admit hosts, and keeps their records.

Invariant: a token admits no host once it or the key that made it is revoked. The token's id names
that key. Thread: the asyncio loop.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator

from curve_py.access import token_names
from curve_py.access.token_names import BY_INIT, BY_KEYRING, BY_RESTORE, maker_of, token_name
from curve_py.base import clock
from curve_py.base.chart import by_place
from curve_py.errors import NotFoundError, UnauthenticatedError
from curve_py.proto.keys_pb2 import KeyInfo
from metaserver.api.rpc import Calls
from metaserver.domain.state import MetaState
from metaserver.features.access.commands import RevokeJoinToken, StoreJoinToken
from metaserver.features.access.records import JoinTokenRecord


class JoinTokens(Calls):
    """Every coroutine raises CurveError."""

    async def store(self, token_id: str, secret: bytes) -> None:
        expiry_ms, digest = 1000 * int(token_id.partition(".")[0]), _digest(secret)
        name, maker = token_name(token_id), maker_of(token_id)
        token = JoinTokenRecord(name, maker, digest, clock.now_ms(), expiry_ms)
        await self._meta.change(StoreJoinToken(token))

    async def admit(self, token_id: str) -> None:
        """The caller has verified the token's signature and its expiry."""
        maker = maker_of(token_id)
        if self._replicator.awaits_restore:
            if maker != BY_RESTORE:
                raise UnauthenticatedError(
                    "Until the restore, only a token that was made for it admits hosts.",
                    by_place("Repeat `curve init --restore` to see one.", "Restore first."),
                )
            return
        state = await self._replicator.read_barrier()
        stored = state.join_tokens.get(token_name(token_id))
        if stored and stored.revoked_at_ms:
            raise _refusal("The join token was revoked.")
        if maker and maker not in _makers(state):
            raise _refusal("The key that made the join token was revoked.")
        if stored:
            return
        # A restore may have lost the revocation of the first token.
        if maker == (BY_RESTORE if state.restoration else BY_INIT):
            await self.store(token_id, self._credential.secret())
        else:
            raise _refusal("The join token is from before an upgrade or a restore.")

    async def revoke(self, request_id: bytes, name: str) -> KeyInfo:
        state = await self._replicator.read_barrier()
        if name not in state.join_tokens:
            raise NotFoundError(f"There is no join token {name!r:.80}.", "See: curve key list")
        token = await self._meta.change(RevokeJoinToken(request_id, clock.now_ms(), name))
        return _message(token, _makers(state))

    def listed(self) -> Iterator[KeyInfo]:
        """Leaves out those that have ended with their time, their secret or their maker."""
        tokens, now_ms = self._state.join_tokens.values(), clock.now_ms()
        makers = _makers(self._state) if tokens else {}
        digests = set(map(_digest, self._credential.keyring().secrets))
        for token in tokens:
            if token.expires_at_ms > now_ms and token.digest in digests and token.maker in makers:
                yield _message(token, makers)


def _makers(state: MetaState) -> dict[str, str]:
    """The valid makers, each with the name of its key."""
    keys = (key for key in state.keys.values() if key.is_unlimited and key.public_keys)
    named = {token_names.by_key(key.name, key.created_at_ms): key.name for key in keys}
    return named | dict.fromkeys((BY_KEYRING, BY_INIT, BY_RESTORE), "")


def _digest(secret: bytes) -> bytes:
    return hashlib.sha256(b"curve token secret " + secret).digest()[:8]


def _refusal(message: str) -> UnauthenticatedError:
    from curve_py.service.joining import NEW_TOKEN  # its libraries would slow every start

    return UnauthenticatedError(message, NEW_TOKEN)


def _message(token: JoinTokenRecord, makers: dict[str, str]) -> KeyInfo:
    return KeyInfo(
        name=token.name,
        role=token_names.TOKEN_ROLE,
        created_at_ms=token.created_at_ms,
        revoked_at_ms=token.revoked_at_ms,
        expires_at_ms=token.expires_at_ms,
        made_by=makers.get(token.maker, ""),
    )
