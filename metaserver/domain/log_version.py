"""The cluster's versions, and the version that a command needs (docs/formats/metaserver-log.md).

A metaserver stops at a command or a field that it does not know. Each one that is newer than
release 0.1.0 therefore declares its version with `since`. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, is_dataclass
from typing import Any, TypeVar

# The newest version that each release reads. No release stops between them.
LOG_0_1, LOG_0_2, LOG_0_3, LOG_0_4, LOG_0_5, LOG_0_6, LOG_0_7 = 1, 9, 10, 11, 12, 13, 14
FLOOR = LOG_0_6  # that of the previous release; only commands and `domain` know older ones
NEWEST = LOG_0_7

_Class = TypeVar("_Class", bound=type)
_DECLARED: dict[tuple[type, str], int] = {}


def since(version: int, *field_names: str) -> Callable[[_Class], _Class]:
    """Declares the version of a command, or else of these fields of a command or a record."""

    def declare(kind: _Class) -> _Class:
        _DECLARED.update({(kind, name): version for name in field_names or ("",)})
        return kind

    return declare


def declared_version(kind: type, field_name: str = "") -> int:
    return _DECLARED.get((kind, field_name), LOG_0_1)


def version_of(record: Any) -> int:
    """A field that has its default does not count, because the codec leaves it out."""
    version = declared_version(type(record))
    for field in fields(record):
        if (value := getattr(record, field.name)) != field.default:
            parts = value if isinstance(value, tuple) else (value,)
            inner = map(version_of, parts) if parts and is_dataclass(parts[0]) else ()
            version = max(version, declared_version(type(record), field.name), *inner)
    return version
