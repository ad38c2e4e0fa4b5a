"""A health report as a protocol message, and back. The reader needs to know none of its codes."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.proto import health_pb2 as pb
from curve_py.rules.health.findings import Finding, HealthReport, Severity
from curve_py.rules.health.remedies import Remedy, RemedyStep, sentences


def report_message(report: HealthReport) -> pb.HealthReport:
    return pb.HealthReport(
        health=report.health,
        findings=map(finding_message, report.findings),
        notices=map(finding_message, report.notices),
    )


def health_report(message: pb.HealthReport) -> HealthReport:
    findings, notices = map(finding_of, message.findings), map(finding_of, message.notices)
    return HealthReport(_severity(message.health), tuple(findings), tuple(notices))


def finding_message(found: Finding) -> pb.HealthFinding:
    return pb.HealthFinding(
        code=found.code,
        severity=found.severity,
        subject=found.subject,
        message=found.message,
        remedies=[asdict(each) for each in found.remedies],
        cause_code=found.cause_code,
        cause_subject=found.cause_subject,
    )


def _severity(word: str) -> Severity:
    return Severity.__members__.get(word, Severity.ERROR)


def finding_of(found: pb.HealthFinding) -> Finding:
    severity, remedies = _severity(found.severity), tuple(map(_remedy, found.remedies))
    words, cause = (found.message, sentences(remedies)), (found.cause_code, found.cause_subject)
    return Finding(found.code, severity, found.subject, *words, remedies, *cause)


def _remedy(remedy: pb.Remedy) -> Remedy:
    steps = (RemedyStep(s.action, s.text, s.subject, tuple(s.argv), s.host) for s in remedy.steps)
    return Remedy(remedy.condition, remedy.text, tuple(steps), tuple(remedy.subjects))
