"""Paths as people type them, and text files as their editors save them.

Owns: the meaning of "~", the encodings that are read, and the reading of TOML and JSON. May block
(disk).
"""

from __future__ import annotations

import codecs
import json
import os
import re
import tomllib
from pathlib import Path
from typing import Any

from curve_py.errors import ConfigError

TOML_BYTES_MAX = 1 << 20
DEPTH_MAX = 32  # of arrays and tables. Code that walks or prints a value recurses.
# tomllib needs quadratic time and memory for the parts of one key.
_LONG_KEY = re.compile(
    rf"""(?:\.[ \t]*+(?:[\w-]++|"(?:[^"\\\n]|\\.)*+"|'[^'\n]*+')[ \t]*+){{{DEPTH_MAX}}}"""
)


def expand_home(path: Path | str) -> Path:
    """The path with a leading "~" or "~user" replaced by that home directory. Raises ConfigError.

    A path that exists as it is written stays as it is. Version 0.1.0 created directories named "~",
    and a service must not leave the store that it has there for a new, empty one.
    """
    if not str(Path(path)).startswith("~") or os.path.lexists(path):
        return Path(path)
    try:
        return Path(path).expanduser()
    except RuntimeError:
        raise ConfigError(
            f"The home directory in {path} is not known.", "Write the whole path."
        ) from None


def decode_text(content: bytes, errors: str = "strict") -> str:
    """UTF-8, or UTF-16 with a byte order mark, as PowerShell writes it. The mark is dropped.

    Raises UnicodeDecodeError, unless `errors` names another of Python's error handlers.
    """
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return content.decode("utf-16" if is_utf16 else "utf-8-sig", errors)


def key_words(text: str) -> list[str]:
    """The words of a key from a file, a Secret or a request, without the byte order marks, comments
    and quotes that surround them.
    """
    words = re.sub(r"#[^\r\n]*|\ufeff", "", text).split()
    return [word.strip("\"'") for word in words]


def secret_value(text: str) -> str:
    """An item of a Secret, without what `kubectl create secret --from-file` takes from a file."""
    return text.removeprefix("\ufeff").strip()


def read_toml(path: Path) -> dict[str, Any]:
    """The keys of a configuration file. Raises ConfigError."""
    try:
        with open(path, "rb") as file:
            content = file.read(TOML_BYTES_MAX + 1)
    except FileNotFoundError:
        raise ConfigError(f"There is no configuration file {path}.") from None
    except OSError as error:
        raise ConfigError(f"{path} cannot be read: {error.strerror}.") from None
    if len(content) > TOML_BYTES_MAX:
        raise ConfigError(f"{path} is larger than 1 MiB.", "Name a configuration file.")
    try:
        if _LONG_KEY.search(text := decode_text(content)):
            raise RecursionError
        _check_depth(keys := tomllib.loads(text))
        return keys
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise ConfigError(
            f"{path} is not TOML: line {line} is not UTF-8.", "Save the file as UTF-8."
        ) from None
    except RecursionError:
        raise ConfigError(
            f"{path} nests its arrays or tables too deeply.", f"Use at most {DEPTH_MAX} levels."
        ) from None
    except ValueError as error:
        raise ConfigError(
            f"{path} is not TOML: {error}.",
            'Write one key per line, with plain spaces and straight quotes: wal_bytes = "1GiB"',
        ) from None


def read_json(path: Path) -> Any:
    """Raises OSError, and ValueError also for content that is nested too deeply."""
    try:
        _check_depth(content := json.loads(path.read_bytes()))
    except RecursionError:
        raise ValueError(f"it has more than {DEPTH_MAX} levels") from None
    return content


def _check_depth(value: object, levels: int = DEPTH_MAX) -> None:
    """Raises RecursionError, as the parsers do at a greater depth."""
    if isinstance(value, dict | list):
        if not levels:
            raise RecursionError
        for each in value.values() if isinstance(value, dict) else value:
            _check_depth(each, levels - 1)
