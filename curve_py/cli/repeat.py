"""The option --if-needed, with which a verb that creates or deletes can be run twice.

verb.py gives the option to VERBS, and each of them prints `changed` in its JSON. Invariants: only
the answer "not found" about the thing itself counts as gone; a create never alters what it meets;
an option that was left out demands nothing.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Mapping, Set
from contextvars import ContextVar
from typing import Any, TypeVar

from curve_py.cli.output import Output
from curve_py.errors import ExistsError, NotFoundError

VERBS = frozenset(
    f"{noun} {verb}"
    for noun, verbs in {
        "backup": ("create", "delete", "restore", "keygen"),
        "gateway": ("export", "unexport", "remove"),
        "key": ("create", "revoke"),
        "metadata": ("schedule", "unschedule"),
        "mirror": ("enable", "follow", "disable"),
        "policy": ("create", "delete"),
        "pool": ("create", "delete"),
        "repository": ("create", "delete"),
        "share": ("create", "delete", "unpublish"),
        "snapshot": ("create", "delete", "schedule", "unschedule"),
        "trash": ("restore", "purge"),
        "volume": (
            *("create", "clone", "import", "delete", "detach"),
            *("export", "unexport", "publish", "unpublish"),
        ),
    }.items()
    for verb in verbs
)

# By the name of a trait: what it is, and what the command asks for. None asks for nothing.
Traits = Mapping[str, tuple[object, object]]

_Thing = TypeVar("_Thing")
# The parameters on the command line. None: it has no --if-needed.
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
    name. `make` also gets the chance to resume what is unfinished.
    """
    if not if_needed():
        return make(), True
    found = look_up(find)
    if found is None or is_unfinished(found):
        try:
            return make(), True
        except ExistsError:  # another script may have been faster
            if (found := look_up(find)) is None:
                raise
    differences = [
        f"{trait}: {_text(present)}, not {_text(wanted)}"
        for trait, (present, wanted) in traits(found).items()
        if wanted is not None and present != wanted
    ]
    if differences:
        raise ExistsError(f"{called} exists, but differs in {'; '.join(differences)}.", remedy)
    return found, False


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
