"""Asks the leading metaserver which nodes it hears, and gives it the operator's findings.

Neither call raises, because the operator must also work while the metaservers are away.
Both block for a few seconds at most; any thread.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence

from curve_py.errors import CurveError, InvalidError
from curve_py.proto import health_pb2 as pb
from curve_py.rules.health.findings import Finding
from curve_py.rules.health.messages import finding_message
from curve_py.rules.health.operator import bounded
from curve_py.service.meta_client import MetaClient

_CALL_SECONDS = 3.0
_log = logging.getLogger(__name__)


def heard_nodes(
    client: MetaClient, names: Iterable[str], service: str = ""
) -> dict[str, bool | None]:
    """Whether that service, or any, runs on each node. None means that the leader cannot tell."""
    unknown: dict[str, bool | None] = dict.fromkeys(names)
    if not unknown:
        return {}
    try:
        request = pb.GetHeardNodesRequest(nodes=list(unknown), service=service)
        answer = client.call("GetHeardNodes", request, _CALL_SECONDS)
    except CurveError as error:
        _log.info("the metaservers do not say which nodes run", extra={"error": error.message})
        return unknown
    return unknown | dict.fromkeys(answer.heard, True) | dict.fromkeys(answer.silent, False)


def report_findings(
    client: MetaClient, findings: Sequence[Finding], plans: pb.OperatorPlans
) -> None:
    """Replaces the operator's findings in `curve health`, which warns if these calls stop."""
    request = pb.ReportFindingsRequest(
        findings=bounded(map(finding_message, findings)), plans=plans
    )
    try:
        client.call("ReportFindings", request, _CALL_SECONDS)
    except CurveError as error:
        level = logging.WARNING if isinstance(error, InvalidError) else logging.DEBUG
        _log.log(level, "the findings are not reported", extra={"error": error.message})
