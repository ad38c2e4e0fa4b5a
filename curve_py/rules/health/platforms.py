"""Words the remedies for the platform on which they are read: hosts, `curve up` or Kubernetes.

Every finding passes through `Site.worded`. A step about a server of the Helm release gets the words
that its rule gave to `placed`, or else those of its action here. Any other step keeps the words for
hosts, so a cluster may have gateways and clients on both sides. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import starmap
from string import Template

from curve_py.base.chart import RECOVERING, Chart, chart_of
from curve_py.base.command_text import command_text
from curve_py.errors import CurveError
from curve_py.proto import health_pb2, meta_pb2
from curve_py.rules.health.causes import with_causes
from curve_py.rules.health.findings import CODES, Draft, Finding, HealthReport, report_of
from curve_py.rules.health.remedies import Action, Advice, PlacedStep, RemedyStep, sentences
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import is_own_machine, store_id

# `$text` stands for the words on hosts. `placed` explains the other names.
_ACTIONS: dict[str, str] = {
    Action.START: "get the Pod to run (`$kubectl describe pod $pod` says what it waits for)",
    Action.RESTART: "restart the Pod with `$kubectl delete pod $pod`",
    Action.ADD_CHUNKSERVER: (
        "$text (raise the chart's value chunkserver.replicas, or add a node that matches "
        "chunkserver.autoNodeSelector)"
    ),
    Action.RESCUE_METASERVER: f"rescue them as in 'When most metaservers are lost' in {RECOVERING}",
    Action.RESTORE_METADATA: (
        f"restore the metadata as in 'When all metaservers are lost' in {RECOVERING}"
    ),
    Action.REATTACH: "$text (for a claim, delete the Pods that use it)",
}
_WHICH_POD = " (find the POD with `$kubectl get pods,services -o wide`)"
_OF_NODES = ("agent", "csi-node", "share-server")  # these services have the name of their node


@dataclass(frozen=True, slots=True)
class Site:
    """Which subjects of findings run on Kubernetes. Without a chart, only some nodes can."""

    chart: Chart | None = None
    inside: Mapping[str, bool] = field(default_factory=dict)  # any other is where the servers are
    pods: Mapping[str, health_pb2.ServerPod] = field(default_factory=dict)
    local: Container[str] = ()  # the servers that `curve up` starts

    def report(self, drafts: Iterable[Draft], others: Iterable[Finding] = ()) -> HealthReport:
        return report_of([*starmap(self.worded, with_causes(drafts)), *others])

    def worded(self, draft: Draft, cause: Draft | None = None) -> Finding:
        placed = ((each, list(self._steps(each, draft.subject))) for each in draft.remedies)
        remedies = tuple(each.worded(steps) for each, steps in placed if steps)
        code, text = draft.code, sentences(remedies)
        link = (cause.code, cause.subject) if cause else ("", "")
        return Finding(code, CODES[code][0], draft.subject, draft.message, text, remedies, *link)

    def _steps(self, remedy: Advice, subject: str) -> Iterator[RemedyStep]:
        for each in remedy.steps:
            plain = RemedyStep(each.action, each.text, each.subject, each.argv, each.host)
            own = each.subject or subject
            is_inside = self.inside.get(own, self.inside.get(subject, self.chart is not None))
            words = (
                each.on_kubernetes if isinstance(each, PlacedStep) else _ACTIONS.get(each.action)
            )
            if is_inside and words is not None:
                # Steps that differ only in their subject are printed once, with all their Pods.
                alike = [s.subject or subject for s in remedy.steps if s.text == each.text]
                action = Action.INVESTIGATE if each.argv else each.action
                plain = RemedyStep(action, self._filled(words, each.text, alike), each.subject)
            elif own in self.local and each.action == Action.START:
                text = f"{each.text} with `curve up` (kill its process first if that hangs)"
                plain = replace(plain, text=text)
            if plain.text:
                yield plain

    def _filled(self, words: str, text: str, subjects: Sequence[str]) -> str:
        pods = [self.pods.get(each) or health_pb2.ServerPod() for each in subjects]
        names = dict.fromkeys(each.name or "POD" for each in pods)
        if "$pod" in words and "POD" in names:
            words += _WHICH_POD
        chart = self.chart or Chart("NAMESPACE", "curve")
        kubectl = command_text("kubectl -n {}", chart.namespace)
        return Template(words).safe_substitute(
            text=text,
            kubectl=kubectl,
            operator=f"{kubectl} exec deployment/{chart.name}-operator -- curve-operator",
            name=chart.name,
            pod=command_text("{}", list(names)),
            node=command_text("{}", pods[0].node or "NODE"),
        )


def site_of(survey: Survey) -> Site:
    status = survey.status
    inside = {f"{e.node_id}/{e.volume_name}": e.on_kubernetes for e in status.device_troubles}
    inside |= {e.name: e.on_kubernetes for e in status.crash_loops if e.service in _OF_NODES}
    if (chart := chart_of(status.leader.helm_release)) is None:
        local = {store_id(each) for each in survey.stores if is_own_machine(each.data_address)}
        return Site(inside=inside, local=local | {*filter(is_own_machine, survey.nodes)})
    pods = dict(site_of_nodes(survey.nodes, status.leader.helm_release).pods)
    for member in status.leader.members:
        if (pod := survey.pod_of(member.node_id)).name:
            pods[member.grpc_address] = pod
    taken = {each.hostname for each in survey.stores if each.state == meta_pb2.CHUNKSERVER_STATE_UP}
    for store in survey.stores:
        subject, name = store_id(store), store.hostname  # a new leader has not heard that name
        if (pod := survey.pod_of(store.store_id)).name:
            pods[subject] = pod
        elif name and not name.startswith(f"{chart.name}-chunkserver"):
            inside[subject] = False
        elif name and (store.state == meta_pb2.CHUNKSERVER_STATE_UP or name not in taken):
            pods[subject] = health_pb2.ServerPod(name=name, node=store.server)
    for gateway in survey.gateways.gateways if survey.gateways else ():
        inside[gateway.name] = gateway.name.startswith(f"{chart.name}-gateway-")
        if inside[gateway.name]:
            pods[gateway.name] = health_pb2.ServerPod(name=gateway.name)
    for worker in (each for each in status.crash_loops if each.service == "worker"):
        inside[worker.name] = worker.hostname.startswith(f"{chart.name}-")
        pods[worker.name] = health_pb2.ServerPod(name=worker.hostname)
    return Site(chart, inside, pods)


def site_of_nodes(nodes: Mapping[str, meta_pb2.NodeStatus | CurveError], release: str) -> Site:
    """Needs no leader. `release` is that of the asking process, if it runs in a Pod."""
    answers = {a: node for a, node in nodes.items() if isinstance(node, meta_pb2.NodeStatus)}
    chart = chart_of(next((each.helm_release for each in answers.values()), release))
    names = {address: node.hostname for address, node in answers.items()}
    for address in nodes:
        if service := re.fullmatch(r"((.+)-metaserver-\d+)\.([^.]+)\.svc\b.*", address):
            names[address], chart = service[1], chart or Chart(service[3], service[2])
    pods = {address: health_pb2.ServerPod(name=name) for address, name in names.items()}
    return Site(chart, pods=pods, local={*filter(is_own_machine, nodes)})
