"""The values of the Helm chart, from values.yaml.

The comment directly above a key describes it. A mapping without a comment only groups values.
"""

from __future__ import annotations

import itertools
import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import yaml

from doctools import ROOT
from doctools.markdown import code, described, table

CHART = ROOT / "deploy/helm/curve"
_DEFAULT_CHARACTERS_MAX = 80
# Descriptions that differ only in the workload, which the value's name tells too.
_SCHEDULING = {
    r"Priority class of the (share )?\w+\.(?P<remark>)": "Priority class of the workload.",
    r"Nodes that may run (the )?\w+\.(?P<remark>)": "Nodes that may run the workload.",
    r"Tolerations of the \w+\.(?P<remark>.*)": "Tolerations of the workload.",
}


def blocks() -> dict[str, str]:
    text = (CHART / "values.yaml").read_text("utf-8")
    values = yaml.load(text, yaml.CSafeLoader)
    rows = _merged(_rows(yaml.compose(text, yaml.CSafeLoader), values, "", text.splitlines()))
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


def _merged(rows: Iterable[tuple[str, str, str]]) -> Iterator[tuple[str, str, str]]:
    """Gives the workloads' plain scheduling values a last row for each kind and default."""
    names: dict[tuple[str, str], list[str]] = {}
    for name, default, meaning in rows:
        for pattern, general in _SCHEDULING.items():
            if found := re.fullmatch(pattern, meaning):
                names.setdefault((default, general + found["remark"]), []).append(name)
                break
        else:
            yield name, default, meaning
    for (default, meaning), each in names.items():
        yield ", ".join(each), default, meaning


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
