"""The names of the Prometheus alerts, from the rules that the chart ships and that explain them."""

from __future__ import annotations

import yaml

from doctools.markdown import codes, table
from doctools.tables.chart import CHART


def blocks() -> dict[str, str]:
    groups = yaml.load((CHART / "files/alerts.yaml").read_bytes(), yaml.CSafeLoader)["groups"]
    names: dict[tuple[str, str], list[str]] = {}
    for group in groups:
        for rule in group["rules"]:
            urgency = (rule["labels"]["severity"], rule.get("for", "0m"))
            names.setdefault(urgency, []).append(rule["alert"])
    ordered = sorted(names, key=lambda urgency: (urgency[0], _seconds(urgency[1])))
    rows = ((*urgency, codes(names[urgency])) for urgency in ordered)
    return {"alerts": table(("severity", "after", "alerts"), rows)}


def _seconds(duration: str) -> int:
    return int(duration[:-1]) * {"s": 1, "m": 60, "h": 3600, "d": 86400}[duration[-1]]
