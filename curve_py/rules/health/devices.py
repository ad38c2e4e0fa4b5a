"""The findings about block devices and Pods' mounts that fail, wait or have not come back."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from curve_py.base.command_text import command_text
from curve_py.proto.health_pb2 import DeviceTrouble
from curve_py.proto.meta_pb2 import ClusterStatus
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import (
    after_plan,
    do,
    if_decided,
    investigate,
    otherwise,
    placed,
    run,
)
from curve_py.rules.health.wording import in_its_log

_REPLACE_PODS = (
    "delete the Pods that use it, unless the operator does (see `kubectl get events -A "
    "--field-selector source=curve-operator`)"
)


def device_findings(status: ClusterStatus) -> Iterator[Draft]:
    for each in status.device_troubles:
        if each.kind == DeviceTrouble.KIND_LOST:
            yield _lost(each)
        elif each.kind == DeviceTrouble.KIND_MOUNT_BROKEN:
            yield _broken(each)
        elif each.kind == DeviceTrouble.KIND_DAMAGED:
            yield _damaged(each)
        elif each.kind == DeviceTrouble.KIND_MISSING:
            yield _missing(each)
        elif each.kind in (DeviceTrouble.KIND_WAITING, DeviceTrouble.KIND_SILENT):
            found = _silent(each) if each.kind == DeviceTrouble.KIND_SILENT else _waiting(each)
            plan = status.operator_report.plans.failovers.get(each.node_id, "")
            yield replace(found, remedies=(*after_plan(plan, *found.remedies),))


def _subject(trouble: DeviceTrouble) -> str:
    return f"{trouble.node_id}/{trouble.volume_name}"


def _lost(trouble: DeviceTrouble) -> Draft:
    name, node = trouble.volume_name, trouble.node_id
    return finding(
        "device_lost",
        _subject(trouble),
        f"{trouble.path} of volume '{name}' on {node} is lost, so all its I/O fails. "
        f"{trouble.reason}",
        do(
            placed(investigate("stop its users and unmount it"), _REPLACE_PODS),
            placed(run("volume detach", name, host=node), ""),
            placed(
                investigate("attach it again with its earlier flags, if that node still needs it"),
                "",
            ),
        ),
    )


def _broken(trouble: DeviceTrouble) -> Draft:
    """Only a node plugin reports it."""
    return finding(
        "mount_broken",
        _subject(trouble),
        f"Pods on {trouble.node_id} cannot use their mount of volume '{trouble.volume_name}'. "
        f"{trouble.reason}",
        do(
            investigate("resolve any other finding, such as a full pool"),
            placed(investigate("stop its users and mount it again"), _REPLACE_PODS),
        ),
        if_decided(
            "this recurs, because the file system is damaged",
            run("volume repair", trouble.volume_name, note="it waits for the next Pod's mount"),
        ),
    )


def _damaged(trouble: DeviceTrouble) -> Draft:
    """Only a node plugin reports it."""
    name = trouble.volume_name
    return finding(
        "file_system_damaged",
        _subject(trouble),
        f"Pods on {trouble.node_id} cannot mount volume '{name}', because its file system is "
        f"damaged. {trouble.reason}",
        do(run("volume repair", name, note="it waits for the next mount with write access")),
        otherwise(investigate("restore the volume from a snapshot or a backup")),
    )


def _missing(trouble: DeviceTrouble) -> Draft:
    name, node = trouble.volume_name, trouble.node_id
    return finding(
        "device_missing",
        _subject(trouble),
        f"The persistent volume '{name}' has not come back as {trouble.path} on {node}. "
        f"{trouble.reason}",
        do(
            investigate("remove that cause"),
            placed(
                investigate(
                    f"let the agent try again, with `systemctl reload curve-agent` on {node}"
                ),
                "let the agent try again, with `$kubectl rollout restart daemonset/${name}-agent`",
            ),
        ),
        if_decided(
            "that node no longer needs it",
            placed(
                run("volume detach", name, host=node),
                "$text, where it was attached with --persist",
            ),
        ),
    )


def _waiting(trouble: DeviceTrouble) -> Draft:
    return finding(
        "device_not_served",
        _subject(trouble),
        f"The agent on {trouble.node_id} has restarted and does not serve {trouble.path} of volume "
        f"'{trouble.volume_name}', so its I/O waits. {trouble.reason}",
        do(in_its_log("resolve the other findings, and see that agent's log")),
    )


def _silent(trouble: DeviceTrouble) -> Draft:
    name, node = trouble.volume_name, trouble.node_id
    detach = run("volume detach", name, "--attachment", str(trouble.attachment_id))
    if trouble.has_other_agent and not trouble.on_kubernetes:
        return finding(
            "device_not_served",
            _subject(trouble),
            f"Volume '{name}' is attached by an earlier agent of {node}. The agent that runs there "
            "now does not have its records, as after a reinstallation.",
            if_decided(f"no other machine is named {node}", detach),
        )
    return finding(
        "device_not_served",
        _subject(trouble),
        f"Volume '{name}' is attached on {node}, whose agent is silent. Its device may be lost.",
        do(
            placed(
                investigate(f"start {node} and its agent, or repair its network"),
                command_text("$text (`$kubectl get pods --field-selector spec.nodeName={}`)", node),
            )
        ),
        if_decided(
            "that node is gone for good",
            placed(
                None,
                command_text(
                    "release its Pods with `kubectl taint node {} "
                    "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute` unless its Node "
                    "is deleted",
                    node,
                ),
            ),
            detach,
        ),
    ).due_to("host_down", node)
