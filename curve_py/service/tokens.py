"""Tokens for the REST API, which let a caller sign in without sending its secret or its key.

A token is a JSON Web Token (RFC 7519), so no metaserver stores a valid one. A key signs its tokens
itself and names itself in the header `kid`; they have the rights that the key has at each request.
A token of the cluster's secret is an admin's, and is signed with a key derived from the secret.
Any thread.
"""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Sequence
from secrets import token_hex
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from curve_py.access.key import Key
from curve_py.errors import UnauthenticatedError
from curve_py.service.callers import own_user

NEW_TOKEN = "`curve dashboard` prints a new link, and `curve dashboard --token` a new token."
_OF_SECRET, _OF_KEY = "HS256", "EdDSA"
_ROLE = "admin"
_AUDIENCE = "curve rest"
_USER_CHARACTERS_MAX = 128


def issue_token(signer: bytes | Key, expires_at_seconds: int) -> str:
    claims = {"sub": own_user(), "exp": expires_at_seconds, "jti": token_hex(8)}
    if isinstance(signer, Key):
        private_key = Ed25519PrivateKey.from_private_bytes(signer.private_key)
        return jwt.encode(claims | {"aud": _AUDIENCE}, private_key, _OF_KEY, {"kid": signer.name})
    return jwt.encode(claims | {"role": _ROLE}, _derived(signer), _OF_SECRET)


def claimed_key(token: str) -> str:
    """The name of the key that claims to have signed the token; empty for the secret."""
    try:
        return str(jwt.get_unverified_header(token).get("kid", ""))
    except (jwt.InvalidTokenError, RecursionError):
        return ""


def digest_of(token: str) -> bytes:
    """Leaves out the signature, because that has several valid spellings."""
    return hashlib.sha256(token.rpartition(".")[0].encode()).digest()


def expiry_of(token: str) -> int:
    """In seconds. The token must have been checked."""
    return int(jwt.decode(token, options={"verify_signature": False})["exp"])


def check_token(secrets: Sequence[bytes], token: str) -> str:
    """Returns the user who issued the token. Raises UnauthenticatedError."""
    claims = _verified(token, [_derived(each) for each in secrets], _OF_SECRET, None)
    if claims.get("role") != _ROLE:
        raise UnauthenticatedError("This metaserver does not know the token's role.", NEW_TOKEN)
    return _user(claims)


def check_key_token(public_keys: Sequence[bytes], token: str) -> str:
    """As `check_token`, with the public keys of the token's `claimed_key`."""
    keys = [Ed25519PublicKey.from_public_bytes(each) for each in public_keys]
    return _user(_verified(token, keys, _OF_KEY, _AUDIENCE))


def _verified(
    token: str, keys: Sequence[bytes | Ed25519PublicKey], algorithm: str, audience: str | None
) -> dict[str, Any]:
    for key in keys:
        try:
            return jwt.decode(token, key, [algorithm], {"require": ["exp"]}, audience=audience)
        except jwt.ExpiredSignatureError:
            raise UnauthenticatedError("The token has expired.", NEW_TOKEN) from None
        except (jwt.InvalidTokenError, RecursionError, TypeError, OverflowError):
            continue  # PyJWT raises the last two for an `exp` that is a list or infinite
    raise UnauthenticatedError(
        "The token is incomplete or belongs to another cluster, or its key or secret was revoked "
        "or replaced.",
        NEW_TOKEN,
    )


def _user(claims: dict[str, Any]) -> str:
    return (
        str(claims.get("sub", "unnamed"))[:_USER_CHARACTERS_MAX].encode(errors="replace").decode()
    )


def _derived(secret: bytes) -> bytes:
    return hmac.digest(secret, b"curve http tokens", "sha256")
