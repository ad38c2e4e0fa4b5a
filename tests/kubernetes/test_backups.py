"""Backups and source images through the real sidecars, with MinIO on the control plane."""

import json
import secrets
import subprocess

import pytest
from harness.kubernetes.bed import network, snapshots
from harness.kubernetes.bed.cluster import NAMESPACE, RELEASE
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.example_namespace import EXAMPLES
from harness.kubernetes.workload import claim, curve_command, pod
from harness.minio_server import PROGRAM

ADDRESS = f"{network.IP_FAMILIES['ipv4'][0].address(0)}:9000"
URL = f"s3://bucket/backups?endpoint=http://{ADDRESS}"
AWS = {
    "AWS_ACCESS_KEY_ID": "curve-test",
    "AWS_SECRET_ACCESS_KEY": secrets.token_hex(16),
    "AWS_EC2_METADATA_DISABLED": "true",
}
IS_READY = ("--for=jsonpath={.status.readyToUse}=true", "--timeout=10m")


@pytest.fixture(scope="module")
def bed(session_bed, module_directory):
    """A bed of its own, because the tests destroy the installation."""
    bed, directory = session_bed, module_directory("minio")
    bed.down()
    bed.up()
    settings = [f"HOME={directory}", "MINIO_UPDATE=off", "MINIO_BROWSER=off"]
    settings.append(f"MINIO_ROOT_USER={AWS['AWS_ACCESS_KEY_ID']}")
    settings.append(f"MINIO_ROOT_PASSWORD={AWS['AWS_SECRET_ACCESS_KEY']}")
    command = [PROGRAM, "server", "--quiet", "--address", ADDRESS, directory / "data"]
    with subprocess.Popen(bed.command(*settings, *command)) as server:
        try:
            snapshots.install(bed)
            bed.kubectl("create", "namespace", NAMESPACE)
            create_secret(bed, "aws", AWS)
            install(bed)
            call_s3(bed, "create_bucket(Bucket='bucket')")
            yield bed
        finally:
            server.kill()
    bed.down()


def install(bed):
    values = {"url": URL, "envSecret": "aws", "classSecrets": ["default/team"]}
    bed.install_chart("--set-json", f"backups={json.dumps(values)}", "--timeout=15m")
    bed.wait_for_chart()


def create_secret(bed, name, data, namespace=NAMESPACE):
    kind = {"apiVersion": "v1", "kind": "Secret"}
    bed.apply(kind | {"metadata": {"name": name}, "stringData": data}, namespace)


def in_worker(bed, *words, stdin=""):
    command = ("exec", "-i", "-n", NAMESPACE, "deployment/curve-worker", "--")
    return bed.kubectl(*command, *words, stdin=stdin)


def call_s3(bed, call):
    client = f"boto3.client('s3', endpoint_url='http://{ADDRESS}')"
    in_worker(bed, "python", "-c", f"import boto3; {client}.{call}")


def backups(bed, noun="backup"):
    return json.loads(in_worker(bed, "curve", noun, "list", "--from", URL, "--json"))["backups"]


def apply(example, file, replacements):
    text = (EXAMPLES / file).read_text()
    for old, new in replacements.items():
        text = text.replace(old, new)
    example.bed.apply(text, example.name)


def start(example, mounts, devices=()):
    """Returns a function that runs a script in a new Pod with these claims."""
    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    example.bed.apply(pod("user", "sleep 10000", None, mounts, devices), example.name)
    example.kubectl("wait", "--for=condition=Ready", "pod/user", "--timeout=10m")
    return lambda script: example.kubectl("exec", "user", "--", "sh", "-ec", script)


def wait_for_event(example, text):
    eventually_on_bed(
        lambda: text in example.kubectl("get", "events"), f"an event about {text}", seconds=300
    )


def test_claims_begin_with_the_image_of_their_class(bed, example):
    script = """cd /tmp; mkdir files; echo hello > files/file
        mkfs.ext4 -qb4096 -d files raw 64M >&2
        qemu-img convert -c -O qcow2 raw image; sha256sum < raw"""
    digest = in_worker(bed, "sh", "-ec", script)
    call_s3(bed, "upload_file('/tmp/image', 'bucket', 'image')")
    apply(
        example, "source-image.yaml", {"s3://BUCKET/dataset.qcow2": URL.replace("backups", "image")}
    )
    bed.apply(claim("disk", "64Mi", "curve-dataset", "Block"), example.name)
    run = start(example, ["dataset"], ["disk"])
    assert run("echo again >> /dataset/file; cat /dataset/file").split() == ["hello", "again"]
    assert run("sha256sum < /dev/disk") == digest


def test_a_class_uses_its_own_secret_and_deletes_its_backups(bed, example):
    create_secret(bed, "team", AWS | {"AWS_SECRET_ACCESS_KEY": "wrong"}, "default")
    prefix = "csi.storage.k8s.io/snapshotter-secret"
    own = bed.get("volumesnapshotclass", "curve-backup")
    own["parameters"] |= {f"{prefix}-name": "team", f"{prefix}-namespace": "default"}
    bed.apply(own | {"metadata": {"name": "team"}, "deletionPolicy": "Delete"})
    bed.apply(claim("data"), example.name)
    apply(example, "backup.yaml", {"curve-backup": "team"})
    eventually_on_bed(
        lambda: "credentials" in str(example.get("volumesnapshots")), "the error", seconds=300
    )
    create_secret(bed, "team", AWS, "default")
    example.kubectl("wait", *IS_READY, "volumesnapshot/data-monday")
    assert [each["state"] for each in backups(bed)] == ["complete"]
    example.kubectl("delete", "volumesnapshot/data-monday", "--timeout=5m")
    assert not backups(bed)


def test_a_new_installation_restores_a_claim_from_the_bucket(bed, example):
    key = in_worker(bed, "sh", "-ec", "curve backup keygen /tmp/key >&2; cat /tmp/key")
    (public,) = (word for word in key.split() if word.startswith("age1"))
    bed.upgrade_chart(f"--set=backups.publicKey={public}")
    schedule = ("metadata", "schedule", "--to", URL, "--every", "1h", "--key-file", "/dev/stdin")
    in_operator = ("exec", "-i", "-n", NAMESPACE, "deployment/curve-operator", "--")
    bed.kubectl(*in_operator, "curve", *schedule, stdin=public)
    bed.apply(claim("data"), example.name)
    run = start(example, ["data"])
    digest = run("dd if=/dev/urandom of=/data/file bs=1M count=20 conv=fsync; sha256sum /data/file")
    example.apply("backup.yaml")
    example.kubectl("wait", *IS_READY, "volumesnapshot/data-monday")
    (content,) = bed.get("volumesnapshotcontents")["items"]
    assert eventually_on_bed(lambda: backups(bed, "metadata"), "a backup of the metadata")[0][
        "encrypted"
    ]

    example.kubectl("delete", "pods,volumesnapshots,pvc", "--all", "--timeout=5m")
    bed.kubectl("delete", "volumesnapshotcontents", "--all", "--timeout=5m")
    eventually_on_bed(lambda: example.name not in bed.kubectl("get", "pv"), "the volume to go")
    bed.helm("uninstall", RELEASE, "-n", NAMESPACE)
    eventually_on_bed(
        lambda: not bed.get("pods", "-n", NAMESPACE)["items"], "the Pods to go", seconds=300
    )
    for kinds in ("pvc,secret", "pv"):
        bed.kubectl("delete", kinds, "-n", NAMESPACE, "-l", f"app.kubernetes.io/instance={RELEASE}")
    for node in bed.nodes:
        bed.on_node(node, "rm -rf /var/lib/curve/storage")
    install(bed)
    assert not json.loads(curve_command(bed, "snapshot", "list", "--json"))["snapshots"]

    (backup,) = backups(bed)
    handle = f"{URL}#{backup['name']}"
    assert handle == content["status"]["snapshotHandle"]
    assert backup["labels"]["kubernetes.claim"] == f"{example.name}/data"
    places = {"s3://BUCKET/PREFIX#VOLUME@NAME": handle, "default": example.name}
    apply(example, "backup-restore.yaml", places)
    wait_for_event(example, "backups.keySecret")
    create_secret(bed, "curve-backup-key", {"privateKey": key})
    run = start(example, ["data"])
    assert run("sha256sum /data/file") == digest
    assert int(run("df -Pm /data | tail -1").split()[1]) > 9000
