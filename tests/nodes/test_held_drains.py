"""Drains that the operator must hold up, and replacements that it must take back."""

import pytest
from harness.kubernetes.small.api import is_ready
from harness.kubernetes.small.storage import NETWORK_CLASS
from harness.wait import WaitTimeoutError
from nodes.autoscaler import pods_that_need_a_node

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

MANAGED = {"curve.storage/managed": "true"}


def stores(bed):
    listed = bed.curve("chunkserver", "list")["chunkservers"]
    return sorted((each["server"], each["life"]) for each in listed if each["life"] != "removed")


def store_uids(bed):
    return {pod["metadata"]["uid"] for pod in bed.pods("chunkserver").values()}


def complaints(bed):
    findings = bed.curve("health", check=False)["findings"]
    return [each["message"] for each in findings if each["code"] == "node_replacement_waits"]


def stop_operator(bed):
    bed.api.patch("deployments", "curve-operator", {"spec": {"replicas": 0}})
    bed.wait(lambda: not bed.pods("operator"), "the operator stops")


def start_operator(bed):
    bed.api.patch("deployments", "curve-operator", {"spec": {"replicas": 1}})


def wait_until_healthy(bed):
    bed.wait_until_ready()
    bed.wait(lambda: bed.curve("health", check=False)["findings"] == [], "OK", pause_seconds=5)


def wait_until_settled(bed, nodes):
    bed.wait(lambda: len(bed.servers()) == 6, "no heir is left")
    wait_until_healthy(bed)
    assert stores(bed) == [(node, "in_service") for node in nodes]


def test_an_only_copy_holds_a_drain_until_a_node_is_free(bed):
    bed.add_node(*"abc", labels=MANAGED)
    pool = {"name": "single", "replicas": 1, "copysets": 4, "acceptRisk": True}
    bed.install({"acceptLocalDisks": True, "pools": [pool]})
    bed.wait(lambda: len(bed.pods("drain-guard")) == 3, "the operator knows the pool")
    bed.wait_until_ready()
    [server] = bed.pods("chunkserver", "a")

    with pytest.raises(WaitTimeoutError):
        bed.drain("a", seconds=10)
    assert server in bed.servers("a")
    bed.wait(lambda: "No node is free" in str(complaints(bed)), "a finding", pause_seconds=3)
    bed.wait(lambda: f"{server}-placeholder" in pods_that_need_a_node(bed), "a node is asked for")

    # The scheduler would not put the Pod back on the cordoned node.
    before = bed.pods()[server]["metadata"]["uid"]
    bed.api.delete("pods", server)
    bed.wait(
        lambda: any(p["metadata"]["uid"] != before for p in bed.pods("chunkserver", "a").values()),
        "the chunkserver returns to its data",
    )

    bed.add_node("d", labels=MANAGED)
    bed.drain("a", seconds=240)
    bed.delete_node("a")
    wait_until_settled(bed, "bcd")
    assert not bed.pods("chunkserver-placeholder")
    bed.wait(lambda: len(bed.api.all_seen("persistentvolumes")) == 6, "the old volumes are gone")


def test_a_drain_that_finds_no_server_waits_for_the_only_copy(bed):
    bed.add_node(*"abc", labels=MANAGED)
    pool = {"name": "single", "replicas": 1, "copysets": 4, "acceptRisk": True}
    bed.install({"acceptLocalDisks": True, "pools": [pool]})
    bed.wait(lambda: any(map(is_ready, bed.pods("drain-guard", "a").values())), "a guard")
    bed.wait_until_ready()

    # Without the operator, the servers stay away for as long as the test needs.
    stop_operator(bed)
    bed.cordon("a")
    for server in bed.servers("a"):
        bed.api.delete("pods", server)
    bed.wait(lambda: not bed.servers("a"), "the servers stop")
    with pytest.raises(WaitTimeoutError):
        bed.drain("a", seconds=10)

    bed.add_node("d", labels=MANAGED)
    start_operator(bed)
    bed.drain("a", seconds=300)
    bed.delete_node("a")
    wait_until_settled(bed, "bcd")
    assert sorted(pod["spec"]["nodeName"] for pod in bed.pods("drain-guard").values()) == [*"bcd"]


def test_a_drain_that_follows_its_taint_at_once_waits_for_the_only_copy(bed):
    bed.add_node(*"abc")
    pool = {"name": "single", "replicas": 1, "copysets": 4, "acceptRisk": True}
    bed.install({"acceptLocalDisks": True, "pools": [pool]})
    bed.wait(lambda: len(bed.pods("drain-guard")) == 3, "the operator knows the pool")
    bed.wait_until_ready()
    bed.add_node("d")
    before = set(bed.servers("a"))

    # Without the operator, the evictions come before its next pass.
    stop_operator(bed)
    bed.taint("a", "curve.storage/doomed:NoSchedule")
    with pytest.raises(WaitTimeoutError):
        bed.drain("a", seconds=10)
    assert set(bed.servers("a")) == before

    start_operator(bed)
    bed.drain("a", seconds=300)
    bed.delete_node("a")
    wait_until_settled(bed, "bcd")


def test_the_only_metaserver_holds_a_drain_for_deletion_but_not_for_a_reboot(bed):
    bed.add_node(*"abc")
    bed.install({"metaserver": {"replicas": 1}})
    bed.wait_until_ready()
    [(metaserver, pod)] = bed.pods("metaserver").items()
    node = pod["spec"]["nodeName"]

    def guarded():
        return [each["spec"].get("nodeName") for each in bed.pods("drain-guard").values()]

    bed.wait(lambda: guarded() == [node], "only the metaserver's node has a guard")

    # Without the operator, the evictions come before its next pass.
    stop_operator(bed)
    bed.taint(node, "curve.storage/doomed:NoSchedule")
    with pytest.raises(WaitTimeoutError):
        bed.drain(node, seconds=10)

    start_operator(bed)
    bed.wait(lambda: "only metaserver" in str(complaints(bed)), "a finding", pause_seconds=3)
    with pytest.raises(WaitTimeoutError):
        bed.drain(node, seconds=10)
    assert bed.pods()[metaserver]["metadata"]["uid"] == pod["metadata"]["uid"]

    bed.taint(node, "curve.storage/doomed-")
    bed.drain(node, seconds=120)
    bed.uncordon(node)
    wait_until_healthy(bed)


def test_stores_that_share_a_cordoned_node_leave_only_by_eviction(bed):
    bed.add_node(*"abc", labels=MANAGED)
    disks = {"storageClassName": NETWORK_CLASS}
    bed.install({"metaserver": disks, "chunkserver": disks})
    bed.wait_until_ready()
    bed.drain("c")
    crowded = bed.wait(
        lambda: next((node for node in "ab" if len(bed.pods("chunkserver", node)) == 2), None),
        "two stores share a node",
    )
    stop_operator(bed)
    bed.uncordon("c")
    bed.wait(lambda: list(map(is_ready, bed.servers().values())) == [True] * 6, "all servers")
    before = store_uids(bed)

    # A drain would repeat its eviction by name, and so aim it at the restarted Pod.
    bed.cordon(crowded)
    start_operator(bed)
    bed.wait_until_ready()
    with pytest.raises(WaitTimeoutError):
        bed.wait(lambda: store_uids(bed) != before, "a restart", seconds=15)

    bed.uncordon(crowded)
    bed.wait(lambda: all(bed.pods("chunkserver", node) for node in "abc"), "the stores spread")


def test_a_rollout_lets_a_drain_go_first_but_passes_a_mere_cordon(bed):
    def begin_rollout(cpu):
        before = store_uids(bed)
        bed.upgrade({"chunkserver": {"resources": {"requests": {"cpu": cpu}}}}, "--no-hooks")
        bed.wait(lambda: store_uids(bed) != before, "the first store restarts")
        return before

    bed.add_node(*"abc")
    disks = {"storageClassName": NETWORK_CLASS}
    bed.install({"metaserver": disks, "chunkserver": disks})
    bed.wait_until_ready()
    [metaserver], [store] = bed.pods("metaserver", "c"), bed.pods("chunkserver", "c")
    begin_rollout("201m")
    # A drain in its worst order: once the metaserver has no node, no other node's server may go.
    bed.cordon("c")
    bed.wait(lambda: bed.evict(metaserver), "the metaserver is evicted", pause_seconds=5)
    bed.wait(lambda: bed.evict(store), "the store is evicted", pause_seconds=5, seconds=90)
    bed.uncordon("c")
    bed.wait(lambda: all(bed.pods("chunkserver", node) for node in "abc"), "the stores spread")
    bed.wait_until_ready()

    bed.cordon("c")
    before = begin_rollout("202m")
    bed.wait(lambda: before.isdisjoint(store_uids(bed)), "all stores restart")
    bed.wait_until_ready()


def test_a_node_that_is_spared_keeps_its_store(bed):
    bed.add_node(*"abc")
    bed.install()
    bed.wait_until_ready()
    [server] = bed.pods("chunkserver", "a")
    before = bed.api.get("persistentvolumeclaims", f"data-{server}")["metadata"]["uid"]
    bed.add_node("d")

    bed.taint("a", "curve.storage/doomed:NoSchedule")
    bed.wait(lambda: bed.pods("chunkserver", "d"), "an heir")
    bed.taint("a", "curve.storage/doomed-")

    wait_until_settled(bed, "abc")
    assert bed.api.get("persistentvolumeclaims", f"data-{server}")["metadata"]["uid"] == before
