"""A health report as text and as JSON, shared by `curve health` and `curve status`. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import Any

from curve_py.cli.chunkserver.names import Names
from curve_py.client import HealthReport
from curve_py.rules.health.findings import Finding, Severity

_SHOWN_PER_CODE_MAX = 10  # for people; JSON has more


def health_fields(report: HealthReport, names: Names) -> dict[str, Any]:
    findings = [asdict(each) | {"message": names.told(each.message)} for each in report.findings]
    notices = [asdict(each) for each in report.notices]
    return {"health": report.health, "findings": findings, "notices": notices}


def finding_lines(found: Sequence[Finding], names: Names) -> Iterator[str]:
    for code, group in itertools.groupby(found, key=lambda each: each.code):
        findings = list(group)
        rank = "NOTE" if findings[0].severity is Severity.OK else findings[0].severity
        for each in findings[:_SHOWN_PER_CODE_MAX]:
            yield f"{rank:<5} {code}: {names.told(each.message)}"
            yield f"      {each.remedy}"
        if (more := len(findings) - _SHOWN_PER_CODE_MAX) > 0:
            yield f"{rank:<5} {code}: {more} more; --json lists them."
