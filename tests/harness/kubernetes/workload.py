"""A Pod that writes numbered records to an ext4, an XFS and a raw block claim, and their check.

The Pod syncs each record, reads it back past the page cache, and then logs its number. It exits at
the first error. So its log says what was acknowledged, and all of that must be on the volumes.
"""

import hashlib
import json
from itertools import pairwise

from harness.kubernetes.bed.cluster import NAMESPACE
from harness.kubernetes.bed.commands import BedError, HopelessError, eventually_on_bed
from harness.kubernetes.bed.images import BUSYBOX

TARGETS = {"ext4": "/ext4/records", "xfs": "/xfs/records", "raw": "/dev/raw"}
RECORD_BYTES = 4096
SCRIPT = f"""
trap 'exit 0' TERM
n=$FIRST
while :; do
  printf '%{RECORD_BYTES - 1}d\\n' $n > /tmp/record
  for target in {" ".join(TARGETS.values())}; do
    dd if=/tmp/record of=$target bs={RECORD_BYTES} seek=$n conv=notrunc,fsync status=none &&
      dd if=$target iflag=direct bs={RECORD_BYTES} skip=$n count=1 status=none |
      cmp - /tmp/record || {{ echo FAILED $target $n; exit 1; }}
  done
  read uptime idle < /proc/uptime
  echo ok $n $uptime
  n=$((n + 1))
  sleep 0.2
done
"""


def claim(name, size="512Mi", storage_class="curve", mode="Filesystem", access=("ReadWriteOnce",)):
    spec = {"accessModes": list(access), "storageClassName": storage_class, "volumeMode": mode}
    spec["resources"] = {"requests": {"storage": size}}
    kind = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
    return kind | {"metadata": {"name": name}, "spec": spec}


def pod(name, script, node=None, mounts=(), devices=(), read_only=False):
    """A busybox Pod. Each claim is at /NAME, or at /dev/NAME if it is in `devices`."""
    container = {"name": "main", "image": BUSYBOX, "command": ["sh", "-c", script]}
    container["volumeMounts"] = [{"name": each, "mountPath": f"/{each}"} for each in mounts]
    container["volumeDevices"] = [{"name": each, "devicePath": f"/dev/{each}"} for each in devices]
    volumes = [
        {"name": each, "persistentVolumeClaim": {"claimName": each, "readOnly": read_only}}
        for each in (*mounts, *devices)
    ]
    spec = {"containers": [container], "volumes": volumes, "restartPolicy": "Never"}
    spec["nodeSelector"] = {"kubernetes.io/hostname": node} if node else {}
    spec["terminationGracePeriodSeconds"] = 5
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def stateful_set(one_pod, node):
    """A StatefulSet of this Pod, which prefers the node."""
    name = one_pod["metadata"]["name"]
    there = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    wish = [{"weight": 100, "preference": {"matchExpressions": [there]}}]
    spec = one_pod["spec"] | {"restartPolicy": "Always"}
    spec["affinity"] = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": wish}}
    metadata = {"labels": {"app": name}, "annotations": one_pod["metadata"].get("annotations", {})}
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name},
        "spec": {
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": metadata, "spec": spec},
        },
    }


def curve_command(bed, *words):
    return bed.kubectl("exec", "-n", NAMESPACE, "service/curve-metaserver", "--", "curve", *words)


def cluster_status(bed):
    return eventually_on_bed(
        lambda: json.loads(curve_command(bed, "status", "--json")), "curve status", seconds=300
    )


def pods_of(bed, component):
    selector = f"app.kubernetes.io/component in ({component})"
    return bed.get("pods", "-n", NAMESPACE, "-l", selector)["items"]


def uids(pods):
    return {each["metadata"]["uid"] for each in pods}


def wait_until_replaced(bed, component, old_uids):
    """Until the component has as many ready Pods as before, and none of the old ones."""

    def is_replaced():
        pods = pods_of(bed, component)
        states = [each["status"].get("containerStatuses", [{}]) for each in pods]
        is_ready = all(container.get("ready") for each in states for container in each)
        return is_ready and len(pods) >= len(old_uids) and not uids(pods) & old_uids

    eventually_on_bed(is_replaced, f"new Pods of {component}", seconds=900)


def wait_until_whole(bed):
    """The budget lets a server go only while all replicas are healthy."""
    bed.wait_for_chart()
    eventually_on_bed(
        lambda: bed.get("pdb", "curve-servers", "-n", NAMESPACE)["status"]["disruptionsAllowed"],
        "a whole cluster",
        seconds=600,
    )


class Workload:
    """In a namespace of its own."""

    def __init__(self, bed, namespace):
        self.bed, self.namespace = bed, namespace
        self.name = self.node = None
        self.acknowledged = 0  # records
        self._pod_count = 0
        bed.kubectl("create", "namespace", namespace)
        claims = [claim("ext4", "64Mi"), claim("xfs", storage_class="curve-xfs")]
        bed.apply([*claims, claim("raw", "64Mi", mode="Block")], namespace)
        eventually_on_bed(
            lambda: bed.get("-n", namespace, "sa", "default"), "a service account", seconds=120
        )

    def kubectl(self, *arguments, **options):
        return self.bed.kubectl("-n", self.namespace, *arguments, **options)

    def run(self, script):
        return self.kubectl("exec", self.name, "--", "sh", "-ec", script)

    def start(self, node):
        """Starts a new Pod, which goes on after the last acknowledged record."""
        self._pod_count += 1
        self.name, self.node = f"writer-{self._pod_count}", node
        script = f"FIRST={self.acknowledged}{SCRIPT}"
        self.bed.apply(pod(self.name, script, node, ["ext4", "xfs"], ["raw"]), self.namespace)
        self.kubectl("wait", "--for=condition=Ready", f"pod/{self.name}", "--timeout=10m")
        self.verify()

    def start_stateful(self, node):
        """Starts a StatefulSet on this node. Each later Pod goes on at the last record."""
        last = f"$(( $(stat -c %s {TARGETS['ext4']} || echo {RECORD_BYTES}) / {RECORD_BYTES} - 1 ))"
        template = pod("writer", f"FIRST={last}{SCRIPT}", None, ["ext4", "xfs"], ["raw"])
        self.bed.apply(stateful_set(template, node), self.namespace)
        self.follow("writer-0")

    def follow(self, name):
        """Waits until a Pod of this name runs on another node than the last one did."""

        def node():
            found = self.bed.get("-n", self.namespace, "pod", name)
            return found["status"]["phase"] == "Running" and found["spec"]["nodeName"]

        self.name = name
        self.node = eventually_on_bed(
            node, name, holds=lambda found: found and found != self.node, pause_seconds=0.5
        )

    def stop(self):
        self.verify()
        self.kubectl("delete", "pod", self.name)

    def read_log(self):
        """The times of the Pod's records. The log is read on the node, which may be cut off."""
        path = f"/var/log/pods/{self.namespace}_{self.name}_*/main/*.log"
        log = self.bed.on_node(self.node, f"cat {path}")
        lines = [line.split()[3:] for line in log.splitlines()]
        records = [words for words in lines if len(words) == 3 and words[0] == "ok"]
        if records:
            self.acknowledged = int(records[-1][1]) + 1
        if "FAILED" in log:
            raise HopelessError(f"the writer saw an error:\n{log[-1000:]}")
        return [float(words[2]) for words in records]

    def verify(self):
        """The Pod still writes, has seen no error, and every acknowledged record is there."""
        count = len(self.read_log())
        eventually_on_bed(
            lambda: len(self.read_log()) > count + 3, "more records", seconds=300, pause_seconds=1
        )
        records = (f"{n:{RECORD_BYTES - 1}}\n".encode() for n in range(self.acknowledged))
        expected = hashlib.sha256(b"".join(records)).hexdigest()
        for target in TARGETS.values():
            read = f"dd if={target} iflag=direct bs={RECORD_BYTES} count={self.acknowledged}"
            assert self.run(f"{read} | sha256sum").split()[0] == expected, target

    def longest_pause(self):
        return max(after - before for before, after in pairwise(self.read_log()))

    def size_bytes(self, name):
        if name == "raw":
            return int(self.run("blockdev --getsize64 /dev/raw"))
        blocks, block_bytes = self.run(f"stat -f -c '%b %S' /{name}").split()
        return int(blocks) * int(block_bytes)

    def delete(self):
        """Also waits for the volumes to go."""
        self.bed.kubectl("delete", "namespace", self.namespace, "--timeout=10m")

        def volumes_are_gone():
            volumes = self.bed.get("persistentvolumes")["items"]
            owners = [each["spec"].get("claimRef", {}).get("namespace") for each in volumes]
            return self.namespace not in owners

        eventually_on_bed(volumes_are_gone, "the volumes to be deleted", seconds=300)


def refusal(call, *arguments):
    """The error of a kubectl or helm call that must fail."""
    try:
        output = call(*arguments)
    except BedError as error:
        return str(error)
    raise AssertionError(f"not refused: {output}")
