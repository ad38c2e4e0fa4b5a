"""The objects of the JSON output and the library's records, from the dataclasses that both use.

The comment at the end of a field's line explains the field, and lists the words of a state.
"""

from __future__ import annotations

import dataclasses
import inspect
import io
import re
import sys
import tokenize
from collections.abc import Iterator
from enum import Enum
from typing import Any

from curve_py import client
from curve_py.backup.catalog import BackupInfo
from curve_py.backup.metadata import MetadataBackupInfo
from curve_py.client.chunkservers.scrub import ScrubInfo
from curve_py.records.chunkservers import UnreachableStore

from doctools.markdown import code, prose, table


def blocks() -> dict[str, str]:
    exported = [getattr(client, name) for name in vars(client)["__all__"]]
    others = [BackupInfo, MetadataBackupInfo, ScrubInfo, UnreachableStore]
    kinds = [kind for kind in (*exported, *others) if _is_record(kind)]
    for kind in kinds:  # The list grows by the records that its members contain.
        for field in dataclasses.fields(kind):
            kinds += [
                each for each in _types(kind, field) if _is_record(each) and each not in kinds
            ]
    rows = sorted((_word(kind), code(kind.__name__), ", ".join(_fields(kind))) for kind in kinds)
    return {"records": table(("object", "record of the library", "fields"), rows)}


def _is_record(kind: object) -> bool:
    return isinstance(kind, type) and dataclasses.is_dataclass(kind)


def _word(kind: type) -> str:
    """Turns ShareServerInfo into "share server"."""
    return re.sub(r"\B(?=[A-Z])", " ", kind.__name__.removesuffix("Info")).lower()


def _types(kind: type, field: dataclasses.Field[Any]) -> list[type]:
    """The classes that the annotation of a field names."""
    known = vars(sys.modules[kind.__module__])
    named = (known.get(name) for name in re.findall(r"\w+", str(field.type)))
    return [each for each in named if isinstance(each, type)]


def _fields(kind: type) -> Iterator[str]:
    comments = _comments(kind)
    for field in dataclasses.fields(kind):
        notes = []
        for each in _types(kind, field):
            if _is_record(each):
                notes.append(f"*{_word(each)}*")
            elif issubclass(each, Enum):
                notes.append(", ".join(str(member.value) for member in each))
        if comment := comments.get(field.name):
            notes.append(prose(re.sub(r"\bNone\b", "null", comment)))
        yield code(field.name) + (f" ({'; '.join(notes)})" if notes else "")


def _comments(kind: type) -> dict[str, str]:
    """The comments within or at the end of each statement of the class, by its first word."""
    comments: dict[str, str] = {}
    first = ""
    for token in tokenize.generate_tokens(io.StringIO(inspect.getsource(kind)).readline):
        if token.type == tokenize.NEWLINE:
            first = ""
        elif token.type == tokenize.NAME:
            first = first or token.string
        elif token.type == tokenize.COMMENT and first:
            comments[first] = token.string.lstrip("# ")
    return comments
