"""The findings of `curve health`, from the table that gives them their severity."""

from __future__ import annotations

from curve_py.rules.health.findings import CODES

from doctools.markdown import code, prose, table


def blocks() -> dict[str, str]:
    rows = ((code(name), severity, prose(meaning)) for name, (severity, meaning) in CODES.items())
    return {"health/findings": table(("code", "severity", "meaning"), rows)}
