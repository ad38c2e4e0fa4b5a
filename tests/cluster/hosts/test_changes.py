"""Later changes of a host below --root. test_runbooks.py has them under systemd, with I/O."""

from __future__ import annotations

import contextlib
import shutil
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from cluster.hosts.machines import Machine
from harness.wait import eventually

from curve_py.access import certificates
from curve_py.access.anchors import first_expiry
from curve_py.access.credential import Credential
from curve_py.client import Cluster
from curve_py.errors import CurveError, UnauthenticatedError
from curve_py.host.shutting_out import hosts_left_behind, replace_secret
from curve_py.linux.programs import run_program
from curve_py.proto.host_pb2 import ListHostsRequest, TakeHostOrderRequest


@pytest.fixture
def other(tmp_path):
    machine = Machine(tmp_path / "other")
    yield machine
    machine.stop()


def connect(machine):
    return Cluster.connect(
        metaservers=[f"{machine.address}:7101"], secret=machine.layout.secret_file
    )


def test_a_store_is_taken_back_grows_and_leaves(second, other, tmp_path):
    (disk := tmp_path / "disk").mkdir()
    token = second.set_up("init")["token"]
    second.wait_for_stores(0)
    join = ["join", token, "--no-metaserver", "--disk", disk]
    other.set_up(*join, "--size", "128MiB", "--zone", "rack 2")
    [store] = second.wait_for_stores(1)
    [listed] = other.curve("disk", "list")["disks"]
    assert (listed["store_id"], listed["path"]) == (store["store_id"], str(disk))
    assert other.curve("disk", "show", "chunkserver-1")["disk"]["store_id"] == store["store_id"]
    second.curve("pool", "create", "--replicas", "1", "--accept-risk", "--copysets", "2")
    with connect(second) as cluster:
        cluster.volumes().create("data", "64MiB")
        with cluster.volumes().open("data") as volume:
            volume.write(0, b"1" * 4096)

        other.stop()
        shutil.rmtree(other.layout.root)
        other.set_up(*join)
        assert "curve disk grow" in other.refusal(*join, "--size", "256MiB")
        assert "cannot shrink" in other.refusal("disk", "grow", "--size", "64MiB")
        assert "It has: chunkserver-1" in other.refusal("disk", "grow", "typo")
        second.wait_for_stores(1)
        other.curve("disk", "grow", store["name"], "--size", "256MiB")
        other.restart()
        [grown] = eventually(
            lambda: second.wait_for_stores(1),
            holds=lambda found: found[0]["capacity_bytes"] > store["capacity_bytes"] + (100 << 20),
        )
        assert (grown["store_id"], grown["zone"]) == (store["store_id"], "rack 2")
        with cluster.volumes().open("data") as volume:
            assert volume.read(0, 4096) == b"1" * 4096

        assert "Add a chunkserver" in other.refusal("leave")
        assert "no majority of metaservers" in second.refusal("leave")
        [listed] = (s for s in second.curve("status")["services"] if s["role"] == "leader")
        assert "last metaserver" in second.refusal("metaserver", "remove", listed["name"])
        other.stop()
        eventually(lambda: cluster.chunkservers()[0].state != "up")
        assert "--lost" in second.refusal("host", "remove", "other")
        assert "only copy" in second.refusal("host", "remove", other.address, "--lost")
        assert "no host" in second.refusal("host", "remove", "typo", "--lost")
        assert cluster.chunkservers()[0].life == "in_service"

    assert other.curve("leave", "--local")["name"] == "other"
    assert not other.layout.settings_dir.exists()
    assert (disk / "data").exists()


def test_diagnostics_hold_no_secret(second, tmp_path):
    token = second.set_up("init")["token"]
    second.wait_for_stores(0)
    keyring = second.held()
    secrets = [
        token,
        keyring.secret.hex(),
        keyring.authorities[0].private_key.split()[3],
        "hunter2",
    ]
    with second.layout.settings_file("agent").open("a") as settings:
        settings.write(f"# {token} {secrets[1]} https://ada:hunter2@example.org\n")

    result = second.curve("diagnostics", path := tmp_path / "for support.tar.gz")
    with tarfile.open(path) as archive:
        read = {m.name.partition("/")[2]: archive.extractfile(m).read().decode() for m in archive}
    assert sorted(read) == sorted(result["parts"])
    missing = [name for name in result["missing"] if not name.startswith("host/")]
    assert missing == [f"metrics/{second.address}_7801.txt"]  # a Machine runs no agent
    assert "no_pool" in read["cluster/health.json"]
    assert "curve_cluster_" in read[f"metrics/{second.address}_7301.txt"]
    assert str(second.layout.secret_file) in read["host/settings/agent.toml"]
    assert not [name for name, text in read.items() if any(each in text for each in secrets)]
    assert path.stat().st_mode & 0o077 == 0
    assert "exists already" in second.refusal("diagnostics", path)


@pytest.mark.long
def test_an_expired_ca_is_replaced_once_and_fetched_by_each_key(
    second, other, tmp_path, monkeypatch
):
    monkeypatch.setattr(certificates, "AUTHORITY_LIFETIME", timedelta(seconds=40))
    authority = certificates.create_authority()
    (certificate := tmp_path / "ca").write_text(authority.certificate)
    (key := tmp_path / "ca.key").write_text(authority.private_key)
    (disk := tmp_path / "disk").mkdir()
    own = ["--ca-cert", certificate, "--ca-key", key]
    token = second.set_up("init", *own, "--disk", disk, "--size", "64MiB")["token"]
    second.wait_for_stores(1)
    other.set_up("join", token)
    time.sleep(max(0, first_expiry(authority.certificate) + 1 - time.time()))
    second.restart()

    second.wait_for_stores(1)
    assert "authority_expired" in str(second.curve("health", code=2))
    assert "rotate-ca" in other.refusal("volume", "list")
    assert "on a host with servers" in other.refusal("security", "rotate-ca")
    second.curve("security", "rotate-ca")
    other.curve("security", "rotate-ca")
    assert other.held().trusted == second.held().trusted != authority.certificate
    assert other.curve("volume", "list")["volumes"] == []
    assert "already trusts" in other.refusal("security", "rotate-ca")
    assert [each["code"] for each in other.curve("health", code=1)["findings"]] == [
        "health_unknown"
    ]


@pytest.mark.long
def test_a_partition_grows_and_comes_back_only_with_its_wal(second, other, new_disk):
    token = second.set_up("init")["token"]
    second.wait_for_stores(0)
    run_program("sfdisk", disk := new_disk(mib=1024), stdin="label: gpt\n,600MiB\n")
    run_program("partx", "--update", disk)
    join = ["join", token, "--no-metaserver", "--disk", f"{disk}p1"]
    other.set_up(*join)
    [store] = second.wait_for_stores(1)
    run_program("sfdisk", "--no-reread", "-N", "1", disk, stdin=", +\n")
    run_program("partx", "--update", disk)
    other.curve("disk", "grow")
    other.restart()
    eventually(lambda: second.wait_for_stores(1)[0]["capacity_bytes"] > store["capacity_bytes"])

    other.stop()
    other.curve("leave", "--local")
    (wal := other.layout.store_dir(1) / "wal").rename(aside := wal.with_name("aside"))
    assert "WAL is missing" in other.refusal(*join, "--address", other.address)
    aside.rename(wal)
    other.set_up(*join)
    assert second.wait_for_stores(1)[0]["store_id"] == store["store_id"]

    other.curve("disk", "remove", f"{disk}p1")
    other.stop()
    other.set_up(*join)
    assert second.wait_for_stores(1)[0]["store_id"] != store["store_id"]


@pytest.mark.parametrize("how", ["leave", "remove", "remove from an open cluster"])
def test_a_host_with_servers_is_shut_out_when_it_goes(second, other, tmp_path, how):
    is_open = "open" in how
    (disk := tmp_path / "disk").mkdir()
    second.set_up("init", *["--open"] * is_open)
    second.wait_for_stores(0)
    token = second.curve("join-token")["token"]
    other.set_up("join", token, "--no-metaserver", "--disk", disk, "--size", "64MiB")
    second.wait_for_stores(1)
    address, old = [f"{second.address}:7101"], other.held()
    if not is_open:
        second.curve("key", "create", "ada", "--role", "admin", "--output", key := tmp_path / "ada")

    emptied = Machine(tmp_path / "emptied")  # as an interrupted `curve leave` leaves the host
    shutil.copytree(other.layout.root, emptied.layout.root, ignore=shutil.ignore_patterns("chunk*"))

    said = other.curve("leave") if how == "leave" else second.curve("host", "remove", "other")

    if is_open:
        assert "still knows" in said["advice"][0]
        assert second.held() == old
        return
    assert "has a new secret" in said["advice"][0]
    with Cluster(address, Credential.load(key)) as cluster:
        cluster.security().wait()
        assert [each.name for each in cluster.keys().list()] == ["ada"]
    with Cluster(address, Credential(old)) as cluster, pytest.raises(UnauthenticatedError):
        cluster.keys().list()
    assert "before a rotation" in Machine(tmp_path / "again").refusal("join", token)
    if how == "remove":
        assert other.refusal("leave")  # it still has its store
        assert "no longer accepts" in emptied.curve("leave")["advice"][0]


def test_the_secret_stays_while_a_host_without_servers_depends_on_it(second):
    def agent():
        asking = TakeHostOrderRequest(node_id="emptied", address="127.0.0.9")
        asking.finished_id = cluster.client.call("TakeHostOrder", asking, 60).id
        with contextlib.suppress(CurveError):  # It has reported, and no further order comes.
            cluster.client.call("TakeHostOrder", asking, 2)

    second.set_up("init")
    second.wait_for_stores(0)
    with connect(second) as cluster, ThreadPoolExecutor() as threads:
        threads.submit(agent)
        eventually(lambda: cluster.client.call("ListHosts", ListHostsRequest()).addresses)
        assert hosts_left_behind(cluster, ["emptied"]) == []
        assert hosts_left_behind(cluster, []) == ["emptied"]
        [advice] = replace_secret(cluster, ["emptied"], print, is_own=False)
        assert "would not reach emptied" in advice
        assert cluster.security().status().generation == 1
