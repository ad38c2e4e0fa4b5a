"""The findings of `curve health`, from the table that gives them their severity."""

from __future__ import annotations

from curve_py.rules.health.findings import CODES
from curve_py.rules.health.remedies import ACTIONS, CONDITIONS

from doctools.markdown import code, prose, table


def blocks() -> dict[str, str]:
    rows = ((code(name), severity, prose(meaning)) for name, (severity, meaning) in CODES.items())
    conditions = ((code(name), prose(meaning)) for name, (_, meaning) in CONDITIONS.items())
    actions = ((code(name), prose(meaning)) for name, (_, meaning) in ACTIONS.items())
    return {
        "health/findings": table(("code", "severity", "meaning"), rows),
        "health/conditions": table(("condition", "meaning"), conditions),
        "health/actions": table(("action", "meaning"), actions),
    }
