"""A cluster loses all its metaservers, and comes back from a stale backup and its chunkservers."""

from __future__ import annotations

import contextlib
import json
import shutil
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest
import zstandard
from harness.clients.nvme_host import Host, new_key
from harness.cluster import RunningCluster
from harness.image_server import ImageServer, write_raw
from harness.models.volume import KIB, MIB, Model
from harness.nodes.gateway import Gateway
from harness.wait import eventually

from curve_py.access.credential import Credential
from curve_py.client import AttachMode, Cluster, NvmeHost
from curve_py.errors import (
    CurveError,
    FencedError,
    NoPlacementError,
    NotFoundError,
    UnavailableError,
)
from curve_py.local.ports import free_addresses
from curve_py.proto import meta_pb2 as pb

GIB = 1 << 30
HOST_KEY = new_key()


class Site(RunningCluster):
    store_size = "128MiB"

    def __init__(self, directory):
        super().__init__(directory)
        self.url = f"file://{directory}/backups"
        (directory / "backups").mkdir()
        self.key = ()

    def back_up(self):
        self.curve("metadata", "backup", "--to", self.url, *self.key)

    def restore(self, *options):
        """The subjects of the report, by kind."""
        found = {}
        for each in self.curve("metadata", "restore", "--from", self.url, *self.key, *options)[
            "differences"
        ]:
            found.setdefault(each["kind"], set()).add(each["subject"])
        return found

    def refusal(self, *options):
        done = self.run("metadata", "restore", "--from", self.url, *self.key, *options)
        return " ".join(json.loads(done.stdout)["error"].values())

    def call(self, method, request):
        with self.local.client(self.local.directory.load()) as client:
            return client.call(method, request)

    def is_whole(self):
        status = self.call("GetClusterStatus", pb.GetClusterStatusRequest())
        return status.copysets_with_leader == status.copysets_total and not status.copysets_degraded

    def volume(self, name):
        return self.call("GetVolume", pb.GetVolumeRequest(name=name))


@pytest.fixture
def site():
    with tempfile.TemporaryDirectory(prefix="curve-test-") as directory:
        made = Site(Path(directory))
        try:
            yield made
        finally:
            made.run("down")


def write_until_fenced(volume):
    """Returns the last number that was acknowledged."""
    number = 0
    while True:
        number += 1
        try:
            volume.write(0, number.to_bytes(4 * KIB))
        except FencedError:
            return number - 1
        time.sleep(0.01)


def assert_content(client, name, expected, offset=0):
    with client.volumes().open(name, AttachMode.READ_ONLY) as volume:
        is_equal = volume.read(offset, len(expected)) == expected
    assert is_equal, f"{name} has the wrong content"


def test_volumes_come_back_as_they_were_when_the_metaservers_were_lost(site, minio, tmp_path):
    site.url, site.key = minio.url(minio.new_bucket()), ("--key-file", str(tmp_path / "key"))
    site.curve("backup", "keygen", site.key[1])
    site.up()
    with site.connect() as client, ThreadPoolExecutor() as threads:
        model, volumes = Model(client), client.volumes()
        for name in ("kept", "gone", "rolled"):
            model.create(name)
            model.scribble(name)
        model.snapshot("rolled@before")
        for name in ("grown", "busy", "blank"):
            volumes.create(name, 4 * MIB)
        site.back_up()
        assert "live cluster" in site.refusal()

        model.delete("gone")
        model.snapshot("kept@later")
        model.clone("kept@later", "clone")
        model.create("striped")
        for name in ("kept", "rolled", "clone", "striped"):
            model.scribble(name)
        client.snapshots().rollback("rolled@before")
        model.copy("rolled@before", "rolled")
        volumes.resize("grown", 40 * GIB)
        volumes.create("large", 100 * GIB)
        for name in ("grown", "large"):
            with volumes.open(name) as volume:
                volume.write(33 * GIB, name.encode() * 512)
        volumes.create("unused", MIB)
        ids = {n: site.volume(n).id for n in ("kept@later", "clone", "striped", "large", "unused")}
        names = {name: f"recovered-{number}" for name, number in ids.items()}
        names["kept@later"] = f"kept@{names['kept@later']}"
        eventually(
            lambda: (
                not site.call("GetClusterStatus", pb.GetClusterStatusRequest()).deletions_pending
            ),
            "the copysets have the deletion",
        )

        with volumes.open("busy") as busy:
            old = site.volume("busy").attachments[0]
            busy._watcher.close()  # so that only the chunkservers can stop it
            writer = threads.submit(write_until_fenced, busy)
            site.lose_metaservers()
            assert site.restore("--dry-run")["layout_unknown"] == {str(ids["striped"])}
            assert "These counts fit: 4" in site.refusal()
            assert "do not lie" in site.refusal("--stripes", f"{ids['striped']}=64KiB:2")
            assert "wait for a restore" in site.run("up").stderr
            assert not writer.done()
            report = site.restore("--stripes", f"{ids['striped']}=64KiB:4")
            assert_content(client, "busy", writer.result(60).to_bytes(4 * KIB))

        assert report["volume_recovered"] == {names[n] for n in ("clone", "striped", "large")}
        assert (report["deleted"], report["volume_grown"]) == ({"gone"}, {"grown"})
        assert "busy" in report["fenced"]
        assert site.restore() == report
        for name, content in model.content.items():
            assert_content(client, names.get(name, name), content)
        for name in ("grown", "large"):
            assert_content(client, names.get(name, name), name.encode() * 512, 33 * GIB)
        assert site.volume("blank").content == pb.VOLUME_CONTENT_NEW != site.volume("busy").content

        with volumes.open("busy"):
            new = site.volume("busy").attachments[0]
        assert new.epoch > old.epoch
        assert new.id > old.id
        model.create("next")
        assert site.volume("next").id > max(ids.values())
        model.snapshot("kept@next")
        client.snapshots().rollback(names["kept@later"])
        model.copy("kept@later", "kept")
        model.verify("next", "kept", "kept@next")


def test_backups_and_clones_have_the_data_that_is_newer_than_the_metadata(site, tmp_path):
    site.start(metaservers=1, chunkservers=1)
    with site.connect() as client:
        volumes, snapshots, end, tail = client.volumes(), client.snapshots(), 20 * KIB, b"t" * MIB
        volumes.create("data", end)
        site.back_up()
        volumes.resize("data", end + MIB)
        with volumes.open("data") as volume:
            volume.write(end, tail)
        snapshots.create("data@forgotten")
        volumes.create("template", 70 * GIB)
        offsets = range(0, 70 * GIB, 16 * GIB)
        with volumes.open("template") as volume:
            for offset in offsets:
                volume.write(offset, tail)
        flat = f"recovered-{volumes.clone('template', 'flat').volume_id}"
        volumes.flatten("flat")
        volumes.delete("template")
        eventually(lambda: not client.status().deletions_pending, "the copysets have the deletion")
        site.lose_metaservers()

        report = site.restore()
        assert report["size_uncertain"] == {"data"}
        assert report["possibly_undone"] >= {"qos", "schedules", "trash", "shares", "exports"}
        for offset in offsets:
            assert_content(client, flat, tail, offset)
        assert_content(client, next(snapshots.list("data")).name, tail, end)
        snapshots.create("data@short")  # its layers have the tail, but its readers do not get it
        site.curve("backup", "create", "data@short", "--to", site.url, *site.key)
        volumes.resize("data", end + MIB)
        snapshots.create("data@whole")
        assert list(snapshots.diff("data@whole", "data@short")) == [(end, MIB)]
        site.curve("backup", "create", "data@whole", "--to", site.url, *site.key)
        image = tmp_path / "image"
        site.curve(
            "backup", "restore", "data@whole", "--from", site.url, "--output", str(image), *site.key
        )
        assert image.read_bytes().find(tail) == end


@pytest.mark.long
def test_a_second_restore_from_one_backup_repeats_no_id_and_finds_a_skipped_volume(site):
    site.start(metaservers=1)
    with site.connect() as client:
        model = Model(client)
        site.back_up()
        model.create("striped")
        model.write("striped", 0, MIB)
        skipped = site.volume("striped").id
        site.lose_metaservers()
        site.restore("--skip-unknown")
        model.create("unused")
        first = site.volume("unused").id
        site.lose_metaservers()
        site.restore("--stripes", f"{skipped}=64KiB:4")
        site.curve("down")
        assert "still has its log" in site.refusal()
        site.up()
        model.create("unused")
        assert site.volume("unused").id > first > skipped
        assert_content(client, f"recovered-{skipped}", model.content["striped"])


@pytest.mark.long
def test_the_topology_has_changed_and_a_chunkserver_is_down(site):
    site.start(metaservers=1)
    with site.connect() as client:
        model = Model(client)
        model.create("old")
        model.scribble("old")
        site.back_up()
        site.up("--chunkservers", "5")
        site.curve("chunkserver", "drain", "chunkserver-1")
        eventually(
            lambda: not site.chunkserver(client, "chunkserver-1").assigned_count, retry_on=OSError
        )
        site.curve("chunkserver", "remove", "chunkserver-1")
        site.curve("pool", "grow", "default", "--copysets", "128")
        site.curve("pool", "create", "other", "--copysets", "4")
        written = {}
        for number, pool in enumerate(["default"] * 6 + ["other"], 1):
            client.volumes().create(f"new-{number}", MIB, pool=pool)
            with client.volumes().open(f"new-{number}") as volume:
                volume.write(0, bytes([number]) * MIB)
            written[f"recovered-{site.volume(volume.name).id}"] = bytes([number]) * MIB
        site.lose_metaservers()
        site.crash("chunkserver-2")
        shutil.rmtree(site.local.directory.data_dir("chunkserver-2"))

        assert "--allow-missing" in site.refusal("--timeout", "10")
        report = site.restore("--allow-missing")
        assert len(report["chunkserver_missing"]) == len(report["chunkserver_added"]) == 2
        assert report["pool_grown"] == report["replicas_moved"] == {"default"}
        assert report["pool_recovered"] == {"recovered-2"}
        for store in report["chunkserver_missing"]:
            site.curve("chunkserver", "remove", store, "--lost")
        eventually(site.is_whole, retry_on=OSError)
        for name, content in (written | model.content).items():
            assert_content(client, name, content)
        site.curve("pool", "create", "third", "--copysets", "4")
        client.volumes().create("last", MIB, pool="third")
        assert_content(client, "last", bytes(MIB))


@pytest.mark.long
def test_metaservers_restart_and_lose_their_leader_and_chunkservers_have_new_addresses(
    site, monkeypatch, tmp_path
):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    site.up()
    description = site.local.directory.load()
    metaservers = {each.grpc_address: each.name for each in description.metaservers}
    with site.connect() as client, ThreadPoolExecutor() as threads:
        model = Model(client)
        model.create("data")
        site.back_up()
        model.scribble("data")
        site.lose_metaservers()
        site.crash(*site.pids("chunkserver"))
        addresses = free_addresses(3, description.addresses())
        for server, address in zip(description.chunkservers, addresses, strict=True):
            config = site.local.directory.config_file(server.name)
            config.write_text(config.read_text().replace(server.data_address, address))
        site.restore("--dry-run")
        site.crash(*metaservers.values())
        site.local.start_missing(description)  # without --restore

        def leader():
            with site.local.client(description) as meta, contextlib.suppress(UnavailableError):
                return meta.call("GetNodeStatus", pb.GetNodeStatusRequest()).leader_address

        remote = "--metaservers", ",".join(metaservers), "--secret", f"{site.directory}/secret"
        restore = threads.submit(site.restore, *remote)
        name = metaservers[eventually(leader, retry_on=OSError)]
        logs = [site.local.directory.log_file(each) for each in metaservers.values()]
        eventually(
            lambda: sum(x.read_text().count("a restore begins") for x in logs) > 1, "it begins"
        )
        site.crash(name)
        restore.result()
        model.verify()


@pytest.mark.long
def test_an_export_and_a_load_go_on_and_a_later_load_never_reads_as_zeros(site, tmp_path):
    site.start(metaservers=1)
    image = write_raw(tmp_path / "image.raw", 64)
    with site.connect() as client, ImageServer(tmp_path) as web, contextlib.ExitStack() as stack:
        gateway = Gateway(site, client, "gateway")
        gateway.start()
        stack.callback(gateway.stop)
        gateway.wait_ready()
        client.volumes().create("exported", MIB)
        client.gateways().export("exported", any_host=True, gateways=[gateway.name])
        nqn = client.gateways().wait("exported").nqn
        slowly = f"{web.url}/image.raw", "--rate", "64KiB"
        site.curve("volume", "import", "early", *slowly)
        site.back_up()
        site.curve("volume", "import", "late", *slowly)
        late = f"recovered-{site.volume('late').id}"
        with Host(gateway.address, nqn) as host:
            host.write(0, image[:4096])
        site.lose_metaservers()

        assert site.restore()["load_lost"] == {late}
        assert_content(client, "early", image[60 * MIB :], 60 * MIB)
        assert site.volume("early").size_bytes == len(image)
        with client.volumes().open(late) as volume, pytest.raises(CurveError):
            volume.read(60 * MIB, 4096)
        client.gateways().wait("exported")
        with Host(gateway.address, nqn) as host:
            assert host.read(0, 4096) == image[:4096]


@pytest.mark.long
def test_the_copysets_have_lost_their_majority_too(site):
    site.start(metaservers=1)
    with site.connect() as client:
        model = Model(client)
        model.create("old")
        site.back_up()
        model.scribble("old")
        client.volumes().create("new", MIB)
        number = site.volume("new").id
        with client.volumes().open("new") as volume:
            volume.write(0, b"n" * MIB)
        client.snapshots().create("new@s")
        for name in ("old", "new"):  # so that the survivor has everything
            site.curve("volume", "check", name)
        site.lose_metaservers()
        for name in ("chunkserver-1", "chunkserver-2"):
            site.crash(name)
            shutil.rmtree(site.local.directory.data_dir(name))

        report = site.restore("--allow-missing")
        assert report["copysets_without_leader"] == {"default"}
        for store in report["chunkserver_missing"]:
            site.curve("chunkserver", "remove", store, "--lost", "--accept-loss")
        site.curve("copyset", "recover", "--accept-loss")
        site.back_up()
        site.lose_metaservers()
        assert site.restore()["volume_recovered"] == {f"recovered-{number}"}
        assert_content(client, f"recovered-{number}", b"n" * MIB)
        model.verify()
        site.up("--chunkservers", "3")
        eventually(site.is_whole, retry_on=OSError)


@pytest.mark.long
def test_a_strict_cluster_comes_back_with_its_keys_after_a_rotation(site, tmp_path):
    site.up("--strict", "--metaservers", "1")
    key, content = tmp_path / "ada.key", b"kept" * KIB
    site.curve("key", "create", "ada", "--role", "admin", "--output", str(key))
    with Cluster.connect(site.directory, secret=key) as client:
        client.volumes().create("kept", 4 * MIB)
        with client.volumes().open("kept") as volume:
            volume.write(0, content)
        site.back_up()
        site.curve("security", "rotate-secret")
        site.lose_metaservers()
        site.restore()
        assert_content(client, "kept", content)
        assert client.security().status().strict


def test_a_backup_revives_no_key_that_was_revoked_after_it(site, tmp_path):
    def create(name, *options):
        site.curve(
            "key", "create", name, "--role", "admin", "--output", f"{tmp_path}/{name}", *options
        )

    site.up("--strict", "--metaservers", "1")
    for name in ("kept", "revoked", "forgotten"):
        create(name)
    token = site.curve("join-token")["token_name"]
    site.back_up()
    create("later")
    site.curve("pool", "create", "new", "--copysets", "1")
    create("of-new", "--pool", "new")
    site.curve("key", "revoke", "revoked", token)
    site.curve("key", "revoke", "forgotten", "--forget")
    site.lose_metaservers()
    site.restore()
    found = {key["name"]: not key["revoked_at_ms"] for key in site.curve("key", "list")["keys"]}
    assert found == {"kept": True, "later": True, "revoked": False, token: False, "of-new": False}


@pytest.mark.long
def test_an_old_keyring_cannot_undo_a_security_setting(site, tmp_path):
    site.up("--strict", "--metaservers", "1", "--chunkservers", "1")
    secret, old = site.local.directory.secret_file, tmp_path / "old-keyring"
    shutil.copy(Credential.load(secret).file_in_use(), old)
    site.back_up()
    site.curve("security", "data-tls", "off")
    site.lose_metaservers()
    config = site.local.directory.config_file("metaserver-1")
    settings = config.read_text()
    config.write_text(settings.replace(str(secret), str(old)))
    assert "has a later keyring" in site.refusal()
    site.lose_metaservers()
    config.write_text(settings)
    assert site.restore()["keys_restored"] == {"keys"}


def test_a_second_bootstrap_cannot_harm_a_chunkserver_that_starts_late(site):
    site.start(metaservers=1, chunkservers=1)
    content = b"kept" * KIB
    with site.connect() as client:
        number = client.volumes().create("old", MIB).volume_id
        with client.volumes().open("old") as volume:
            volume.write(0, content)
    site.back_up()
    site.crash("chunkserver-1")
    site.lose_metaservers()

    both = site.local.describe(None, 2, None)
    late, empty = both.chunkservers
    site.local.start_missing(replace(both, formed=False, chunkservers=[empty]))
    with site.connect() as client:

        def create_pool():
            with contextlib.suppress(NoPlacementError, UnavailableError):
                return client.create_pool(
                    "default", replica_count=1, copyset_count=2, accept_risk=True
                )

        def foreign():
            return [f.subject for f in client.health().findings if f.code == "chunkserver_foreign"]

        eventually(create_pool, retry_on=OSError)
        site.local.start_missing(both)
        assert eventually(foreign, retry_on=OSError) == [late.data_address]
        assert len(client.status().chunkservers) == 1
        assert client.volumes().create("new", MIB).volume_id == number
        assert_content(client, "new", bytes(MIB))
        client.volumes().delete("new")
        eventually(lambda: not client.status().deletions_pending, "the copysets have the deletion")

    site.crash(empty.name)
    site.lose_metaservers()
    site.local.directory.save(replace(both, chunkservers=[late]))
    site.restore()
    with site.connect() as client:
        assert_content(client, "old", content)


def test_a_backup_shows_no_host_key_and_revives_no_permission(site, tmp_path):
    def hosts_of(name):
        with site.connect() as client:
            return {host.nqn: host.has_key for host in client.gateways().get(name).hosts}

    site.start(metaservers=1)
    kept, denied = (f"nqn.2027-01.example:{name}" for name in ("kept", "denied"))
    with site.connect() as client, contextlib.ExitStack() as stack:
        gateway = Gateway(site, client, "gateway")
        gateway.start()
        stack.callback(gateway.stop)
        gateway.wait_ready()
        for name in ("narrowed", "ended"):
            client.volumes().create(name, MIB)
            client.gateways().export(name, hosts=[NvmeHost(kept, HOST_KEY), NvmeHost(denied)])
        site.back_up()
        client.gateways().update("narrowed", disallow=[denied])
        client.gateways().unexport("ended")
    (backup,) = site.directory.glob("backups/metadata/**/*.zst")
    stored = zstandard.ZstdDecompressor().stream_reader(backup.read_bytes()).read()
    assert kept.encode() in stored
    assert HOST_KEY.encode() not in stored
    site.curve("key", "create", "k", "--role", "viewer", "--output", str(tmp_path / "k"))
    site.curve("key", "revoke", "k")  # It waits for the stores' copy.
    site.lose_metaservers()
    site.restore()
    assert hosts_of("narrowed") == {kept: True}
    with pytest.raises(NotFoundError):
        hosts_of("ended")
