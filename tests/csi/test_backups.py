"""Backups, restores into another cluster and source images through CSI, against MinIO.

Those of shares are in test_share_claims.py.
"""

from __future__ import annotations

import os
import shutil
import subprocess

import grpc
import pytest
from harness.image_server import ImageServer, plain_server, qemu_img, write_image
from harness.nodes.csi import (
    MIB,
    Mode,
    block_capability,
    mount_capability,
    refusal,
    remove,
    small_cluster,
    write_synced,
)
from harness.wait import eventually
from starlette.responses import Response

from csi_driver.proto import csi_pb2 as csi
from curve_py.backup.keys import new_key
from curve_py.backup.repository import Repository
from curve_py.proto import meta_pb2
from curve_py.proto.transfer_pb2 import TransferSecrets

Status = grpc.StatusCode
BLOCK = block_capability()
EXT4 = mount_capability("ext4")


@pytest.fixture
def s3(minio_server):
    """Unlike `minio`, it leaves the environment alone, so credentials must come from a Secret."""
    minio_server.start()
    return minio_server


def repository_of(s3, url):
    credentials = TransferSecrets(access_key_id=s3.access_key, secret_access_key=s3.secret_key)
    return Repository(url, credentials)


def record(cluster, name):
    with cluster.connect() as library:
        return library.client.call("GetVolume", meta_pb2.GetVolumeRequest(name=name))


def transfers(cluster, name):
    with cluster.connect() as library:
        return [each for each in library.tasks().transfers if each.name == name]


def with_data(node, name, data):
    volume_id = node.create(name, BLOCK, len(data))
    write_synced(node.use(volume_id, BLOCK), data)
    node.end_use(volume_id)
    return volume_id


def test_a_new_cluster_restores_a_claim_from_the_bucket(cluster, node, make_node, s3):
    url, key, aws = s3.url(f"{s3.new_bucket()}/k8s"), new_key(), s3.environment
    data = os.urandom(4 * MIB)
    source = node.create("lost", EXT4, 64 * MIB)
    write_synced(node.use(source, EXT4) / "file", data)
    cluster.curve("volume", "label", "lost", "tier=gold")
    handle = node.back_up("monday", source, aws, backupTo=url, backupPublicKey=key.recipient)
    assert handle == f"{url}#lost@monday"
    assert [each.state for each in repository_of(s3, url).backups()] == ["complete"]
    (original,) = node.snapshots(source_volume_id=source)
    clone = node.create("near", EXT4, MIB, handle)  # a clone needs neither credentials nor the key
    assert (node.use(clone, EXT4) / "file").read_bytes() == data
    remove(node, source, clone)

    with small_cluster("new") as new:
        other = make_node("node-new", cluster=new.directory)
        key_file = other.directory / "key"
        with open(other.directory / "csi.toml", "a") as settings:
            settings.write(f'backup_key_file = "{key_file}"\n')
        other.start()
        namesake = other.snapshot("monday", other.create("lost", EXT4, 64 * MIB))
        assert other.snapshots(snapshot_id=handle, secrets=aws) == [original]
        assert not other.snapshots(snapshot_id=f"{url}#lost@never", secrets=aws)
        right = aws | {"privateKey": key.identities[0]}
        wrong = aws | {"privateKey": new_key().identities[0]}
        for status, capability, snapshot, secrets, cause in [
            (Status.FAILED_PRECONDITION, EXT4, handle, aws, "backups.keySecret"),
            (Status.FAILED_PRECONDITION, EXT4, handle, wrong, "with this key"),
            (Status.INVALID_ARGUMENT, mount_capability("xfs"), handle, right, "holds ext4"),
            (Status.NOT_FOUND, EXT4, f"{url}#lost@never", right, "no backup"),
        ]:
            assert cause in refusal(status, other.create, "no", capability, MIB, snapshot, secrets)

        key_file.write_text(key.identities[0])
        restored = other.create("back", EXT4, 256 * MIB, handle, aws)
        mounted = other.use(restored, EXT4)
        assert (mounted / "file").read_bytes() == data
        assert shutil.disk_usage(mounted).total > 200 * MIB
        other.end_use(restored)
        eventually(lambda: not record(new, "back").load_id)
        labels = record(new, "back").labels
        assert (labels["tier"], labels["csi.name"]) == ("gold", "back")
        assert "csi.backup" not in labels
        seen = str(record(new, "back")) + (other.directory / "csi.log").read_text()
        assert s3.secret_key not in seen
        assert key.identities[0] not in seen

        other.delete_snapshot(handle, aws)
        assert not list(repository_of(s3, url).objects.keys("data/"))
        assert [each.snapshot_id for each in other.snapshots()] == [namesake]
        assert other.create("back", EXT4, 256 * MIB, handle, aws) == restored
        other.stop()

    # The metaservers still remember a finished transfer, but the repository decides.
    request = csi.GetSnapshotRequest(snapshot_id=handle, secrets=aws)
    assert not node.call("GetSnapshot", request).snapshot.ready_to_use
    for _ in range(2):
        node.delete_snapshot(handle, aws)
    refusal(Status.NOT_FOUND, node.call, "GetSnapshot", request)


def test_classes_name_a_repository_and_need_no_secret(cluster, node, s3, tmp_path):
    url, data = s3.url(s3.new_bucket()), os.urandom(MIB)
    (key_file := tmp_path / "key").write_text(new_key().identities[0])
    volume = with_data(node, "named", data)
    unknown = Status.FAILED_PRECONDITION
    assert "no repository" in refusal(unknown, node.ask_snapshot, "a", volume, backupTo="vault")
    refusal(unknown, node.delete_snapshot, "vault#named@a")
    with cluster.connect() as library:
        pair = s3.access_key, s3.secret_key
        library.repositories().create("vault", url, key_file=key_file, credentials=pair)
        handle = node.back_up("a", volume, backupTo="vault")
        assert handle == "vault#named@a"
        assert library.repositories().get("vault").users == ("the VolumeSnapshot of 'named@a'",)
        library.snapshots().delete("named@a")
        plan = {"snapshotEvery": "1d", "snapshotKeep": "1", "backupTo": "vault"}
        restored = node.create("by-name", BLOCK, MIB, handle, **plan)
        assert node.create("by-name", BLOCK, MIB, handle, **plan) == restored
        assert node.use(restored, BLOCK).read_bytes() == data
        assert record(cluster, "by-name").schedules[0].backup.recipient
        eventually(lambda: not record(cluster, "by-name").load_id)
        mirrored = node.create("linked", BLOCK, MIB, mirrorTo="vault", mirrorEncrypted="true")
        assert library.mirrors().get("linked").encrypted
        library.mirrors().disable("linked")
        eventually(lambda: not repository_of(s3, url).backups()[0].readers)
        node.delete_snapshot(handle)
        assert not repository_of(s3, url).backups()
        remove(node, restored)
        node.delete(volume)
        node.delete(mirrored)
        library.repositories().delete("vault")


def test_a_class_that_cannot_work_takes_no_snapshot(node, s3):
    url, aws = s3.url(s3.new_bucket()), s3.environment
    volume = node.create("unsaved", BLOCK, MIB)

    def refused(status, secrets, **parameters):
        return refusal(status, node.ask_snapshot, "no", volume, secrets, **parameters)

    wrong = aws | {"AWS_SECRET_ACCESS_KEY": "wrong"}
    assert "credentials" in refused(Status.UNAUTHENTICATED, wrong, backupTo=url)
    assert "not exist" in refused(Status.INVALID_ARGUMENT, aws, backupTo=s3.url("missing"))
    assert "backupRate" in refused(Status.INVALID_ARGUMENT, aws, backupTo=url, rate="1")
    group = csi.CreateVolumeGroupSnapshotRequest(
        name="no", source_volume_ids=[volume], parameters={"backupTo": url}
    )
    message = refusal(Status.INVALID_ARGUMENT, node.call, "CreateVolumeGroupSnapshot", group)
    assert "curve backup create" in message
    s3.kill()
    assert "does not answer" in refused(Status.FAILED_PRECONDITION, aws, backupTo=url)
    assert not node.snapshots(source_volume_id=volume)
    node.delete(volume)


def test_a_backup_in_trouble_is_an_error_until_it_succeeds(cluster, node, tmp_path):
    volume, to = with_data(node, "troubled", os.urandom(MIB)), {"backupTo": f"file://{tmp_path}"}
    (tmp_path / "data").touch()  # the worker needs a directory there
    assert not node.ask_snapshot("again", volume, **to).ready_to_use
    eventually(lambda: transfers(cluster, "troubled@again")[0].error)
    assert [each.ready_to_use for each in node.snapshots(source_volume_id=volume)] == [False]
    (tmp_path / "data").unlink()
    message = refusal(Status.FAILED_PRECONDITION, node.ask_snapshot, "again", volume, **to)
    assert f"{tmp_path}/data" in message
    handle = node.back_up("again", volume, **to)

    refusal(Status.ALREADY_EXISTS, node.snapshot, "again", volume)
    with cluster.connect() as library:
        library.snapshots().delete("troubled@again")
    refusal(Status.ALREADY_EXISTS, node.ask_snapshot, "again", volume, **to)
    node.delete_snapshot(handle)
    assert not Repository(to["backupTo"]).backups()
    node.delete(volume)


def test_deleting_a_snapshot_ends_its_backup(cluster, node, s3):
    url, aws = s3.url(s3.new_bucket()), s3.environment
    volume = with_data(node, "slow", os.urandom(32 * MIB))
    slowly = {"backupTo": url, "backupRate": "64KiB/s"}
    handle = node.ask_snapshot("cut", volume, aws, **slowly).snapshot_id
    eventually(lambda: record(cluster, "slow@cut").attachments)
    assert not node.ask_snapshot("cut", volume, aws, **slowly).ready_to_use
    node.delete_snapshot(handle, aws)
    assert [each.state for each in transfers(cluster, "slow@cut")] == ["cancelled"]
    assert not node.snapshots(source_volume_id=volume)
    assert not repository_of(s3, url).backups()
    node.delete(volume)


@pytest.mark.long
def test_scheduled_backups_outlive_their_claim(cluster, node, s3):
    url, aws = s3.url(s3.new_bucket()), s3.environment
    plan = {"snapshotEvery": "10s, 1d", "snapshotKeep": "50", "backupKeep": "99, 0"}
    volume = node.create("planned", EXT4, 16 * MIB, "", aws, backupTo=url, **plan)
    assert node.create("planned", EXT4, 16 * MIB, "", aws, backupTo=url, **plan) == volume
    found, repository = record(cluster, "planned"), repository_of(s3, url)
    assert {s.name: s.backup.url for s in found.schedules} == {"claim-10s": url, "claim-1d": ""}
    assert s3.secret_key not in str(found)
    eventually(lambda: any(each.is_complete for each in repository.backups()))
    handle = f"{url}#{repository.backups()[0].name}"
    node.delete(node.create("of-the-snapshot", EXT4, MIB, handle, aws))
    assert not transfers(cluster, "of-the-snapshot")

    s3.kill()  # a backup that waits must not keep the claim from being deleted
    with cluster.connect() as library:
        eventually(lambda: any(t.state == "waiting" for t in library.tasks().transfers))
    node.delete(volume)
    assert not node.snapshots(source_volume_id=volume)
    s3.start()
    restored = node.create("of-the-backup", EXT4, MIB, handle, aws)
    assert transfers(cluster, "of-the-backup")
    assert (node.use(restored, EXT4) / "lost+found").is_dir()  # it had never been formatted
    remove(node, restored)


def test_a_file_system_is_mounted_before_its_image_is_loaded(cluster, node, tmp_path):
    (tmp_path / "files").mkdir()
    data, image = os.urandom(96 * MIB), tmp_path / "disk.raw"
    (tmp_path / "files/large").write_bytes(data)
    command = ["mkfs.ext4", "-q", "-b4096", "-d", tmp_path / "files", image, "128M"]
    subprocess.run(command, check=True)
    withheld = image.read_bytes().index(data[48 * MIB :][:4096])

    def withhold(request):
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        return Response(status_code=503) if first <= withheld <= last else None

    with ImageServer(tmp_path) as server:
        server.intercept = withhold
        url = f"{server.url}/disk.raw?signature=hush"
        volume = node.create("imaged", EXT4, 256 * MIB, sourceImage=url)
        mounted = node.use(volume, EXT4)
        write_synced(mounted / "new", b"written")
        assert shutil.disk_usage(mounted).total > 200 * MIB
        assert record(cluster, "imaged").load_id
        assert "hush" not in str(record(cluster, "imaged"))
        server.intercept = lambda _: None
        assert (mounted / "large").read_bytes() == data
        eventually(lambda: not record(cluster, "imaged").load_id)
    assert node.create("imaged", EXT4, 256 * MIB, sourceImage=url) == volume
    refusal(Status.ALREADY_EXISTS, node.create, "imaged", EXT4, 256 * MIB)
    clone = node.create("of-imaged", EXT4, MIB, volume, sourceImage=url)
    assert (node.use(clone, EXT4) / "new").read_bytes() == b"written"
    remove(node, volume, clone)


def test_an_image_without_a_file_system_is_never_formatted(node, s3, tmp_path):
    content, bucket = write_image(tmp_path / "disk.qcow2", mebibytes=20), s3.new_bucket()
    s3.client.upload_file(tmp_path / "disk.qcow2", bucket, "disk")
    url = s3.url(f"{bucket}/disk")
    volume = node.create("unformatted", EXT4, MIB, "", s3.environment, sourceImage=url)
    assert "no file system is made" in refusal(Status.FAILED_PRECONDITION, node.use, volume, EXT4)
    node.end_use(volume)
    assert node.use(volume, BLOCK).read_bytes() == content
    remove(node, volume)


def test_images_that_cannot_be_loaded_on_demand_are_refused(node, tmp_path):
    qemu_img("create", tmp_path / "disk.raw", "1M")
    many = mount_capability("", Mode.MULTI_NODE_MULTI_WRITER)
    with plain_server(tmp_path) as server:
        for status, capability, url, cause in [
            (Status.INVALID_ARGUMENT, BLOCK, f"{server}/disk.raw", "Range"),
            (Status.INVALID_ARGUMENT, BLOCK, f"file://{tmp_path}/disk.raw", "Put a local file"),
            (Status.INVALID_ARGUMENT, many, f"{server}/disk.raw", "A share"),
            (Status.NOT_FOUND, BLOCK, f"{server}/typo.raw", "typo.raw"),
        ]:
            assert cause in refusal(status, node.create, "no", capability, MIB, sourceImage=url)


def test_claims_are_copied_into_the_pool_of_their_class(cluster, node):
    cluster.curve("pool", "create", "second", "--copysets", "1")
    data = os.urandom(2 * MIB)
    volume = with_data(node, "first-pool", data)
    snapshot = node.snapshot("to-move", volume)
    for name, source in (("moved-snapshot", snapshot), ("moved-volume", volume)):
        copy = node.create(name, BLOCK, 3 * MIB, source, pool="second")
        assert node.create(name, BLOCK, 3 * MIB, source, pool="second") == copy
        assert record(cluster, name).pool_name == "second"
        assert node.use(copy, BLOCK).read_bytes() == data + bytes(MIB)
        eventually(lambda name=name: not record(cluster, name).load_id)
        remove(node, copy)
    node.delete_snapshot(snapshot)
    node.delete(volume)
