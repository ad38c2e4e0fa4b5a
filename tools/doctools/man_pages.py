"""Man pages: section 1 from the tree of commands, and section 8 from the services' settings.

`python -m doctools.man_pages DIRECTORY` writes them below it, as tools/package does.
"""

from __future__ import annotations

import gzip
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import typer.main

from curve_py.base.version import VERSION
from curve_py.cli.tree import app

from doctools.tables import commands, settings

_MANUAL = "/usr/share/doc/curve/docs/"
_SERVICES = {
    "metaserver": "Keep the metadata of a Curve cluster.",
    "chunkserver": "Store replicas of Curve's volumes on one disk.",
    "agent": "Serve Curve's volumes as block devices of this host.",
    "csi": "Provide Curve's volumes to Kubernetes.",
    "share-server": "Serve Curve's shares over NFS.",
    "worker": "Carry out Curve's backups, restores, imports and mirrors.",
    "gateway": "Export Curve's volumes over NVMe/TCP.",
}
_ESCAPES = {"\\": r"\e", "-": r"\-", "'": r"\(aq", '"': r"\(dq", "~": r"\(ti", "^": r"\(ha"}
_ESCAPES |= {each: rf"{each}\:" for each in "|#"}  # a line may break there


def pages() -> dict[str, str]:
    """The roff source of each page, by its file name."""
    found = dict(_command_pages(typer.main.get_command(app), "curve"))
    return found | dict(map(_service_page, _SERVICES))


def write(directory: Path) -> None:
    for name, text in pages().items():
        path = directory / f"man{name[-1]}" / f"{name}.gz"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(gzip.compress(text.encode("ascii"), mtime=0))


def _command_pages(command: Any, name: str) -> Iterator[tuple[str, str]]:
    parameters = [each for each in command.params if not each.hidden]
    usages = [_roff(commands.usage(each)).replace(" ", r"\ ") for each in parameters]
    options = [
        (f"`{commands.spelling(each)}`{commands.default(each)}", each.help or "")
        for each in parameters
        if each.help or each.param_type_name == "option"
    ]
    lists = {}
    if hasattr(command, "list_commands"):
        usages.append("COMMAND ...")
        verbs = {verb: command.get_command(None, verb) for verb in command.list_commands(None)}
        for title, listed in (command.sections or {"Commands": verbs}).items():
            lists[title.upper()] = [
                (_link(f"{name} {verb}"), commands.paragraphs(verb, verbs[verb])[0])
                for verb in listed
            ]
            for verb in listed:
                yield from _command_pages(verbs[verb], f"{name} {verb}")
    lists["OPTIONS"] = [*options, ("`-h|--help`", "Explain the command.")]
    group, _, last = name.rpartition(" ")
    related = [_link(group)] if group else []
    related += [f"`curve-{each}`(8)" for each in _SERVICES if not group or each == last]
    related.append("docs/reference/cli.md")
    yield _page(name, 1, usages, commands.paragraphs(name, command), lists, related)


def _service_page(service: str) -> tuple[str, str]:
    about = [
        _SERVICES[service],
        "Each setting is a key of the TOML file, a variable such as `CURVE_LOG_LEVEL`, and, "
        "unless it is a table, an option such as `--log-level`. The later of these wins.",
    ]
    keys = []
    for key, kind, default, meaning in settings.rows(settings.SERVICES[service], ()):
        note = default if default in ("", "required") else f"default {default}"
        keys.append((f"{key} ({'; '.join(filter(None, (kind, note)))})", meaning))
    usages = [_roff("[--config FILE] [--SETTING VALUE]...")]
    related = [_link("curve"), _link("curve join"), "docs/reference/settings.md"]
    return _page(f"curve-{service}", 8, usages, about, {"SETTINGS": keys}, related)


def _page(
    name: str,
    section: int,
    usages: Iterable[str],
    paragraphs: list[str],
    lists: dict[str, list[tuple[str, str]]],
    related: Iterable[str],
) -> tuple[str, str]:
    title = name.replace(" ", "-")
    lines = [f'.TH {title.upper()} {section} "" "Curve {VERSION}" "Curve"', ".nh", ".ad l"]
    lines += [".SH NAME", _roff(f"{title} - {paragraphs[0].replace('`', '').rstrip('.')}")]
    lines += [".SH SYNOPSIS", _roff(f"`{name}`"), *usages]
    lines += [".SH DESCRIPTION", "\n.PP\n".join(map(_roff, paragraphs))]
    for heading, items in lists.items():
        lines.append(f".SH {heading}")
        lines += [f".TP\n{_roff(term)}\n{_roff(text)}".rstrip() for term, text in items]
    lines += [".SH SEE ALSO", _roff(", ".join(related))]
    return f"{title}.{section}", "\n".join(lines) + "\n"


def _link(command: str) -> str:
    return f"`{command.replace(' ', '-')}`(1)"


def _roff(text: str) -> str:
    """A help text, or its Markdown, as one line in which `code` is bold."""
    text = re.sub(r"\[[\w-]+\.md\]\((\S+?)\)", r"docs/reference/\1", text)
    text = re.sub(r"reference/\.\./|\\(?=[<*])", "", text)
    text = re.sub(r"(?<![\w/])docs/", _MANUAL, " ".join(text.split()))
    text = "".join(_ESCAPES.get(c, c) if c.isascii() else rf"\[u{ord(c):04X}]" for c in text)
    if text.startswith("."):  # roff would read the line as a request
        text = r"\&" + text
    return re.sub("`([^`]*)`", r"\\fB\1\\fR", text)


if __name__ == "__main__":
    write(Path(sys.argv[1]))
