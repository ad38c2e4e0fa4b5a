"""What Kubernetes does by itself: StatefulSets, the scheduler, volumes, kubelets and evictions."""

from dataclasses import dataclass

from lightkube.resources.core_v1 import Node
from unit.operator.world.api import COMPONENT, Objects, labels_of, merged

from kube_operator.node_life import HOSTNAME_LABEL, state_of
from kube_operator.places import MAY_STOP, SELECTED_NODE
from kube_operator.release import INSTANCE_LABEL

CLAIM, VOLUME = "PersistentVolumeClaim", "PersistentVolume"
SERVERS = ("metaserver", "chunkserver")
_GRACE_SECONDS = 40  # until a silent node is Unknown, and until a deleted one loses its Pods


@dataclass
class Machine:
    is_on: bool = True
    changed_at: float = 0.0


def is_deleted(item):
    return "deletionTimestamp" in item["metadata"]


def is_ready(pod):
    return not is_deleted(pod) and pod["status"].get("conditions", [{}])[0].get("status") == "True"


def node_of(pod):
    return pod["spec"].get("nodeName")


def kind_of(pod):
    return labels_of(pod)[COMPONENT]


def _claim_of(pod):
    return f"data-{pod['metadata']['name']}"


def _on_hosts(hosts):
    term = {"matchExpressions": [{"key": HOSTNAME_LABEL, "operator": "In", "values": hosts}]}
    return {"nodeSelectorTerms": [term]}


def _hosts_in(selector):
    return selector and selector["nodeSelectorTerms"][0]["matchExpressions"][0]["values"]


class Kubernetes:
    def __init__(self, world, counts, has_local_disks):
        self._world, self._has_local_disks = world, has_local_disks
        self.objects, self.machines, self.revision = Objects(), {}, 0
        self._due, self._processes, self._disks = {}, {}, {}  # by Pod's UID, likewise, by volume
        self._states = {}
        for name in ("curve-servers", "curve-founding"):
            self.objects.add("ConfigMap", {"metadata": {"name": name}})
        for kind, count in counts.items():
            labels = {INSTANCE_LABEL: "curve", "app.kubernetes.io/name": "curve", COMPONENT: kind}
            apart = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "host"}]}
            pod = {"containers": [{"name": kind, "image": "curve"}], "volumes": []}
            pod["affinity"] = {"podAntiAffinity": apart} if kind == "metaserver" else {}
            spec = {"replicas": count, "selector": {"matchLabels": labels}, "serviceName": ""}
            spec["template"] = {"metadata": {"labels": labels}, "spec": pod}
            spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": {}}]
            notes = {"curve.storage/values-digest": "digest"}
            metadata = {"name": f"curve-{kind}", "labels": labels, "annotations": notes}
            self.objects.add("StatefulSet", {"metadata": metadata, "spec": spec})
        self.upgrade(*SERVERS)
        self._sets = [f"curve-{kind}" for kind in SERVERS]
        other = {"selector": {"matchLabels": {COMPONENT: "gateway"}}}  # the operator must ignore it
        gateways = {"metadata": {"name": "curve-gateway", "annotations": None}, "spec": other}
        self.objects.add(
            "StatefulSet", merged(self.objects["StatefulSet"][self._sets[0]], gateways)
        )

    def upgrade(self, *kinds):
        self.revision += 1
        for kind in kinds:
            status = {"replicas": 0, "updateRevision": str(self.revision)}
            self.objects.change("StatefulSet", f"curve-{kind}", {"status": status})

    def node_states(self):
        nodes = self.objects["Node"]
        for name, node in nodes.items():
            if self._states.get(name, (None,))[0] is not node:
                self._states[name] = node, state_of(Node.from_dict(node))
        return {name: self._states[name][1] for name in nodes}

    def pods(self, node=None):
        return [each for each in self.objects["Pod"].values() if node in (None, node_of(each))]

    def process_of(self, pod):
        return self._processes.get(pod["metadata"]["uid"])

    def may_evict(self, pod):
        if is_deleted(pod) or pod["status"]["phase"] == "Pending":
            return True
        budgets = self.objects["PodDisruptionBudget"]
        if kind_of(pod) == "drain-guard":
            return "curve-drain-guard" not in budgets
        if kind_of(pod) not in SERVERS or MAY_STOP in labels_of(pod):
            return True
        covered = [p for p in self.pods() if kind_of(p) in SERVERS and MAY_STOP not in labels_of(p)]
        if any("ownerReferences" in each["metadata"] for each in covered):
            return False  # Kubernetes cannot count the Pods that an heir's owner should have
        expected = sum(self.objects["StatefulSet"][name]["spec"]["replicas"] for name in self._sets)
        healthy = sum(map(is_ready, covered)) - is_ready(pod)
        return healthy >= expected - budgets["curve-servers"]["spec"]["maxUnavailable"]

    def tick(self):
        self._report_nodes()
        self._keep_statefulsets()
        self._keep_claims()
        for pod in self.pods():
            (self._run if node_of(pod) else self._schedule)(pod)
        present = {pod["metadata"]["uid"] for pod in self.pods() if self._is_on(node_of(pod))}
        for uid in [each for each in self._processes if each not in present]:
            self._end(uid)

    def _is_on(self, node):
        return node in self.machines and self.machines[node].is_on

    def _report_nodes(self):
        for name, node in self.objects["Node"].items():
            machine = self.machines[name]
            is_heard = machine.is_on or self._world.now < machine.changed_at + _GRACE_SECONDS
            conditions = [{"type": "Ready", "status": "True" if is_heard else "Unknown"}]
            if node.get("status", {}).get("conditions") != conditions:
                self.objects.change("Node", name, {"status": {"conditions": conditions}})

    def _keep_statefulsets(self):
        for each in map(self.objects["StatefulSet"].get, self._sets):
            template = each["spec"]["template"]
            for name in (
                f"{each['metadata']['name']}-{n}" for n in range(each["spec"]["replicas"])
            ):
                if f"data-{name}" not in self.objects[CLAIM]:
                    metadata = {**template["metadata"], "name": f"data-{name}"}
                    self.objects.add(CLAIM, {"metadata": metadata, "spec": {}})
                if name not in self.objects["Pod"]:
                    labels = {"controller-revision-hash": each["status"]["updateRevision"]}
                    own = {"metadata": {"name": name, "labels": labels}}
                    self.objects.add(
                        "Pod", merged(template, own | {"status": {"phase": "Pending"}})
                    )

    def _keep_claims(self):
        used = {_claim_of(pod) for pod in self.pods() if node_of(pod)}
        for name, claim in list(self.objects[CLAIM].items()):
            if is_deleted(claim) and name not in used:
                del self.objects[CLAIM][name]
            elif "volumeName" not in claim["spec"] and not is_deleted(claim):
                for volume, found in self.objects[VOLUME].items():
                    if found["spec"]["claimRef"] == {"name": name}:
                        self._bind(name, volume)

    def _bind(self, claim, volume):
        uid = self.objects[CLAIM][claim]["metadata"]["uid"]
        self.objects.change(VOLUME, volume, {"spec": {"claimRef": {"name": claim, "uid": uid}}})
        self.objects.change(CLAIM, claim, {"spec": {"volumeName": volume}})

    def _schedule(self, pod):
        claim = self.objects[CLAIM].get(_claim_of(pod))
        if not claim or is_deleted(claim):
            return  # also a placeholder, which only asks for a node
        volume = self.objects[VOLUME].get(claim["spec"].get("volumeName"))
        own = pod["spec"].get("affinity", {}).get("nodeAffinity", {})
        hosts = _hosts_in(own.get("requiredDuringSchedulingIgnoredDuringExecution"))
        hosts = (
            _hosts_in(volume and volume["spec"].get("nodeAffinity", {}).get("required")) or hosts
        )
        peers = [node_of(each) for each in self.pods() if kind_of(each) == kind_of(pod)]
        fitting = [
            name
            for name, state in self.node_states().items()
            if state.ready == "True" and not (state.is_cordoned or state.taints)
            if (not hosts or name in hosts) and (kind_of(pod) != "metaserver" or name not in peers)
        ]
        if not fitting:
            return
        node = min(fitting, key=lambda name: (peers.count(name), self._world.random.random()))
        if not volume:
            name, affinity = claim["metadata"]["uid"], {"required": _on_hosts([node])}
            spec = {"nodeAffinity": affinity} if self._has_local_disks else {}
            self.objects.add(VOLUME, {"metadata": {"name": name}, "spec": spec})
            self._bind(_claim_of(pod), name)
            chosen = {"metadata": {"annotations": {SELECTED_NODE: node}}}
            self.objects.change(CLAIM, _claim_of(pod), chosen)
        self.objects.change("Pod", pod["metadata"]["name"], {"spec": {"nodeName": node}})

    def _run(self, pod):
        name, uid, node = pod["metadata"]["name"], pod["metadata"]["uid"], node_of(pod)
        if not self._is_on(node):
            self._due.pop((uid, False), None)
            if self._world.now >= self.machines[node].changed_at + _GRACE_SECONDS:
                if node not in self.objects["Node"]:
                    del self.objects["Pod"][name]
                else:
                    self._report(pod, {"conditions": [{"type": "Ready", "status": "False"}]})
            return
        key = uid, is_deleted(pod)
        is_due = self._world.now >= self._due.get(key, 0) > 0
        if key not in self._due:
            self._due[key] = self._world.now + self._world.random.choice([1, 1, 2, 5, 12])
        if is_deleted(pod):
            if is_due:
                del self.objects["Pod"][name]
        elif is_due or pod["status"]["phase"] == "Running":
            runs = is_due and (kind_of(pod) not in SERVERS or self._start(pod))
            container = {"name": "", "image": "", "imageID": "", "ready": runs, "started": runs}
            container |= {"restartCount": int(not runs), "state": {"running": {}} if runs else {}}
            server = self.process_of(pod)  # /readyz awaits the catch-up, or a leader
            serves = runs and (not server or self._world.curve.serves(server))
            ready = [{"type": "Ready", "status": str(serves)}]
            self._report(pod, {"phase": "Running", "containerStatuses": [container]})
            self._report(pod, {"conditions": ready})

    def _report(self, pod, status):
        if not status.items() <= pod["status"].items():
            self.objects.change("Pod", pod["metadata"]["name"], {"status": status})

    def _start(self, pod):
        """Returns whether the server runs."""
        name, uid, curve = pod["metadata"]["name"], pod["metadata"]["uid"], self._world.curve
        if uid not in self._processes:
            volume = self.objects[CLAIM][_claim_of(pod)]["spec"]["volumeName"]
            if volume not in self._disks:
                ordinal = int(name[-1]) if kind_of(pod) == "metaserver" else None
                record = self.objects["ConfigMap"]["curve-founding"].get("data", {})
                given = record.get(f"chart-{ordinal}")
                self._disks[volume] = curve.find(given) or curve.new_server(ordinal, given)
            server = self._disks[volume]
            assert not server.is_up, f"{name} starts a server that runs in {server.pod}"
            if server.life != "removed":
                self._processes[uid] = server
                server.pod, server.node = name, node_of(pod)
                server.is_up, server.changed_at = True, self._world.now
        elif self._processes[uid].life == "removed":
            self._end(uid)
        return uid in self._processes

    def _end(self, uid):
        server = self._processes.pop(uid)
        server.is_up, server.changed_at = False, self._world.now
