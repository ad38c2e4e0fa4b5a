"""Converts the plainest values of a command line without Pydantic.

Typer loads Pydantic for its first conversion, even that of an absent option, and this takes longer
than most commands. Invariant: a value gets the result that Typer would give it. Typer still
converts every other value, so it also words every refusal.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from enum import Enum
from pathlib import Path
from typing import Any, Literal, get_args, get_origin

_NUMBER = re.compile(r"0|[1-9][0-9]{0,17}")
_NOT_PLAIN = object()


def add_to(parameters: Iterable[Any]) -> None:
    for parameter in parameters:
        parameter._runtime_param = _Converter()


class _Converter:
    """Takes the place of Typer's RuntimeParam."""

    def coerce(self, value: Any, param: Any, ctx: Any) -> Any:
        if (plain := _converted(value, param)) is not _NOT_PLAIN:
            return plain
        param._runtime_param = None  # Typer then builds its own
        return param.get_runtime_param().coerce(value, param=param, ctx=ctx)


def _converted(value: Any, parameter: Any) -> Any:
    described, is_many = parameter.type_descriptor, parameter.multiple or parameter.nargs == -1
    if value is None:
        return () if is_many else None
    if not described.is_list:
        return _item(value, described.annotation, described.parameter_info)
    if not isinstance(value, list | tuple):
        return _NOT_PLAIN
    (kind,) = get_args(described.annotation)
    items = [_item(each, kind, described.parameter_info) for each in value]
    return _NOT_PLAIN if _NOT_PLAIN in items else items


def _item(value: Any, kind: Any, declared: Any) -> Any:
    if declared.parser is not None:
        try:
            return declared.parser(value)
        except (ValueError, AssertionError):
            return _NOT_PLAIN
    if isinstance(kind, type) and issubclass(kind, Enum):
        return next((each for each in kind if value in (each, each.value)), _NOT_PLAIN)
    if get_origin(kind) is Literal:
        return value if value in get_args(kind) else _NOT_PLAIN
    if kind is str and type(value) is str:
        return value
    if kind is Path and type(value) is str:
        return Path(value) if _is_acceptable_path(Path(value), declared) else _NOT_PLAIN
    is_number = type(value) is kind or _NUMBER.fullmatch(str(value))
    if kind in (int, float) and is_number:
        number = kind(value)
        is_large_enough = declared.min is None or number >= declared.min
        if is_large_enough and (declared.max is None or number <= declared.max):
            return number
    return _NOT_PLAIN


def _is_acceptable_path(path: Path, declared: Any) -> bool:
    has_demands = declared.exists or declared.writable or declared.resolve_path
    if has_demands or declared.path_type or not (declared.file_okay and declared.dir_okay):
        return False
    return os.access(path, os.R_OK) or not os.path.exists(path)
