"""The option --if-needed, with which a verb that creates or deletes can be run twice.

A verb gets the option from `@verb(repeatable=True)`, and prints `changed` in its JSON.

Invariants: only the answer "not found" about the thing itself counts as gone, and only for a
well-formed name; a create succeeds only if it can show that the thing is the same, and alters
nothing but its credentials; an option that was left out demands nothing.
tests/unit/cli/test_repeat.py lists what becomes of each option.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, TypeVar

from curve_py.cli.output import Output
from curve_py.errors import ExistsError, InvalidError, NotFoundError
from curve_py.parsing.lists import split_list


@dataclass(frozen=True)
class NameForm:
    """Marks a parameter of a verb that deletes: the form of a name that can exist."""

    pattern: str
    hint: str = ""  # a sentence for the remedy
    is_list: bool = False  # the verb splits one argument into several names

    def check(self, value: str | Sequence[str]) -> None:
        """Nothing has a name like "a,b", but that does not show that a and b are gone.

        Raises InvalidError.
        """
        names = [value] if isinstance(value, str) else value
        if self.is_list:
            names = split_list(names) or names
        for name in names:
            if not re.fullmatch(self.pattern, name):
                remedy = "Correct it, and give each name as an argument of its own."
                raise InvalidError(
                    f"{name!r:.140} is not a valid name, so nothing shows that it is gone.",
                    f"{remedy} {self.hint}".strip(),
                )


NAME = NameForm("[A-Za-z0-9][A-Za-z0-9._-]{0,127}")
SNAPSHOT = NameForm(f"{NAME.pattern}@{NAME.pattern}", "A snapshot or a backup is VOLUME@NAME.")
VOLUME_OR_SNAPSHOT = NameForm(f"{NAME.pattern}(@{NAME.pattern})?")
NODE = NameForm(r"[^\s,;]+")

# Maps the name of a trait to its present and its wanted value. A wanted None matches any value.
Traits = Mapping[str, tuple[object, object]]

_Thing = TypeVar("_Thing")
# The parameters on the command line, or None if --if-needed is not among them.
_GIVEN: ContextVar[Set[str] | None] = ContextVar("given", default=None)


@contextlib.contextmanager
def command_line(given: Set[str]) -> Iterator[None]:
    """Surrounds the run of a verb. `given` names the parameters that the user has written."""
    token = _GIVEN.set(given if "if_needed" in given else None)
    try:
        yield
    finally:
        _GIVEN.reset(token)


def if_needed() -> bool:
    return _GIVEN.get() is not None


def given(parameter: str, value: _Thing) -> _Thing | None:
    """The value, unless it is only the parameter's default."""
    return value if parameter in (_GIVEN.get() or ()) else None


def look_up(find: Callable[[], _Thing | None]) -> _Thing | None:
    try:
        return find()
    except NotFoundError:
        return None


def create(
    called: str,
    make: Callable[[], _Thing],
    find: Callable[[], _Thing | None],
    traits: Callable[[_Thing], Traits],
    *,
    is_unfinished: Callable[[_Thing], object] = lambda _: False,
    remedy: str = "Choose another name, or change or delete what has this one.",
) -> tuple[_Thing, bool]:
    """Returns the thing, and whether this command has made it. Raises CurveError.

    It looks first, because a second `make` may be costly, or fail for another reason than the
    name. If the thing is the same but unfinished, `make` gets the chance to resume it.
    """
    if not if_needed():
        return make(), True
    found = look_up(find)
    if found is None:
        try:
            return make(), True
        except ExistsError:  # another script may have been faster
            if (found := look_up(find)) is None:
                raise
    check_same(called, traits(found), remedy)
    if is_unfinished(found):
        with contextlib.suppress(ExistsError):  # the cluster is finishing it already
            return make(), True
    return found, False


def check_same(called: str, traits: Traits, remedy: str) -> None:
    """Raises ExistsError, which names each difference."""
    differences = [
        f"{trait}: {_text(present)}, not {_text(wanted)}"
        for trait, (present, wanted) in traits.items()
        if wanted is not None and present != wanted
    ]
    if differences:
        raise ExistsError(f"{called} exists, but differs in {'; '.join(differences)}.", remedy)


def _text(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, Set):
        value = " and ".join(sorted(value))
    return "none" if value in ("", None) else str(value)


def report(
    output: Output, called: str, changed: bool, fields: Mapping[str, Any], *sentences: str
) -> None:
    """Prints the result of `create`. The sentences are for a thing that is new."""
    lines = sentences if changed else [f"{called} exists already. Nothing was changed."]
    output.result({**fields, "changed": changed}, *lines)


@contextlib.contextmanager
def unless_gone(output: Output, fields: Mapping[str, Any]) -> Iterator[None]:
    """Surrounds a deletion and its report, and prints `fields` if there is nothing to delete.

    Find the cluster or the repository before it, because their absence is a NotFoundError too.
    """
    try:
        yield
    except NotFoundError as error:
        if not if_needed():
            raise
        output.result({**fields, "changed": False}, f"{error.message} Nothing was changed.")


def present(find: Callable[[], _Thing]) -> list[_Thing]:
    """For a verb that looks before it deletes: the thing, or with --if-needed perhaps nothing."""
    found = look_up(find) if if_needed() else find()
    return [] if found is None else [found]
