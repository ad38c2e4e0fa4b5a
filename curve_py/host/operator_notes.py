"""Adds the Kubernetes operator's findings to the verdict of a command that no leader answers.

While the metaservers have no leader, the operator writes its findings into an annotation of their
Pods and of its own (kube_operator/telling.py). The kubelet keeps that annotation in a file of the
Pod, so the reader needs no network, no DNS and no token. Blocks briefly (disk).
"""

from __future__ import annotations

import os
import time
from pathlib import Path

from google.protobuf import json_format

from curve_py.base.chart import chart_of, own_release
from curve_py.proto.health_pb2 import OperatorReport
from curve_py.rules.health.findings import HealthReport, report_of

ENV_FILE = "OPERATOR_FINDINGS_FILE"
RENEW_SECONDS = 30  # the operator changes the annotation at least so often
_VALID_SECONDS = 4 * RENEW_SECONDS
_WITHOUT_LEADER = ("metaservers_unreachable", "metaservers_no_quorum", "metaservers_refuse")


def note_of(report: OperatorReport, now: float) -> str:
    """The first line only makes the kubelet write the file anew, which gives the note its age."""
    return f"{int(now // RENEW_SECONDS)}\n{json_format.MessageToJson(report, indent=None)}"


def with_operator_findings(report: HealthReport) -> HealthReport:
    """A leader's verdict has these findings already."""
    path = os.environ.get(ENV_FILE)
    if not (path and any(each.code in _WITHOUT_LEADER for each in report.findings)):
        return report
    from curve_py.rules.health.operator import operator_findings, reported_findings
    from curve_py.rules.health.platforms import Site

    noted = _read(Path(path))
    own = map(Site(chart_of(own_release())).worded, operator_findings(noted))
    return report_of([*reported_findings(noted), *own, *report.findings, *report.notices])


def _read(path: Path) -> OperatorReport:
    """A missing or spoiled note says nothing. An old one says only that the operator is silent."""
    try:
        text = path.read_text().partition("\n")[2]
        noted = json_format.Parse(text, OperatorReport(), ignore_unknown_fields=True)
        is_old = time.time() - path.stat().st_mtime > _VALID_SECONDS
    except (OSError, ValueError, json_format.ParseError):
        return OperatorReport()
    return OperatorReport(is_overdue=True) if is_old else noted
