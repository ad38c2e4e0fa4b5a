"""The life of a whole disk with several stores, on a host below --root."""

import os
import shutil
import tomllib
from pathlib import Path

import pytest
from cluster.hosts.machines import Machine
from harness.wait import eventually

from curve_py.client import Cluster
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import CurveError
from curve_py.host.disks import find_stores, plan_disks
from curve_py.host.partitions import find_partitions, write_table
from curve_py.linux.programs import run_program
from curve_py.linux.signatures import foreign_content


@pytest.fixture
def other(tmp_path):
    machine = Machine(tmp_path / "other")
    yield machine
    machine.stop()


def stop(machine, *numbers):
    machine.stop(*(f"chunkserver-{number}" for number in numbers))


def await_release(disk, *positions):
    """A killed server's ring holds its partitions a moment longer."""
    for position in positions:
        for path in (f"{disk}p{2 * position + 1}", f"{disk}p{2 * position + 2}"):
            eventually(
                lambda path=path: os.close(os.open(path, os.O_RDONLY | os.O_EXCL)) is None,
                retry_on=OSError,
            )


def store_ids(machine):
    return [each["store_id"] for each in machine.curve("disk", "list")["disks"]]


def test_a_disk_is_divided_into_equal_shares(new_disk, tmp_path):
    layout, disk = Layout(tmp_path), Path(new_disk(mib=6 * 512))
    planned = plan_disks(layout, [], [disk], None, stores_per_disk=6)
    write_table(planned[0])
    assert [each.number for each in planned] == [1, 2, 3, 4, 5, 6]
    assert find_partitions(layout, disk, planned[5]) == (Path(f"{disk}p11"), Path(f"{disk}p12"))
    assert find_stores(disk) == [None] * 6
    # An interrupted command has recorded only the first stores.
    assert plan_disks(layout, planned[:2], [disk], None) == planned

    (folder := tmp_path / "store").mkdir()
    for reason, known, path, size_bytes, count in (
        ("divided already", planned, disk, None, 2),
        ("for each store", [], Path(new_disk()), None, 2),
        ("Only a whole disk", [], folder, 1 << 26, 2),
        ("Give 1 to 16", [], disk, None, 0),
        ("Give 1 to 16", [], disk, None, 17),
    ):
        with pytest.raises(CurveError) as caught:
            plan_disks(layout, known, [path], size_bytes, stores_per_disk=count)
        assert reason in f"{caught.value.message} {caught.value.remedy}"


def test_the_first_host_divides_its_disk_before_its_metaserver_runs(second, new_disk):
    second.set_up("init", "--disk", new_disk(mib=1280), "--stores-per-disk", "2")
    assert len({store["shared_disk"] for store in second.wait_for_stores(2)} - {""}) == 1


@pytest.mark.long
def test_stores_share_a_disk_and_never_a_copyset(second, other, new_disk, tmp_path):
    disk = new_disk(mib=1280)
    token = second.set_up("init")["token"]
    second.wait_for_stores(0)
    join = ["join", token, "--no-metaserver", "--disk", disk]
    other.set_up(*join, "--stores-per-disk", "2")
    stores = second.wait_for_stores(2)
    assert len({store["shared_disk"] for store in stores} - {""}) == 1
    settings = tomllib.loads(other.layout.settings_file("chunkserver-2").read_text())
    assert (settings["wal_device"], settings["data_device"]) == (f"{disk}p3", f"{disk}p4")
    assert "different disks" in second.refusal("pool", "create", "--replicas", "2", "--accept-risk")
    first_ids = store_ids(other)

    # A reinstalled host takes both stores back, and the last one grows with the disk.
    stop(other, 1, 2)
    await_release(disk, 0, 1)
    shutil.rmtree(other.layout.root)
    os.truncate(tmp_path / "disk-0.img", 1536 << 20)
    run_program("losetup", "--set-capacity", disk)
    other.set_up(*join)
    second.wait_for_stores(2)
    assert store_ids(other) == first_ids
    [growth] = other.curve("disk", "grow", disk)["disks"]
    assert growth["service"] == "chunkserver-2"
    assert growth["to_bytes"] > growth["from_bytes"] + (250 << 20)

    second.curve("pool", "create", "--replicas", "1", "--accept-risk", "--copysets", "2")
    address, secret = f"{second.address}:7101", second.layout.secret_file
    with Cluster.connect(metaservers=[address], secret=secret) as cluster:
        cluster.volumes().create("data", "64MiB")
        with cluster.volumes().open("data") as volume:
            volume.write(0, b"1" * 4096)

        # One store is removed and made anew, while the other serves from the same disk.
        assert other.curve("disk", "remove", "chunkserver-1")["services"] == ["chunkserver-1"]
        stop(other, 1)
        await_release(disk, 0)
        assert [bool(each) for each in find_stores(Path(disk))] == [False, True]
        other.set_up("join", "--disk", disk)
        second.wait_for_stores(2)
        assert set(store_ids(other)) & set(first_ids) == {first_ids[1]}

        # A new disk takes the place of both, although only one is named.
        successor = new_disk(mib=1280)
        replace = ["disk", "replace", "chunkserver-2", successor]
        assert other.curve(*replace)["services"] == ["chunkserver-3", "chunkserver-4"]
        other.set_up("join")
        second.wait_for_stores(4)
        other.curve(*replace)
        assert [each["path"] for each in other.curve("disk", "list")["disks"]] == [successor] * 2
        assert foreign_content(Path(disk)) == ""
        assert "Add a chunkserver" in other.refusal("disk", "remove", successor)
        with cluster.volumes().open("data") as volume:
            assert volume.read(0, 4096) == b"1" * 4096

        # Both stores break. With one replica, they can be given up only if they hold nothing.
        cluster.volumes().delete("data")
        eventually(lambda: cluster.delete_pool("default") or True, retry_on=CurveError)
        stop(other, 1, 2, 3, 4)
        await_release(successor, 0, 1)
        eventually(lambda: all(store.state != "up" for store in cluster.chunkservers()))

        # One of them is made anew on the same disk.
        before = store_ids(other)
        other.curve("disk", "replace", "chunkserver-4", successor, "--erase")
        assert [each in before for each in store_ids(other)] == [True, False]

        # The disk dies, and a blank one appears at its path.
        run_program("wipefs", "--all", successor)
        assert len(other.curve("disk", "replace", successor, successor)["services"]) == 2
        other.set_up("join")
        assert not {store["store_id"] for store in second.wait_for_stores(2)} & set(before)
