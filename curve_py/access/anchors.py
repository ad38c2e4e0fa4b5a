"""The CA certificates with which a credential verifies servers.

A key trusts its CA until that expires. A keyring goes on trusting it: it holds the CA's private
key, so the date protects it from nothing, and its servers must still reach each other to replace
the CA. Any thread.
"""

from __future__ import annotations

import functools
import ssl

from curve_py import clock
from curve_py.access.key import Key
from curve_py.access.keyring import Keyring

_MARGIN_SECONDS = 600  # connections change over before the end


def anchors(held: Keyring | Key) -> str:
    """Empty: the calls use no TLS."""
    trusted = held.trusted
    if isinstance(held, Key) or clock.now() + _MARGIN_SECONDS < first_expiry(trusted):
        return trusted
    return prolonged(trusted)


@functools.lru_cache(maxsize=16)
def first_expiry(trusted: str) -> float:
    """In Unix seconds. It does without `certificates`, whose import would slow every command."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(cadata=trusted)
    except (ssl.SSLError, ValueError):  # there is none, or the connection will say what is wrong
        return float("inf")
    ends = (str(each["notAfter"]) for each in context.get_ca_certs())
    return min(map(ssl.cert_time_to_seconds, ends), default=float("inf"))


@functools.lru_cache(maxsize=16)
def prolonged(trusted: str) -> str:
    from curve_py.access.certificates import prolong

    return prolong(trusted)
