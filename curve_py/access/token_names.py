"""What the id of a join token says about the token's name and its maker. Pure."""

import hashlib

TOKEN_ROLE = "join-token"  # in the list of keys
BY_KEYRING = "by-keyring"
# `curve init` prints these two before any metaserver can store them.
BY_INIT, BY_RESTORE = "by-init", "by-restore"
_NAME_PREFIX = "join+"  # No key can have such a name.


def token_name(token_id: str) -> str:
    return _NAME_PREFIX + ".".join(token_id.split(".")[:2])


def is_token_name(name: str) -> bool:
    return name.startswith(_NAME_PREFIX)


def maker_of(token_id: str) -> str:
    """Empty if the id names none. The metaservers refuse such a token."""
    return next((word for word in token_id.split(".") if word.startswith("by-")), "")


def by_key(name: str, created_at_ms: int) -> str:
    """Names a key as the maker. The words of an id consist of letters."""
    digest = hashlib.sha256(f"{created_at_ms} {name}".encode()).digest()
    return "by-" + "".join(chr(ord("a") + byte % 26) for byte in digest[:16])
