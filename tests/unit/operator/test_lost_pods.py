"""Which Pods with a dead mount the operator may delete, and how often."""

import json
import time
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest
from lightkube.models.core_v1 import PodSpec, Volume
from lightkube.resources.core_v1 import Node, Pod

from csi_driver.request.handle import Handle, ShareHandle
from curve_py.base.chart import ENV_RELEASE
from curve_py.proto.health_pb2 import DeviceTrouble
from kube_operator import lost_pods
from kube_operator.lost_pods import OPT_OUT, QUIET_SECONDS, LostPods, next_round, obstacle

NOW = 1_800_000_000
UUID = "6a1c0f7e-1111-5000-8000-000000000511"


def pod(kind="StatefulSet", created_at=NOW, **metadata):
    owner = {"apiVersion": "v1", "kind": kind, "name": "db", "uid": kind, "controller": True}
    created = datetime.fromtimestamp(created_at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    metadata |= {"ownerReferences": [owner] if kind else [], "creationTimestamp": created}
    return Pod.from_dict({"metadata": metadata})


@pytest.mark.parametrize("kind", ["StatefulSet", "ReplicaSet", "DaemonSet", "Job", "Cluster"])
def test_a_pod_with_a_controller_is_replaced(kind):
    assert not obstacle(pod(kind))


@pytest.mark.parametrize(
    ("stays", "cause"),
    [
        (pod(""), "no controller"),
        (pod("Node"), "no controller"),
        (pod("VirtualMachineInstance"), "virtual machine"),
        (pod("Pod", labels={"kubevirt.io": "hotplug-disk"}), "virtual machine"),
        (pod(labels={OPT_OUT: "false"}), OPT_OUT),
        (pod(annotations={OPT_OUT: "False"}), OPT_OUT),
    ],
)
def test_other_pods_stay(stays, cause):
    assert cause in obstacle(stays)


def test_the_pauses_grow_to_a_limit_however_many_pods_a_workload_has():
    note, now, pauses = "", NOW, []
    for _ in range(12):
        created_at = now + 1
        due_at, _ = next_round(pod(created_at=created_at), note, created_at)
        pauses.append(max(0, due_at - now))
        now = max(due_at, created_at + 1)
        for _ in range(10):
            due_at, note = next_round(pod(created_at=created_at), note, now)
            assert due_at <= now
    assert pauses == [0, 60, 120, 240, 480, *[900] * 7]
    assert next_round(pod("Job", created_at=now), note, now)[0] == 0
    later = now + QUIET_SECONDS
    assert next_round(pod(created_at=now), note, later) == (0, json.dumps({"StatefulSet": [later]}))


@pytest.mark.parametrize("note", ["no", "[]", '{"a": 1}', '{"a": ["b"]}', '{"StatefulSet": []}'])
def test_a_note_that_was_edited_counts_as_none(note):
    assert next_round(pod(), note, NOW) == (0, json.dumps({"StatefulSet": [NOW]}))


@pytest.mark.parametrize(
    ("handle", "kind", "reason"),
    [
        (Handle(7, UUID), "KIND_LOST", "DeviceLost"),
        (Handle(7, UUID), "KIND_MOUNT_BROKEN", "MountBroken"),
        (ShareHandle(7, UUID, 3), "KIND_MOUNT_BROKEN", "MountBroken"),
    ],
)
def test_a_pod_that_must_wait_is_told_so_and_replaced_later(handle, kind, reason, monkeypatch):
    node, workloads = Node.from_dict({"metadata": {"annotations": {}}}), Mock()
    workloads.api.get.return_value = node
    workloads.api.patch = lambda *call: node.metadata.annotations.update(
        call[2]["metadata"]["annotations"]
    )
    workloads.handle_of.return_value = str(handle)
    monkeypatch.setenv(ENV_RELEASE, "storage/ada")

    def event_at(now, created_at, volume_id=7):
        named = pod(created_at=created_at, uid="u", name="db-0", namespace="shop")
        named.spec = PodSpec(containers=[], volumes=[Volume(name="data")])
        workloads.pods_on.return_value = [named]
        workloads.api.create.reset_mock()
        monkeypatch.setattr(lost_pods, "time", Mock(wraps=time, time=lambda: now))
        trouble = DeviceTrouble(kind=kind, node_id="n", volume_id=volume_id, pod_uids=["u"])
        LostPods(workloads, None)._pass([trouble])
        return workloads.api.create.call_args and workloads.api.create.call_args.args[0]

    assert event_at(NOW, NOW - 1, volume_id=8) is None
    assert event_at(NOW, NOW - 1).reason == "PodReplaced"
    waiting = event_at(NOW + 59, NOW + 1)
    assert (waiting.reason, workloads.delete.call_count) == (reason, 1)
    assert "until 08:01:00 UTC" in waiting.message
    assert "`kubectl -n storage exec service/ada-metaserver -- curve health`" in waiting.message
    assert "`kubectl -n shop delete pod db-0`" in waiting.message
    may_be_damaged = reason == "MountBroken" and isinstance(handle, Handle)
    assert ("curve volume repair" in waiting.message) == may_be_damaged
    assert (event_at(NOW + 60, NOW + 1).reason, workloads.delete.call_count) == ("PodReplaced", 2)
