"""VolumeSnapshots, VolumeGroupSnapshots and clones, through the real snapshotter and controller."""

import json

import pytest
from harness.kubernetes.bed import example_images, snapshots
from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.share_access import mount, served, volume_of, wait_for_mount
from harness.kubernetes.workload import claim, curve_command, pod

IDLE = "trap 'exit 0' TERM; sleep 10000 & wait"
CLAIMS = {
    "ext4": {"storage_class": "curve"},
    "xfs": {"storage_class": "curve-xfs"},
    "raw": {"mode": "Block"},
}


@pytest.fixture
def example(example):
    """Afterwards, the deleted namespace must have left no snapshot in the cluster."""
    bed = example.bed
    snapshots.enable(bed)
    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    yield example
    print(example.kubectl("get", "volumesnapshots,volumegroupsnapshots"))
    example.kubectl("delete", "volumegroupsnapshots", "--all", "--timeout=5m")
    example.kubectl("delete", "volumesnapshots", "--all", "--timeout=5m")
    eventually_on_bed(
        lambda: not snapshots_of_curve(bed), "the snapshots to be deleted", seconds=300
    )


def snapshots_of_curve(bed):
    return json.loads(curve_command(bed, "snapshot", "list", "--json"))["snapshots"]


def take(example, kind, api, name, source):
    """The object names no class, so it gets the chart's as the default."""
    manifest = {"apiVersion": api, "kind": kind, "metadata": {"name": name}}
    example.bed.apply(manifest | {"spec": {"source": source}}, example.name)
    is_ready = "--for=jsonpath={.status.readyToUse}=true"
    example.kubectl("wait", is_ready, f"{kind}/{name}", "--timeout=5m")


def take_snapshot(example, name):
    source = {"persistentVolumeClaimName": name}
    take(example, "VolumeSnapshot", "snapshot.storage.k8s.io/v1", name, source)


def copy_of(kind, source, name, size="512Mi", **options):
    copy = claim(name, size, **options)
    copy["spec"]["dataSource"] = {"kind": kind, "name": source}
    if kind == "VolumeSnapshot":
        copy["spec"]["dataSource"]["apiGroup"] = "snapshot.storage.k8s.io"
    return copy


def start(example, name, claims, node="node1"):
    """Returns a function that runs a script in a new Pod with these claims."""
    modes = {each["metadata"]["name"]: each["spec"]["volumeMode"] for each in claims}
    mounts = [each for each, mode in modes.items() if mode == "Filesystem"]
    user = pod(name, IDLE, node, mounts, modes.keys() - mounts)
    example.bed.apply([*claims, user], example.name)
    example.kubectl("wait", "--for=condition=Ready", f"pod/{name}", "--timeout=10m")
    return lambda script: example.kubectl("exec", name, "--", "sh", "-ec", script)


def file_of(name):
    return f"/dev/{name}" if name.startswith("raw") else f"/{name}/file"


def write(run, names, text):
    for name in names:
        run(f"printf {text} | dd of={file_of(name)} conv=notrunc,fsync")


def test_claims_are_restored_and_cloned_on_the_node_of_their_source(example):
    run = start(example, "writer", [claim(name, **options) for name, options in CLAIMS.items()])
    write(run, CLAIMS, "before")
    for name in CLAIMS:
        take_snapshot(example, name)
    write(run, CLAIMS, "after_")

    expected, copies = {}, []
    for name, options in CLAIMS.items():
        reading = options | {"access": ["ReadOnlyMany"]}
        copies += [
            copy_of("VolumeSnapshot", name, f"{name}-restored", "2Gi", **options),
            copy_of("VolumeSnapshot", name, f"{name}-read", **reading),
            copy_of("PersistentVolumeClaim", name, f"{name}-cloned", **options),
        ]
        expected |= {f"{name}-restored": "before", f"{name}-read": "before"}
        expected |= {f"{name}-cloned": "after_"}
    in_copies = start(example, "copies", copies)
    assert {name: in_copies(f"head -c6 {file_of(name)}") for name in expected} == expected
    for name in ("ext4", "xfs"):
        assert int(in_copies(f"df -Pm /{name}-restored | tail -1").split()[1]) > 1800
    readers = [each for each in copies if each["metadata"]["name"].endswith("-read")]
    elsewhere = start(example, "reader", readers, "node2")
    assert elsewhere("cat /ext4-read/file /xfs-read/file") == "beforebefore"

    write(in_copies, [f"{name}-cloned" for name in CLAIMS], "copied")
    assert {run(f"head -c6 {file_of(name)}") for name in CLAIMS} == {"after_"}


def test_a_group_snapshot_restores_each_of_its_claims(example):
    names = ("data", "wal")
    run = start(example, "writer", [claim(name) for name in names])
    example.kubectl("label", "pvc", *names, "app=database")
    for name in names:
        write(run, [name], name)
    source = {"selector": {"matchLabels": {"app": "database"}}}
    take(example, "VolumeGroupSnapshot", "groupsnapshot.storage.k8s.io/v1beta2", "both", source)
    write(run, names, "later")
    assert len({each["group"] for each in snapshots_of_curve(example.bed)}) == 1

    copies = [
        copy_of(
            "VolumeSnapshot",
            member["metadata"]["name"],
            member["spec"]["source"]["persistentVolumeClaimName"] + "-copy",
        )
        for member in example.get("volumesnapshots")["items"]
    ]
    assert start(example, "copies", copies)("cat /data-copy/file /wal-copy/file") == "datawal"


def test_a_share_is_restored_as_a_share(example):
    def client(manifest):
        name = manifest["metadata"]["name"]
        example.bed.apply([manifest, pod(name, IDLE, "node1", [name])], example.name)
        node = wait_for_mount(example, name)
        return mount(example.bed, node, served(example.bed, volume_of(example, name)))

    with client(claim("shared", access=["ReadWriteMany"])) as original:
        original.write_file("file", b"before")
        take_snapshot(example, "shared")
        original.write_file("file", b"after_")
    with client(copy_of("VolumeSnapshot", "shared", "back", access=["ReadWriteMany"])) as restored:
        assert restored.read_file("file") == b"before"


def test_database_snapshot_starts_a_second_database(example):
    def sql(pod_name, statement):
        command = ("psql", "postgresql://postgres:change-me@127.0.0.1", "-Atc", statement)
        return example.kubectl("exec", pod_name, "--", *command)

    example.bed.load(example_images.postgres())
    example.apply("database.yaml")
    eventually_on_bed(lambda: sql("postgres-0", "SELECT 1"), "PostgreSQL")
    sql("postgres-0", "CREATE TABLE numbers AS SELECT generate_series(1, 100000) AS number")

    example.apply("database-snapshot.yaml")

    total = eventually_on_bed(
        lambda: sql("postgres-copy", "SELECT sum(number) FROM numbers"), "the copy"
    )
    assert int(total) == sum(range(1, 100_001))
    sql("postgres-copy", "DROP TABLE numbers")
    assert int(sql("postgres-0", "SELECT count(*) FROM numbers")) == 100_000
