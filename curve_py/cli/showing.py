"""Prints one record as its properties, for the verbs `show` that have nothing to explain."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from curve_py.base.command_text import command_text
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.cli.tables import PROPERTIES
from curve_py.errors import NotFoundError
from curve_py.parsing.durations import format_duration
from curve_py.parsing.sizes import format_size

# The end of a field's name, what replaces it for people, and how its value is written.
_UNITS: tuple[tuple[str, str, Callable[[int], str]], ...] = (
    ("_at_ms", "", time_text),
    ("_until_ms", " until", time_text),
    ("_bytes", "", format_size),
    ("_percent", "", "{} %".format),
    ("_seconds", " time", format_duration),
)
# Settings in which 0 is what the options call `none`.
_NONE_AT_ZERO = ("quota_bytes", "used_quota_bytes", "overcommit_percent", "trash_seconds")


def show_record(output: Output, field: str, record: Mapping[str, Any]) -> None:
    """`field` names the record in JSON. People get only the properties that have a value."""
    rows = [
        _row(name, value) for name, value in record.items() if value not in (None, "", (), [], {})
    ]
    output.table({field: record}, PROPERTIES, rows)


def named(noun: str, name: str, records: Iterable[Mapping[str, Any]]) -> Mapping[str, Any]:
    """Raises NotFoundError."""
    for record in records:
        if record["name"] == name:
            return record
    raise NotFoundError(
        f"There is no {noun} '{name}'.", command_text("See: curve {} list", noun.split()[0])
    )


def _row(name: str, value: Any) -> tuple[str, str]:
    for suffix, word, text_of in _UNITS:
        if name.endswith(suffix):
            text = "none" if value == 0 and name in _NONE_AT_ZERO else text_of(value)
            return name.removesuffix(suffix).replace("_", " ") + word, text
    return name.replace("_", " "), _text(value)


def _text(value: Any) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, Mapping):
        return " ".join(f"{key}={_text(each)}" for key, each in value.items())
    return ", ".join(map(_text, value)) if isinstance(value, list | tuple) else str(value)
