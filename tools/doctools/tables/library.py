"""The public calls and errors of `curve_py.client`, from signatures and docstrings."""

from __future__ import annotations

import inspect
import textwrap
from enum import Enum
from typing import Any

from curve_py import client, errors
from curve_py.backup.catalog import BackupCatalog

from doctools.markdown import code, codes, described, table

# Exports and the node agent use these to drive the native client. Applications do not.
_PLUMBING = frozenset(
    {
        *("attach", "client", "forget", "give_up", "handle", "node"),
        *("chunk_status", "remember", "secret", "settle", "submit", "take_map"),
    }
)
# These only return a group of calls, and the page names each above the table of its group.
_ACCESSORS = frozenset(
    {
        *("backups", "gateways", "keys", "membership", "mirrors", "policies", "repositories"),
        *("projects", "security", "shares", "snapshots", "transfers", "trash", "volumes"),
    }
)


def blocks() -> dict[str, str]:
    return {
        "library/cluster": _calls(client.Cluster),
        "library/volumes": _calls(client.Volumes),
        "library/snapshots": _calls(client.Snapshots),
        "library/backups": _calls(client.Backups),
        "library/transfers": _calls(client.Transfers),
        "library/mirrors": _calls(client.Mirrors),
        "library/metaservers": _calls(client.Metaservers),
        "library/security": _calls(client.Security),
        "library/keys": _calls(client.Keys),
        "library/projects": _calls(client.Projects),
        "library/trash": _calls(client.Trash),
        "library/repositories": _calls(client.Repositories),
        "library/policies": _calls(client.Policies),
        "library/catalog": _calls(BackupCatalog),
        "library/shares": _calls(client.Shares),
        "library/gateways": _calls(client.Gateways),
        "library/volume": _calls(client.Volume),
        "library/not-awaited": _not_awaited(),
        "library/errors": _errors(),
    }


def _members(kind: type) -> dict[str, Any]:
    return {
        name: member
        for name, member in inspect.getmembers(kind)
        if not name.startswith("_")
        and name not in _PLUMBING
        and (callable(member) or isinstance(member, property))
    }


def _calls(blocking: type) -> str:
    """The asyncio class has the same calls, so one table describes both."""
    rows = []
    for name, member in sorted(_members(blocking).items()):
        if blocking is client.Cluster and name in _ACCESSORS:
            continue
        summary = (inspect.getdoc(member) or "").partition("\n\n")[0]
        meaning = described(summary, f"{blocking.__name__}.{name}", "Give it a docstring.")
        rows.append((code(_signature(name, member)), meaning))
    return table(("call", "meaning"), rows)


def _signature(name: str, member: Any) -> str:
    if isinstance(member, property):
        return name
    signature = inspect.signature(member)
    parameters = [
        parameter.replace(annotation=parameter.empty, default=_shown(parameter.default))
        for parameter in signature.parameters.values()
        if parameter.name != "self"
    ]
    result = str(signature.return_annotation).replace("builtins.", "")
    return f"{name}{inspect.Signature(parameters)}" + ("" if result == "None" else f" -> {result}")


class _Name(str):
    """Prints without quotes."""

    def __repr__(self) -> str:
        return str(self)


def _shown(default: object) -> object:
    """The default of a parameter as a program writes it, and never as an address in memory."""
    if isinstance(default, Enum):
        return _Name(f"{type(default).__name__}.{default.name}")
    return _Name("...") if " at 0x" in repr(default) else default


def _not_awaited() -> str:
    plain, iterated = [], []
    for class_name in sorted(name for name in vars(client)["__all__"] if name.startswith("Async")):
        for name, member in _members(getattr(client, class_name)).items():
            if isinstance(member, property) or inspect.iscoroutinefunction(member):
                continue
            result = str(inspect.signature(member).return_annotation)
            if result.startswith(("AsyncIterator", "AsyncGenerator")):
                iterated.append(f"{class_name}.{name}")
            else:
                plain.append(name)
    text = (
        f"With asyncio, you await every call except {codes(plain)} and the iterators. "
        f"You use `async for` with {codes(iterated)}. Properties are not awaited either."
    )
    return textwrap.fill(text, 120)


def _errors() -> str:
    rows = []
    for kind in errors.ErrorKind:
        error = type(errors.error_of_kind(kind, ""))
        meaning = described(error.__doc__, error.__name__, "Give the class a docstring.")
        rows.append((code(error.__name__), code(kind.value), meaning))
    return table(("exception", "kind", "meaning"), rows)
