"""Records to bytes and back: canonical JSON, one encoding for commands and snapshots
(docs/formats/metaserver-log.md).

Invariant (R16): one record has one encoding: fields in the order of their declaration, without
those that have their default, no spaces, UTF-8; no unordered maps anywhere. A record with an
unknown name, version or field is refused, never guessed at. Any thread.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable
from functools import cache
from typing import Any

import msgspec

from curve_py.service.incarnation import Incarnation
from metaserver.domain.command import Command, declarations, feature_modules
from metaserver.domain.events import Entry, Recorded, Signed
from metaserver.domain.record_shapes import TAG, Shapes
from metaserver.domain.results import Done, Refusal

VERSION = 1
MALFORMED = (msgspec.DecodeError, ValueError, RecursionError)  # what a Shape raises


class CodecError(Exception):
    """These bytes are not a record that this program knows."""


class _Tag(msgspec.Struct):
    name: str = msgspec.field(name=TAG)


class _Envelope(msgspec.Struct):
    version: int
    command: msgspec.Raw = msgspec.Raw()


@cache
def _classes() -> dict[str, type[Any]]:
    """By name: the commands, and the records of all features."""
    records = (each for module in feature_modules("records") for each in vars(module).values())
    others = (Done, Refusal, Incarnation, Recorded, Signed)
    return {
        cls.__name__: cls
        for cls in (*declarations(), *records, *others)
        if dataclasses.is_dataclass(cls) and isinstance(cls, type)
    }


def decode_record(data: bytes | msgspec.Raw) -> Any:
    """Reads the JSON of `to_tagged`. Raises CodecError."""
    name = "record"
    try:
        name = msgspec.json.decode(data, type=_Tag).name
        if name not in _classes():
            raise CodecError(f"This program does not know the record {name!r:.80}.")
        shape = SHAPES[_classes()[name]]
        return shape.read(shape.decoder.decode(data))
    except MALFORMED as error:
        raise CodecError(f"A {name} cannot be read: {error!s:.200}.") from None


SHAPES = Shapes(decode_record)
to_tagged = SHAPES.to_tagged


def dump_json(value: Any) -> bytes:
    return msgspec.json.encode(value)


def dump_lines(values: Iterable[Any]) -> bytes:
    return msgspec.json.Encoder().encode_lines(values)


def encode_command(command: Entry) -> bytes:
    return dump_json({"version": VERSION, "command": to_tagged(command)})


def decode_command(data: bytes) -> Entry:
    """Raises CodecError."""
    try:
        envelope = msgspec.json.decode(data, type=_Envelope)
    except MALFORMED:
        raise CodecError("A command is not a JSON object with a version.") from None
    if envelope.version != VERSION:
        raise CodecError(f"A command has another version than {VERSION}.")
    record = decode_record(envelope.command)
    if not isinstance(record, Command | Recorded | Signed):
        raise CodecError(f"A {type(record).__name__} is not a command.")
    return record
