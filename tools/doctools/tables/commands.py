"""The commands of `curve` with their arguments and options, from the Typer tree."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator
from enum import Enum
from typing import Any

import typer.main

from curve_py.cli.tree import app

from doctools.markdown import code, described, prose, table

# The page explains these options once; each command only shows them in its synopsis.
# The value is part of the key: `curve up` and `curve bench run` reuse two of the names.
_CLUSTER = ("--dir D", "--metaservers HOST:PORT,...", "--secret FILE")
_SHARED = (*_CLUSTER, "--json", "--wide", "--yes|-y")


def blocks() -> dict[str, str]:
    commands = dict(_commands(typer.main.get_command(app), "curve"))
    verbs: dict[str, list[str]] = {}
    for name in commands:
        group, _, verb = name.rpartition(" ")
        verbs.setdefault(group, []).append(f"[{verb}](#{name.replace(' ', '-')})")
    rows = [(code(group), ", ".join(links)) for group, links in verbs.items()]
    texts = {"commands": table(("command", "verbs"), rows)}
    for name, command in commands.items():
        texts[name.replace(" ", "/")] = _section(name, command)
    return texts


def _commands(group: Any, name: str) -> Iterator[tuple[str, Any]]:
    for verb in group.list_commands(None):
        command = group.get_command(None, verb)
        if command.hidden:
            continue
        if hasattr(command, "list_commands"):
            yield from _commands(command, f"{name} {verb}")
        else:
            yield f"{name} {verb}", command


def paragraphs(name: str, command: Any) -> list[str]:
    return described(command.help, code(name), "Give its function a docstring.").split("\n\n")


def _section(name: str, command: Any) -> str:
    parameters = [parameter for parameter in command.params if not parameter.hidden]
    usages = [usage(parameter) for parameter in parameters]
    cluster = {f"[{option}]" for option in _CLUSTER}
    if cluster.issubset(usages):
        usages = [*(each for each in usages if each not in cluster), "[CLUSTER]"]
    words = [name, *(each.replace(" ", "\0") for each in usages)]
    synopsis = textwrap.fill(
        " ".join(words), 110, subsequent_indent="    ", break_on_hyphens=False
    ).replace("\0", " ")
    parts = [f"### {name}", f"```\n{synopsis}\n```"]
    parts += [
        textwrap.fill(text, 120, break_on_hyphens=False) for text in paragraphs(name, command)
    ]
    rows = [
        f"- {code(spelling(parameter))}{default(parameter)}: "
        + " ".join(prose(parameter.help).split())
        for parameter in parameters
        if parameter.help and spelling(parameter) not in _SHARED
    ]
    if rows:
        parts.append("\n".join(rows))
    return "\n\n".join(parts)


def spelling(parameter: Any) -> str:
    if parameter.param_type_name == "argument":
        return str(parameter.metavar or parameter.name.upper() + "..." * (parameter.nargs < 0))
    flags = "|".join([*parameter.opts, *parameter.secondary_opts])
    if parameter.is_flag:
        return flags
    if isinstance(parameter.default, Enum):
        return f"{flags} {'|'.join(choice.value for choice in type(parameter.default))}"
    is_number = parameter.bare_type().strip("<>").startswith(("int", "float"))
    return f"{flags} {parameter.metavar or ('N' if is_number else parameter.name.upper())}"


def usage(parameter: Any) -> str:
    text = spelling(parameter) if parameter.required else f"[{spelling(parameter)}]"
    return f"{text}..." if parameter.multiple and ",..." not in text else text


def default(parameter: Any) -> str:
    value = parameter.default
    if parameter.required or not value:
        return ""
    if value is True:
        value = parameter.opts[0]
    elif isinstance(value, float):
        value = f"{value:g}"
    return f" (default {code(value.value if isinstance(value, Enum) else value)})"
