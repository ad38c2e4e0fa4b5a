"""The namespace behind the fixture `example`."""

import secrets

from harness.kubernetes.bed.cache import CHECKOUT
from harness.kubernetes.bed.commands import eventually_on_bed

EXAMPLES = CHECKOUT / "deploy/examples"


class Namespace:
    """A namespace of one test, in which it applies an example."""

    def __init__(self, bed):
        self.bed = bed
        self.name = f"example-{secrets.token_hex(3)}"

    def kubectl(self, *arguments, **options):
        return self.bed.kubectl("-n", self.name, *arguments, **options)

    def get(self, *arguments):
        return self.bed.get("-n", self.name, *arguments)

    def names(self, *arguments):
        return sorted(each["metadata"]["name"] for each in self.get(*arguments)["items"])

    def apply(self, file):
        self.kubectl("apply", "-f", EXAMPLES / file)

    def wait_for_rollout(self, workload):
        self.kubectl("rollout", "status", workload, "--timeout=15m")

    def kill(self, pod):
        """Kills a Pod's container as the out-of-memory killer would."""
        found = self.get("pod", pod)
        container = found["status"]["containerStatuses"][0]["containerID"].partition("//")[2]
        self.bed.on_node(found["spec"]["nodeName"], f"ctr -n k8s.io task kill -s KILL {container}")

    def move(self, pod):
        """Deletes a StatefulSet's Pod and waits until its successor runs on another node."""
        node = self.get("pod", pod)["spec"]["nodeName"]
        self.kubectl("cordon", node)
        try:
            self.kubectl("delete", "pod", pod)
            eventually_on_bed(
                lambda: self.get("pod", pod)["status"]["phase"] == "Running", f"a new {pod}"
            )
        finally:
            self.kubectl("uncordon", node)
        assert self.get("pod", pod)["spec"]["nodeName"] != node
