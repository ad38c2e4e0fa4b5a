"""The Prometheus alerts, from the rules that the chart ships."""

from __future__ import annotations

import re

import yaml

from doctools.markdown import code, prose, table
from doctools.tables.chart import CHART


def blocks() -> dict[str, str]:
    groups = yaml.load((CHART / "files/alerts.yaml").read_bytes(), yaml.CSafeLoader)["groups"]
    rows = (
        (
            code(rule["alert"]),
            rule["labels"]["severity"],
            rule.get("for", ""),
            prose(_with_placeholders(rule["annotations"]["summary"])),
        )
        for group in groups
        for rule in group["rules"]
    )
    return {"alerts": table(("alert", "severity", "after", "summary"), rows)}


def _with_placeholders(summary: str) -> str:
    summary = re.sub(r"\{\{ \$labels\.(\w+) \}\}", lambda label: label[1].upper(), summary)
    return re.sub(r"\{\{ \$value.*?\}\}", "N", summary.replace("| humanizePercentage }}", "}} %"))
