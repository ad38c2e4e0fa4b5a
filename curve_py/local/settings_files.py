"""Changes values in the services' TOML files, and keeps the operator's comments and layout.

Every function raises ConfigError for a file that it cannot read or change. May block (disk).
"""

from __future__ import annotations

import contextlib
import os
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Any

from curve_py.base.files import write_durably
from curve_py.errors import ConfigError
from curve_py.parsing.user_files import decode_text, read_toml


def read_settings(path: Path) -> str:
    read_toml(path)
    return decode_text(path.read_bytes())


def with_key(path: Path, text: str, key: str, value: object) -> str:
    """Returns the text of `path` with this top-level key."""
    return _edited(path, text, lambda settings: settings.update({key: value}))


def with_strings(path: Path, replace: Callable[[str], str]) -> str:
    """Returns the text of `path` with each string value replaced, also in tables and lists."""

    def visit(parent: Any) -> None:
        for key, value in list(parent.items() if isinstance(parent, dict) else enumerate(parent)):
            if isinstance(value, dict | list):
                visit(value)
            elif isinstance(value, str) and (new := replace(str(value))) != value:
                parent[key] = new

    return _edited(path, read_settings(path), visit)


def _edited(path: Path, text: str, change: Callable[[Any], None]) -> str:
    """The services read with tomllib, so that parser must agree with the result."""
    import tomlkit  # Most commands that import this module change no file.

    change(wanted := tomllib.loads(text))
    if wanted == tomllib.loads(text):
        return text
    with contextlib.suppress(ValueError, tomlkit.exceptions.TOMLKitError):
        change(document := tomlkit.parse(text))
        if tomllib.loads(edited := document.as_string()) == wanted:
            return edited
    raise ConfigError(
        f"This command cannot change {path}.",
        "Simplify the file: write each table in one piece, and avoid nested values.",
    )


def rewrite(path: Path, text: str) -> None:
    """The file keeps its owner and its mode. Raises OSError."""
    path = path.resolve()
    write_durably(path, text, like=os.stat(path))


def set_key(path: Path, key: str, value: object) -> None:
    text = read_settings(path)
    edited = with_key(path, text, key, value)
    if edited != text:
        rewrite(path, edited)
