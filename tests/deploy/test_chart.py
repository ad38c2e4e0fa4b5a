"""What the chart renders for given values.

Whatever depends on the objects of a live cluster is tested in tests/kubernetes.
"""

import json
import os
import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest
from harness.chart import CHART, manifests, pods, render, template
from harness.releases import PREVIOUS

from curve_py.base.types import log_bytes
from curve_py.rules.store_memory import memory_needed_bytes

CURVE_AS_DEFAULT = [{"name": "c", "default": True, "fsType": "xfs", "reclaimPolicy": "Delete"}]
ZONES = [{"name": name, "nodeSelector": {"zone": name}} for name in "abc"]
GATEWAYS = {"gateways": {"enabled": True, "allowedNetworks": ["10.0.0.0/24"]}}
BACKUPS = {"url": "s3://b/p?endpoint=http://s3:9000&region=r"}
PRESSURES = {f"node.kubernetes.io/{kind}-pressure" for kind in ("disk", "memory", "pid")}
MONITORED = {"podMonitor": {"enabled": True}, "prometheusRule": {"enabled": True}}


def claim_classes(objects):
    return {
        claim["spec"].get("storageClassName")
        for (kind, _), each in objects.items()
        if kind == "StatefulSet"
        for claim in each["spec"]["volumeClaimTemplates"]
    }


def settings_of(server, tmp_path, pod_ip, service_ip):
    """Runs the part of a server's start script that writes its settings."""
    script = render()["ConfigMap", "curve-config"]["data"][f"{server}.sh"]
    script = script[: script.index(f"{server}.toml\n")] + "out"
    script = script.replace("/etc/curve/secret/secret", "/dev/null")
    script = script.replace("/run/curve", str(tmp_path)).replace(" /data ", f" {tmp_path} ")
    dns = f'getent() {{ [ "$1" = ahosts ] && echo "{service_ip} STREAM $2"; }}\n'
    pod = {"POD_NAME": "curve-1", "POD_IP": pod_ip, "ZONE": "z", "NODE_NAME": "n"}
    subprocess.run(["sh", "-c", dns + script], env=os.environ | pod, check=True)
    return tomllib.loads((tmp_path / "out").read_text())


def test_the_servers_claims_name_the_host_class_even_if_curve_is_the_default():
    objects = render({"storageClasses": CURVE_AS_DEFAULT})
    assert claim_classes(objects) == {"storage-curve-host"}
    assert objects["StorageClass", "storage-curve-host"]["reclaimPolicy"] == "Retain"


@pytest.mark.parametrize(
    ("values", "cause"),
    [
        ({"chunkserver": {"storageClassName": "curve-xfs"}}, "is a class of Curve itself"),
        ({"metaserver": {"storageClassName": "curve"}}, "is a class of Curve itself"),
        (
            {"hostDirectory": "", "storageClasses": CURVE_AS_DEFAULT},
            "a class of Curve is the default",
        ),
        (
            {"chunkserver": {"volumeMode": "Block"}, "storageClasses": CURVE_AS_DEFAULT},
            "chunkserver.storageClassName is empty",
        ),
        ({"security": {"strict": "yes"}}, "strict"),
        ({"existingSecret": "curve-clients"}, "The operator writes"),
        ({"networkPolicy": {"enabled": True}}, "needs networkPolicy.clientNetworks"),
        ({"hostDirectory": "relative"}, "hostDirectory"),
        ({"chunkserver": {"dataBytes": "1'; reboot; '"}}, "dataBytes"),
        ({"monitoring": {"podMonitor": {"interval": "31s"}}}, "interval"),
        ({"monitoring": {"grafanaDashboard": {"labels": {"a": 1}}}}, "grafanaDashboard"),
        ({"monitoring": {"job": 'a"b'}}, "job"),
        ({"shares": {"leaseSeconds": 30}}, "Raise shares.graceSeconds"),
        ({"shares": {"directory": "/"}}, "directory"),
        ({"snapshots": {"metadata": {"enabled": True}}}, "needs snapshots.metadata.tlsSecret"),
        ({"snapshots": {"createClasses": "yes"}}, "createClasses"),
        ({"metaserver": {"rescue": True, "restore": True}}, "but not both"),
        ({"backups": {"url": "s3://key:secret@bucket"}}, "url"),
        ({"backups": {"publicKey": "AGE-SECRET-KEY-1ABC"}}, "publicKey"),
        ({"backups": {"classSecrets": [""]}}, "classSecrets"),
        ({"chunkserver": {"checksumCacheBytes": "1MiB"}}, "Give at least 16MiB"),
        ({"chunkserver": {"checksumCacheBytes": -1}}, "Give at least 16MiB"),
        ({"chunkserver": {"checksumCacheBytes": "much"}}, "checksumCacheBytes"),
        ({"chunkserver": {"preallocation": "off"}}, "preallocation"),
        ({"gateways": {"replicas": 0}}, "replicas"),
        ({"gateways": {"enabled": True}}, "needs gateways.allowedNetworks"),
        ({"gateways": {"allowedNetworks": ["10.0.0.1"]}}, "allowedNetworks"),
        (
            {"monitoring": {"prometheusRule": {"enabled": True, "disabledAlerts": ["Typo"]}}},
            "there is no alert Typo",
        ),
    ],
)
def test_refused_values(values, cause):
    done = template(values)
    assert done.returncode != 0
    assert cause in done.stderr


def test_the_driver_is_told_which_claims_are_the_servers():
    variables = pods(render())["curve-csi-controller"]["containers"][0]["env"]
    [variable] = (each for each in variables if each["name"] == "CURVE_SERVER_CLAIMS")
    for claim in ("data-curve-metaserver-0", "log-curve-chunkserver-eu-1-12"):
        assert re.fullmatch(variable["value"], f"storage/{claim}")
    for claim in ("other/data-curve-chunkserver-0", "storage/data-web-0"):
        assert not re.fullmatch(variable["value"], claim)


def memory_request(store_bytes, **others):
    sizes = {"capacity_bytes": store_bytes, "data_bytes": store_bytes}
    needed = memory_needed_bytes(
        **sizes, wal_bytes=log_bytes(store_bytes), with_replay=False, **others
    )
    return f"{max(512, -(-needed // 2**20))}Mi"


def chunkserver_resources(values, **options):
    pod = pods(render({"chunkserver": values}, **options))["curve-chunkserver"]
    return pod["containers"][0]["resources"]


@pytest.mark.parametrize(
    ("values", "store_bytes"),
    [
        ({}, 80 * 2**30),
        ({"dataBytes": "1GiB"}, 2**30),
        ({"dataBytes": "100G"}, 100 * 2**30),
        ({"dataBytes": "1.5 TiB"}, 3 * 2**39),
        ({"dataBytes": "30TB"}, 30 * 10**12),
        ({"dataBytes": "255TiB"}, 255 * 2**40),
        ({"volumeMode": "Block", "storageClassName": "local", "storage": "4T"}, 4 * 10**12),
    ],
)
def test_a_chunkserver_requests_the_memory_of_its_full_store(values, store_bytes):
    memory = memory_request(store_bytes)
    assert chunkserver_resources(values) == {"requests": {"cpu": "200m", "memory": memory}}


@pytest.mark.parametrize(
    ("given", "cache_bytes"), [("4GiB", 2**32), ("16M", 2**24), (2**31, 2**31), (0, 0), ("0", 0)]
)
def test_the_checksum_cache_reaches_the_store_and_the_request(given, cache_bytes):
    objects = render({"chunkserver": {"dataBytes": "8TiB", "checksumCacheBytes": given}})
    [container] = pods(objects)["curve-chunkserver"]["containers"]
    memory = memory_request(8 * 2**40, checksum_cache_bytes=cache_bytes)
    assert container["resources"]["requests"]["memory"] == memory
    script = objects["ConfigMap", "curve-config"]["data"]["chunkserver.sh"]
    [line] = (line for line in script.splitlines() if "checksum_cache_bytes" in line)
    variables = {each["name"]: each.get("value", "") for each in container["env"]}
    settings = subprocess.check_output(["/bin/sh", "-euc", line], env=variables, text=True)
    assert tomllib.loads(settings) == {"options": {"checksum_cache_bytes": cache_bytes}}
    assert subprocess.check_output(["/bin/sh", "-euc", line], env={}) == b""


@pytest.mark.parametrize(
    ("values", "wanted"),
    [
        ({}, None),
        ({"preallocation": None}, None),  # as after an upgrade with --reuse-values
        ({"preallocation": "full"}, "full"),
        ({"preallocation": "falloc"}, "falloc"),
        ({"preallocation": "full", "volumeMode": "Block", "storageClassName": "local"}, None),
    ],
)
def test_full_preallocation_reaches_only_stores_in_files(values, wanted):
    [container] = pods(render({"chunkserver": values}))["curve-chunkserver"]["containers"]
    variables = {each["name"]: each.get("value") for each in container["env"]}
    assert variables.get("CURVE_PREALLOCATION") == wanted


@pytest.mark.parametrize(
    ("values", "is_alone"),
    [
        ({"pool": {"replicas": 1}}, True),
        ({"pools": [{"name": "a"}, {"name": "b", "replicas": 1}]}, True),
        ({"pool": {"replicas": 1, "create": False}, "pools": [{"name": "a"}]}, False),
    ],
)
def test_a_pool_with_one_replica_requests_memory_for_all_checksums(values, is_alone):
    pod = pods(render(values | {"chunkserver": {"dataBytes": "8TiB"}}))["curve-chunkserver"]
    memory = memory_request(8 * 2**40, alone_bytes=8 * 2**40 if is_alone else 0)
    assert pod["containers"][0]["resources"]["requests"]["memory"] == memory


@pytest.mark.parametrize(
    ("size_gib", "released_mib"),
    [(1, 512), (80, 512), (100, 589), (160, 841), (512, 1351), (1024, 2093), (16384, 24368)],
)
def test_no_store_requests_more_than_under_version_0_4(size_gib, released_mib):
    """Otherwise the Pods may no longer fit their nodes after an upgrade."""
    request = memory_request(size_gib * 2**30, checksum_cache_bytes=0)
    assert int(request.removesuffix("Mi")) <= released_mib


@pytest.mark.parametrize(
    ("resources", "memory"),
    [
        ({"requests": {"memory": "512Mi"}}, "512Mi"),
        ({"requests": {"memory": None}}, None),
        ({"requests": None}, None),
        (None, None),
        ({"limits": {"memory": "2Gi"}}, "2Gi"),
        ({"limits": {"memory": 2 * 10**9}}, 2 * 10**9),
        ({"limits": {"memory": 64 * 10**9}}, memory_request(4 * 2**40)),
        ({"limits": {"memory": "64G"}}, memory_request(4 * 2**40)),
    ],
)
def test_given_resources_win_over_the_size_of_the_store(resources, memory):
    rendered = chunkserver_resources({"dataBytes": "4TiB", "resources": resources})
    assert (rendered.get("requests") or {}).get("memory") == memory


@pytest.mark.parametrize(
    ("files", "flag"),
    [
        ((), "--restore"),
        (("wal.new", "awaiting-restore", "instance.json"), "--restore"),
        (("wal",), ""),
    ],
)
def test_a_restore_begins_only_empty_metaservers_and_creates_nothing(tmp_path, files, flag):
    objects = render({"metaserver": {"restore": True, "joined": {"1": 1}}})
    assert ("Job", "curve-pool") not in objects
    assert objects["Deployment", "curve-csi-controller"]["spec"]["replicas"] == 0
    script = objects["ConfigMap", "curve-config"]["data"]["metaserver.sh"]
    script = script[script.index("first=") : script.index("# The token")] + 'printf %s "$first"'
    for name in files:
        (tmp_path / name).touch()
    command = ["sh", "-ec", script.replace("/data/meta", str(tmp_path))]
    pod = {"PATH": os.defpath, "ordinal": "1", "FOUNDING_RECORD": "record"}
    assert subprocess.check_output(command, env=pod, text=True) == flag


def chart_with(defaults, tmp_path):
    """As `helm upgrade --reuse-values` sees the chart."""
    chart = shutil.copytree(CHART, tmp_path / "chart")
    (chart / "values.yaml").write_text(defaults)
    return chart


@pytest.mark.parametrize("values", [{}, GATEWAYS, {"backups": BACKUPS}])
def test_the_values_of_the_previous_release_are_enough(tmp_path, values):
    chart = chart_with(Path(__file__).with_name(f"values-{PREVIOUS}.yaml").read_text(), tmp_path)
    old, new = (render(values, chart=each, apis=SNAPSHOT_APIS) for each in (chart, CHART))
    assert old.keys() == new.keys()
    for name in ("curve-worker", "curve-share-server", "curve-csi-controller"):
        assert pods(old)[name] == pods(new)[name]


def test_the_values_of_an_earlier_release_are_refused_with_the_remedy(tmp_path):
    chart = chart_with("metaserver: {replicas: 3}", tmp_path)
    assert "--reset-then-reuse-values" in template({}, chart=chart).stderr


def test_bootstrap_has_no_effect_on_an_empty_metaserver():
    key = ("ConfigMap", "curve-config")
    assert render({"metaserver": {"bootstrap": True}})[key] == render()[key]


@pytest.mark.parametrize(
    ("values", "domain"),
    [({}, "server"), ({"zones": ZONES}, "zone"), ({"allowSharedNodes": True}, "")],
)
def test_the_pool_is_refused_unless_its_replicas_are_apart(values, domain):
    objects = render(values)
    assert f"--failure-domain={domain}" in pods(objects)["curve-pool"]["containers"][0]["args"]
    assert "post-upgrade" in objects["Job", "curve-pool"]["metadata"]["annotations"]["helm.sh/hook"]


def test_every_pod_takes_pull_secrets_tolerations_and_a_node_selector():
    place = {"nodeSelector": {"role": "storage"}, "tolerations": [{"key": "storage"}]}
    controller = {"controller" + key[0].upper() + key[1:]: value for key, value in place.items()}
    values = dict.fromkeys(("metaserver", "chunkserver", "operator", "shares", "workers"), place)
    values["gateways"] = place | GATEWAYS["gateways"]
    values |= {"csi": place | controller, "imagePullSecrets": ["one", {"name": "two"}]}
    for name, pod in pods(render(values)).items():
        assert pod["imagePullSecrets"] == [{"name": "one"}, {"name": "two"}], name
        assert pod["nodeSelector"] == place["nodeSelector"], name
        assert pod["tolerations"][-1:] == place["tolerations"], name
        assert all(container["resources"]["requests"] for container in pod["containers"]), name


def tolerated_taints(pod):
    return {each.get("key") for each in pod.get("tolerations", ())}


def test_critical_pods_tolerate_pressure_and_nothing_that_would_hide_them_from_a_drain():
    own = {"tolerations": [{"key": "storage"}]}
    values = {
        "metaserver": own,
        "chunkserver": own,
        "csi": {"controllerTolerations": [{"key": "storage"}]},
    }
    found = pods(render(values | GATEWAYS))
    # Kubernetes gives these tolerations to the Pods of a DaemonSet.
    for name in found.keys() - {"curve-agent", "curve-csi-node", "curve-preflight"}:
        taints = tolerated_taints(found[name]) - {"node.kubernetes.io/unreachable"}
        assert taints == PRESSURES | {"storage"}, name
        assert found[name]["priorityClassName"] == "system-cluster-critical", name


def test_a_pod_that_the_kubelet_would_reject_does_not_tolerate_pressure():
    plain = {"priorityClassName": "high"}
    values = dict.fromkeys(("metaserver", "chunkserver", "operator", "shares", "workers"), plain)
    values["gateways"] = plain | GATEWAYS["gateways"]
    for name, pod in pods(render(values | {"csi": {"controllerPriorityClassName": ""}})).items():
        assert not tolerated_taints(pod) & PRESSURES, name


def test_no_liveness_probe_kills_a_container_that_still_starts():
    containers = [each for pod in pods(render(GATEWAYS)).values() for each in pod["containers"]]
    probed = [each for each in containers if "livenessProbe" in each]
    assert {each["name"] for each in probed} == {"metaserver", "driver", "gateway", "worker"}
    for each in probed:
        probe = each["startupProbe"]
        assert probe["periodSeconds"] * probe["failureThreshold"] >= 600, each["name"]


def test_the_provisioner_may_protect_a_snapshot_also_without_the_snapshotter():
    role = render({"snapshots": {"enabled": False}})["ClusterRole", "storage-curve-csi-controller"]
    rules = [rule for rule in role["rules"] if "volumesnapshots" in rule["resources"]]
    assert {verb for rule in rules for verb in rule["verbs"]} == {"get", "list", "watch", "update"}


def test_unprivileged_pods_run_in_their_own_group():
    for name, pod in pods(render(GATEWAYS)).items():
        if name not in ("curve-agent", "curve-csi-node", "curve-share-server"):
            assert pod["securityContext"]["runAsGroup"] == 7100, name


def test_every_object_of_a_namespace_names_it():
    values = GATEWAYS | {"monitoring": MONITORED, "dashboard": {"ingress": {"host": "a.example"}}}
    values["networkPolicy"] = {"enabled": True, "clientNetworks": ["10.0.0.0/24"]}
    for (kind, name), each in render(values).items():
        is_global = kind.startswith("Cluster") or kind in ("StorageClass", "CSIDriver")
        assert each["metadata"].get("namespace") == (None if is_global else "storage"), name


def test_each_pool_has_a_container_in_a_job_whose_name_follows_the_values():
    pools = {"pools": [{"name": "fast", "diskClass": "nvme"}]}
    jobs = [render(values)["Job", "curve-pool"] for values in ({}, {"pools": []}, pools)]
    assert jobs[0]["metadata"]["name"] == jobs[1]["metadata"]["name"] != jobs[2]["metadata"]["name"]
    _, fast = jobs[2]["spec"]["template"]["spec"]["containers"]
    assert {"--name=fast", "--replicas=3", "--disk-class=nvme"} <= set(fast["args"])
    assert "two named" in template({"pools": [{"name": "default"}]}).stderr


def test_two_sites_need_a_third_node_only_for_a_metaserver():
    pool = {"replicas": 2, "minReplicas": 1, "acceptRisk": True}
    zones = [
        {"name": name, "nodeSelector": {"site": name}, "replicas": count}
        for name, count in (("a", 1), ("b", 1), ("c", 0))
    ]
    objects = render({"pool": pool, "pools": [{"name": "more"} | pool], "zones": zones})
    wanted = {"--replicas=2", "--min-replicas=1", "--accept-risk", "--failure-domain=zone"}
    first, more = objects["Job", "curve-pool"]["spec"]["template"]["spec"]["containers"]
    assert wanted <= set(first["args"]) & set(more["args"])
    assert "Give replicas 2" in template({"pool": {"minReplicas": 1}}).stderr
    assert "three metaservers" in template({"pool": pool, "metaserver": {"replicas": 1}}).stderr
    assert "a node for each" in template({"pool": pool, "allowSharedNodes": True}).stderr


def test_every_priority_class_can_be_set():
    classes = dict.fromkeys(("controllerPriorityClassName", "nodePriorityClassName"), "mine")
    owners = ("metaserver", "chunkserver", "operator", "shares", "workers")
    done = template({"csi": classes} | {each: {"priorityClassName": "mine"} for each in owners})
    assert set(re.findall(r'priorityClassName: "?([\w-]+)', done.stdout)) == {"mine"}


def test_an_uninstall_keeps_nothing_that_runs():
    assert "helm.sh/resource-policy" not in template({}).stdout


@pytest.mark.parametrize(("version", "is_off"), [("1.28.0", True), ("1.32.1-eks-1", False)])
def test_the_resizer_fits_the_version_of_kubernetes(version, is_off):
    containers = pods(render(version=version))["curve-csi-controller"]["containers"]
    (resizer,) = (each for each in containers if each["name"] == "resizer")
    assert ("--feature-gates=RecoverVolumeExpansionFailure=false" in resizer["args"]) == is_off


@pytest.mark.parametrize(("api", "gated"), [("v1beta1", ["provisioner", "resizer"]), ("v1", [])])
def test_the_sidecars_read_attributes_classes_only_where_their_api_is_served(api, gated):
    version, provisioner = ("1.34.0", ":v6.") if api == "v1" else ("1.33.0", ":v5.")
    objects = render(version=version, apis=[f"storage.k8s.io/{api}/VolumeAttributesClass"])
    containers = pods(objects)["curve-csi-controller"]["containers"]
    assert provisioner in containers[1]["image"]
    gate = "--feature-gates=VolumeAttributesClass=true"
    assert [each["name"] for each in containers if gate in each.get("args", ())] == gated


@pytest.mark.parametrize(
    ("ip", "host", "anywhere"),
    [("10.0.0.5", "10.0.0.5", "0.0.0.0"), ("fd00::5", "[fd00::5]", "[::]")],
)
def test_servers_listen_in_the_family_of_the_cluster(tmp_path, ip, host, anywhere):
    metaserver = settings_of("metaserver", tmp_path, ip, ip)
    assert metaserver["peer_listen"] == f"{anywhere}:7201"
    assert {member["grpc_address"] for member in metaserver["members"]} == {f"{host}:7101"}
    chunkserver = settings_of("chunkserver", tmp_path, ip, ip)
    assert chunkserver["data_listen"] == f"{anywhere}:7401"
    assert chunkserver["data_advertise"] == f"{host}:7401"
    assert 256 <= int(chunkserver["data_bytes"].removesuffix("MiB")) <= 80 * 1024


def test_share_servers_run_on_the_nodes_of_the_node_plugin():
    found = pods(render({"zones": ZONES, "csi": {"nodeSelector": {"volumes": "yes"}}}))
    affinity = found["curve-share-server"]["affinity"]["nodeAffinity"]
    selectors = [
        {
            each["key"]: each["values"][0]
            for each in term["matchExpressions"]
            if each["operator"] == "In"
        }
        for term in affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
    ]
    assert selectors == [found[f"curve-csi-node-{zone}"]["nodeSelector"] for zone in "abc"]


def test_share_servers_tolerate_the_taints_of_storage_nodes_that_have_an_agent():
    usual = pods(render())["curve-share-server"]["tolerations"]
    tainted = {"tolerations": [{"key": "storage"}]}
    pod = pods(render({"metaserver": tainted}))["curve-share-server"]
    assert pod["tolerations"] == usual + tainted["tolerations"]
    without_agents = render({"metaserver": tainted, "csi": {"tolerations": []}})
    assert pods(without_agents)["curve-share-server"]["tolerations"] == usual


def test_gateways_are_optional_and_replaced_one_at_a_time():
    assert not [name for _, name in render() if "gateway" in name]
    objects = render({"gateways": GATEWAYS["gateways"] | {"replicas": 3}})
    for name in (f"curve-gateway-{number}" for number in range(3)):
        assert list(objects["Service", name]["spec"]["selector"].values()) == [name]
    gateways = objects["StatefulSet", "curve-gateway"]
    assert gateways["spec"]["updateStrategy"] == {"type": "RollingUpdate"}
    assert objects["PodDisruptionBudget", "curve-gateway"]["spec"]["maxUnavailable"] == 1
    # The operator would take a StatefulSet with the digest of the values for one of chunkservers.
    assert "annotations" not in gateways["metadata"]


@pytest.mark.parametrize(
    ("ip", "host", "anywhere"),
    [("10.0.0.5", "10.0.0.5", "0.0.0.0"), ("fd00::5", "[fd00::5]", "[::]")],
)
def test_a_gateway_advertises_the_address_of_its_service(ip, host, anywhere):
    script = pods(render(GATEWAYS))["curve-gateway"]["containers"][0]["command"][-1]
    script = script[script.index("service=") :].replace("exec curve-gateway", "echo")
    dns = f'getent() {{ [ "$2" = curve-gateway-1.storage.svc ] && echo "{ip} STREAM"; }}\n'
    pod = os.environ | {"POD_NAME": "curve-gateway-1", "POD_IP": ip + "1"}
    flags = subprocess.check_output(["sh", "-ec", dns + script], env=pod, text=True)
    assert f"--nvme-listen {anywhere}:4420 --nvme-advertise {host}:4420" in flags


def test_the_nvme_port_is_closed_to_other_networks():
    key = ("NetworkPolicy", "curve-gateway")
    assert key not in render()
    with_cilium = render({"gateways": {"enabled": True}, "networkPolicy": {"cilium": True}})
    assert with_cilium[key]["spec"]["ingress"] == [{"ports": [{"port": 7701}]}]
    policy = render({"gateways": {"enabled": True, "allowedNetworks": ["fd00::/64"]}})[key]
    assert policy["spec"]["ingress"] == [
        {"ports": [{"port": 4420}], "from": [{"ipBlock": {"cidr": "fd00::/64"}}]},
        {"ports": [{"port": 7701}]},
    ]


SNAPSHOT_APIS = ("snapshot.storage.k8s.io/v1", "groupsnapshot.storage.k8s.io/v1beta2")
METADATA = {"enabled": True, "tlsSecret": "tls", "caCert": "PEM"}


def controller_containers(objects):
    return {each["name"]: each for each in pods(objects)["curve-csi-controller"]["containers"]}


@pytest.mark.parametrize(
    ("snapshots", "apis", "kinds"),
    [
        ({}, (), []),
        ({}, SNAPSHOT_APIS, ["VolumeSnapshotClass"]),
        ({"groups": True}, SNAPSHOT_APIS[:1], ["VolumeSnapshotClass"]),
        ({"groups": True}, SNAPSHOT_APIS, ["VolumeGroupSnapshotClass", "VolumeSnapshotClass"]),
        ({"createClasses": True}, (), ["VolumeSnapshotClass"]),
        ({"createClasses": False}, SNAPSHOT_APIS, []),
        ({"enabled": False}, SNAPSHOT_APIS, []),
    ],
)
def test_snapshot_classes_follow_the_crds_of_the_cluster(snapshots, apis, kinds):
    objects = render({"snapshots": snapshots}, apis=apis)
    assert sorted(kind for kind, _ in objects if "Snapshot" in kind) == kinds
    assert ("snapshotter" in controller_containers(objects)) == snapshots.get("enabled", True)
    for kind in kinds:
        group = objects[kind, "curve"]["apiVersion"].partition(".")[0]
        default = {f"{group}.storage.kubernetes.io/is-default-class": "true"}
        assert objects[kind, "curve"]["metadata"]["annotations"] == default


def test_only_the_driver_gets_io_uring_and_only_for_changed_blocks():
    def unconfined(objects):
        found = controller_containers(objects).items()
        return [name for name, each in found if "seccompProfile" in each["securityContext"]]

    objects = render({"snapshots": {"metadata": METADATA}})
    assert (unconfined(render()), unconfined(objects)) == ([], ["driver"])
    advertised = objects["SnapshotMetadataService", "csi.curve.storage"]["spec"]
    (port,) = objects["Service", "curve-snapshot-metadata"]["spec"]["ports"]
    (served,) = controller_containers(objects)["snapshot-metadata"]["ports"]
    assert advertised["address"] == f"curve-snapshot-metadata.storage.svc:{port['port']}"
    assert (advertised["caCert"], port["targetPort"]) == ("UEVN", served["name"])


@pytest.mark.parametrize("enabled", [True, False])
def test_metaservers_start_a_worker_only_if_the_chart_runs_none(enabled):
    found = pods(render({"workers": {"enabled": enabled}}))
    variables = found["curve-metaserver"]["containers"][0]["env"]
    assert ("curve-worker" in found) == enabled
    assert ({"name": "CURVE_START_WORKER", "value": "false"} in variables) == enabled


def test_a_repository_gives_a_snapshot_class():
    objects = render({"backups": BACKUPS | {"rate": "5MiB"}}, apis=SNAPSHOT_APIS)
    created = objects["VolumeSnapshotClass", "curve-backup"]
    assert created["parameters"] == {"backupTo": BACKUPS["url"], "backupRate": "5MiB"}
    assert created["deletionPolicy"] == "Retain"
    # Kubernetes would refuse an upgrade that changes the parameters of a StorageClass.
    assert objects["StorageClass", "curve"] == render()["StorageClass", "curve"]


def test_workers_and_the_controller_reach_a_repository_in_the_same_way():
    volume = {"name": "nfs", "nfs": {"server": "filer", "path": "/"}}
    mount = {"name": "nfs", "mountPath": "/backups"}
    values = {"envSecret": "aws", "serviceAccountAnnotations": {"role": "r"}}
    objects = render({"backups": values | {"volumes": [volume], "volumeMounts": [mount]}})
    for name in ("curve-worker", "curve-csi-controller"):
        pod = pods(objects)[name]
        account = objects["ServiceAccount", pod["serviceAccountName"]]
        assert account["metadata"]["annotations"] == {"role": "r"}
        assert pod["containers"][0]["envFrom"][0]["secretRef"]["name"] == "aws"
        assert volume in pod["volumes"]
        assert mount in pod["containers"][0]["volumeMounts"]


def test_the_sidecars_may_read_only_the_secrets_that_are_listed():
    def readable(*secrets):
        return {
            each["metadata"].get("namespace"): (rule["verbs"], rule.get("resourceNames"))
            for each in manifests(template({"backups": {"classSecrets": secrets}}).stdout)
            if "-csi-" in each["metadata"]["name"]
            for rule in each.get("rules", [])
            if "secrets" in rule["resources"]
        }

    assert readable() == {}
    expected = {"storage": (["get"], ["a", "c"]), "team": (["get"], ["b"])}
    assert readable("a", "team/b", "storage/c") == expected


def alerts(rule_file):
    return {rule["alert"]: rule for group in rule_file["groups"] for rule in group["rules"]}


def test_nothing_needs_the_prometheus_operator_by_default():
    assert "monitoring.coreos.com" not in template({}).stdout


@pytest.mark.parametrize(("job", "expected"), [("", "curve/storage/curve"), ("mine", "mine")])
def test_the_alerts_are_those_of_the_file_for_the_job_of_the_release(job, expected):
    values = MONITORED | {"job": job, "labels": {"release": "prometheus"}}
    ports = {"shares": {"metricsPort": 7901}}
    objects = render({"monitoring": values} | ports)
    monitor, rule = objects["PodMonitor", "curve"], objects["PrometheusRule", "curve"]
    source = (CHART / "files/alerts.yaml").read_text()
    assert [rule["spec"]] == manifests(source.replace('job=~"curve.*"', f'job="{expected}"'))
    for name, alert in alerts(rule["spec"]).items():
        for matchers in re.findall(r"\b(?:up|curve_\w+)\b(\{.*?\})?", alert["expr"], re.S):
            assert f'job="{expected}"' in matchers, name
    servers, agents, share_servers = monitor["spec"]["podMetricsEndpoints"]
    for endpoint in (servers, agents, share_servers):
        set_job = {"action": "replace", "targetLabel": "job", "replacement": expected}
        assert set_job in endpoint["relabelings"]
    assert "${1}:7801" in [each.get("replacement") for each in agents["relabelings"]]
    assert "${1}:7901" in [each.get("replacement") for each in share_servers["relabelings"]]
    for each in (monitor, rule):
        assert each["metadata"]["labels"]["release"] == "prometheus"


def test_the_pod_monitor_selects_the_servers_of_all_zones_by_a_port_that_they_have():
    objects = render({"monitoring": MONITORED, "zones": ZONES} | GATEWAYS)
    monitor = objects["PodMonitor", "curve"]["spec"]
    endpoint, _agents = monitor["podMetricsEndpoints"]
    (one_of,) = monitor["selector"]["matchExpressions"]
    scraped = set()
    for (_, name), each in objects.items():
        if pod := each.get("spec", {}).get("template"):
            labels = pod.get("metadata", {}).get("labels", {})
            ports = [port["name"] for c in pod["spec"]["containers"] for port in c.get("ports", [])]
            is_ours = monitor["selector"]["matchLabels"].items() <= labels.items()
            if is_ours and labels[one_of["key"]] in one_of["values"] and endpoint["port"] in ports:
                scraped.add(name)
    chunkservers = {f"curve-chunkserver-{zone}" for zone in "abc"}
    assert scraped == {"curve-metaserver", "curve-gateway", "curve-worker", *chunkservers}


@pytest.mark.parametrize("labels", [{}, {"dashboards": "storage"}])
def test_the_grafana_dashboard_is_an_optional_labelled_config_map(labels):
    objects = render({"monitoring": {"grafanaDashboard": {"enabled": True, "labels": labels}}})
    (added,) = (objects[key] for key in objects.keys() - render().keys())
    assert added["kind"] == "ConfigMap"
    assert added["data"] == {"curve.json": (CHART / "files/grafana-dashboard.json").read_text()}
    selected = {key: value for key, value in added["metadata"]["labels"].items() if "/" not in key}
    assert selected == (labels or {"grafana_dashboard": "1"})


def test_an_alert_can_be_left_out():
    values = {"prometheusRule": {"enabled": True, "disabledAlerts": ["CurveReplicasShareServer"]}}
    kept = alerts(render({"monitoring": values})["PrometheusRule", "curve"]["spec"])
    every = alerts(*manifests((CHART / "files/alerts.yaml").read_text()))
    assert every.keys() - kept.keys() == {"CurveReplicasShareServer"}


@pytest.mark.parametrize(("given", "flags"), [("", []), ("zone", ["zone"]), (False, ["off"])])
def test_the_locality_of_each_pool_reaches_the_job(given, flags):
    values = {"pool": {"locality": given}, "pools": [{"name": "more", "locality": given}]}
    first, second = pods(render(values))["curve-pool"]["containers"]
    for args in (first["args"], second["args"]):
        assert [each.partition("=")[2] for each in args if "locality" in each] == flags


def test_clients_without_an_agent_name_their_node():
    found = pods(render(GATEWAYS))
    host = {"name": "CURVE_HOST", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}
    for name in ("curve-gateway", "curve-worker"):
        assert host in found[name]["containers"][0]["env"]


def test_only_the_pool_settings_that_are_given_reach_the_job():
    def arguments(**pool):
        return set(pods(render({"pool": pool}))["curve-pool"]["containers"][0]["args"])

    given = arguments(diskClass="ssd", quota="10Ti", overcommit=1.5, trashTime=0) - arguments()
    assert given == {"--disk-class=ssd", "--quota=10Ti", "--overcommit=1.5", "--trash-time=0"}
    assert not any("quota" in each for each in arguments())
    assert template({"pool": {"trashTime": "7"}}).returncode
    assert (
        'CURVE_DISK_CLASS, value: "ssd"' in template({"chunkserver": {"diskClass": "ssd"}}).stdout
    )


def test_only_servers_name_the_keyring_and_all_other_pods_log_in():
    objects = render(GATEWAYS)
    found = pods(objects)
    settings = {
        e["name"]: e.get("value") for e in found["curve-metaserver"]["containers"][0]["env"]
    }
    accounts = json.loads(settings["CURVE_KUBERNETES_ACCOUNTS"])
    roles = {}
    preflight = found.pop("curve-preflight")
    preflight["containers"][0].pop("args")  # They describe the other Pods.
    assert "secret" not in json.dumps(preflight)
    for name, pod in found.items():
        assert "curve-secret" not in json.dumps(pod["volumes"]), name
        if "curve-keyring" not in json.dumps(pod):
            assert ("ServiceAccount", pod["serviceAccountName"]) in objects
            assert settings["CURVE_KUBERNETES_AUDIENCE"] in json.dumps(pod["volumes"])
            roles[name.removeprefix("curve-")] = accounts[f"storage/{pod['serviceAccountName']}"]
    same = {name: name for name in ("share-server", "gateway", "worker")}
    assert roles == same | {"agent": "node", "csi-node": "node", "csi-controller": "provisioner"}


def test_helm_waits_for_the_operator():
    """Helm counts a Deployment as ready when all but maxUnavailable of its Pods are."""
    spec = render({})["Deployment", "curve-operator"]["spec"]
    assert spec["strategy"]["rollingUpdate"]["maxUnavailable"] < spec["replicas"]


def test_a_change_of_security_restarts_only_the_operator():
    security = {"strict": True, "dataTls": True, "caSecret": "ca", "secretRotation": 20270101}
    before, after = pods(render(GATEWAYS)), pods(render(GATEWAYS | {"security": security}))
    del before["curve-preflight"]  # a Job that describes the other Pods
    assert [name for name in before if before[name] != after[name]] == ["curve-operator"]
    old, new = (set(each["curve-operator"]["containers"][0]["args"]) for each in (before, after))
    assert new - old > {"--strict", "--data-tls", "--ca-secret=ca", "--secret-rotation=20270101"}


def test_network_policies_cover_every_port_and_admit_nodes_only_as_clients():
    policy = {"enabled": True, "clientNetworks": ["10.0.0.0/24"]}
    policy["httpFrom"] = [{"namespaceSelector": {"matchLabels": {"team": "metrics"}}}]
    objects = render(GATEWAYS | {"networkPolicy": policy, "snapshots": {"metadata": METADATA}})
    admitted = {}
    for name, pod in pods(objects).items():
        if ports := {p["containerPort"] for c in pod["containers"] for p in c.get("ports", [])}:
            rules = objects["NetworkPolicy", name]["spec"]["ingress"]
            peers = {rule["ports"][0]["port"]: json.dumps(rule.get("from")) for rule in rules}
            assert peers.keys() == ports, name
            admitted |= peers
    assert {port for port in admitted if "10.0.0.0/24" in admitted[port]} == {4420, 7101, 7401}
    assert {port for port in admitted if "metaserver" in admitted[port]} == {7201, 7501}
    assert {port for port in admitted if admitted[port] == "null"} == {50051}


def test_several_stores_share_the_disk_of_a_node():
    values = {"chunkserver": {"storesPerDisk": 4, "autoNodeSelector": {"disks": "local"}}}
    objects = render(values)
    assert objects["StatefulSet", "curve-chunkserver"]["spec"]["replicas"] == 12
    for name in ("curve-chunkserver", "curve-chunkserver-auto"):
        [container] = pods(objects)[name]["containers"]
        assert {"name": "CURVE_SHARED_DISK", "value": "node"} in container["env"]
    assert "--chunkservers=12" in pods(objects)["curve-pool"]["containers"][0]["args"]
    assert any(
        '"per_node":4' in arg for arg in pods(objects)["curve-operator"]["containers"][0]["args"]
    )
    assert "CURVE_SHARED_DISK" not in template({}).stdout
    assert "a node for each replica" in template(values | {"allowSharedNodes": True}).stderr


@pytest.mark.parametrize(
    ("operator", "replaces", "may_delete"),
    [
        ({}, True, True),
        ({"replacePods": False}, False, True),
        ({"nodeFailover": False}, False, False),
        ({"nodeFailover": False, "replacePods": True}, True, True),
    ],
)
def test_the_operator_may_delete_the_users_pods_only_for_a_duty(operator, replaces, may_delete):
    objects = render({"operator": operator})
    [container] = pods(objects)["curve-operator"]["containers"]
    assert ("--replace-pods" in container["args"]) == replaces
    [role] = (v for (kind, name), v in objects.items() if kind == "ClusterRole" and "oper" in name)
    assert any(rule["resources"] == ["pods"] for rule in role["rules"]) == may_delete
