"""Lets MkDocs build the pages as they are written for GitHub.

The site has the repository's layout, so links to files outside docs/ need no rewriting. Its
navigation is the index in docs/README.md.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable
from itertools import pairwise
from pathlib import Path
from xml.etree import ElementTree

from markdown import Extension, Markdown
from markdown.blockparser import BlockParser
from markdown.util import Registry
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File, Files

from doctools.links import PARSER, parse_page

_INDEX = "docs/README.md"


class _CommonMarkParser(BlockParser):
    def parseDocument(self, lines: Iterable[str]) -> ElementTree.ElementTree:
        html = PARSER.renderer.render(parse_page("\n".join(lines)), PARSER.options, {})
        try:
            return ElementTree.ElementTree(ElementTree.fromstring(f"<div>{html}</div>"))
        except ElementTree.ParseError as error:
            raise PluginError(f"Bad HTML ({error}). Put any <name> in backticks.") from None


class _CommonMark(Extension):
    """Python-Markdown's own dialect breaks numbered steps that contain commands. Only its parser
    is replaced, so MkDocs still checks the links and collects the headings.
    """

    def extendMarkdown(self, md: Markdown) -> None:
        md.parser = _CommonMarkParser(md)
        md.preprocessors = Registry()
        md.treeprocessors.deregister("inline")
        md.treeprocessors.deregister("prettify")


def on_config(config: MkDocsConfig) -> None:
    config.markdown_extensions.append(_CommonMark())
    sections = _sections((Path(config.docs_dir).parent / _INDEX).read_text("utf-8"))
    config.nav = [{"Curve": "README.md"}, {"Index and glossary": _INDEX}]
    config.nav += [{title: pages} for title, pages in sections.items()]


def _sections(index: str) -> dict[str, list[dict[str, str]]]:
    """The links in the lists of the index, by the heading above them."""
    sections: dict[str, list[dict[str, str]]] = {}
    title = ""
    for opening, inline in pairwise(parse_page(index)):
        if opening.type == "heading_open":
            title = inline.content
        elif opening.type == "paragraph_open" and opening.level:
            sections.setdefault(title, []).extend(
                {text.content: posixpath.normpath(f"docs/{link.attrs['href']}")}
                for link, text in pairwise(inline.children or ())
                if link.type == "link_open"
            )
    return sections


def on_files(files: Files, config: MkDocsConfig) -> Files:
    root = Path(config.docs_dir).parent
    theme = [file for file in files if file.src_dir != config.docs_dir]
    sources = [
        File(str(path.relative_to(root)), str(root), config.site_dir, config.use_directory_urls)
        for pattern in config.extra["sources"]
        for path in sorted(root.glob(pattern))
    ]
    return Files([*theme, *sources])
