"""Finds references to files and headings that do not exist.

In Markdown it checks relative links with their anchors, and repository paths in code spans and code
blocks. In every other text file it checks the paths of pages below docs/, such as those in error
messages.
"""

from __future__ import annotations

import argparse
import fnmatch
import os
import posixpath
import re
from collections import Counter
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from urllib.parse import unquote, urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token

from doctools import ROOT

PARSER = MarkdownIt("commonmark").enable("table")
_PAGE_IN_CODE = re.compile(r"(?<![\w/.-])(docs/[\w/-]+\.md)(?:#([\w-]+))?")
_WORD = re.compile(r"[\w./*<>{},#@-]+")
_PLACEHOLDER = re.compile(r"<\w+>|\{[^}]*\}|\b[A-Z]+\b|\.\.\.")
# These tests name pages that exist only in their examples.
_EXEMPT = ("tests/unit/tools/test_check_links.py", "tests/unit/tools/test_site.py")


class Repository:
    """The source files below a directory: neither build products nor hidden directories."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.files = sorted(_source_files(root))
        self._paths = {*self.files, *(str(up) for f in self.files for up in Path(f).parents)}
        self._anchors: dict[str, set[str]] = {}

    def has(self, path: str) -> bool:
        return posixpath.normpath(path) in self._paths

    def has_like(self, path: str) -> bool:
        """Whether a path as people write it names something: it may hold a placeholder or a
        wildcard, leave out the extension, or give only the number of a decision.
        """
        pattern = _PLACEHOLDER.sub("*", path.rstrip("/")) if not path.endswith(".md") else path
        patterns = [pattern, f"{pattern}.*", *([f"{pattern}-*"] if path[-1].isdigit() else [])]
        return self.has(path) or any(fnmatch.filter(self._paths, each) for each in patterns)

    def problem_of(self, path: str, anchor: str) -> str | None:
        path = posixpath.normpath(path)
        if not self.has(path):
            return f"{path} does not exist"
        if anchor and path.endswith(".md"):
            if path not in self._anchors:
                self._anchors[path] = _anchors((self.root / path).read_text("utf-8"))
            if anchor not in self._anchors[path]:
                return f"{path} has no heading #{anchor}"
        return None


def _source_files(root: Path) -> Iterator[str]:
    for directory, below, names in os.walk(root):
        here = Path(directory).relative_to(root)
        below[:] = [name for name in below if _holds_sources(here / name)]
        yield from (str(here / name) for name in names if name != ".git")


def _holds_sources(directory: Path) -> bool:
    is_built = directory.parts[0].partition("-")[0] in ("build", "dist")
    is_hidden = directory.name.startswith(".") and directory.name != ".ci"
    return not (is_built or is_hidden or directory.name == "__pycache__")


def parse_page(text: str) -> list[Token]:
    """Each heading has the `id` that GitHub gives it."""
    tokens = PARSER.parse(text)
    seen: Counter[str] = Counter()
    for opening, inline in pairwise(tokens):
        if opening.type == "heading_open":
            title = "".join(part.content for part in inline.children or ())
            slug = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
            opening.attrSet("id", f"{slug}-{seen[slug]}" if seen[slug] else slug)
            seen[slug] += 1
    return tokens


def _anchors(text: str) -> set[str]:
    return {str(token.attrs["id"]) for token in parse_page(text) if token.type == "heading_open"}


def _tokens(text: str) -> Iterator[tuple[int, Token]]:
    """All tokens, inline ones too, each with the number of its first line."""
    line = 1
    for block in PARSER.parse(text):
        line = block.map[0] + 1 if block.map else line
        yield line, block
        for token in block.children or ():
            yield line, token
            if token.type in ("softbreak", "hardbreak"):
                line += 1


def _link_problem(repository: Repository, page: str, target: str) -> str | None:
    url = urlsplit(target)
    if url.scheme or url.netloc:
        return None
    path = posixpath.join(posixpath.dirname(page), unquote(url.path)) if url.path else page
    return repository.problem_of(path.lstrip("/"), unquote(url.fragment))


def _word_problem(repository: Repository, page: str, word: str) -> str | None:
    """A word is a path if it begins with a top-level directory, or is the name of a page."""
    path, _, anchor = word.rstrip(".,").removeprefix("./").partition("#")
    top, slash, _ = path.partition("/")
    if slash and top not in ("", ".", "..") and repository.has(top):
        if anchor:
            return repository.problem_of(path, anchor)
        return None if repository.has_like(path) else f"{path} does not exist"
    if path.endswith(".md") and path[0].isalnum():
        places = (posixpath.dirname(page), "docs", "")
        if not any(repository.has(posixpath.join(place, path)) for place in places):
            return f"{path} does not exist"
    return None


def _page_problems(repository: Repository, page: str, text: str) -> Iterator[tuple[int, str]]:
    for line, token in _tokens(text):
        if token.type in ("link_open", "image"):
            target = str(token.attrGet("href") or token.attrGet("src") or "")
            if problem := _link_problem(repository, page, target):
                yield line, problem
        elif token.type in ("code_inline", "code_block", "fence"):
            first = line + 1 if token.type == "fence" else line
            for number, content in enumerate(token.content.splitlines(), first):
                for word in _WORD.findall(content):
                    if problem := _word_problem(repository, page, word):
                        yield number, problem
        elif token.type == "text":
            yield from _named_page_problems(repository, token.content, line)


def _named_page_problems(
    repository: Repository, text: str, first_line: int = 1
) -> Iterator[tuple[int, str]]:
    for found in _PAGE_IN_CODE.finditer(text):
        if problem := repository.problem_of(found[1], found[2] or ""):
            yield first_line + text.count("\n", 0, found.start()), problem


def _problems(repository: Repository, path: str) -> Iterator[tuple[int, str]]:
    try:
        text = (repository.root / path).read_text("utf-8")
    except (UnicodeDecodeError, FileNotFoundError):  # binary, or a link to nothing
        return
    if path.endswith(".md"):
        yield from _page_problems(repository, path, text)
    else:
        yield from _named_page_problems(repository, text)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/check-links", description="Checks references.")
    parser.add_argument("directory", nargs="?", type=Path, default=ROOT)
    root = parser.parse_args().directory
    if not root.is_dir():
        parser.error(f"{root} is not a directory")
    repository = Repository(root)
    broken = [
        f"{path}:{line}: {problem}"
        for path in repository.files
        if path not in _EXEMPT
        for line, problem in sorted(set(_problems(repository, path)))
    ]
    for report in broken:
        print(report)
    return 1 if broken else 0
