"""The commands of `curve` with their arguments and options, from the Typer tree."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator
from enum import Enum
from typing import Any

import typer.main

from curve_py.cli.tree import app

from doctools.markdown import code, described, prose, table

# The page explains these options once, because nearly every command has them.
# The value is part of the key: `curve up` and `curve bench run` reuse two of the names.
_COMMON = (
    "--dir D",
    "--metaservers HOST:PORT,...",
    "--secret FILE",
    "--json",
    "--wide",
    "--if-needed",
)
_YES = "--yes|-y"  # The page explains it too, but a synopsis shows it.
# These guides say all that a command's help says after its first paragraph, so the page links to
# them instead.
_GUIDES = {
    "curve upgrade": "guides/upgrading.md#upgrading-the-services",
    "curve leave": "guides/maintenance.md#removing-a-disk-or-a-host",
    "curve join": "guides/several-hosts.md#gateways-share-servers-and-workers",
    "curve volume import": "guides/images.md",
    "curve volume move": "guides/pools.md#moving-a-volume-to-another-pool",
    "curve volume headroom": "guides/failures.md#a-full-pool",
    "curve key revoke": "security.md#revoking",
    "curve snapshot create": "guides/snapshots.md#taking-a-snapshot",
    "curve policy create": "guides/backups.md#policies",
    "curve mirror demote": "guides/mirroring.md#a-planned-switch",
    "curve metadata restore": "guides/recovery.md#when-all-metaservers-are-lost",
    "curve share create": "guides/shares.md#without-kubernetes",
    "curve chunkserver drain": "guides/maintenance.md#removing-a-disk-or-a-host",
    "curve disk grow": "guides/maintenance.md#growing-a-store",
    "curve disk replace": "guides/failures.md#replacing-a-disk",
    "curve disk remove": "guides/by-files.md#several-stores-on-a-disk",
    "curve host move": "guides/maintenance.md#changing-addresses",
    "curve host remove": "guides/failures.md#a-dead-host",
    "curve security strict": "security.md#making-a-cluster-strict",
    "curve security rotate-ca": "security.md#rotation",
}


def blocks() -> dict[str, str]:
    commands = dict(_commands(typer.main.get_command(app), "curve"))
    verbs: dict[str, list[str]] = {}
    for name in commands:
        group, _, verb = name.rpartition(" ")
        verbs.setdefault(group, []).append(_link(verb, name))
    rows = [(code(group), ", ".join(links)) for group, links in verbs.items()]
    explainers: dict[str, str] = {}
    sections = [_section(name, command, explainers) for name, command in commands.items()]
    return {"commands": table(("command", "verbs"), rows), "commands/all": "\n\n".join(sections)}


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


def _section(name: str, command: Any, explainers: dict[str, str]) -> str:
    """The synopsis leaves out the optional flags that the list below it explains."""
    parameters = [
        each for each in command.params if not each.hidden and spelling(each) not in _COMMON
    ]
    explained = [each for each in parameters if each.help and spelling(each) != _YES]
    usages = [
        usage(each).replace(" ", "\0")
        for each in parameters
        if each.required or each.param_type_name == "argument" or each not in explained
    ]
    parts = [f"### {name}"]
    if usages:
        synopsis = textwrap.fill(
            " ".join([name, *usages]), 110, subsequent_indent="    ", break_on_hyphens=False
        )
        parts.append(textwrap.indent(synopsis.replace("\0", " "), "    "))
    texts = paragraphs(name, command)
    if name in _GUIDES:
        texts = [f"{texts[0]} See the [guide](../{_GUIDES[name]})."]
    parts += [textwrap.fill(text, 120, break_on_hyphens=False) for text in texts]
    if explained:
        parts.append("\n".join(_rows(name, explained, explainers)))
    return "\n\n".join(parts)


def _rows(name: str, parameters: list[Any], explainers: dict[str, str]) -> Iterator[str]:
    """Explains each parameter, or links to an earlier command that has the very same one.

    `explainers` has the first command of each row so far, and gains this command's new rows.
    """
    links = []
    for parameter in parameters:
        meaning = " ".join(prose(parameter.help).split())
        row = f"- {code(_listed(parameter))}{default(parameter)}: {meaning}"
        explainer = explainers.setdefault(row, name)
        if explainer == name:
            yield row
        else:
            links.append(_link(code(_listed(parameter).split()[0]), explainer))
    if links:
        yield f"- As above: {', '.join(links)}."


def _link(text: str, name: str) -> str:
    return f"[{text}](#{name.replace(' ', '-')})"


def _listed(parameter: Any) -> str:
    text = spelling(parameter)
    return f"{text}..." if parameter.multiple and "..." not in text else text


def spelling(parameter: Any) -> str:
    if parameter.param_type_name == "argument":
        dots = "..." if parameter.nargs < 0 else ""
        return str(parameter.metavar or parameter.name.upper() + dots)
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
