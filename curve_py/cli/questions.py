"""The verbs that destroy data for good, and what each asks a person at a terminal first.

verb.py gives each of them the option --yes. A verb whose question needs an answer of the cluster,
such as `volume delete`, declares that option and asks by itself. Pure.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any


def _if_lost(what: str) -> Callable[[Mapping[str, Any]], str]:
    return lambda v: f"Give up the data of {what.format_map(v)} for good?" if v["lost"] else ""


# Each gets the values of the verb's parameters. Empty: this command line destroys nothing.
QUESTIONS: dict[str, Callable[[Mapping[str, Any]], str]] = {
    "chunkserver remove": _if_lost("chunkserver {chunkserver}"),
    "disk remove": _if_lost("disk {disk}"),
    "host remove": _if_lost("host {name}"),
    "leave": _if_lost("this host"),
    "down": lambda v: "Delete the cluster with all its volumes?" if v["delete"] else "",
}
