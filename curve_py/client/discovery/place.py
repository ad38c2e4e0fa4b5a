"""The host and zone of this client, by the names that chunkservers have as `server` and `zone`.

Every attach names them, so that a pool with locality can serve it nearby (docs/guides/pools.md),
and so that the removal of a lost host finds it. The metaservers look up a zone that the client does
not know. Reads one small file.
"""

from __future__ import annotations

import contextlib
import os
import socket
from typing import NamedTuple

from curve_py.base.types import NODE_CHARACTERS_MAX
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import ConfigError
from curve_py.parsing.user_files import read_json

ENV_HOST = "CURVE_HOST"
ENV_ZONE = "CURVE_ZONE"  # also the setting `zone` of a chunkserver and of the CSI driver


class Place(NamedTuple):
    host: str = ""
    zone: str = ""


def own_place(node_id: str = "") -> Place:
    """`node_id` is that of a node agent. Raises ConfigError."""
    given, joined = given_place(), _joined_place()
    host = given.host or joined.host or node_id or socket.gethostname()
    return Place(host, given.zone or (joined.zone if host == joined.host else ""))


def given_place() -> Place:
    """The place as far as the environment names it. Raises ConfigError."""
    return Place(_variable(ENV_HOST), _variable(ENV_ZONE))


def place_variables() -> dict[str, str]:
    """The variables that give a client in another process our place, even without CURVE_ROOT."""
    if _joined_place().host:
        return dict(zip((ENV_HOST, ENV_ZONE), own_place(), strict=True))
    return {name: os.environ[name] for name in (ENV_HOST, ENV_ZONE) if name in os.environ}


def _variable(name: str) -> str:
    value = os.environ.get(name, "").strip()
    if not _is_name(value):
        raise ConfigError(
            f"{name} must have at most {NODE_CHARACTERS_MAX} characters, all of them printable.",
            "Unset it, or give a name as `curve host list` shows it.",
        )
    return value


def _joined_place() -> Place:
    """A damaged record of `curve join` must not fail an attach."""
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
        record = read_json(Layout().record_file)
        if all(map(_is_name, place := Place(record["name"], record["zone"]))):
            return place
    return Place()


def _is_name(value: object) -> bool:
    return isinstance(value, str) and len(value) <= NODE_CHARACTERS_MAX and value.isprintable()
