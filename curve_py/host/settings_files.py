"""Changes single values in the services' settings, and keeps all that the operator has written.

Blocks (disk).
"""

from __future__ import annotations

import json
import os
import re
import tomllib
from collections.abc import Mapping
from pathlib import Path

from curve_py.errors import ConfigError
from curve_py.files import write_durably
from curve_py.user_files import decode_text, read_toml

_VALUE = r"""\[(?:"[^"]*"|'[^']*'|#.*|[^]"'#])*\]|"[^"]*"|'[^']*'|[^\s#]+"""


def read_settings(path: Path) -> str:
    """Raises ConfigError if the file is no TOML."""
    read_toml(path)
    return decode_text(path.read_bytes())


def with_key(path: Path, text: str, key: str, value: object) -> str:
    """Returns the text of `path` with this top-level key. Raises ConfigError."""
    keys, written = tomllib.loads(text), json.dumps(value, ensure_ascii=False)
    if key not in keys:
        return f"{key} = {written}\n{text}"
    pattern = re.compile(rf"^([ \t]*{key}[ \t]*=[ \t]*)(?:{_VALUE})", re.MULTILINE)
    edited = pattern.sub(lambda found: found[1] + written, text, count=1)
    try:
        if tomllib.loads(edited) == {**keys, key: value}:
            return edited
    except ValueError:
        pass
    raise ConfigError(
        f"'{key}' in {path} is written in a way that this command cannot change.",
        f"Write it on one line, like: {key} = {written}",
    )


def with_hosts(text: str, moves: Mapping[str, str]) -> str:
    """Returns the text with another IP address in each HOST:PORT that `moves` names."""
    shown = {_as_host(old): _as_host(new) for old, new in moves.items()}
    pattern = rf"(?<![\w.:-])({'|'.join(map(re.escape, shown))})(?=:\d)"
    return re.sub(pattern, lambda found: shown[found[1]], text) if shown else text


def rewrite(path: Path, text: str) -> None:
    """The file keeps its owner and its mode. Raises OSError."""
    path = path.resolve()
    write_durably(path, text, like=os.stat(path))


def set_key(path: Path, key: str, value: object) -> None:
    rewrite(path, with_key(path, read_settings(path), key, value))


def _as_host(address: str) -> str:
    return f"[{address}]" if ":" in address else address
