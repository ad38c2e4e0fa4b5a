"""Fills a record from a protocol message, whose fields mostly have the same names."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from _typeshed import DataclassInstance
    from google.protobuf.message import Message

_Record = TypeVar("_Record", bound="DataclassInstance")


def record_from(kind: type[_Record], message: Message, /, **values: Any) -> _Record:
    """Copies each field that `values` lacks, and raises AttributeError if the message lacks it too.
    A repeated field becomes a tuple, and a map becomes a dict.
    """
    for field in fields(kind):
        if field.name not in values:
            values[field.name] = _plain(getattr(message, field.name))
    return kind(**values)


def _plain(value: Any) -> Any:
    if isinstance(value, (int, str, bytes, float)):
        return value
    return dict(value) if isinstance(value, Mapping) else tuple(value)
