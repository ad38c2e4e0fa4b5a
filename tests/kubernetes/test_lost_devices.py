"""Pods lose their devices or their file system, while the node stays Ready."""

from harness.kubernetes.bed.cluster import NAMESPACE
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.workload import claim, pod, pods_of, stateful_set

IDLE = "trap exit TERM; while :; do sleep 1; done"


def kill_agent_and_keeper(bed, node):
    ids = [
        container["containerID"].removeprefix("containerd://")
        for each in pods_of(bed, "agent,csi-node")
        if each["spec"]["nodeName"] == node
        for container in each["status"]["containerStatuses"]
    ]
    kills = [f"ctr -n k8s.io tasks kill --all -s KILL {each} &" for each in ids]
    bed.on_node(node, " ".join([*kills, "wait"]))


def test_only_the_pods_on_lost_devices_are_replaced(curve, example):
    node, other = curve.nodes[:2]
    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    stays = pod("stays", IDLE, node, ["files"])
    stays["metadata"]["annotations"] = {"curve.storage/replace-pod": "false"}
    shared = stateful_set(pod("shared", IDLE, node, ["files"], ["raw"]), node)
    shared["kind"], shared["spec"]["replicas"] = "Deployment", 2
    manifests = [
        *(claim(name, "64Mi") for name in ("files", "far")),
        *(claim(name, "64Mi", mode="Block") for name in ("raw", "disk")),
        shared,
        stateful_set(pod("block", IDLE, node, devices=["disk"]), node),
        stateful_set(stays, node),
        pod("bare", IDLE, node, ["files"]),
        stateful_set(pod("healthy", IDLE, other, ["far"]), other),
    ]
    curve.apply(manifests, example.name)

    def running():
        """The Pods' names by UID."""
        pods = example.get("pods")["items"]
        is_settled = all(
            each["status"]["phase"] == "Running" and "deletionTimestamp" not in each["metadata"]
            for each in pods
        )
        names = {each["metadata"]["uid"]: each["metadata"]["name"] for each in pods}
        return names if is_settled and len(names) == 6 else {}

    def run(name, script):
        return example.kubectl("exec", name, "--", "sh", "-ec", script)

    def events():
        listed = example.get("events", "--field-selector=source=curve-operator")["items"]
        return {(each["involvedObject"]["uid"], each["reason"]) for each in listed}

    before = eventually_on_bed(running, "all Pods to run", seconds=600)
    replaced = {uid for uid, name in before.items() if name.startswith(("shared", "block"))}
    left = {uid for uid, name in before.items() if name in ("stays-0", "bare")}
    run("bare", "echo kept >/files/first; sync /files/first")
    run("block-0", "echo kept | dd of=/dev/disk conv=fsync")

    kill_agent_and_keeper(curve, node)
    after = eventually_on_bed(
        running, "new Pods", holds=lambda now: now and not now.keys() & replaced, seconds=600
    )
    assert before.keys() - after.keys() == replaced
    for name in (name for name in after.values() if name.startswith("shared")):
        run(name, "grep kept /files/first; date >/files/next; sync /files/next")
        run(name, "date | dd of=/dev/raw conv=fsync")
    run("block-0", "head -c 4 /dev/disk | grep kept; date | dd of=/dev/disk conv=fsync")
    expected = {(uid, "PodReplaced") for uid in replaced} | {(uid, "DeviceLost") for uid in left}
    eventually_on_bed(events, "the Events", holds=expected.__eq__, seconds=120)

    # The remedy works, and by then the operator has had time to harm the new Pods.
    example.kubectl("delete", "pod", "stays-0")
    last = eventually_on_bed(running, "the Pod that had opted out", seconds=300)
    run("stays-0", "date >/files/last; sync /files/last")
    assert [after[uid] for uid in after.keys() - last.keys()] == ["stays-0"]
    assert events() == expected


def test_a_pod_whose_file_system_has_shut_down_is_replaced_each_time(curve, example):
    node = curve.nodes[0]
    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    workload = stateful_set(pod("ledger", IDLE, node, ["files"]), node)
    curve.apply([claim("files", "320Mi"), workload], example.name)
    [plugin] = (each for each in pods_of(curve, "csi-node") if each["spec"]["nodeName"] == node)

    def running():
        pods = example.get("pods")["items"]
        return next((p["metadata"]["uid"] for p in pods if p["status"]["phase"] == "Running"), "")

    def run(script):
        return example.kubectl("exec", "ledger-0", "--", "sh", "-ec", script)

    uids = [eventually_on_bed(running, "the Pod to run", seconds=600)]
    for _ in range(2):  # the second replacement follows a pause
        run("echo kept >>/files/file; sync /files/file")
        script = f"xfs_io -x -c 'shutdown -f' /var/lib/kubelet/pods/{uids[-1]}/volumes/*csi/*/mount"
        driver = "-n", NAMESPACE, plugin["metadata"]["name"], "-c", "driver"
        curve.kubectl("exec", *driver, "--", "sh", "-ec", script)
        uids.append(
            eventually_on_bed(
                running, "a new Pod", holds=lambda u: u and u not in uids, seconds=600
            )
        )
    assert run("echo kept >>/files/file; sync /files/file; cat /files/file").split() == ["kept"] * 3
    events = example.get("events", "--field-selector=reason=PodReplaced")["items"]
    assert {each["involvedObject"]["uid"] for each in events} == set(uids[:2])
    assert all("has shut down" in each["message"] for each in events)
