"""Writes the pieces of Markdown that generated tables consist of. Pure functions."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

_CODE_SPAN = re.compile(r"(`[^`]*`)")
_PAGE = re.compile(r"\bdocs/([\w/-]+\.md)(#[\w-]+)?")


class UndocumentedError(Exception):
    """The code lacks a description that a table needs. The message says where to add it."""


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [_row(head), "|" + "---|" * len(head), *map(_row, rows)]
    return "\n".join(lines)


def _row(cells: Sequence[str]) -> str:
    return "| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in cells) + " |"


def code(text: object) -> str:
    return f"`{text}`"


def codes(texts: Iterable[object]) -> str:
    return ", ".join(map(code, texts))


def prose(text: str) -> str:
    """A help text as Markdown for a page in docs/reference/. Paths of pages become links."""
    parts = _CODE_SPAN.split(text)
    parts[::2] = [_PAGE.sub(_link, re.sub(r"([<*])", r"\\\1", part)) for part in parts[::2]]
    return "".join(parts)


def _link(found: re.Match[str]) -> str:
    page, anchor = found[1], found[2] or ""
    target = page.removeprefix("reference/") if page.startswith("reference/") else f"../{page}"
    return f"[{page.rpartition('/')[2]}]({target}{anchor})"


def described(text: str | None, what: str, remedy: str) -> str:
    """`text` as Markdown. Raises UndocumentedError if it is empty."""
    if not text:
        raise UndocumentedError(f"{what} has no description. {remedy}")
    return prose(text)
