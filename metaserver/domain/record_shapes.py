"""Converts records to and from the values that msgspec writes and reads.

msgspec parses the JSON, checks the types and refuses unknown fields. It cannot take the records
themselves, because it would write their defaults, ignore unknown fields and use base64 for bytes.
Each record class therefore gets a Struct as its schema, and two functions that copy the fields.
These are compiled at first use, like the methods of a dataclass, because a loop over the fields is
several times slower. Only the names of fields enter that code, and never any data. Any thread.
"""

from __future__ import annotations

import dataclasses
import sys
import types
from collections.abc import Callable
from enum import Enum
from functools import cache, cached_property, partial
from typing import Any, NamedTuple, Union, get_args, get_origin, get_type_hints

import msgspec

Convert = Callable[[Any], Any]
TAG = "is"

# Many snapshots have equal values in these fields, so records that are read share one object.
_SHARED = {
    "Volume": "size_bytes stripe_unit_bytes placement_id region_chunks sector_bytes copyset_count "
    "next_epoch fence qos origin",
    "Snapshot": "volume_id schedule",
    "Layer": "volume_id",
    "Attachment": "holder node_id key host zone",
    "Publication": "node_id",
    "Event": "action actor address",
    "Schedule": "name backup",
}


class _Recent(dict[Any, Any]):
    """The results of a conversion, by argument. It is faster and smaller than an `lru_cache`."""

    def __init__(self, convert: Convert, count_max: int = 1024) -> None:
        self._convert, self._count_max = convert, count_max

    def __missing__(self, key: Any) -> Any:
        if len(self) >= self._count_max:
            self.clear()
        return self.setdefault(key, self._convert(key))


_shared_scalar = _Recent(lambda value: value, 80_000).__getitem__  # one id for each volume
_shared_label = _Recent(lambda label: (*map(sys.intern, label),)).__getitem__


class _Form(NamedTuple):
    """How a type is stored. A conversion is None if msgspec needs none."""

    schema: Any
    write: Convert | None = None
    read: Convert | None = None


class Shapes(dict[type[Any], "Shape"]):
    """By record class. `decode_any` reads the JSON of a record of any class."""

    def __init__(self, decode_any: Convert) -> None:
        self._decode_any = decode_any
        self._untagged = cache(partial(Shape, shapes=self, tagged=False))

    def __missing__(self, cls: type[Any]) -> Shape:
        return self.setdefault(cls, Shape(cls, self, tagged=True))

    def to_tagged(self, record: Any) -> dict[str, Any]:
        """{"is": name of the class, fields...}."""
        return self[type(record)].write(record)

    def form(self, hint: Any) -> _Form:
        origin, arguments = get_origin(hint), get_args(hint)
        if hint == tuple[str, str]:  # a label
            return _Form(tuple[str, ...], list, _shared_label)
        if origin is tuple:
            schema, write, read = self.form(arguments[0])
            return _Form(
                types.GenericAlias(tuple, (schema, ...)),
                (lambda items: [*map(write, items)]) if write else list,
                (lambda items: (*map(read, items),)) if read else None,
            )
        if origin in (Union, types.UnionType):
            is_record = dataclasses.is_dataclass(arguments[0])
            if not is_record or arguments[1:] != (types.NoneType,):
                return _Form(msgspec.Raw, self.to_tagged, self._decode_any)
            shape = self[arguments[0]]
        elif hint is bytes:
            return _Form(str, bytes.hex, bytes.fromhex)
        elif hint in (int, str, bool) or issubclass(hint, Enum):
            return _Form(hint)
        else:
            shape = self._untagged(hint)
        return _Form(shape.schema, shape.write, shape.read)


class Shape:
    """The schema and the conversions of one record class."""

    def __init__(self, cls: type[Any], shapes: Shapes, *, tagged: bool) -> None:
        hints = get_type_hints(cls)
        self._cls = cls
        self._head = {TAG: cls.__name__} if tagged else {}
        self._fields = [
            (field.name, shapes.form(hints[field.name]), field.default)
            for field in dataclasses.fields(cls)
        ]
        schema_fields: list[tuple[str, Any] | tuple[str, Any, Any]] = []
        for name, form, default in self._fields:
            if default is dataclasses.MISSING:
                schema_fields.append((name, form.schema))
            else:
                schema_fields.append((name, form.schema, None if form.read else default))
        self.schema = msgspec.defstruct(
            cls.__name__,
            schema_fields,
            tag_field=TAG if tagged else None,
            forbid_unknown_fields=True,
            kw_only=True,
            frozen=True,
            gc=False,
        )

    @cached_property
    def decoder(self) -> msgspec.json.Decoder[Any]:
        """From JSON to the schema. Raises msgspec.DecodeError or ValueError."""
        return msgspec.json.Decoder(self.schema)

    @cached_property
    def write(self) -> Callable[[Any], dict[str, Any]]:
        """Without defaults: a program that does not know a field stops only where it is used."""
        names: dict[str, Any] = {}
        lines = [f"result = {self._head!r}"]
        for name, form, default in self._fields:
            names |= {f"write_{name}": form.write, f"default_{name}": default}
            value = f"source.{name}"
            line = f"result[{name!r}] = " + (f"write_{name}({value})" if form.write else value)
            if default is None:
                line = f"if {value} is not None: {line}"
            elif default is not dataclasses.MISSING:
                line = f"if {value} is not default_{name} and {value} != default_{name}: {line}"
            lines.append(line)
        return _compile(lines, names)

    @cached_property
    def read(self) -> Convert:
        """From the schema to the record. Raises ValueError."""
        cls = self._cls
        # The constructor of a frozen class makes a call for each field, which would double the time
        # of a load. The record therefore begins as an object of a subclass that is not frozen.
        plain = {name: getattr(object, name) for name in ("__init__", "__setattr__", "__delattr__")}
        draft = type(cls.__name__, (cls,), {"__slots__": (), **plain})
        names: dict[str, Any] = {"cls": cls, "draft": draft}
        lines = ["result = draft()"]
        for name, form, default in self._fields:
            read = form.read
            if name in _SHARED.get(cls.__name__, "").split():
                read = _Recent(read).__getitem__ if read else _shared_scalar
            names |= {f"read_{name}": read, f"default_{name}": default}
            value = f"read_{name}(source.{name})" if read else f"source.{name}"
            if read and default is not dataclasses.MISSING:
                absent = "None" if form.read else f"default_{name}"
                value = f"default_{name} if source.{name} is {absent} else {value}"
            lines.append(f"result.{name} = {value}")
        lines.append("result.__class__ = cls")
        if hasattr(cls, "__post_init__"):
            lines.append("result.__post_init__()")
        return _compile(lines, names)


def _compile(lines: list[str], names: dict[str, Any]) -> Convert:
    exec("\n    ".join(["def convert(source):", *lines, "return result"]), names)
    convert: Convert = names["convert"]
    return convert
