"""Backups and restores on a real cluster, with a real S3 server."""

import json
import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import RunningCluster
from harness.faulty_proxy import FAULTS, FaultyProxy
from harness.image_server import write_image
from harness.models.volume import KIB, MIB, Model
from harness.wait import eventually

from curve_py.backup import metadata
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.repository import Repository
from curve_py.client import AsyncCluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import (
    ConflictError,
    CorruptError,
    CurveIoError,
    CurveTimeoutError,
    InvalidError,
    NotFoundError,
    UnavailableError,
)
from curve_py.local.processes import console_script
from curve_py.proto import transfer_pb2 as pb
from metaserver.domain.state_file import restore

CRAWL = "64KiB/s"  # a transfer at this rate lasts longer than its test


@pytest.fixture
def client(cluster):
    with cluster.connect() as connected:
        yield connected


@pytest.fixture
def model(client):
    model = Model(client)
    yield model
    for name in sorted(model.content, key=lambda name: "@" in name):
        (model.snapshots if "@" in name else model.volumes).delete(name, force=True)
    eventually(
        lambda: all(each.state in ("done", "cancelled") for each in client.tasks().transfers)
    )


@pytest.fixture
def bucket(minio):
    return minio.new_bucket()


@pytest.fixture
def url(minio, bucket):
    return minio.url(bucket)


def filled(model, name, size):
    model.create(name, size)
    model.write(name, 0, size)
    model.snapshot(f"{name}@a")
    return f"{name}@a"


def back_up(client, snapshot, url, **options):
    return client.transfers().wait(client.backups().create(snapshot, url, **options).task_id)


def restored(client, model, backup, name, url, **options):
    volume = client.backups().restore(backup, name, url, **options)
    model.copy(backup, name, volume.size_bytes)
    return volume.load_id


def keys(url, suffix=""):
    objects = Repository(url).objects
    return [k for top in ("backups/", "data/") for k in objects.keys(top) if k.endswith(suffix)]


def names(records):
    return [each.name for each in records]


def findings(client):
    return {each.code: each for each in client.health().findings}


def saved_bytes(url, name):
    return sum(each.stored_bytes for each in BackupCatalog(url).list(name))


def kill_worker(client, task_id):
    worker = eventually(lambda: client.transfers().get(task_id).worker)
    os.kill(int(worker.split()[2]), signal.SIGKILL)
    return worker


def test_a_chain_under_writes_and_discards(client, model, url, tmp_path):
    names = [filled(model, "chain", 12 * MIB + 4 * KIB)]
    assert back_up(client, names[0], url).base == ""
    for number in range(5):
        if number == 2:
            client.volumes().resize("chain", 20 * MIB)
            model.copy("chain", "chain", 20 * MIB)
        if number == 4:
            client.snapshots().rollback(names[-2])
            model.copy(names[-2], "chain")
        model.scribble("chain")
        model.snapshot(name := f"chain@{number}")
        task = client.backups().create(name, url)
        model.scribble("chain")
        task = client.transfers().wait(task.task_id)
        assert task.base == names[-1]
        assert 0 < task.stored_bytes < 6 * MIB
        names.append(name)
    for number in (0, 3, 5, 1, 4, 2):  # each is restored after the deletion of those before it
        BackupCatalog(url).restore_to_file(names[number], tmp_path / str(number))
        is_equal = (tmp_path / str(number)).read_bytes() == model.content[names[number]]
        assert is_equal
        task_id = restored(client, model, names[number], "link", url)
        model.verify("link")
        client.transfers().wait(task_id)
        eventually(lambda: not any("reader-" in key for key in keys(url)), "the end of the mark")
        BackupCatalog(url).delete(names[number])
        model.verify("link")
        model.delete("link")
    assert keys(url) == []


def test_a_backup_starts_again_when_its_base_is_deleted(client, model, tmp_path):
    url, far = (
        f"file://{tmp_path}/repository",
        2048 * MIB,
    )  # it compares each GiB when it gets there
    volumes, snapshots, data = client.volumes(), client.snapshots(), os.urandom(16 * MIB)
    volumes.create("wide", far + MIB)
    model.content.update(dict.fromkeys(["wide", "wide@b", "wide-again"]))
    with volumes.open("wide") as volume:
        volume.write(far, b"a" * 8192)
        snapshots.create("wide@a")
        volume.write(0, data)
        volume.write(far, b"b" * 4096)
    snapshots.create("wide@b")
    back_up(client, "wide@a", url)
    task_id = client.backups().create("wide@b", url, rate="2MiB/s").task_id
    eventually(lambda: client.transfers().get(task_id).base)
    base_id = snapshots.get("wide@a").snapshot_id
    with volumes.open("wide@b") as newer:
        with pytest.raises(InvalidError, match="aligned to 4096"):
            newer.block_status(512, 4096, changed_since=base_id)
        snapshots.delete("wide@a", force=True)
        with pytest.raises(NotFoundError, match="'wide@b' is compared was deleted"):
            eventually(lambda: not newer.block_status(far, 4096, changed_since=base_id), seconds=30)
    client.transfers().wait(task_id)
    assert [each.state for each in BackupCatalog(url).list()] == ["complete"] * 2
    client.backups().restore("wide@b", "wide-again", url)
    with volumes.open("wide-again") as volume:
        assert volume.read(far, 8192) == b"b" * 4096 + b"a" * 4096
        is_equal = volume.read(0, len(data)) == data
    assert is_equal


def test_flatten_ends_only_when_the_source_of_a_load_is_needless(cluster, client, model, tmp_path):
    url, volumes = f"file://{tmp_path}/repository", client.volumes()
    back_up(client, name := filled(model, "origin", 4 * MIB), url)
    restored(client, model, name, "slow", url, rate=CRAWL)
    said = cluster.run("volume", "flatten", "slow", "--no-wait", json=False).stdout
    assert "is still loading" in said
    with pytest.raises(CurveTimeoutError):
        volumes.flatten("slow", seconds=0.1)
    model.delete("slow")
    restored(client, model, name, "loaded", url, rate="2MiB/s")
    assert cluster.curve("volume", "flatten", "loaded")["volume"]["load_id"] == 0
    back_up(client, name := filled(model, "long", 24 * MIB), url)
    restored(client, model, name, "broken", url, rate="1MiB/s")
    model.clone("broken", "child")
    for pack in tmp_path.rglob("*.pack"):
        pack.unlink()
    for each in ("broken", "child"):
        with pytest.raises((CorruptError, NotFoundError), match="pack"):
            volumes.flatten(each)
    model.verify("loaded")


def test_an_encrypted_backup_restores_with_nothing_but_the_bucket(
    cluster, model, minio, bucket, url, tmp_path, monkeypatch
):
    name, key = filled(model, "sealed", 3 * MIB), str(tmp_path / "key")
    (tmp_path / "public").write_text(cluster.curve("backup", "keygen", key)["public_key"])
    monkeypatch.setenv("AWS_ENDPOINT_URL", minio.endpoint)
    to = ("--to", f"s3://{bucket}", "--key-file", str(tmp_path / "public"))
    assert cluster.curve("backup", "create", name, *to)["task"]["url"] == url
    other = RunningCluster(tmp_path / "other")
    (listed,) = other.curve("backup", "list", "--from", url)["backups"]
    assert (listed["name"], listed["state"], listed["encrypted"]) == (name, "complete", True)
    command, image = ("backup", "restore", name, "--from", url), tmp_path / "image"
    assert "is encrypted" in other.run(*command, "--output", str(image)).stderr
    other.curve(*command, "--output", str(image), "--key-file", key)
    try:
        other.start(metaservers=1)
        assert other.curve(*command, "new", "--key-file", key, "--wait")["volume"]["load_id"] == 0
        with other.connect() as client, client.volumes().open("new") as volume:
            is_equal = volume.read(0, volume.size) == model.content[name] == image.read_bytes()
        assert is_equal
    finally:
        other.run("down")


def test_a_backup_outlives_its_server_its_worker_and_the_leader(cluster, client, model, minio, url):
    name, transfers = filled(model, "tough", 96 * MIB), client.transfers()
    task_id = client.backups().create(name, url, rate="1MiB/s").task_id
    eventually(lambda: saved_bytes(url, name))
    repository = Repository(url)
    # The manifest learns of the first packs a moment after they are stored.
    begun = eventually(lambda: repository.manifest(repository.find(name)).open_index)
    minio.kill()
    with pytest.raises(UnavailableError, match="does not answer"):
        transfers.wait(task_id, patience_seconds=0)
    assert name in findings(client)["backup_waiting"].message
    minio.start()
    assert BackupCatalog(url).get(name).state == "incomplete"
    with pytest.raises(ConflictError, match="incomplete"):
        client.backups().restore(name, "early", url)
    with pytest.raises(ConflictError, match=f"task {task_id}"):
        client.snapshots().delete(name)
    dead = kill_worker(client, task_id)
    eventually(lambda: transfers.get(task_id).worker not in ("", dead))
    leader = next(m.grpc_address for m in client.status().metaservers if m.state == "leader")
    described = ClusterDirectory(cluster.directory).load().metaservers
    cluster.crash(next(each.name for each in described if each.grpc_address == leader))
    try:
        before = saved_bytes(url, name)
        eventually(lambda: saved_bytes(url, name) > before + 2 * MIB)
        assert back_up(client, name, url).task_id == task_id  # without the limit
    finally:
        cluster.up()
    backup = repository.find(name)
    index = repository.index(backup, repository.manifest(backup).segments[0])
    assert index.pack_blocks.keys() >= begun.pack_blocks.keys()
    assert client.snapshots().get(name).attachment_count == 0
    restored(client, model, name, "tough-copy", url)
    model.verify("tough-copy")


def test_verify_names_each_damaged_object(cluster, client, model, minio, bucket, url):
    back_up(client, name := filled(model, "rotten", 10 * MIB), url)
    assert cluster.curve("backup", "verify", "--from", url)["intact"]
    objects = Repository(url).objects
    (link,) = (key for key in keys(url) if "/link-" in key)
    objects.delete(link)  # it only saves requests, so its loss is no damage
    assert BackupCatalog(url).verify(name) == []
    assert len(keys(url)) == 5
    for key in keys(url):
        good = objects.get(key)
        middle = len(good) // 2
        for bad in (good[:middle] + bytes([good[middle] ^ 1]) + good[middle + 1 :], b"", None):
            objects.delete(key) if bad is None else objects.put(key, bad)
            (problem,) = BackupCatalog(url).verify(name)
            assert f"{key} is {'missing' if bad is None else 'corrupt'}" in problem
        objects.put(key, good)
    objects.delete(pack := keys(url, ".pack")[0])
    done = cluster.run("backup", "verify", name, "--from", url, json=False)
    assert (done.returncode, pack in done.stdout) == (3, True)


def test_wrong_credentials_and_places(cluster, client, model, minio, url, monkeypatch):
    name = filled(model, "locked", MIB)

    def error(*arguments):
        done = cluster.run("backup", *arguments)
        assert (done.returncode, "Traceback" in done.stderr) == (1, False)
        return json.loads(done.stdout)["error"]

    assert "does not exist" in error("create", name, "--to", minio.url("nowhere"))["message"]
    with monkeypatch.context() as patch:
        patch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
        assert error("create", name, "--to", url)["kind"] == "unauthenticated"
        for variable in minio.environment:
            patch.delenv(variable)
        assert "AWS_ACCESS_KEY_ID" in error("list", "--from", url)["remedy"]
    Repository(url, create=True)
    revoked = pb.TransferSecrets(access_key_id="revoked", secret_access_key="since")
    request = pb.CreateBackupRequest(name=name, target=pb.BackupTarget(url=url, secrets=revoked))
    task_id = client.client.call("CreateBackup", request).id
    assert (
        f"task retry {task_id}" in eventually(lambda: findings(client).get("backup_failed")).remedy
    )
    assert "InvalidAccessKeyId" in cluster.run("task", "list", json=False).stdout
    cluster.curve("task", "retry", str(task_id))
    assert cluster.curve("task", "wait", str(task_id))["task"]["state"] == "done"
    assert "backup_failed" not in findings(client)


@pytest.mark.long
def test_listings_of_more_than_1000_objects(client, model, url):
    back_up(client, filled(model, "many", MIB), url)
    model.snapshot("many@b")
    back_up(client, "many@b", url)
    # These sort before the second backup, so a listing that ended early would miss that one.
    repository = Repository(url)
    first = repository.find("many@a")
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda n: repository.objects.put(first.key(f"x{n}"), b""), range(1010)))
    assert [each.name for each in BackupCatalog(url).list()] == ["many@a", "many@b"]
    BackupCatalog(url).delete("many@a")
    assert BackupCatalog(url).verify("many@b") == []
    assert len(keys(url)) == 5  # two manifests, the link, an index and a pack


def test_a_restored_volume_is_usable_before_it_is_loaded(client, model, minio, url):
    back_up(client, name := filled(model, "lazy", 64 * MIB - 4 * KIB), url)
    task_id = restored(client, model, name, "early", url, rate=CRAWL, size=80 * MIB)
    with pytest.raises(ConflictError, match="'early' is still being loaded"):
        BackupCatalog(url).delete(name)
    client.volumes().open("early").close()
    with pytest.raises(ConflictError, match="would lack data"):
        client.transfers().cancel(task_id)
    minio.kill()
    with client.volumes().open("early") as volume, ThreadPoolExecutor(1) as thread:
        read = thread.submit(volume.read, 60 * MIB, 4 * KIB)
        try:
            eventually(lambda: "load_waiting" in findings(client))
            model._write(volume, 61 * MIB, 8 * KIB)
            assert not read.done()
        finally:
            minio.start()
        assert read.result() == model.content[name][60 * MIB :][: 4 * KIB]
    kill_worker(client, task_id)
    model.scribble("early")
    model.snapshot("early@a")
    model.clone("early@a", "heir")
    model.delete("early")
    model.delete("early@a")
    assert client.volumes().get("heir").load_id == task_id
    model.verify("heir")
    model.delete("heir")
    eventually(lambda: not any("reader-" in key for key in keys(url)))


def test_reads_of_a_restored_volume_wait_through_any_error_of_the_store(
    client, model, minio, bucket
):
    with FaultyProxy(minio.address) as proxy, ThreadPoolExecutor(1) as thread:
        url = f"s3://{bucket}?endpoint={proxy.url}"
        back_up(client, name := filled(model, "patient", 4 * MIB), url)
        load_id = restored(client, model, name, "waits", url, rate=CRAWL)
        proxy.choose = lambda _: FAULTS["denied"]
        reading = thread.submit(model.verify, "waits")
        for fault, words in (("unknown 400", "SomethingNew"), ("page with 404", "answers 404")):
            proxy.choose = lambda _, fault=fault: FAULTS[fault]
            task = eventually(
                lambda: client.transfers().get(load_id), holds=lambda t, w=words: w in t.error
            )
            assert task.state == "waiting"
        proxy.choose = lambda _: None
        reading.result()


def test_a_corrupt_backup_gives_errors_until_it_is_repaired(client, model, url):
    back_up(client, name := filled(model, "bad", 32 * MIB), url)
    task_id = restored(client, model, name, "victim", url, rate=CRAWL)
    objects = Repository(url).objects
    packs = {key: objects.get(key) for key in keys(url, ".pack")}
    for key, good in packs.items():
        objects.put(key, good[::-1])
    with client.volumes().open("victim") as volume, pytest.raises(CurveIoError):
        volume.read(31 * MIB, 4 * KIB)
    with pytest.raises(CorruptError, match="pack is corrupt"):
        client.transfers().wait(task_id)
    assert "load_failed" in findings(client)
    for key, good in packs.items():
        objects.put(key, good)
    client.transfers().wait(restored(client, model, name, "victim", url))
    model.verify("victim")


async def test_schedules_on_a_dedicated_worker(cluster, client, model, minio, url, tmp_path):
    directory, key = f"file://{tmp_path}/backups", str(tmp_path / "key")
    secret = ClusterDirectory(cluster.directory).secret_file
    command = [
        console_script("curve-worker"),
        "--metaservers",
        ",".join(client.metaservers),
        "--secret-file",
        secret,
    ]
    worker = subprocess.Popen(command)  # noqa: ASYNC220
    try:
        cluster.curve("backup", "keygen", key)
        back_up(client, filled(model, "timed", 2 * MIB), directory)
        # This schedule comes first, so that it is overdue when the next has run three times.
        model.create("late")
        async with AsyncCluster.connect(cluster.directory) as other:
            await other.snapshots().schedule("late", "10s", 1, backup_to=str(tmp_path / "gone"))
        (tmp_path / "gone").rename(tmp_path / "elsewhere")
        every = ("--every", "10s", "--keep", "1")
        cluster.curve(
            "snapshot", "schedule", "timed", *every, "--backup-to", directory, "--keep-backups", "2"
        )
        cluster.curve("metadata", "schedule", *every, "--to", url, "--key-file", key)

        def done():
            tasks = client.tasks().transfers
            return [
                each for each in tasks if each.name.startswith("timed@10s") and each.state == "done"
            ]

        eventually(lambda: len(done()) >= 3)
        catalog = BackupCatalog(directory)
        eventually(lambda: names(catalog.list()) == ["timed@a", *names(done()[-2:])])
        eventually(lambda: names(client.snapshots().list("timed")) == ["timed@a", done()[-1].name])
        late = [each.subject for each in client.health().findings if each.code == "backup_overdue"]
        assert "late" in late
        assert "mounted" in eventually(lambda: findings(client).get("backup_failed")).remedy
    finally:
        client.backups().unschedule_metadata()
        for name in [each for each in ("timed", "late") if each in model.content]:
            client.snapshots().unschedule(name, "10s")
            model.content |= {each.name: bytearray() for each in client.snapshots().list(name)}
        worker.terminate()
        assert worker.wait() == 0
    assert all(each.base and each.stored_bytes == 0 for each in done())
    assert len(cluster.curve("metadata", "list", "--from", url)["backups"]) <= 2
    pieces = list(metadata.fetch(url, key_file=key)[1])
    assert restore(pieces).find_volume("timed", 0).schedules[0].backup.url == directory
    assert minio.secret_key.encode() not in b"".join(pieces)


def test_a_clone_into_another_pool(cluster, client, model):
    client.create_pool("cold", copyset_count=4, replica_count=2, accept_risk=True)
    filled(model, "hot", 20 * MIB)
    model.scribble("hot")
    for source, name in (("hot@a", "then"), ("hot", "now")):
        volume = cluster.curve("volume", "clone", source, name, "--pool", "cold")["volume"]
        assert volume["pool"] == "cold"
        model.copy(source, name)
        model.scribble("hot")
        model.scribble(name)
        client.transfers().wait(volume["load_id"])
    model.delete("hot")
    model.delete("hot@a")
    model.verify()
    assert client.volumes().clone("now", "near", pool="cold").load_id == 0
    model.copy("now", "near")
    model.clear()
    eventually(lambda: client.status().used_bytes == 0)


def test_an_imported_volume_no_longer_needs_its_object(cluster, model, minio, bucket, tmp_path):
    content = write_image(tmp_path / "disk.qcow2", "-c")
    minio.client.upload_file(tmp_path / "disk.qcow2", bucket, "disk")
    source = minio.url(f"{bucket}/disk")
    volume = cluster.curve("volume", "import", "imported", source, "--wait")["volume"]
    model.content["imported"] = content.ljust(volume["size_bytes"], b"\0")
    assert not volume["load_id"]
    minio.client.delete_object(Bucket=bucket, Key="disk")
    model.verify()
