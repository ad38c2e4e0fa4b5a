"""The verbs that destroy data for good, and what each asks a person at a terminal first.

verb.py gives each of them the option --yes. A verb that names its object, such as `volume delete`,
declares that option and asks by itself, once it has looked the object up. Pure.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any


def giving_up(what: str) -> str:
    """The question of --lost."""
    return f"Give up the data of {what} for good?"


# Each gets the values of the verb's parameters. Empty: this command line destroys nothing.
QUESTIONS: dict[str, Callable[[Mapping[str, Any]], str]] = {
    "leave": lambda v: giving_up("this host") if v["lost"] else "",
    "down": lambda v: "Delete the cluster with all its volumes?" if v["delete"] else "",
}
