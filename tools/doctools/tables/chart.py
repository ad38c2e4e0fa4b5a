"""The values of the Helm chart, from values.yaml.

The comment directly above a key describes it. A mapping without a comment only groups values.
"""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import yaml

from doctools import ROOT
from doctools.markdown import code, described, table

CHART = ROOT / "deploy/helm/curve"
_DEFAULT_CHARACTERS_MAX = 80


def blocks() -> dict[str, str]:
    text = (CHART / "values.yaml").read_text("utf-8")
    values = yaml.load(text, yaml.CSafeLoader)
    rows = _rows(yaml.compose(text, yaml.CSafeLoader), values, "", text.splitlines())
    classes = [
        (
            code(each["name"]),
            each["fsType"],
            ", ".join(code(f"{key}: {value}") for key, value in each["parameters"].items()),
        )
        for each in values["storageClasses"]
    ]
    return {
        "chart/values": table(("value", "default", "meaning"), rows),
        "chart/classes": table(("StorageClass", "file system", "parameters"), classes),
    }


def _rows(
    mapping: Any, values: Mapping[str, Any], prefix: str, lines: Sequence[str]
) -> Iterator[tuple[str, str, str]]:
    for key, node in mapping.value:
        name, value = prefix + key.value, values[key.value]
        comment = _comment_above(lines, key.start_mark.line)
        if not comment and value and isinstance(value, dict):
            yield from _rows(node, value, f"{name}.", lines)
            continue
        remedy = "Write a comment above it in values.yaml."
        yield code(name), _default(value), described(comment, f"The chart's value {name}", remedy)


def _comment_above(lines: Sequence[str], index: int) -> str:
    above = (line.strip() for line in reversed(lines[:index]))
    comment = list(itertools.takewhile(lambda line: line.startswith("#"), above))
    return " ".join(line.lstrip("# ") for line in reversed(comment))


def _default(value: object) -> str:
    if isinstance(value, dict | list):
        text = yaml.safe_dump(value, default_flow_style=True, width=1000, sort_keys=False).strip()
    else:
        text = value if isinstance(value, str) and value else json.dumps(value)
    return code(text) if len(text) <= _DEFAULT_CHARACTERS_MAX else "see below"
