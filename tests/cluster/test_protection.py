"""A real strict cluster keeps its protections through repeated commands, revocations and a move."""

from __future__ import annotations

import os
import time
from dataclasses import replace
from types import SimpleNamespace

import pytest
from harness.cluster import RunningCluster
from harness.keyed_cluster import keyed_cluster
from harness.wait import eventually
from lightkube.models.core_v1 import PodSpec
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import Pod

from curve_py.access.files import read_file, write_file
from curve_py.access.pod_keys import NODE_PREFIX, pod_key_name
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.keys import create_key_file
from curve_py.client import Cluster
from curve_py.errors import ConflictError
from kube_operator.unused_keys import delete_unused_keys

MIB = 1024**2
SMALL = ("--metaservers", "1", "--chunkservers", "1", "--store-size", "64MiB")


@pytest.fixture(scope="module")
def cluster():
    with keyed_cluster(*SMALL) as running:
        eventually(lambda: "guards" in running.root.status().features_enabled, retry_on=OSError)
        yield running


def plan(cluster, volume):
    return cluster.root.snapshots().schedules(volume)[0].backup


def subjects(client, code):
    return sorted(each.subject for each in client.health().findings if each.code == code)


def snapshot_of_new_volume(client, name):
    client.volumes().create(name, 16 * MIB)
    with client.volumes().open(name) as volume:
        volume.write(0, data := os.urandom(8 * MIB))
    client.snapshots().create(f"{name}@now")
    return data


def test_a_repeated_schedule_keeps_its_backups_and_their_encryption(cluster, tmp_path):
    url, key, root = str(tmp_path / "backups"), tmp_path / "age", cluster.root
    recipient = create_key_file(key).recipient
    root.volumes().create("again", MIB)
    root.snapshots().schedule("again", "1d", 2, backup_to=url, keep_backups=30, key_file=key)
    first = plan(cluster, "again")
    with pytest.raises(ConflictError, match="has a key"):
        root.snapshots().schedule("again", "1d", 3, backup_to=url)
    for options in ({}, {"backup_to": url, "key_file": key}):
        [changed] = root.snapshots().schedule("again", "1d", 3, **options)
        assert (changed.keep, changed.backup) == (3, first)
    repeat = ("snapshot", "schedule", "again", "--every", "1d", "--keep", "3")
    with pytest.raises(ConflictError, match="encrypted so far"):
        root.snapshots().schedule("again", "1d", 3, backup_to=f"{url}-plain")
    said = cluster.run(*repeat, "--backup-to", f"{url}-plain", "--no-encryption", json=False).stdout
    assert "not encrypted, keeps 30" in said
    assert cluster.curve(*repeat, "--no-backup")["schedules"][0]["backup"] is None
    cluster.curve(*repeat, "--backup-to", url, "--key-file", str(key), "--rate", "1MiB/s")
    root.repositories().create("again", url, key_file=key)
    for options in (["--no-backup"], [], ["--backup-to", url]):
        [last] = cluster.curve(*repeat, *options)["schedules"]
    kept = [last["backup"][each] for each in ("keep", "recipient", "bytes_per_second")]
    assert (kept, last["deletions"]) == ([30, recipient, MIB], None)

    root.backups().schedule_metadata(url, "1h", 96, key_file=key)
    kept = cluster.curve("metadata", "schedule", "--to", url, "--every", "2h")["schedule"]
    assert (kept["recipient"], kept["keep"]) == (recipient, 96)
    eventually(lambda: root.backups().metadata_schedule().backed_up_at_ms)
    lowered = root.backups().schedule_metadata(url, "2h", 90)
    assert lowered.warning == "The next run will delete up to 7 backups of the metadata."
    root.backups().schedule_metadata(f"{url}-plain", "1h", 96, no_encryption=True)
    assert not root.backups().metadata_schedule().recipient
    root.backups().unschedule_metadata()
    root.repositories().delete("again")


def test_a_policy_backs_up_finds_damage_and_recovers(cluster, tmp_path):
    url, key, root = str(tmp_path / "backups"), tmp_path / "age", cluster.root
    create_key_file(key)
    root.repositories().create("offsite", url, key_file=key)
    policies, send = root.policies(), cluster.api(cluster.client("web", "admin"))
    create = "policy create nightly -l env=prod --cron @yearly --time-zone europe/berlin --keep 1"
    cluster.curve(*create.split(), "--backup-to=offsite", "--verify-every=1s")
    [created] = root.events("policy.create", limit=1).events
    assert created.detail.endswith("keep 1, to offsite, keep backups 1")
    root.volumes().create("db", MIB, labels={"env": "prod"})
    with root.volumes().open("db") as volume:
        volume.write(0, data := os.urandom(MIB))

    def row():
        return next(policies.protection("db"))

    def run_until(state):
        policies.run("nightly")
        eventually(lambda: row().state == state, seconds=60)

    run_until("protected")
    assert "db@policy" not in cluster.run("events").stdout
    catalog = BackupCatalog(url, root)
    pack = max((tmp_path / "backups").rglob("*"), key=lambda path: path.stat().st_size)
    pack.write_bytes(pack.read_bytes()[::-1])
    eventually(lambda: 1000 * time.time() > row().verified_at_ms + 1000)
    run_until("failing")
    eventually(lambda: subjects(root, "policy_verify_failed") == ["nightly"])
    assert len(catalog.list()) == 2
    assert "is not intact" in cluster.run("protection", "db", json=False).stdout
    run_until("protected")
    assert not policies.get("nightly").troubles

    change = {"namespaces": ["other"], "at": "2:00", "backup_to": "offsite"}
    changed = send("PATCH /policies/nightly", change).json()
    assert (changed["volume_count"], changed["at"], changed["backup"]["url"]) == (
        0,
        "02:00",
        "offsite",
    )
    policies.delete("nightly")
    [kept] = catalog.list()
    catalog.restore_to_file(kept.name, tmp_path / "raw", key_file=key)
    assert (tmp_path / "raw").read_bytes() == data
    [listed] = send("GET /protection?volume=db").json()["volumes"]
    assert (listed["state"], listed["backup_at_ms"]) == ("unprotected", row().snapshot_at_ms)
    catalog.delete(kept.name)
    assert not row().backup_at_ms


def test_the_newest_remaining_backup_of_the_same_volume_counts(cluster, tmp_path):
    url, root = str(tmp_path), cluster.root

    def back_up(name):
        [snapshot] = root.snapshots().create(name)
        root.transfers().wait(root.backups().create(name, url).task_id)
        return snapshot.created_at_ms

    def backup_at_ms():
        return next(root.policies().protection("reused")).backup_at_ms

    root.volumes().create("reused", MIB)
    back_up("reused@earlier")
    root.volumes().rename("reused", "former")
    root.volumes().create("reused", MIB)
    send = cluster.api(cluster.client("restorer", "admin"))
    restored = send("POST /backups/restore", {"backup": "reused", "url": url, "name": "back"})
    [note] = restored.json()["notes"]
    assert note == "Backup 'reused@earlier' is of an earlier volume than the present 'reused'."
    root.transfers().wait(restored.json()["load_id"])

    first_ms, second_ms = back_up("reused@1"), back_up("reused@2")
    assert backup_at_ms() == second_ms
    catalog = BackupCatalog(url, root)
    catalog.delete("reused@2")
    assert backup_at_ms() == first_ms
    [event] = root.events("backup.delete", limit=1).events
    assert (event.subject, event.detail.split()[-1]) == ("reused@2", f"file://{url}")
    catalog.delete("reused@1")
    assert not backup_at_ms()


def test_a_revoked_keys_backups_wait_for_an_admin(cluster, tmp_path):
    url, root, leaver = str(tmp_path), cluster.root, cluster.client("leaver", "admin")
    snapshot_of_new_volume(root, "sent")
    leaver.snapshots().schedule("sent", "1d", 1, backup_to=url)
    leaver.backups().schedule_metadata(url, "1d", 1)
    task_id = leaver.backups().create("sent@now", url, rate="64KiB/s").task_id
    eventually(lambda: root.snapshots().get("sent@now").attachment_count, retry_on=OSError)

    said = cluster.run("key", "revoke", "leaver", json=False).stdout
    assert f"Schedule '1d' of volume 'sent', to file://{url}: paused" in said
    assert not root.snapshots().get("sent@now").attachment_count
    with pytest.raises(ConflictError, match="'leaver'"):
        root.transfers().wait(task_id)
    root.snapshots().schedule("sent", "1d", 2)
    assert subjects(root, "backup_paused") == ["", "sent", "sent"]
    viewer = cluster.client("viewer", "viewer", pool="default")
    assert subjects(viewer, "backup_paused") == ["sent", "sent"]

    answer = cluster.api(cluster.client("heir", "admin"))("POST /backups/adopt", {"volume": "sent"})
    assert [each["task_id"] for each in answer.json()["orders"]] == [0, task_id]
    assert (plan(cluster, "sent").owner, plan(cluster, "sent").paused) == ("heir", False)
    eventually(lambda: root.snapshots().get("sent@now").attachment_count, retry_on=OSError)
    assert root.backups().metadata_schedule().paused
    cluster.curve("backup", "adopt", "--key", "leaver")
    cluster.curve("key", "revoke", "heir", "--adopt")
    assert not subjects(root, "backup_paused")
    root.transfers().cancel(task_id)


def test_the_operator_pauses_only_the_backups_of_a_pod_on_a_barred_node(cluster, tmp_path):
    root = cluster.root
    for pod in ("replaced", "barred"):
        root.volumes().create(pod, MIB)
        root.keys().create(pod_key_name(pod, "uid"), "provisioner", tmp_path / pod)
        with Cluster.connect(cluster.directory, secret=tmp_path / pod) as controller:
            controller.snapshots().schedule(pod, "1d", 1, backup_to=str(tmp_path / "backups"))
    root.keys().create(f"{NODE_PREFIX}n", "node", tmp_path / "node", subject="n")
    root.keys().revoke(f"{NODE_PREFIX}n")
    left = Pod(metadata=ObjectMeta(name="barred", uid="uid"), spec=PodSpec([], nodeName="n"))
    unlabelled = Pod(metadata=ObjectMeta(name="replaced", uid="uid"), spec=PodSpec([]))
    for pods in ([], [left, unlabelled], [left]):
        assert plan(cluster, "replaced").owner
        api = SimpleNamespace(list=lambda _, namespace, pods=pods: pods)
        delete_unused_keys(SimpleNamespace(api=api, namespace="curve"), root.client)
    assert plan(cluster, "replaced").owner == ""
    assert subjects(root, "backup_paused") == ["barred"]
    root.snapshots().unschedule("barred", "1d")


def test_a_lost_keyring_neither_opens_the_cluster_nor_passes_for_no_credentials(tmp_path):
    """tests/cluster/released moves a strict cluster that still has its keyring."""
    cluster, url, key = RunningCluster(tmp_path / "c"), str(tmp_path / "backups"), tmp_path / "age"
    secret = cluster.directory / "secret"
    create_key_file(key)
    try:
        cluster.up("--strict", *SMALL)
        with cluster.connect() as client:
            data = snapshot_of_new_volume(client, "v")
            client.transfers().wait(client.backups().create("v@now", url, key_file=key).task_id)
            loading = client.backups().restore("v@now", "new", url, key_file=key, rate="64KiB/s")
        cluster.curve("down")
        keyring = replace(read_file(secret), secrets=(os.urandom(32),))
        write_file(secret, keyring, bare=True)
        assert "would lose strict access and TLS for data" in cluster.run("up", json=False).stderr
        cluster.curve("down")

        write_file(secret, keyring)
        cluster.curve("up")
        with cluster.connect() as client:
            for call in (client.transfers().wait, client.transfers().retry):
                with pytest.raises(ConflictError, match="no longer has"):
                    call(loading.load_id)
            assert subjects(client, "load_failed") == ["new"]
            client.backups().restore("v@now", "new", url, key_file=key)
            client.transfers().wait(loading.load_id)
            with client.volumes().open("new") as volume:
                assert volume.read(0, len(data)) == data
    finally:
        cluster.run("down", "--delete")
