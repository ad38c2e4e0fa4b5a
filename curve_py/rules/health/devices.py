"""The findings about block devices that fail, wait or have not come back."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from curve_py.proto.health_pb2 import DeviceTrouble
from curve_py.rules.health.findings import Finding, finding
from curve_py.rules.health.remedies import do, if_decided, investigate, run


def device_findings(troubles: Iterable[DeviceTrouble]) -> Iterator[Finding]:
    rules = {
        DeviceTrouble.KIND_LOST: _lost,
        DeviceTrouble.KIND_MISSING: _missing,
        DeviceTrouble.KIND_WAITING: _waiting,
        DeviceTrouble.KIND_SILENT: _silent,
    }
    return (rules[each.kind](each) for each in troubles if each.kind in rules)


def _subject(trouble: DeviceTrouble) -> str:
    return f"{trouble.node_id}/{trouble.volume_name}"


def _lost(trouble: DeviceTrouble) -> Finding:
    name, node = trouble.volume_name, trouble.node_id
    return finding(
        "device_lost",
        _subject(trouble),
        f"{trouble.path} of volume '{name}' on {node} is lost, so all its I/O fails. "
        f"{trouble.reason}",
        do(
            investigate("stop its users and unmount it, or delete their Pods"),
            run("volume detach", name, host=node),
            investigate("attach it again with its earlier flags, if that node still needs it"),
        ),
    )


def _missing(trouble: DeviceTrouble) -> Finding:
    name, node = trouble.volume_name, trouble.node_id
    return finding(
        "device_missing",
        _subject(trouble),
        f"The persistent volume '{name}' has not come back as {trouble.path} on {node}. "
        f"{trouble.reason}",
        do(
            investigate("remove that cause"),
            investigate(f"let the agent try again, with `systemctl reload curve-agent` on {node}"),
        ),
        if_decided("that node no longer needs it", run("volume detach", name, host=node)),
    )


def _waiting(trouble: DeviceTrouble) -> Finding:
    return finding(
        "device_not_served",
        _subject(trouble),
        f"The agent on {trouble.node_id} has restarted and does not serve {trouble.path} of volume "
        f"'{trouble.volume_name}', so its I/O waits. {trouble.reason}",
        do(investigate("resolve the other findings, and see that agent's log")),
    )


def _silent(trouble: DeviceTrouble) -> Finding:
    name, node = trouble.volume_name, trouble.node_id
    return finding(
        "device_not_served",
        _subject(trouble),
        f"Volume '{name}' is attached on {node}, whose agent is silent. Its device may be lost.",
        do(investigate(f"start {node} and its agent, or repair its network")),
        if_decided(
            "that node is gone for good",
            run("volume detach", name, "--attachment", str(trouble.attachment_id)),
        ),
    )
