"""Keeps those lines of record_surface.py that a release's user docs show.

    python documented.py SOURCE_TREE < surface

A name counts as shown if the docs have that word in any place, so a doubtful name is kept. The REST
API, the chart's values and the agent's protocol describe themselves, and the docs point to those
descriptions, so they count as a whole. The `wire` lines stay for the rolling upgrade.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from pathlib import Path

USER_DOCS = (
    "README.md",
    "docs/concepts.md",
    "docs/performance.md",
    "docs/security.md",
    "docs/guides/*.md",
    "docs/reference/*.md",
)


class Manual:
    def __init__(self, text: str) -> None:
        self._text = text
        self._words = set(re.findall(r"[\w-]+", text))

    def shows(self, name: str) -> bool:
        kind, _, rest = name.removeprefix("required ").partition(" ")
        owner, _, part = rest.partition(": ")
        if name.startswith("required "):  # without it, an old requirement would look new
            part = ""
        words = re.findall(r"[\w-]+", part)
        match kind:
            case "command":
                is_option = part.startswith("-")
                return owner in self._text and (not is_option or words[0] in self._words)
            case "service" if words and words[0] != "variables":  # each setting is a flag too
                setting = re.sub("^--(no-)?", "", words[0]).replace("-", "_")
                return bool({words[0], setting} & self._words)
            case "library":  # the asyncio classes have the calls of the blocking ones
                member = owner.partition(".")[2]
                return not member or member.startswith("__") or member in self._words
            case "json":
                return not words or words[-1] in self._words
            case "metric":
                metric = words[0] if words else owner
                return bool({metric, re.sub("_(bucket|count|sum)$", "", metric)} & self._words)
            case _:
                return True


def documented(surface: str, source: Path) -> Iterator[str]:
    pages = (page for pattern in USER_DOCS for page in source.glob(pattern))
    manual = Manual("\n".join(page.read_text() for page in pages))
    return (line for line in surface.splitlines() if manual.shows(line.partition(" =")[0]))


if __name__ == "__main__":
    print(*documented(sys.stdin.read(), Path(sys.argv[1])), sep="\n")
