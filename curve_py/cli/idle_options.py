"""Finds the parts of a command line that its verb would not obey. verb.py refuses such a line.

The rules for repeated and empty values hold for every verb by themselves. An option that has no
effect beside another one, or without it, needs an `Idle` rule in its verb's decorator. Pure.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import Any


class Idle:
    """The options of these parameters have no effect if `when` holds for the values of all
    parameters. `why` continues the sentence "--option has no effect".
    """

    def __init__(
        self, *parameters: str, when: Callable[[Mapping[str, Any]], object], why: str
    ) -> None:
        self.parameters, self.when, self.why = parameters, when, why


class Takes(Enum):
    """Marks a parameter whose values differ from the usual rules."""

    # A list of KEY=VALUE. Labels have their own reader (curve_py/rules/labels.py).
    ONE_VALUE_PER_KEY = auto()
    EMPTY_VALUE = auto()


def idle_options(
    rules: Sequence[Idle],
    takes: Mapping[str, Takes],
    given: Sequence[Any],
    words: Sequence[str],
    texts: Mapping[str, Any],
    values: Mapping[str, Any],
) -> Iterator[str]:
    """Yields a cause with its remedy for each fault.

    `given` has Typer's parameter for each use of an option in the command line `words`. `texts`
    has what was typed for each parameter, and `values` what Typer has made of it.
    """
    for option, count in Counter(given).items():
        text = texts.get(option.name)
        items = [text] if isinstance(text, str) else text if isinstance(text, list | tuple) else []
        if takes.get(option.name) is Takes.ONE_VALUE_PER_KEY:
            keys = Counter(each.partition("=")[0].strip() for each in set(items))
            for key in (key for key in keys if keys[key] > 1):
                yield f"'{key}' is given with several values. Give one of them."
        if not option.opts[0].startswith("-"):
            continue
        spellings = (*option.opts, *option.secondary_opts)
        flag = next((each for each in reversed(words) if each in spellings), option.opts[0])
        if option.is_flag:
            opposites = option.opts if flag in option.secondary_opts else option.secondary_opts
            if count > 1 and (lost := [each for each in opposites if each in words]):
                yield f"{lost[0]} and {flag} exclude each other. Give one of them."
        elif count > 1 and not option.multiple:
            yield f"{flag} is given {count} times, but takes one value. Give it once."
        # An unset shell variable must not widen a filter or select a default.
        if (
            any(not each.strip() for each in items)
            and takes.get(option.name) is not Takes.EMPTY_VALUE
        ):
            yield f"{flag} is empty. Give it a value, or leave it out."
        for rule in rules:
            if option.name in rule.parameters and rule.when(values):
                yield f"{flag} has no effect {rule.why}. Leave it out."
