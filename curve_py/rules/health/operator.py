"""The findings that only the Kubernetes operator can make. It reports them to the leader."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace

from curve_py.proto import health_pb2 as pb
from curve_py.rules.health.findings import CODES, Draft, Finding, finding
from curve_py.rules.health.messages import finding_of
from curve_py.rules.health.platforms import Site
from curve_py.rules.health.remedies import Advice, do, investigate, otherwise, placed, wait

REPORTED_PER_CODE_MAX = 50


def reported(code: str, subject: str, message: str, *remedies: Advice) -> Finding:
    """The operator words its remedies for Kubernetes itself."""
    return Site().worded(finding(code, subject, message, *remedies))


def bounded(findings: Iterable[pb.HealthFinding]) -> Iterator[pb.HealthFinding]:
    """Limits each code by itself, so that a fault of many nodes hides no other finding."""
    counts: Counter[str] = Counter()
    for each in findings:
        counts[each.code] += 1
        if counts[each.code] <= REPORTED_PER_CODE_MAX:
            yield each


def reported_findings(report: pb.OperatorReport) -> Iterator[Finding]:
    for each in map(finding_of, report.findings):
        code = each.code if each.code in CODES else "health_unknown"  # the operator upgrades first
        yield replace(each, code=code, severity=CODES[code][0])


def operator_findings(report: pb.OperatorReport) -> Iterator[Draft]:
    if report.is_overdue:
        yield finding(
            "health_unknown",
            "operator",
            "The state of the Kubernetes nodes is unknown, because the operator does not report. "
            "Without it, Pods do not leave a dead node, and no server is replaced.",
            do(wait("a moment and ask again")),
            otherwise(
                placed(
                    investigate("see the events and the log of the operator's Pod"),
                    "$text (`$kubectl describe pod -l app.kubernetes.io/component=operator`, "
                    "`$kubectl logs deployment/${name}-operator`)",
                )
            ),
        )
