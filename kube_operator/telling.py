"""Shows the operator's findings through Kubernetes, which works without the metaservers.

Each finding is an Event for as long as it is true. While no leader takes the operator's reports,
the findings are also an annotation of the Pods in which people run `curve health`
(curve_py/host/operator_notes.py). Both are compared with what Kubernetes has, so a new operator
removes what its predecessor has left. Blocks; one thread. A failure is only logged.
"""

from __future__ import annotations

import hashlib
import logging
import time
from collections.abc import Sequence

import httpx2
from lightkube.resources.core_v1 import Event, Pod

from curve_py.host.operator_notes import note_of
from curve_py.proto.health_pb2 import OperatorReport
from curve_py.rules.health.findings import Finding, report_of
from curve_py.rules.health.messages import finding_message
from kube_operator.events import record_event
from kube_operator.objects import marks_of, name_of
from kube_operator.release import COMPONENT_LABEL, Release, unless_gone

NOTE = "curve.storage/findings"  # an annotation of a Pod
_FINDING_LABEL = "curve.storage/finding"  # of an Event: a digest of the finding
_FINDINGS_MAX = 50  # the worst ones
_NOTE_CHARACTERS_MAX = 64 * 1024  # Kubernetes allows 256 KiB for all annotations of a Pod
_RENEW_SECONDS = 60.0  # between two looks for Events that have expired
_log = logging.getLogger(__name__)


class Teller:
    def __init__(self, release: Release, pod_name: str) -> None:
        self._release, self._pod_name = release, pod_name
        self._told: set[str] = set()
        self._due = 0.0

    def tell(self, findings: Sequence[Finding], pods: Sequence[Pod], *, has_leader: bool) -> None:
        worst = report_of(findings).findings[:_FINDINGS_MAX]
        try:
            self._keep_notes(None if has_leader else _note(worst), pods)
        except httpx2.HTTPError as error:
            _log.warning("the Pods get the findings later", extra={"error": str(error)})
        try:
            self._keep_events({_digest(each): each for each in worst}, pods)
        except httpx2.HTTPError as error:
            _log.warning("the findings become Events later", extra={"error": str(error)})

    def _keep_notes(self, note: str | None, pods: Sequence[Pod]) -> None:
        for pod in pods:
            if marks_of(pod).get(COMPONENT_LABEL) in ("metaserver", "operator"):
                self._release.mark(pod, NOTE, note)

    def _keep_events(self, wanted: dict[str, Finding], pods: Sequence[Pod]) -> None:
        if wanted.keys() == self._told and time.monotonic() < self._due:
            return
        release, by_name = self._release, {name_of(pod): pod for pod in pods}
        present = set()
        listed = release.api.list(Event, namespace=release.namespace, labels={**release.labels})
        for event in list(listed):
            if (digest := marks_of(event).get(_FINDING_LABEL)) in wanted:
                present.add(digest)
            elif digest:
                with unless_gone():
                    release.api.delete(Event, name_of(event), namespace=release.namespace)
        for digest, found in wanted.items():
            target = by_name.get(found.subject) or by_name.get(self._pod_name)
            if target and digest not in present:
                reason = found.code.title().replace("_", "")
                labels = {**release.labels, _FINDING_LABEL: digest}
                text = f"{found.message} {found.remedy}"
                record_event(release.api, target, reason, text, is_warning=True, labels=labels)
        self._told, self._due = set(wanted), time.monotonic() + _RENEW_SECONDS


def _digest(found: Finding) -> str:
    return hashlib.sha256(repr(found).encode()).hexdigest()[:32]


def _note(findings: Sequence[Finding]) -> str:
    report = OperatorReport(findings=map(finding_message, findings))
    while len(note := note_of(report, time.time())) > _NOTE_CHARACTERS_MAX:
        report.findings.pop()
    return note
