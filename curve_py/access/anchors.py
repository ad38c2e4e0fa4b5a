"""The CA certificates with which a credential verifies servers.

A key trusts its CA until that expires. A keyring goes on trusting it: it holds the CA's private
key, so the date protects it from nothing, and its servers must still reach each other to replace
the CA. Both trust a CA before its start, which may stem from a clock that was ahead. Any thread.
"""

from __future__ import annotations

import functools
import ssl

from curve_py.access.key import Key
from curve_py.access.keyring import Keyring
from curve_py.base import clock

_MARGIN_SECONDS = 600  # connections change over before the end


def anchors(held: Keyring | Key) -> str:
    """Empty: the calls use no TLS."""
    trusted, now = held.trusted, clock.now()
    if isinstance(held, Keyring) and now + _MARGIN_SECONDS >= first_expiry(trusted):
        return prolonged(trusted)
    is_early = any(now < start for start in _times(trusted, "notBefore"))
    return prolonged(trusted, keep_end=True) if is_early else trusted


def first_expiry(trusted: str) -> float:
    """In Unix seconds."""
    return min(_times(trusted, "notAfter"), default=float("inf"))


@functools.lru_cache(maxsize=32)
def _times(trusted: str, field: str) -> tuple[int, ...]:
    """It does without `certificates`, whose import would slow every command."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(cadata=trusted)
    except (ssl.SSLError, ValueError):  # there is none, or the connection will say what is wrong
        return ()
    return tuple(ssl.cert_time_to_seconds(str(each[field])) for each in context.get_ca_certs())


@functools.lru_cache(maxsize=16)
def prolonged(trusted: str, *, keep_end: bool = False) -> str:
    from curve_py.access.certificates import prolong

    return prolong(trusted, keep_end=keep_end)
