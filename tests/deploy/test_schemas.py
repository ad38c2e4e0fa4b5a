"""The chart, in each of its shapes, and the examples fit Kubernetes' published schemas.

The schemas are the strict ones of kubernetes-validate, which refuse unknown fields. That package's
own function loads and indexes all definitions again for each manifest, so the tests do it once.
"""

import functools
import importlib.resources
import json
import re

import pytest
from harness.chart import CHART, helm, manifests, render, template
from harness.paths import ROOT
from jsonschema import Draft202012Validator
from referencing import Registry, Resource

from kube_operator.main import _parser as operator_parser

SCHEMAS = importlib.resources.files("kubernetes_validate") / "kubernetes-json-schema"
EXAMPLES = sorted((ROOT / "deploy/examples").glob("*.yaml"))
# Each word is an argument of --set, whose numbers have another type than those of a values file.
SHAPES = {
    "default": "",
    "single": "metaserver.bootstrap=true metaserver.replicas=1 chunkserver.replicas=1",
    "devices": """
        chunkserver.volumeMode=Block seccomp.localhostProfile=curve/seccomp-io-uring.json
        shares.metricsPort=7901 priorityQuota=true csi.agentDeviceType=nbd
        gateways.enabled=true gateways.besideClients=true gateways.allowedNetworks[0]=10.0.0.0/24
    """,
    "joined": "metaserver.replicas=5 metaserver.joined.1=2 metaserver.joined.4=1",
    "minimal": """
        csi.agentInPod=false csi.healthPort=9818 pool.create=false checkNodes=false
        shares.enabled=false snapshots.enabled=false workers.enabled=false
    """,
    "backups": """
        snapshots.createClasses=true snapshots.groups=true snapshots.metadata.enabled=true
        snapshots.metadata.tlsSecret=tls snapshots.metadata.caCert=PEM
        backups.url=file:///backups backups.envSecret=aws backups.classSecrets[0]=team/aws
        backups.serviceAccountAnnotations.role=r
        backups.volumes[0].name=b backups.volumes[0].hostPath.path=/b
        backups.volumeMounts[0].name=b backups.volumeMounts[0].mountPath=/backups
    """,
    "strict": """
        security.strict=true security.dataTls=true security.caSecret=ca
        networkPolicy.enabled=true networkPolicy.clientNetworks[0]=10.0.0.0/24
        networkPolicy.httpFrom[0].namespaceSelector.matchLabels.team=metrics
        allowSharedNodes=true gateways.enabled=true imagePullSecrets[0].name=pull
        storageClasses[0].name=curve storageClasses[0].default=true
        storageClasses[0].fsType=ext4 storageClasses[0].reclaimPolicy=Delete
    """,
    "zones": """
        chunkserver.besideClients=true
        zones[0].name=default zones[0].nodeSelector.z=a
        zones[1].name=b zones[1].nodeSelector.z=01 zones[1].replicas=4
        zones[2].name=c zones[2].nodeSelector.z=02
        zones[3].name=users zones[3].nodeSelector.z=03 zones[3].replicas=0
    """,
}
each_version = pytest.mark.parametrize("version", ["1.31.0", "1.34.0"])


def schema(version, name):
    return json.loads((SCHEMAS / f"v{version}-local-strict" / f"{name}.json").read_text())


@functools.cache
def definitions(version):
    return (Resource.from_contents(schema(version, "_definitions")) @ Registry()).crawl()


@functools.cache
def errors_of(version, manifest_json):
    manifest = json.loads(manifest_json)
    kind, name = manifest["kind"], manifest["metadata"]["name"]
    api = re.sub(r"(\..*)?/", "-", manifest["apiVersion"])
    validator = Draft202012Validator(
        schema(version, f"{kind.lower()}-{api}"), registry=definitions(version)
    )
    return [f"{kind} {name}: {e.json_path}: {e.message}" for e in validator.iter_errors(manifest)]


def errors(version, objects):
    """The snapshot kinds are CRDs, which have no schema here. tests/kubernetes applies them."""
    assert objects
    built_in = (each for each in objects if "Snapshot" not in each["kind"])
    return [error for each in built_in for error in errors_of(version, json.dumps(each))]


def test_the_chart_passes_helm_lint():
    done = helm("lint", "--strict", "--quiet", CHART)
    assert done.returncode == 0, done.stdout + done.stderr


@each_version
@pytest.mark.parametrize("shape", SHAPES)
def test_a_shape_of_the_chart_is_valid(shape, version):
    done = template({}, version, flags=[f"--set={word}" for word in SHAPES[shape].split()])
    assert done.returncode == 0, done.stderr
    assert errors(version, manifests(done.stdout)) == []


@each_version
def test_the_examples_are_valid(version):
    assert (
        errors(version, [each for path in EXAMPLES for each in manifests(path.read_text())]) == []
    )


@each_version
def test_an_unknown_field_is_an_error(version):
    operator = render()["Deployment", "curve-operator"]
    operator["spec"]["template"]["spec"]["containers"][0]["arguments"] = []
    [error] = errors(version, [operator])
    assert "'arguments' was unexpected" in error


@pytest.mark.parametrize("shape", SHAPES)
def test_the_operator_accepts_the_command_lines_of_a_shape(shape):
    done = template({}, flags=[f"--set={word}" for word in SHAPES[shape].split()])
    specs = (
        each.get("spec", {}).get("template", {}).get("spec") for each in manifests(done.stdout)
    )
    lines = [
        [*each["command"][1:], *each.get("args", ())]
        for spec in filter(None, specs)
        for each in (*spec.get("initContainers", ()), *spec["containers"])
        if each.get("command", [""])[0] == "curve-operator"
    ]
    assert lines
    for words in lines:
        operator_parser().parse_args(words)
