"""Converts between records and protocol messages, whose fields mostly have the same names.

The caller gives the values that differ. A field that neither the caller nor the source has raises
AttributeError, so a new or renamed field is never left out silently.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields
from functools import cache
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from _typeshed import DataclassInstance
    from google.protobuf.descriptor import Descriptor
    from google.protobuf.message import Message

_Record = TypeVar("_Record", bound="DataclassInstance")
_Message = TypeVar("_Message", bound="Message")
_SCALARS = (int, str, bytes, float)


def record_from(kind: type[_Record], message: Message, /, **values: Any) -> _Record:
    """A repeated field becomes a tuple, and a map becomes a dict."""
    for name in _record_fields(kind):
        if name not in values:
            value = getattr(message, name)
            values[name] = value if isinstance(value, _SCALARS) else _collection(value)
    return kind(**values)


def message_from(kind: type[_Message], record: object, /, **values: Any) -> _Message:
    """A value of None leaves its field unset."""
    for name in _message_fields(kind.DESCRIPTOR):
        if name not in values:
            values[name] = getattr(record, name)
    return kind(**values)


@cache
def _record_fields(kind: type[DataclassInstance]) -> tuple[str, ...]:
    return tuple(field.name for field in fields(kind))


@cache
def _message_fields(descriptor: Descriptor) -> tuple[str, ...]:
    return tuple(descriptor.fields_by_name)


def _collection(value: Any) -> Any:
    if isinstance(value, Mapping):
        return dict(value) if value else {}  # Even an empty map is slow to copy.
    return tuple(value)
