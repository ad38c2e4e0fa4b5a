"""Join tokens, and the exchange in which a new host trades one for the keyring or a node key.

A token holds a key that the metaservers derive from the secret and the token's id, so they store
no secret for it. The key never travels. Request and answer are JSON Web Tokens (RFC 7519) that it
signs, so each side knows the other. The request names a new age recipient, to which the answer is
encrypted: a recorded exchange stays unreadable even if the token becomes known later.
No I/O; any thread.
"""

from __future__ import annotations

import base64
import hmac
import json
import re
import secrets
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

import jwt
import pyrage
from pyrage.x25519 import Identity, Recipient

from curve_py.access.encoding import TEXT_BYTES_MAX, decode, encode
from curve_py.access.host_keys import SERVICE_ROLES
from curve_py.access.keyring import Keyring
from curve_py.access.token_names import BY_INIT, token_name
from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.errors import CurveError, ErrorKind, InvalidError, UnauthenticatedError, error_of_kind
from curve_py.parsing.addresses import parse_addresses

JOIN_PATH = "/join"
MESSAGE_BYTES_MAX = 16 * 1024  # of a token and of a request
ANSWER_BYTES_MAX = 4 * TEXT_BYTES_MAX
_VALID_SECONDS_MAX = 30 * 86400
_NODE_ONLY = ".node"
NEW_TOKEN = "`curve join-token` on a host with servers prints a new one."
_PREFIX = "curve1-"
_TOKEN = re.compile(rb"([!-~]+) ([0-9]{1,12}\.[0-9a-f]{8}(?:\.[a-z-]+)*) (.{32})", re.DOTALL)
_ALGORITHM = "HS256"


@dataclass(frozen=True, slots=True)
class Credentials:
    """What a host with servers receives, and any host of a cluster that has no keys yet."""

    keyring: Keyring
    metaservers: Sequence[str]  # gRPC addresses; one is enough to find the others


@dataclass(frozen=True, slots=True)
class NodeClaim:
    """A host without servers asks to have this key registered."""

    name: str
    public_key: bytes
    check_only: bool
    service_keys: Mapping[str, bytes] = field(default_factory=dict)  # public ones, by role


@dataclass(frozen=True, slots=True)
class NodeGrant:
    cluster_id: str
    key_name: str
    trusted: str
    metaservers: Sequence[str]
    services: Sequence[str] = ()  # the roles of the claim's service_keys


def token_remedy(services: Collection[str]) -> str:
    options = [f"--{role}" for role in services]
    return command_text(
        "`curve join-token {}` on a host with servers prints a token for that.", options
    )


def check_services(services: Collection[str]) -> None:
    if not set(services) <= set(SERVICE_ROLES):
        raise InvalidError("A host has no such service.", f"Use: {', '.join(SERVICE_ROLES)}.")


def check_validity(seconds: int) -> None:
    if not 0 < seconds <= _VALID_SECONDS_MAX:
        raise InvalidError(f"A join token cannot be valid for {seconds} s.", "Give 1s to 30d.")


@dataclass(frozen=True, slots=True)
class JoinToken:
    http_addresses: Sequence[str]
    # With dots between them: the time at which it expires, random digits, its maker, and perhaps
    # services and "node", which is last.
    token_id: str
    key: bytes = field(repr=False)

    @classmethod
    def issue(
        cls,
        secret: bytes,
        http_addresses: Sequence[str],
        expires_at_seconds: int,
        node_only: bool = False,
        services: Collection[str] = (),
        *,
        maker: str = BY_INIT,
    ) -> JoinToken:
        check_services(services)
        kind = "".join(f".{role}" for role in SERVICE_ROLES if role in services)
        kind += _NODE_ONLY if node_only or services else ""
        token_id = f"{expires_at_seconds}.{secrets.token_hex(4)}.{maker}{kind}"
        return cls.derive(secret, http_addresses, token_id)

    @classmethod
    def derive(cls, secret: bytes, http_addresses: Sequence[str], token_id: str) -> JoinToken:
        return cls(http_addresses, token_id, _key(secret, token_id))

    @classmethod
    def parse(cls, text: str) -> JoinToken:
        """Ignores white space, which a terminal may have put in. Raises InvalidError."""
        encoded = "".join(text.split()).removeprefix(_PREFIX)
        try:
            found = _TOKEN.fullmatch(base64.urlsafe_b64decode(encoded + "=="))
        except ValueError:
            found = None
        if not found or len(text) > MESSAGE_BYTES_MAX:
            raise InvalidError(
                f"That is not a whole join token, which is one word that starts with {_PREFIX}.",
                NEW_TOKEN,
            )
        return cls(parse_addresses(found[1].decode()), found[2].decode(), found[3])

    @property
    def text(self) -> str:
        content = f"{','.join(self.http_addresses)} {self.token_id} ".encode() + self.key
        return _PREFIX + base64.urlsafe_b64encode(content).decode().rstrip("=")

    @property
    def name(self) -> str:
        """As `curve key list` shows it."""
        return token_name(self.token_id)

    @property
    def expires_at_seconds(self) -> int:
        return int(self.token_id.partition(".")[0])

    @property
    def is_node_only(self) -> bool:
        return self.token_id.endswith(_NODE_ONLY)

    def admits(self, services: Collection[str]) -> bool:
        return not self.is_node_only or set(services) <= set(self.token_id.split(".")[2:-1])

    def belongs_to(self, keyring: Keyring) -> bool:
        """Whether a present or an earlier secret of the keyring has issued it."""
        known = (*keyring.secrets, *keyring.retired)
        return any(hmac.compare_digest(self.key, _key(each, self.token_id)) for each in known)


class JoinRequest:
    """The host's side of one exchange."""

    def __init__(self, token: JoinToken, node: NodeClaim | None = None) -> None:
        self._key = token.key
        self._identity = Identity.generate()
        claims = {
            "aud": "metaserver",
            "recipient": str(self._identity.to_public()),
            "node": node and json.loads(json.dumps(asdict(node), default=bytes.hex)),
        }
        self.body = jwt.encode(claims, token.key, _ALGORITHM, {"kid": token.token_id}).encode()

    def open_answer(self, answer: bytes) -> Credentials | NodeGrant:
        """Raises UnauthenticatedError, or the error that the metaserver has sealed."""
        try:
            sealed = jwt.decode(answer, self._key, [_ALGORITHM], audience="host")["sealed"]
            return _outcome_of(
                json.loads(pyrage.decrypt(base64.b64decode(sealed), [self._identity]))
            )
        except (jwt.InvalidTokenError, pyrage.DecryptError, KeyError, TypeError, ValueError):
            raise UnauthenticatedError(
                "The answer does not come from the cluster that issued the token.", NEW_TOKEN
            ) from None


@dataclass(frozen=True, slots=True)
class VerifiedRequest:
    """The metaserver's side of one exchange."""

    token: JoinToken
    recipient: Recipient
    node: NodeClaim | None

    def answer(self, outcome: Credentials | NodeGrant | CurveError) -> bytes:
        content = json.dumps(_fields_of(outcome)).encode()
        sealed = base64.b64encode(pyrage.encrypt(content, [self.recipient])).decode()
        return jwt.encode({"aud": "host", "sealed": sealed}, self.token.key, _ALGORITHM).encode()


def verify_request(keyring: Keyring, request: bytes) -> VerifiedRequest:
    """Raises UnauthenticatedError."""
    for secret in keyring.secrets:
        try:
            token_id = jwt.get_unverified_header(request)["kid"]
            token = JoinToken.derive(secret, (), token_id)
            claims = jwt.decode(request, token.key, [_ALGORITHM], audience="metaserver")
            recipient = Recipient.from_str(str(claims["recipient"]))
            node = _claim_of(claims["node"]) if claims.get("node") else None
        except (jwt.InvalidTokenError, pyrage.RecipientError, KeyError, TypeError, ValueError):
            continue
        if token.expires_at_seconds <= clock.now():
            raise UnauthenticatedError("The join token has expired.", NEW_TOKEN)
        return VerifiedRequest(token, recipient, node)
    raise UnauthenticatedError(
        "The join token is damaged, belongs to another cluster, or is from before a rotation.",
        NEW_TOKEN,
    )


def _claim_of(fields: Any) -> NodeClaim:
    if not str.isprintable(fields["name"]):
        raise ValueError
    keys = {role: bytes.fromhex(key) for role, key in dict.items(fields.get("service_keys", {}))}
    if not keys.keys() <= set(SERVICE_ROLES):
        raise ValueError
    return NodeClaim(
        fields["name"], bytes.fromhex(fields["public_key"]), bool(fields["check_only"]), keys
    )


def _fields_of(outcome: Credentials | NodeGrant | CurveError) -> dict[str, Any]:
    if isinstance(outcome, CurveError):
        return {"error": [outcome.kind, outcome.message, outcome.remedy]}
    if isinstance(outcome, NodeGrant):
        grant = asdict(outcome)  # older hosts refuse an unknown field in it
        return {"services": grant.pop("services"), "node": grant}
    keyring = outcome.keyring
    text = encode(keyring) if keyring.generation else keyring.secret.hex()
    return {"secret": text, "metaservers": outcome.metaservers}


def _outcome_of(fields: Any) -> Credentials | NodeGrant:
    if "error" in fields:
        kind, message, remedy = fields["error"]
        raise error_of_kind(ErrorKind(kind), message, remedy)
    if "node" in fields:
        return NodeGrant(**fields["node"], services=fields.get("services", ()))
    if not isinstance(keyring := decode(str(fields["secret"]), "The answer"), Keyring):
        raise TypeError
    return Credentials(keyring, fields["metaservers"])


def _key(secret: bytes, token_id: str) -> bytes:
    tokens_key = hmac.digest(secret, b"curve join tokens", "sha256")
    return hmac.digest(tokens_key, token_id.encode(), "sha256")
