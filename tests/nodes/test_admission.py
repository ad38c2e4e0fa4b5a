"""Curve under a namespace's LimitRange and ResourceQuota, which a real API server enforces."""

import sys

import pytest
from harness.kubernetes.bed.commands import BedError
from harness.kubernetes.small.cluster import SmallBed
from harness.kubernetes.small.log_server import serving_logs

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]

# Prints the answer for each size that the Pod `old` could have next, and then for a further Pod.
ASK = """
from lightkube import Client, KubeConfig
from lightkube.resources.core_v1 import Pod
from kube_operator.admission import Admission
from kube_operator.release import Release

api = Client(KubeConfig.from_env(), trust_env=False)
old = api.get(Pod, "old", namespace="storage")
for memory, ending in ("512Mi", [old]), ("600Mi", [old]), ("2Gi", [old]), ("512Mi", []):
    container = {"name": "c", "image": "none", "resources": {"requests": {"memory": memory}}}
    template = {"spec": {"containers": [container]}}
    workload = {"metadata": {"name": "w"}, "spec": {"template": template}}
    print(repr(Admission(Release(api, "storage", "curve", "", 0)).refusal([workload], ending)))
"""


def set_default_limit(bed, memory):
    bed.api.delete("limitranges", "team")
    limits = [{"type": "Container", "default": {"memory": memory}}]
    bed.api.create("limitranges", {"metadata": {"name": "team"}, "spec": {"limits": limits}})


def set_quota(bed, hard, **spec):
    bed.api.delete("resourcequotas", "team")
    bed.api.create("resourcequotas", {"metadata": {"name": "team"}, "spec": {"hard": hard, **spec}})
    bed.wait(lambda: bed.api.get("resourcequotas", "team")["status"].get("used"), "it counts")


def refusal(helm, *arguments):
    with pytest.raises(BedError) as refused:
        helm(*arguments)
    print(refused.value)
    return str(refused.value)


def told(bed):
    findings = bed.curve("health", check=False)["findings"]
    return " ".join(each["message"] for each in findings if each["code"] == "pod_refused")


def wait_for_finding(bed, text):
    bed.wait(lambda: text in told(bed), f"pod_refused says {text}", pause_seconds=2)


def uids(bed):
    return {pod["metadata"]["uid"] for pod in bed.pods("metaserver").values()}


def test_a_full_quota_admits_only_an_equal_successor(bed):
    set_default_limit(bed, "1Gi")
    set_quota(bed, {"pods": "1", "requests.memory": "512Mi", "limits.memory": "1Gi"})
    container = {"name": "c", "image": "none", "resources": {"requests": {"memory": "512Mi"}}}
    old = {"metadata": {"name": "old"}, "spec": {"containers": [container]}}
    bed.wait(lambda: bed.api.create("pods", old), "the namespace has its account")
    equal, larger, above_limit, further = bed.run(sys.executable, "-c", ASK).splitlines()
    assert equal == "''"
    assert "need requests.memory=600Mi, and 512Mi of 512Mi are left" in larger
    assert "limit of 1Gi. The namespace has the LimitRange team" in above_limit
    assert "The ResourceQuota team is too small" in further


def test_helm_names_the_policy_and_installs_once_it_has_room(tmp_path):
    with SmallBed(tmp_path, {"preflight", "node-check"}) as bed:
        bed.add_node("a")
        with serving_logs(bed):
            set_quota(bed, {"limits.memory": "8Gi"})
            said = refusal(bed.install, {"checkNodes": True})
            assert "The ResourceQuota team demands limits.memory" in said

            set_default_limit(bed, "64Mi")
            said = refusal(bed.install, {"checkNodes": True})
            assert "The LimitRange team limits memory to 64Mi, but the request is 128Mi" in said

            set_default_limit(bed, "256Mi")
            said = refusal(bed.install, {"checkNodes": True})
            assert "refuses the Pods of curve-metaserver, curve-chunkserver" in said
            assert "limit of 256Mi. The namespace has the LimitRange team" in said

            set_default_limit(bed, "1Gi")  # Each Pod fits, but not all of them.
            assert "The ResourceQuota team is too small" in refusal(bed.upgrade)
            assert not bed.api.list("statefulsets")

            set_quota(bed, {"limits.memory": "64Gi"})
            bed.upgrade({}, "--install")
        bed.wait_until_ready()
        assert not told(bed)


def test_no_server_stops_unless_kubernetes_would_create_its_next_pod(bed):
    bed.add_node(*"abc")
    own_class = {"metadata": {"name": "meta"}, "value": 1000}
    bed.api.call("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", own_class)
    bed.install({"metaserver": {"priorityClassName": "meta"}})
    bed.wait_until_ready()
    before = uids(bed)

    def resize(**requests):
        bed.upgrade({"metaserver": {"resources": {"requests": requests}}}, "--no-hooks")

    set_default_limit(bed, "256Mi")
    wait_for_finding(bed, "limit of 256Mi")
    assert not bed.evict("curve-chunkserver-0")
    resize(cpu="90m")
    wait_for_finding(bed, "curve-metaserver-")
    bed.wait(lambda: "Waiting: curve-metaserver-" in bed.log("curve-operator"), "the rollout waits")
    assert uids(bed) == before

    # This quota covers only the metaservers, and is full.
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": ["meta"]}
    full = {"pods": "3", "requests.memory": "1536Mi"}
    set_quota(bed, full, scopeSelector={"matchExpressions": [scope]})
    resize(memory="600Mi")
    bed.api.delete("limitranges", "team")
    wait_for_finding(bed, "need requests.memory=600Mi, and 512Mi of 1536Mi are left")
    assert uids(bed) == before

    resize(memory="512Mi")
    bed.wait(lambda: len(uids(bed) - before) == 3, "equal Pods replace all", seconds=240)
    bed.wait_until_ready()

    set_default_limit(bed, "256Mi")
    bed.api.delete("pods", "curve-chunkserver-0")
    wait_for_finding(bed, "A Pod of curve-chunkserver is missing")
    bed.api.delete("limitranges", "team")
    bed.wait(lambda: not told(bed), "the finding ends", pause_seconds=2)
