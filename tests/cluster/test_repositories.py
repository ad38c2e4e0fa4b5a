"""Named repositories on a strict cluster. No process has S3 credentials in its environment."""

import os

import pytest
from harness.keyed_cluster import keyed_cluster
from harness.wait import eventually

from curve_py.backup import metadata
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.keys import create_key_file, read_key
from curve_py.backup.named import bind
from curve_py.backup.repository import Repository
from curve_py.errors import (
    ConflictError,
    ExistsError,
    ForbiddenError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
)
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from kube_operator.declarations import Declarations

MIB = 1024**2
DATA = os.urandom(MIB)


@pytest.fixture(scope="module")
def cluster():
    with keyed_cluster() as running:
        running.root.create_pool("own", copyset_count=1)
        running.admin = running.client("boss", "admin")
        yield running


@pytest.fixture
def s3(minio_server):
    minio_server.start()
    return minio_server


@pytest.fixture
def key_file(tmp_path):
    create_key_file(tmp_path / "key")
    return tmp_path / "key"


def create(cluster, s3, name, path="", **options):
    url, pair = s3.url(path or f"{s3.new_bucket()}/a prefix"), (s3.access_key, s3.secret_key)
    return cluster.root.repositories().create(name, url, credentials=pair, **options).url


def backed_up(client, volume, to):
    client.volumes().create(volume, MIB)
    with client.volumes().open(volume) as opened:
        opened.write(0, DATA)
    client.snapshots().create(f"{volume}@a")
    client.transfers().wait(client.backups().create(f"{volume}@a", to).task_id)


def check_loaded(client, name):
    with client.volumes().open(name) as opened:
        assert opened.read(0, MIB) == DATA
    eventually(lambda: not client.volumes().get(name).load_id)


def test_the_name_is_enough_and_the_backups_outlive_it(cluster, s3, key_file, monkeypatch):
    root, api = cluster.root, cluster.api(cluster.admin)
    url = create(cluster, s3, "vault", key_file=key_file)
    backed_up(root, "data", "vault")
    assert cluster.curve("metadata", "backup", "--to", "vault")["backup"]["encrypted"]
    create_key_file(later := key_file.with_name("later"))
    root.repositories().update("vault", key_file=later)
    with pytest.raises(ConflictError, match="another key"):
        root.backups().create("data@a", "vault", key_file=key_file)
    assert cluster.curve("backup", "list", "--from", "vault")["backups"][0]["encrypted"]
    assert [each["url"] for each in api("GET /backups?volume=data").json()["backups"]] == ["vault"]
    answer = api("POST /backups/restore", {"backup": "data@a", "url": "vault", "name": "back"})
    assert answer.is_success, answer.text
    check_loaded(root, "back")

    plan = {"every": "1d", "keep": 1, "backup_to": "vault"}
    [schedule] = api("POST /volumes/data/schedules", plan).json()["schedules"]
    assert schedule["backup"]["recipient"] == read_key(later).recipient
    assert "schedule '1d' of volume 'data'" in api("DELETE /repositories/vault").text
    assert "another address" in api("PATCH /repositories/vault", {"url": s3.url("other")}).text
    shown = str(cluster.curve("repository", "show", "vault")) + api("GET /events").text
    root.snapshots().unschedule("data", ["1d"])
    assert api("DELETE /repositories/vault").is_success

    for variable, value in s3.environment.items():
        monkeypatch.setenv(variable, value)
    BackupCatalog(url).restore_to_file(
        "data@a", raw := key_file.with_name("raw"), key_file=key_file
    )
    assert raw.read_bytes() == DATA
    shown += b"".join(metadata.fetch(url, "", key_file)[1]).decode()
    shown += "".join(each.read_text() for each in cluster.directory.rglob("*.log"))
    assert "NamedRepository" in shown
    assert s3.secret_key not in shown
    assert "AGE-SECRET-KEY" not in shown


def test_the_key_belongs_to_the_repository_under_any_name_or_url(cluster, key_file, tmp_path):
    root, url, names = cluster.root, str(tmp_path / "repository"), cluster.root.repositories()
    create_key_file(later := tmp_path / "later")

    def is_encrypted(snapshot, to=url):
        root.snapshots().create(name := f"keyed@{snapshot}")
        root.transfers().wait(root.backups().create(name, to).task_id)
        return BackupCatalog(url).get(name).encrypted

    backed_up(root, "keyed", url)
    names.create("bare", url)
    root.snapshots().schedule("keyed", "300d", 1, backup_to=url)
    names.create("keyed", url, key_file=key_file)
    assert root.snapshots().schedules("keyed")[0].backup.recipient == read_key(key_file).recipient
    assert (is_encrypted("url"), is_encrypted("name", "bare")) == (True, True)
    assert cluster.curve("metadata", "backup", "--to", url)["backup"]["encrypted"]
    for options in ({}, {"key_file": later}):
        with pytest.raises(ConflictError, match="key"):
            names.create("third", url, **options)

    Repository(url).write_marker("")  # as an intruder in the bucket may
    assert is_encrypted("stripped")
    Repository(url).write_marker(read_key(later).recipient)
    with pytest.raises(ConflictError, match="another key"):
        is_encrypted("planted")

    names.update("keyed", key_file=later)
    assert is_encrypted("replaced")
    assert BackupCatalog(url).verify("keyed@replaced", key_file=later) == []
    root.backups().restore("keyed@url", "unkeyed", "keyed")
    check_loaded(root, "unkeyed")
    root.snapshots().unschedule("keyed", ["300d"])
    names.delete("keyed")
    for to in (url, "bare"):
        with pytest.raises(ConflictError, match="has a key"):
            is_encrypted(f"keyless{len(to)}", to)
        with pytest.raises(ConflictError, match="has a key"):
            metadata.store(root.client, Repository(bind(to, root.client.call)))
    names.update("bare", no_encryption=True)
    assert not is_encrypted("plain")
    root.volumes().delete("unkeyed")
    for task in root.tasks().transfers:
        if task.url == "bare" and task.state == "failed":
            root.transfers().cancel(task.task_id)
    names.delete("bare")


def test_a_schedule_by_url_follows_the_key_and_keeps_it_without_the_name(
    cluster, key_file, tmp_path
):
    root, url, names = cluster.root, str(tmp_path / "repository"), cluster.root.repositories()
    create_key_file(later := tmp_path / "later")

    def key_of(name):
        return {e.name: e.backup.recipient for e in root.snapshots().schedules("by-url")}[name]

    root.volumes().create("by-url", 1 << 20)
    names.create("passing", url, key_file=key_file)
    root.snapshots().schedule("by-url", "300d", 1, backup_to=url)
    names.update("passing", key_file=later)
    root.snapshots().schedule("by-url", "301d", 1, backup_to=url)
    assert key_of("300d") == read_key(later).recipient
    names.delete("passing")
    assert key_of("301d") == read_key(later).recipient
    with pytest.raises(ConflictError, match="encrypted so far"):
        root.snapshots().schedule("by-url", "301d", 1, backup_to=str(tmp_path / "plain"))
    root.volumes().delete("by-url")


def test_a_refused_change_leaves_the_repository_s_key(cluster, s3, key_file):
    create(cluster, s3, "outer", bucket := s3.new_bucket())
    with pytest.raises(ConflictError, match="overlaps"):
        create(cluster, s3, "inner", bucket, pool="own", key_file=key_file)
    assert Repository(bind("outer", cluster.root.client.call)).recipient == ""
    cluster.root.repositories().delete("outer")


def test_new_credentials_reach_stuck_tasks_after_a_rotation(cluster, s3, key_file):
    root, tasks = cluster.root, cluster.root.transfers()
    create(cluster, s3, "turning", key_file=key_file)
    root.security().rotate_secret()
    root.security().wait()
    backed_up(root, "turned", "turning")
    load_id = root.backups().restore("turned@a", "slow", "turning", rate="64KiB/s").load_id
    old = s3.access_key, s3.secret_key
    with pytest.raises(ConflictError, match="still read"):
        root.repositories().update("turning", url=s3.url(s3.new_bucket()), credentials=old)
    s3.change_secret()
    root.snapshots().create("turned@b")
    task_id = root.backups().create("turned@b", "turning").task_id
    eventually(lambda: tasks.get(task_id).error_kind == "unauthenticated")
    renewal = "curve repository update turning --credentials"
    assert renewal in tasks.get(task_id).remedy
    with pytest.raises(UnauthenticatedError, match=renewal):
        BackupCatalog("turning", root).list()
    with pytest.raises(UnauthenticatedError, match="AWS_PROFILE"):
        root.repositories().update("turning", credentials=old)
    root.repositories().update("turning", credentials=(s3.access_key, s3.secret_key))
    assert tasks.wait(task_id).base == "turned@a"
    with root.volumes().open("slow") as opened:
        assert opened.read(0, MIB) == DATA
    assert not tasks.get(load_id).error
    root.volumes().delete("slow")


def test_a_limited_key_has_only_the_repositories_of_its_pool(cluster, s3, key_file):
    root, bucket = cluster.root, s3.new_bucket()
    create(cluster, s3, "common", f"{bucket}/own-not")
    create(cluster, s3, "mine", f"{bucket}/own", pool="own", key_file=key_file)
    backed_up(root, "theirs", "common")
    tenant = cluster.client("tenant", "admin", pool="own")
    backed_up(tenant, "ours", "mine")
    assert [each.name for each in tenant.repositories().list()] == ["mine"]
    listed = cluster.api(tenant)("GET /backups").json()["backups"]
    assert [each["name"] for each in listed] == ["ours@a"]
    assert cluster.api(tenant)("GET /backups?url=common").status_code == 404

    call, mine = tenant.client.call, bind("mine", tenant.client.call)
    common = bind("common", root.client.call)
    common.call = call
    source = pb.LoadSource(url="common", format="backup", version="theirs@a", size_bytes=MIB)
    load = meta_pb2.LoadVolumeRequest(volume={"name": "taken"}, source=source)
    order = pb.CreateBackupRequest(name="ours@a", target={"url": "common"})
    viewer = cluster.client("watcher", "viewer")
    for error, refused in [
        (NotFoundError, lambda: call("LoadVolume", load)),
        (NotFoundError, lambda: call("CreateBackup", order)),
        (NotFoundError, lambda: common.use("list", "backups/")),
        (NotFoundError, lambda: common.unwrap(b"")),
        (InvalidError, lambda: mine.use("list", "backups/../../own-not/")),
        (ForbiddenError, lambda: mine.use("put", "data/x")),
        (ForbiddenError, lambda: mine.use("list", "metadata/")),
        (ForbiddenError, lambda: tenant.repositories().update("mine", no_encryption=True)),
        (ForbiddenError, lambda: BackupCatalog("common", viewer).delete("theirs@a")),
        (ForbiddenError, lambda: BackupCatalog("common", viewer).verify("theirs@a")),
        (ConflictError, lambda: root.backups().create("theirs@a", "mine")),
        (ConflictError, lambda: root.backups().schedule_metadata("mine", "1d", 1)),
        (ConflictError, lambda: create(cluster, s3, "wide", bucket, pool="own")),
        (ExistsError, lambda: create(cluster, s3, "mine")),
    ]:
        with pytest.raises(error):
            refused()
    assert mine.unwrap(read_key(key_file).encrypt(b"no key")) == ""

    root.policies().create("wide", labels=["wide"], every="1d", backup_to="mine")
    cluster.curve("volume", "label", "theirs", "wide=yes")
    root.policies().run("wide")
    eventually(
        lambda: "takes only volumes" in str(root.policies().get("wide").troubles), seconds=30
    )
    root.policies().delete("wide")
    assert BackupCatalog("mine", tenant).list("theirs") == []

    tenant.backups().restore("ours@a", "again", "mine")
    check_loaded(tenant, "again")
    catalog = BackupCatalog("mine", tenant)
    assert catalog.verify("ours@a") == []
    assert catalog.page().backups
    assert not catalog.page(after="z/000001-00000000@a").backups
    assert catalog.delete("ours@a") >= MIB
    assert [each.state for each in BackupCatalog("common", viewer).list()] == ["complete"]


def test_a_path_stays_a_path_beside_a_name(cluster, tmp_path, monkeypatch):
    body = {"name": "here", "url": str(tmp_path / "elsewhere")}
    assert cluster.api(cluster.admin)("POST /repositories", body).status_code == 201
    monkeypatch.chdir(tmp_path)
    backed_up(cluster.root, "local", "./here")
    assert len(BackupCatalog(str(tmp_path / "here")).list()) == 1
    assert BackupCatalog("here", cluster.root).list() == []
    with pytest.raises(InvalidError, match="running cluster"):
        BackupCatalog("here")


def test_the_operator_applies_the_chart_and_spares_what_users_have_made(cluster, s3, key_file):
    def problems(declarations):
        return " ".join(each.message for each in declarations.apply())

    root, secrets = cluster.root, {}
    entry = {"name": "charted", "url": s3.url(s3.new_bucket()), "secret": "aws"}
    policy = {"name": "nightly", "labels": {"tier": "gold"}, "at": "02:00", "backupTo": "charted"}
    declared = Declarations(root, secrets.get, [entry], [policy])
    assert "no Secret aws" in problems(declared)
    secrets["aws"] = s3.environment | {"privateKey": key_file.read_text()}
    assert not problems(declared)
    applied = root.repositories().get("charted")
    assert not problems(Declarations(root, secrets.get, [entry], [policy]))
    secrets["aws"] = s3.environment | {"AWS_SECRET_ACCESS_KEY": "mistyped"}
    assert "credentials" in problems(declared)
    assert root.repositories().get("charted") == applied

    s3.change_secret()
    secrets["aws"] = {key: f"{value}\n" for key, value in s3.environment.items()}
    root.policies().update("nightly", at="05:00")
    assert not problems(declared)
    assert root.policies().get("nightly").at == "02:00"
    root.volumes().create("golden", MIB)
    cluster.curve("volume", "label", "golden", "tier=gold")
    root.policies().run("nightly")
    catalog = BackupCatalog("charted", root)
    eventually(lambda: [(e.state, e.encrypted) for e in catalog.list()] == [("complete", True)])
    assert "in use by" in problems(Declarations(root, secrets.get, [], [policy]))
    for given, is_paused in (({"paused": True}, True), ({}, True), ({"paused": False}, False)):
        assert not problems(Declarations(root, secrets.get, [entry], [policy | given]))
        assert root.policies().get("nightly").paused == is_paused
    assert cluster.curve("policy", "pause", "nightly")["policy"]["paused_by_user"]
    assert not cluster.curve("policy", "resume", "nightly")["policy"]["paused"]
    lowered = cluster.curve("policy", "update", "nightly", "--keep", "1")["policy"]["deletions"]
    assert (lowered["snapshot_count"], lowered["volume_count"]) == (1, 1)

    url = create(cluster, s3, "manual")
    root.policies().create("manual", labels=["none"], every="1d")
    clashing = Declarations(root, secrets.get, *([e | {"name": "manual"}] for e in (entry, policy)))
    assert problems(clashing).count("A user has created it") == 2
    eventually(lambda: not problems(Declarations(root, secrets.get, [], [])))
    assert [each.name for each in root.policies().list()] == ["manual"]
    assert not any(each.managed_by for each in root.repositories().list())
    assert root.repositories().get("manual").url == url


@pytest.mark.long
def test_a_signed_listing_has_pages(cluster, s3):
    create(cluster, s3, "many", bucket := s3.new_bucket())
    for key in (keys := [f"data/v/{number:04}@x" for number in range(1001)]):
        s3.client.put_object(Bucket=bucket, Key=key)
    assert list(Repository(bind("many", cluster.root.client.call)).objects.keys("data/")) == keys
