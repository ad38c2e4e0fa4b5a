"""Converts between records and protocol messages, whose fields mostly have the same names.

The caller gives the values that differ. A field that neither the caller nor the source has raises
AttributeError, so a new or renamed field is never left out silently.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from _typeshed import DataclassInstance
    from google.protobuf.message import Message

_Record = TypeVar("_Record", bound="DataclassInstance")
_Message = TypeVar("_Message", bound="Message")


def record_from(kind: type[_Record], message: Message, /, **values: Any) -> _Record:
    """A repeated field becomes a tuple, and a map becomes a dict."""
    for field in fields(kind):
        if field.name not in values:
            values[field.name] = _plain(getattr(message, field.name))
    return kind(**values)


def message_from(kind: type[_Message], record: object, /, **values: Any) -> _Message:
    """A value of None leaves its field unset."""
    for name in kind.DESCRIPTOR.fields_by_name:
        if name not in values:
            values[name] = getattr(record, name)
    return kind(**values)


def _plain(value: Any) -> Any:
    if isinstance(value, (int, str, bytes, float)):
        return value
    return dict(value) if isinstance(value, Mapping) else tuple(value)
