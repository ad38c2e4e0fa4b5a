"""Explains from the Pods and claims why the metaservers have no leader, and picks the runbook.

A leader names the servers that are down by itself, so these findings exist only without one.
An empty directory may be a disk that is not mounted, so every runbook is offered under the
condition that the data is lost. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence, Set

from lightkube.resources.core_v1 import Pod

from curve_py.base.chart import RECOVERING, operator_command
from curve_py.base.command_text import command_text
from curve_py.proto.health_pb2 import ServerPod
from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import Action, RemedyStep, do, if_decided, investigate
from kube_operator.objects import name_of, node_of
from kube_operator.places import Place
from kube_operator.release import pod_names
from kube_operator.servers.snapshot import Snapshot

_QUOTE_CHARACTERS_MAX = 400  # so that an Event has room for the remedy


def explained(
    seen: Snapshot, findings: Sequence[Finding], plans: Sequence[ServerPod], namespace: str
) -> list[Finding]:
    """Adds to the operator's other `findings`. It drops those that advise replacing a single
    metaserver when most are lost, because that needs a majority.
    """
    losses = {p.name: loss for p in seen.places if p.is_metaserver and (loss := _loss(seen, p))}
    refused = {each.subject for each in findings if each.code == "pod_refused"}
    pods = list(_pod_findings(seen, plans, refused, namespace))
    if 2 * len(losses) < seen.metaserver_count:
        named = {each.subject for each in findings}
        single = [_one_lost(name, loss) for name, loss in losses.items() if name not in named]
        return [*findings, *single, *(each for each in pods if each.subject not in losses)]
    others = (each for each in (*findings, *pods) if each.subject not in losses)
    return [_majority_lost(losses, seen.metaserver_count), *others]


def _loss(seen: Snapshot, place: Place) -> str:
    """Continues the metaserver's name. Empty unless something shows that its log is missing."""
    if place.is_local and place.node and place.node not in seen.nodes:
        return f"was on the deleted node {place.node}"
    if place.has_found_no_data:
        return f"finds its directory on {place.node} empty"
    # A new claim is no loss while its metaserver founds, joins or awaits a restore.
    return "does not start on its new claim" if place.is_new and place.has_crashed else ""


def _majority_lost(losses: dict[str, str], count: int) -> Finding:
    if len(losses) >= count:
        how_many, command = "No metaserver has its log", operator_command("restore-metadata")
        text = f"run `{command}`, as in 'When all metaservers are lost' in {RECOVERING}"
        last_resort = RemedyStep(Action.RESTORE_METADATA, text)
    else:
        how_many = f"{len(losses)} of the {count} metaservers lack their log"
        text = f"rescue them as in 'When most metaservers are lost' in {RECOVERING}"
        last_resort = RemedyStep(Action.RESCUE_METASERVER, text)
    details = "; ".join(f"{name} {loss}" for name, loss in sorted(losses.items()))
    return reported(
        "metaservers_lost",
        "",
        f"{how_many}: {details[:_QUOTE_CHARACTERS_MAX]}.",
        do(investigate("bring their nodes and data disks back, and mount the disks")),
        if_decided("their data is lost for good", last_resort),
    )


def _one_lost(name: str, loss: str) -> Finding:
    runbook = f"get the others to run, and follow 'Replacing a metaserver' in {RECOVERING}"
    return reported(
        "server_pod_down",
        name,
        f"The metaserver {name} {loss}.",
        do(investigate("bring its node and its data disk back, and mount the disk")),
        if_decided("its data is lost for good", investigate(runbook)),
    )


def _pod_findings(
    seen: Snapshot, plans: Sequence[ServerPod], refused: Set[str], namespace: str
) -> Iterator[Finding]:
    """`refused` has the StatefulSets whose missing Pods another finding explains."""
    pods = {name_of(pod): pod for pod in seen.pods}
    notes = {each.name: each.replacement or each.restart for each in plans}
    for name in sorted(pod_names(seen.sets.values()) - {each.name for each in seen.vacant}):
        if name not in pods:
            if (set_name := name.rpartition("-")[0]) in refused:
                continue
            obstacle, shown = "does not exist.", ["statefulset", set_name]
        elif obstacle := _obstacle(seen, pods[name]):
            shown = ["pod", name]
        else:
            continue
        plan = f" The operator {notes[name].rstrip('.')}." if notes.get(name) else ""
        describe = command_text("kubectl -n {} describe {}", namespace, shown)
        remedy = investigate(f"remove that cause, which `{describe}` shows in full")
        yield reported("server_pod_down", name, f"The Pod {name} {obstacle}{plan}", do(remedy))


def _obstacle(seen: Snapshot, pod: Pod) -> str:
    """Continues the Pod's name. Empty if Kubernetes knows of none."""
    for each in (pod.status.conditions if pod.status else None) or ():
        if each.type == "PodScheduled" and each.reason == "Unschedulable":
            return f"cannot be scheduled: {_quoted(each.message)}."
    if (node := seen.nodes.get(node_of(pod))) and node.ready != "True":
        return f"is on the node {node_of(pod)}, which is not ready."
    return ""


def _quoted(message: str | None) -> str:
    return (message or "")[:_QUOTE_CHARACTERS_MAX].rstrip(". ")
