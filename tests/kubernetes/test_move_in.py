"""`curve-operator move-in` takes a claim from a local volume to Curve."""

import sys

from harness.kubernetes.bed.commands import eventually_on_bed, run
from harness.kubernetes.local_volumes import local_volumes
from harness.kubernetes.workload import claim, pod, stateful_set

WRITER = "trap 'echo stop >>/data/log; exit' TERM; echo start >>/data/log; sleep 3600 & wait"
FILL = "head -c 20000000 /dev/urandom >f; chown 70:71 f; ln f f-hard; ln -s f f-soft"
DESCRIBE = "stat -c '%N %u %g %a %h %Y' f*; md5sum f*"


def test_a_claim_of_a_stateful_set_moves_in(bed, example):
    def shell(script):
        return example.kubectl("exec", "db-0", "--", "sh", "-ec", f"cd /data; {script}")

    bed.apply(list(local_volumes(bed, example.name, is_default=False)))
    try:
        application = stateful_set(pod("db", WRITER, mounts=["data"]), bed.nodes[1])
        bed.apply([claim("data", storage_class=example.name), application], example.name)
        example.wait_for_rollout("statefulset/db")
        before = shell(f"{FILL}; {DESCRIBE}")
        old = example.get("pvc", "data")["spec"]["volumeName"]

        program = f"{sys.prefix}/bin/curve-operator"
        run(*bed.command(program, "move-in", f"{example.name}/data", "--size=512Mi"))

        new = example.get("pvc", "data")["spec"]["volumeName"]
        assert bed.get("pv", new)["spec"]["csi"]["driver"] == "csi.curve.storage"
        bed.kubectl("patch", "pv", new, "-p", '{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}')
        eventually_on_bed(lambda: shell("cat log").split() == ["start", "stop", "start"], "the Pod")
        assert shell(DESCRIBE) == before
        assert bed.get("pv", old)["status"]["phase"] == "Released"
    finally:
        volumes = [f"pv/{example.name}-{node}" for node in bed.nodes]
        bed.kubectl("delete", "--wait=false", f"storageclass/{example.name}", *volumes)
