"""Bounds the size of the manual, which otherwise grows with every change.

Each Markdown file has a budget of words, and the budgets' sum has a limit. A page can therefore
grow only at the cost of another.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from pathlib import Path

from doctools import ROOT
from doctools.links import Repository

BUDGETS = "tools/word-budgets.txt"
TOTAL_WORDS_MAX = 149_999


def problems(root: Path) -> Iterator[str]:
    budgets: dict[str, int] = {}
    for number, line in enumerate((root / BUDGETS).read_text("utf-8").splitlines(), 1):
        match line.split():
            case []:
                pass
            case [page, budget] if budget.isdecimal() and page not in budgets:
                budgets[page] = int(budget)
            case _:
                yield f"{BUDGETS}:{number}: write a path and a number, and name each page once"

    pages = [path for path in Repository(root).files if path.endswith(".md")]
    for page in pages:
        words = len((root / page).read_text("utf-8").split())
        if page not in budgets:
            yield f"{page} has {words} words and no budget; add it to {BUDGETS}"
        elif words > budgets[page]:
            yield (
                f"{page} has {words} words, but a budget of {budgets[page]}; shorten it, or "
                f"take the words from another page in {BUDGETS}"
            )
    for page in sorted(budgets.keys() - pages):
        yield f"{page} has a budget, but is no page; remove it from {BUDGETS}"
    if (total := sum(budgets.values())) > TOTAL_WORDS_MAX:
        yield f"{BUDGETS}: the sum is {total}, but at most {TOTAL_WORDS_MAX}; shorten some pages"


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/check-words", description="Checks word budgets.")
    parser.add_argument("directory", nargs="?", type=Path, default=ROOT)
    root = parser.parse_args().directory
    if not (root / BUDGETS).is_file():
        parser.error(f"{root} has no file {BUDGETS}")
    found = list(problems(root))
    for problem in found:
        print(problem)
    return 1 if found else 0
