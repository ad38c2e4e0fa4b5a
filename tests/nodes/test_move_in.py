"""`curve-operator move-in` against real controllers, with a real writer and the real copier.

Both drivers' volumes are directories, and no Curve server runs. Each test has a namespace.
"""

import contextlib
import http.client
import itertools
import json
import ssl
from pathlib import Path

import httpx2
import pytest
from harness.chart import render
from harness.kubernetes.small.api import TOKEN, is_ready
from harness.kubernetes.small.cluster import SmallBed
from harness.kubernetes.workload import claim, pod

from curve_py.errors import CurveError
from kube_operator.move_in.api import Api
from kube_operator.move_in.checks import Options
from kube_operator.move_in.gate import BINDINGS, POLICIES, delete_gate
from kube_operator.move_in.move import abort, move_in
from kube_operator.move_in.record import LABEL, key_of

pytestmark = pytest.mark.timeout(900)

GUIDE = Path(__file__).parents[2] / "docs/guides/kubernetes-using.md"
DRIVER, CLAIM, CLAIMS = "csi.curve.storage", "data-db-0", "persistentvolumeclaims"
WRITER = """
trap 'echo stop >>/data/log; exit' TERM; echo start >>/data/log
while :; do echo $((n += 1)) >>/data/log; sleep 0.3; done
"""
NUMBERS = itertools.count()


class Killed(BaseException):
    """Ends the command without giving it a chance to clean up."""


@pytest.fixture(scope="module")
def bed(tmp_path_factory):
    with SmallBed(tmp_path_factory.mktemp("bed"), real=("db-", "curve-move-in", "move-in")) as bed:
        bed.add_node("a", "b")
        bed.provisioned_drivers.add(DRIVER)
        chart = render({"imagePullSecrets": ["login"]})
        operator = chart["Deployment", "curve-operator"]
        operator["spec"]["replicas"], operator["metadata"]["namespace"] = 0, "storage"
        bed.api.create("deployments", operator)
        bed.api.create("storageclasses", chart["StorageClass", "curve"])
        for node in "ab":
            spec = {"drivers": [{"name": DRIVER, "nodeID": node}]}
            bed.api.create("csinodes", {"metadata": {"name": node}, "spec": spec})
        yield bed


@pytest.fixture
def shop(bed):
    shop = Shop(bed)
    yield shop
    for kind in ("statefulsets", "deployments"):
        bed.api.delete(kind, "db", shop.name)


class Shop:
    """A namespace with an application. `after_write` sees each change that the command makes."""

    def __init__(self, bed):
        self.bed, self.name = bed, f"shop{next(NUMBERS)}"
        self.after_write = lambda write: None
        self._tls = ssl.create_default_context(cadata=bed.api.certificate)
        self.token = TOKEN
        server = json.loads(bed.control_plane.kubeconfig.read_text())["clusters"][0]["cluster"]
        client = httpx2.Client(
            base_url=server["server"], transport=httpx2.MockTransport(self._relay)
        )
        self.api = Api(client, self.name, 120)
        bed.api.create("namespaces", {"metadata": {"name": self.name}})
        bed.wait(lambda: self.get("serviceaccounts", "default"), "a service account")

    def _relay(self, request):
        """Carries a request into the bed's network."""
        path, body = request.url.raw_path.decode(), request.content.decode()
        headers = {"Content-Type": request.headers["Content-Type"]}
        headers["Authorization"] = f"Bearer {self.token}"
        link = http.client.HTTPSConnection(
            request.url.netloc.decode(), timeout=60, context=self._tls
        )
        link._create_connection = self.bed.sandbox.connect
        with contextlib.closing(link):
            link.request(request.method, path, body, headers)
            reply = link.getresponse()
            response = httpx2.Response(reply.status, json=json.load(reply))
        if request.method != "GET" and "dryRun" not in path and "accessreviews" not in path:
            is_record = "configmaps" in path and request.method != "DELETE"
            plan = is_record and json.loads(json.loads(body)["data"]["plan"])
            shown = "" if request.method == "DELETE" else body
            self.after_write(
                f"phase {plan['phase']}" if plan else f"{request.method} {path} {shown}"
            )
        return response

    def get(self, kind, name):
        return self.bed.api.get(kind, name, self.name)

    def create(self, kind, name, spec):
        return self.bed.api.create(kind, {"metadata": {"name": name}, "spec": spec}, self.name)

    def start(self, kind="statefulsets", replicas=1, access="ReadWriteOnce", mode="Filesystem"):
        self.manifest = claim(CLAIM, "64Mi", "network", mode, [access])
        self.manifest["metadata"]["labels"] = labels = {"app": "db"}
        self.bed.api.create(CLAIMS, self.manifest, self.name)
        self.pod = pod("db", WRITER, mounts=["data"])["spec"]
        self.pod["volumes"][0]["persistentVolumeClaim"]["claimName"] = CLAIM
        template = {"metadata": {"labels": labels}, "spec": self.pod | {"restartPolicy": "Always"}}
        spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
        if kind == "statefulsets":
            spec["volumeClaimTemplates"] = [self.manifest | {"metadata": {"name": "data"}}]
        self.create(kind, "db", spec)
        self.bed.wait(lambda: self.get(CLAIMS, CLAIM)["status"]["phase"] == "Bound", "a volume")
        self.bed.wait(lambda: len(self.ready_pods()) == replicas, "the application")
        self.old = self.volume()

    def ready_pods(self):
        return {p["metadata"]["uid"] for p in self.bed.api.list("pods", self.name) if is_ready(p)}

    def volume(self):
        return self.get(CLAIMS, CLAIM)["spec"]["volumeName"]

    def policy(self, volume):
        return self.get("persistentvolumes", volume)["spec"]["persistentVolumeReclaimPolicy"]

    def log(self, volume):
        return self.bed.directory / "data/network" / volume / "log"

    def move(self, **options):
        move_in(self.api, CLAIM, Options(**options), self.bed.note)

    def abort(self):
        abort(self.api, CLAIM, self.bed.note)

    def at(self, words, action):
        def once(write):
            if words in write:
                self.after_write = lambda write: None
                action()

        self.after_write = once

    def move_until(self, words, error=Killed):
        def interrupt():
            raise error

        self.at(words, interrupt)
        with pytest.raises(error):
            self.move()

    def kill_after_each_write(self, command):
        """Meanwhile, a GitOps tool creates the claim whenever it can."""
        seen = set()

        def kill(write):
            self.bed.api.create(CLAIMS, self.manifest, self.name, tolerated=[409, 422])
            if write not in seen:
                seen.add(write)
                raise Killed

        self.after_write = kill
        while True:
            with contextlib.suppress(Killed):
                command()
                return len(seen)

    def check_refused(self, words, **options):
        self.after_write = pytest.fail
        with pytest.raises(CurveError, match=words):
            self.move(**options)
        self.after_write = lambda write: None

    def check_tidy(self):
        for path in (POLICIES, BINDINGS, self.api.pods, f"{self.api.namespaced}/configmaps"):
            assert not self.api.items(path, labelSelector=f"{LABEL}={key_of(self.name, CLAIM)}")
        assert not self.get(CLAIMS, f"{CLAIM}-curve-move-in")

    def check_moved(self, stops=1):
        old, new, moved = self.log(self.old), self.log(self.volume()), self.get(CLAIMS, CLAIM)
        self.bed.wait(lambda: new.read_text().count("start") > stops, "the application's return")
        assert new.read_text().startswith(old.read_text() + "start\n")
        assert old.read_text().count("stop") == stops
        assert moved["spec"]["storageClassName"] == "curve"
        assert moved["metadata"]["labels"] == {"app": "db"}
        assert (self.policy(self.old), self.policy(self.volume())) == ("Retain", "Delete")
        self.check_tidy()

    def check_writes_to_old(self):
        size = self.log(self.old).stat().st_size
        self.bed.wait(lambda: self.log(self.old).stat().st_size > size + 10, "further writes")
        assert self.volume() == self.old

    def follow_guide(self, beginning, variables=""):
        block = next(b for b in GUIDE.read_text().split("\n\n") if b.strip().startswith(beginning))
        script = block.replace("shop", self.name)
        if "--attach" in script:  # An imitated kubelet serves no streams.
            wait = "kubectl wait pod/move-in --for=jsonpath={.status.phase}=Succeeded --timeout=4m"
            script = script.replace("--rm --attach", "").replace(CLAIM, f"{CLAIM}; {wait}")
        return self.bed.run("sh", "-ec", variables + script)


@pytest.mark.long
def test_a_move_is_killed_after_each_write_and_stops_one_pod_once(shop):
    shop.start(replicas=2)
    before = shop.ready_pods()
    assert shop.kill_after_each_write(shop.move) > 20
    shop.check_moved()
    assert shop.get("pods", "db-1")["metadata"]["uid"] in before


@pytest.mark.long
def test_the_guide_moves_a_shared_claim_of_a_deployment_and_goes_back(shop):
    shop.start("deployments", 2, "ReadWriteMany")
    before = shop.ready_pods()
    shop.move(copy_only=True)
    assert shop.ready_pods() == before
    shop.check_refused("--abort first", size="1Gi")
    shop.follow_guide("image=")
    shop.check_moved(stops=2)
    assert "on Curve already" in shop.follow_guide("curve-operator")
    shop.bed.api.patch("deployments", "db", {"spec": {"replicas": 0}}, shop.name)
    shop.follow_guide("kubectl patch", f"old={shop.old} new={shop.volume()}\n")
    shop.bed.api.patch("deployments", "db", {"spec": {"replicas": 1}}, shop.name)
    shop.check_writes_to_old()


@pytest.mark.long
def test_an_abort_is_killed_after_each_write(shop):
    shop.start()
    shop.move_until('"last"')
    assert "being moved" in str(shop.api.refusal(shop.api.pods, pod("x", "", mounts=[CLAIM])))
    assert not shop.api.refusal(shop.api.pods, pod("x", "", mounts=["other"]))
    assert not shop.api.refusal(shop.api.claims, claim("other"))
    assert not shop.api.refusal(Shop(shop.bed).api.claims, shop.manifest)
    assert shop.kill_after_each_write(shop.abort) > 8
    shop.check_writes_to_old()
    shop.check_tidy()
    assert shop.policy(shop.old) == "Delete"


@pytest.mark.long
def test_failures_leave_the_application_on_the_old_volume(shop):
    shop.start()
    obstacle = shop.log(shop.old).with_name(".curve-move-in")
    shop.at("phase stopping", obstacle.touch)
    for _ in ("last copy", "first copy"):
        with pytest.raises(CurveError, match="Rename that file"):
            shop.move()
        shop.check_writes_to_old()
    obstacle.unlink()
    shop.move_until('"last"', KeyboardInterrupt)
    shop.check_writes_to_old()
    shop.move()
    shop.check_moved(stops=3)


@pytest.mark.long
def test_a_copy_does_not_count_once_the_gate_was_removed(shop):
    def remove_gate():
        delete_gate(shop.api, key_of(shop.name, CLAIM))

    shop.start()
    shop.at('"last"', remove_gate)
    with pytest.raises(CurveError, match="may have used the claim"):
        shop.move(offline=True)
    shop.check_writes_to_old()
    shop.move_until("phase switching")
    with pytest.raises(CurveError, match="switch has begun"):
        shop.abort()
    remove_gate()
    shop.check_refused("may have written")
    shop.abort()
    shop.check_writes_to_old()


@pytest.mark.parametrize("moment", ["phase stopping", '"last"'])
@pytest.mark.long
def test_an_abort_ends_a_running_command(shop, moment):
    shop.start()
    shop.at(moment, shop.abort)
    with pytest.raises(CurveError, match="Another command"):
        shop.move(offline=True)
    shop.check_writes_to_old()
    shop.check_tidy()


@pytest.mark.long
def test_the_volume_of_a_claim_that_is_deleted_meanwhile_is_retained(shop):
    shop.start(replicas=0)
    shop.at("phase stopping", lambda: shop.bed.api.delete(CLAIMS, CLAIM, shop.name))
    with pytest.raises(CurveError, match="was deleted"):
        shop.move()
    assert "being moved" in str(shop.api.refusal(shop.api.claims, shop.manifest))
    shop.abort()
    assert shop.policy(shop.old) == "Retain"


def test_an_unused_claim_of_a_chart_moves_in_spite_of_a_finished_pod(shop):
    shop.start(replicas=0)
    mark = {"annotations": {"meta.helm.sh/release-name": "db"}}
    shop.bed.api.patch(CLAIMS, CLAIM, {"metadata": mark}, shop.name)
    shop.pod["containers"][0]["command"][-1] = "echo kept >/data/log"
    shop.create("pods", "db-job", shop.pod)
    shop.bed.wait(lambda: shop.get("pods", "db-job")["status"]["phase"] == "Succeeded", "the Pod")
    shop.move(size="1Gi")
    assert shop.get(CLAIMS, CLAIM)["status"]["capacity"] == {"storage": "1Gi"}
    assert (shop.log(shop.volume()).read_text(), shop.policy(shop.volume())) == ("kept\n", "Retain")


def test_the_first_copier_has_pull_secrets_and_relabels_nothing(shop):
    def copy():
        said, pods = [], []
        shop.at("/pods {", lambda: pods.extend(shop.api.items(shop.api.pods, labelSelector=LABEL)))
        move_in(shop.api, CLAIM, Options(copy_only=True), said.append)
        return " ".join(said), pods[0]["spec"]

    shop.start()
    own = {"imagePullSecrets": [{"name": "own"}]}
    shop.bed.api.patch("serviceaccounts", "default", own, shop.name)
    said, spec = copy()
    assert "create secret docker-registry login" in said
    assert spec["imagePullSecrets"] == [{"name": "login"}, {"name": "own"}]
    claims = {each["name"]: each["persistentVolumeClaim"] for each in spec["volumes"]}
    assert (claims["old"].get("readOnly"), claims["new"].get("readOnly")) == (True, None)
    assert spec["securityContext"]["seLinuxOptions"] == {"level": "s0:c0.c1023"}
    shop.bed.api.create("secrets", {"metadata": {"name": "login"}}, shop.name)
    assert "pull secret" not in copy()[0]


@pytest.mark.long
def test_consents_and_the_tightest_quota(shop):
    def allow(claims):
        hard = {"pods": "2", CLAIMS: claims}
        shop.bed.api.patch("resourcequotas", "q", {"spec": {"hard": hard}}, shop.name)
        shop.bed.wait(
            lambda: shop.get("resourcequotas", "q")["status"].get("hard") == hard, "the quota"
        )

    shop.start(access="ReadWriteOncePod")
    shop.check_refused("--offline")
    shop.create("poddisruptionbudgets", "db", {"minAvailable": 1, "selector": {}})
    shop.check_refused("--ignore-budget", offline=True)
    shop.create("limitranges", "small", {"limits": [{"type": "Container", "max": {"cpu": "500m"}}]})
    shop.create("resourcequotas", "q", {})
    allow("1")
    shop.check_refused("exceeded quota", offline=True, ignore_budget=True)
    allow("2")
    shop.move(offline=True, ignore_budget=True)
    shop.check_moved()


@pytest.mark.long
def test_refusals_change_nothing(shop):
    def enforce(level):
        labels = {"pod-security.kubernetes.io/enforce": level}
        shop.bed.api.patch("namespaces", shop.name, {"metadata": {"labels": labels}})

    shop.check_refused("is missing")
    shop.start(replicas=0, mode="Block")
    shop.check_refused("no StorageClass", storage_class="typo")
    shop.check_refused("No installation", storage_class="network")
    shop.check_refused("not a size", size="plenty")
    shop.check_refused("cannot shrink", size="1Mi")
    shop.create("pods", "bare", shop.pod | {"nodeSelector": {"no": "node"}})
    shop.check_refused("no controller")
    shop.bed.api.delete("pods", "bare", shop.name)
    enforce("restricted")
    shop.check_refused("enforce=baseline")
    issued = shop.bed.api.create("serviceaccounts", {"spec": {}}, shop.name, "default/token")
    shop.token = issued["status"]["token"]
    shop.check_refused("administrator's kubeconfig")
    shop.token = TOKEN
    enforce("baseline")
    shop.move_until("phase copying")
