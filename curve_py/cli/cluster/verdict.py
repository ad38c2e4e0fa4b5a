"""A health report as text and as JSON, shared by `curve health` and `curve status`. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import Any

from curve_py.cli.chunkserver.names import Names
from curve_py.client import HealthReport
from curve_py.rules.health.findings import Finding, Severity, by_cause

_SHOWN_PER_CODE_MAX = 10  # for people; JSON has more


def health_fields(report: HealthReport, names: Names) -> dict[str, Any]:
    findings = [asdict(each) | {"message": names.told(each.message)} for each in report.findings]
    notices = [asdict(each) for each in report.notices]
    return {"health": report.health, "findings": findings, "notices": notices}


def finding_lines(found: Sequence[Finding], names: Names) -> Iterator[str]:
    """Each cause with its remedy, and beneath it its consequences. It has their worst severity."""
    for code, same in itertools.groupby(by_cause(found), key=lambda group: group[0].code):
        groups = list(same)
        for cause, *consequences in groups[:_SHOWN_PER_CODE_MAX]:
            yield f"{_rank(cause, *consequences):<5} {code}: {names.told(cause.message)}"
            yield f"      {cause.remedy}"
            yield from _consequence_lines(consequences, names)
        if more := groups[_SHOWN_PER_CODE_MAX:]:
            yield f"{_rank(*more[0]):<5} {code}: {len(more)} more; --json lists them."


def _rank(*findings: Finding) -> str:
    worst = max((each.severity for each in findings), key=list(Severity).index)
    return "NOTE" if worst is Severity.OK else worst


def _consequence_lines(found: Sequence[Finding], names: Names) -> Iterator[str]:
    for code, same in itertools.groupby(found, key=lambda each: each.code):
        messages = [names.told(each.message) for each in same]
        yield from (f"      - {code}: {each}" for each in messages[:_SHOWN_PER_CODE_MAX])
        if more := messages[_SHOWN_PER_CODE_MAX:]:
            yield f"      - {code}: {len(more)} more; --json lists them."
