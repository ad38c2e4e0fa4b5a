"""What the commands of a host report, compared with the cluster. cluster/seams has the others."""

from __future__ import annotations

import contextlib
import signal
from types import SimpleNamespace

import pytest
from cluster.hosts.machines import Machine
from harness.nodes.gateway import Gateway
from harness.wait import eventually

from curve_py.client import AttachMode, Cluster
from curve_py.client.core import calls
from curve_py.client.core.attachment import attach, attach_request
from curve_py.errors import ConflictError, FencedError
from curve_py.host import retiring
from curve_py.proto import meta_pb2 as pb


@pytest.fixture(scope="module")
def first(module_directory):
    """An open cluster, so that a removed host still reaches it. Its pool takes every class."""
    machine = Machine((base := module_directory("claims")) / "one")
    try:
        (disk := base / "disk").mkdir()
        machine.init = ["init", "--open", "--disk", disk, "--size", "128MiB", "--disk-class", "ssd"]
        machine.token = machine.set_up(*machine.init)["token"]
        machine.wait_for_stores(1)
        machine.curve("pool", "create", "--replicas", "1", "--accept-risk", "--copysets", "1")
        yield machine
    finally:
        machine.stop()


@pytest.fixture
def cluster(first):
    address = f"{first.address}:7101"
    with Cluster.connect(metaservers=[address], secret=first.layout.secret_file) as connected:
        yield connected


def test_a_lost_host_is_fenced_and_only_unused_volumes_are_called_free(first, cluster, monkeypatch):
    volumes = cluster.volumes()
    for name in ("by-agent", "by-program", "published", "shared", "bystander"):
        volumes.create(name, "1MiB")
    cluster.snapshots().create(["bystander@s"])
    with contextlib.ExitStack() as stack:

        def open_on(host, name, mode="exclusive"):
            monkeypatch.setenv("CURVE_HOST", host)
            return stack.enter_context(volumes.open(name, mode, holder=f"program on {host}"))

        lost = [open_on("app1", "by-program"), open_on("app1", "shared", "shared")]
        open_on("app1", "bystander@s", "read_only")
        staying = [open_on("app2", "bystander"), open_on("app2", "shared", "shared")]
        monkeypatch.delenv("CURVE_HOST")
        request = attach_request("by-agent", AttachMode.EXCLUSIVE, "agent", node_id="app1")
        calls.run(cluster.client, attach(request))
        cluster.client.call("RegisterNode", pb.RegisterNodeRequest(node_id="app1", zone="z"))
        first.curve("volume", "publish", "published", "--node", "app1")

        assert "uses the volume" in first.refusal("host", "remove", "app1")
        lost[0].write(0, b"1" * 4096)
        said = first.curve("host", "remove", "app1", "--lost", "--yes")

        for volume in lost:
            with pytest.raises(FencedError):
                volume.write(0, b"2" * 4096)
        for volume in staying:
            volume.write(0, b"3" * 4096)
        free = ["by-agent", "by-program", "published"]
        assert sorted(said["volumes"]) == sorted([*free, "shared", "bystander@s"])
        assert sorted(each.split("'")[1] for each in said["advice"] if "is free" in each) == free
        assert any("still used by program on app2" in each for each in said["advice"])
        for name in (*free, "bystander@s"):
            assert not [*volumes.get(name).attachments, *volumes.get(name).publications]


def test_a_volume_that_a_host_opens_during_its_drain_stays(first, cluster, monkeypatch, tmp_path):
    cluster.volumes().create("late", "1MiB")
    cluster.keys().create("app3", "node", tmp_path / "key")
    monkeypatch.setenv("CURVE_HOST", "app3")
    with contextlib.ExitStack() as stack:
        opened = []

        def drain(*_):
            opened.append(stack.enter_context(cluster.volumes().open("late")))

        monkeypatch.setattr(retiring, "retire_stores", drain)
        with pytest.raises(ConflictError, match="uses the volume 'late'"):
            retiring.remove_host(cluster, "app3", retiring.Consent(), print)
        opened[0].write(0, b"1" * 4096)


def test_the_volume_of_a_lost_gateway_is_fenced_but_not_free(first, cluster, monkeypatch, tmp_path):
    monkeypatch.setenv("CURVE_HOST", "card")
    gateways, place = cluster.gateways(), SimpleNamespace(directory=tmp_path)
    gateway = Gateway(place, cluster, "card", first.layout.secret_file)
    gateway.start()
    try:
        gateway.wait_ready()
        cluster.volumes().create("exported", "1MiB")
        gateways.export("exported")
        eventually(lambda: gateways.get("exported").ready)
    finally:
        gateway.stop(signal.SIGKILL)
    eventually(lambda: gateways.list().gateways[0].state == "down")

    said = first.curve("host", "remove", "card", "--lost")

    assert not [*gateways.list().gateways, *cluster.volumes().get("exported").attachments]
    assert [each.split(".")[0] for each in said["advice"]] == [
        "Volume 'exported' stays exported on gateways"
    ]


def test_disks_name_their_pools_and_a_removed_host_is_not_set_up(first, cluster, second, tmp_path):
    def new_disk(name):
        (path := tmp_path / name).mkdir()
        return ["--disk", path, "--size", "64MiB"]

    def pools(said):
        return [(each["disk_class"], each["pools"]) for each in said["disks"]]

    def stores():
        return {s.disk_class: s for s in cluster.chunkservers() if s.life != "removed"}

    assert pools(first.set_up(*first.init)) == [("ssd", ["default"])]
    join = ["join", first.token, "--no-metaserver"]
    # Its chunkserver starts only when the pool has a class, so it never gets a replica.
    own = ["--address", second.address, "--name", "two", "--disk-class", "hdd"]
    said = second.curve(*join, *(slow := new_disk("slow")), *own)
    assert pools(said) == [("hdd", ["default"])]
    assert "curve pool update default --disk-class ssd" in said["advice"][-1]
    first.curve("pool", "update", "default", "--disk-class", "ssd")
    said = second.set_up(*join, *new_disk("other"), "--disk-class", "tape")
    assert pools(said) == [("tape", [])]
    assert said["advice"][-1].startswith("No pool takes")
    first.wait_for_stores(3)
    assert pools(second.set_up(*join, *slow)) == [("hdd", [])]

    second.stop("chunkserver-1")
    eventually(lambda: stores()["hdd"].state != "up")
    cluster.remove_chunkserver(stores()["hdd"].store_id, lost=True)
    assert "curve disk remove chunkserver-1" in second.refusal(*join, *slow)
    said = second.curve(*join)
    assert [each["name"] for each in said["services"]] == ["chunkserver-2", "agent"]
    assert "has removed the chunkserver-1" in said["advice"][0]

    said = second.curve("disk", "replace", "chunkserver-1", *new_disk("new")[1:])
    assert (pools(said), said["started"]) == ([("hdd", [])], False)
    second.start("new", said["command"])
    first.wait_for_stores(3)
    assert second.curve("disk", "remove", said["service"])["services"] == [said["service"]]
    assert stores().keys() == {"ssd", "tape"}

    store_id = stores()["tape"].store_id
    assert first.curve("host", "remove", "two")["store_ids"] == [store_id]
    assert stores().keys() == {"ssd"}
    assert "were removed from the cluster" in second.refusal(*join)
    second.stop()
    assert not second.curve("leave")["is_listed"]
    second.set_up(*join, "--disk", tmp_path / "other", "--size", "64MiB")
    first.wait_for_stores(2)
    second.stop()
    assert second.curve("leave", "--local")["is_listed"]
    assert "two" in {store.server for store in stores().values()}
