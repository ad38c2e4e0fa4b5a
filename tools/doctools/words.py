"""Bounds the size of the manual, which otherwise grows with every change.

All Markdown files share one budget of words. A single page has no limit.
"""

from __future__ import annotations

import argparse
from collections import Counter
from pathlib import Path

from doctools import ROOT
from doctools.links import Repository

TOTAL_WORDS_MAX = 149_999
_LARGEST_PAGES_COUNT = 10


def words_by_page(root: Path) -> Counter[str]:
    pages = [path for path in Repository(root).files if path.endswith(".md")]
    return Counter({page: len((root / page).read_text("utf-8").split()) for page in pages})


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="tools/check-words", description="Checks the manual's total of words."
    )
    parser.add_argument("directory", nargs="?", type=Path, default=ROOT)
    root = parser.parse_args().directory
    words = words_by_page(root)
    if not words:
        parser.error(f"{root} has no Markdown files; name the root of a checkout")
    if words.total() <= TOTAL_WORDS_MAX:
        return 0
    print(
        f"The manual has {words.total():,} words, but may have at most {TOTAL_WORDS_MAX:,}. "
        "Delete text that is outdated or said twice. The largest pages are:"
    )
    for page, count in words.most_common(_LARGEST_PAGES_COUNT):
        print(f"{count:9,}  {page}")
    return 1
