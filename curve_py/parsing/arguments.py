"""Readers of the services' command lines and of JSON that drop no repeated value.

`curve` has the same rule in cli/idle_options.py. Pure, any thread.
"""

from __future__ import annotations

import argparse
from typing import Any

from curve_py.errors import InvalidError


class _StoreOnce(argparse.Action):
    _is_given = False

    def __call__(self, parser: Any, namespace: Any, values: Any, flag: str | None = None) -> None:
        if self._is_given:
            parser.error(f"{flag} is given several times, but takes one value. Give it once.")
        self._is_given = True
        setattr(namespace, self.dest, values)


class _Switch(argparse.BooleanOptionalAction):
    _given: str | None = None

    def __call__(self, parser: Any, namespace: Any, values: Any, flag: str | None = None) -> None:
        if self._given not in (None, flag):
            parser.error(f"{self._given} and {flag} exclude each other. Give one of them.")
        self._given = flag
        super().__call__(parser, namespace, values, flag)


class Parser(argparse.ArgumentParser):
    """For one command line. The parsers of its verbs are of this class too."""

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        self.register("action", None, _StoreOnce)
        self.register("action", argparse.BooleanOptionalAction, _Switch)


def unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """An `object_pairs_hook` for `json.loads`. Raises InvalidError."""
    fields: dict[str, Any] = {}
    for key, value in pairs:
        if key in fields:
            raise InvalidError(f"The field {key!a:.80} is given several times.", "Give it once.")
        fields[key] = value
    return fields
