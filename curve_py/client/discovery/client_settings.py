"""/etc/curve/client.toml, which leads the command and the library to this host's cluster.

It is the last resort: every other way to name a cluster comes first. Blocks (disk).
"""

from __future__ import annotations

import contextlib
import os
from dataclasses import dataclass
from pathlib import Path

from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import ConfigError, InvalidError
from curve_py.parsing.addresses import parse_addresses
from curve_py.parsing.user_files import read_toml
from curve_py.service.known_metaservers import KnownMetaservers

_KEYS = 'It takes metaservers = ["HOST:PORT"], secret_file = "PATH" and agent_socket = "PATH".'


@dataclass(frozen=True, slots=True)
class ClientSettings:
    metaservers: list[str]
    secret_file: Path
    agent_socket: str  # empty: the command starts an agent of its own


def read_client_settings(layout: Layout) -> ClientSettings | None:
    """None: there is no such file. Raises ConfigError."""
    path = layout.settings_file("client")
    if not os.path.exists(path):
        return None
    keys = read_toml(path)
    listed = keys.pop("metaservers", "")
    for key, value in keys.items():
        if key not in ("secret_file", "agent_socket") or not isinstance(value, str):
            raise ConfigError(f"{path} has an unknown key or a wrong value at '{key}'.", _KEYS)
    try:
        addresses = parse_addresses(map(str, listed if isinstance(listed, list) else [listed]))
    except InvalidError as error:
        raise ConfigError(f"{path}: {error.message}", error.remedy) from None
    if not addresses:
        raise ConfigError(f"{path} names no metaservers.", _KEYS)
    secret_file = Path(keys.get("secret_file", layout.secret_file))
    return ClientSettings(_current(layout, addresses), secret_file, keys.get("agent_socket", ""))


def _current(layout: Layout, given: list[str]) -> list[str]:
    """Adds the metaservers that this host's services have learnt. The file of an early host names
    only the first one, and the command is needed most when that one is down.
    """
    lists = [KnownMetaservers(given)]
    for folder in (layout.state_dir, layout.agent_dir):
        with contextlib.suppress(OSError):
            lists += [KnownMetaservers(given, file) for file in folder.glob("metaservers/*.json")]
    return max(lists, key=lambda known: known.version).addresses
