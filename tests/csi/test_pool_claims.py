"""A VolumeAttributesClass chooses the pool of a new claim, and moves one that is in use."""

from __future__ import annotations

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from harness.nodes.csi import (
    MIB,
    block_capability,
    content_source,
    mount_capability,
    refusal,
    remove,
    write_synced,
)
from harness.wait import eventually

from csi_driver.proto import csi_pb2 as csi

Status = grpc.StatusCode
BLOCK, EXT4 = block_capability(), mount_capability("ext4")


@pytest.fixture(scope="module")
def client(cluster):
    with cluster.connect() as connected:
        for name in ("fast", "cold"):
            connected.create_pool(name, copyset_count=2, trash_time=0)
        yield connected


def create(node, name, attributes, source="", **parameters):
    request = csi.CreateVolumeRequest(
        name=name,
        capacity_range={"required_bytes": 8 * MIB},
        volume_capabilities=[BLOCK],
        parameters=parameters,
        mutable_parameters=attributes,
        volume_content_source=content_source(source) if source else None,
    )
    return node.call("CreateVolume", request).volume.volume_id


def block_of(number):
    return number.to_bytes(4) * 1024


def write_until(stopping, path, written):
    for number in itertools.count():
        write_synced(path, block_of(number), 4096 * number)
        written.append(number)
        if stopping.wait(0.05):
            return


def test_a_mounted_claim_is_written_and_grown_while_it_moves(node, client):
    volume_id = node.create("db", EXT4, 64 * MIB)
    path, written, stopping = node.use(volume_id, EXT4) / "log", [], threading.Event()
    write_synced(path.with_name("file"), b"before")
    snapshot = node.snapshot("db-before", volume_id)
    (listed,) = node.snapshots()

    def goes_on():
        count = len(written)
        eventually(lambda: writer.done() or len(written) > count + 1, "further writes")

    with ThreadPoolExecutor(1) as threads:
        writer = threads.submit(write_until, stopping, path, written)
        try:
            goes_on()
            said = refusal(Status.FAILED_PRECONDITION, node.modify, volume_id, pool="fast")
            assert "is moving to pool 'fast'" in said
            growth = {"volume_id": volume_id, "capacity_range": {"required_bytes": 96 * MIB}}
            node.call("ControllerExpandVolume", csi.ControllerExpandVolumeRequest(**growth))
            entries = node.call("ListVolumes", csi.ListVolumesRequest()).entries
            assert [each.volume.volume_id for each in entries] == [volume_id]
            assert node.snapshots() == [listed]
            node.move(volume_id, pool="fast", iops="9000")
            goes_on()
        finally:
            stopping.set()
        writer.result()
    moved = client.volumes().get("db")
    assert (moved.pool, moved.move_id, moved.qos.iops) == ("fast", 0, 9000)
    assert node.create("db", EXT4, 64 * MIB) == volume_id
    assert node.snapshots() == [listed]

    node.end_use(volume_id)  # so that nothing is read from the cache
    assert (node.use(volume_id, EXT4) / "log").read_bytes() == b"".join(map(block_of, written))
    # Their class still names the old pool.
    for name, source in (("restored", snapshot), ("cloned", volume_id)):
        copy = node.create(name, EXT4, 96 * MIB, source)
        assert client.volumes().get(name).pool == "default"
        assert (node.use(copy, EXT4) / "file").read_bytes() == b"before"
        eventually(lambda name=name: not client.volumes().get(name).load_id, "the end of the load")
        remove(node, copy)
    node.delete_snapshot(snapshot)
    remove(node, volume_id)


def test_a_move_says_what_it_waits_for_and_follows_the_newest_class(node, client):
    volume_id, volumes = create(node, "held", {}), client.volumes()
    client.snapshots().create("held@read")

    def ask(status=Status.FAILED_PRECONDITION, **attributes):
        return refusal(status, node.modify, volume_id, **attributes)

    def place():
        volume = volumes.get("held")
        return volume.pool, volume.moving_to, volume.qos.iops

    with volumes.open("held@read"):  # a move does not switch under a reader of a snapshot
        eventually(lambda: "It waits: Snapshot 'held@read' is" in ask(pool="fast", iops="7000"))
        first = volumes.get("held").move_id
        assert place() == ("default", "fast", 0)

        assert "no pool 'fsat'" in ask(Status.INVALID_ARGUMENT, pool="fsat", iops="1000")
        ask(Status.INVALID_ARGUMENT, pool="cold", iops="plenty")
        assert place() == ("default", "fast", 0)
        node.modify(volume_id, iops="5000")
        assert (place(), volumes.get("held").move_id) == (("default", "fast", 5000), first)

        ask(pool="cold")
        assert place() == ("default", "cold", 5000)
        assert client.transfers().get(first).state == "cancelled"
        node.modify(volume_id, pool="default")
        assert place() == ("default", "", 5000)

        # After RESOURCE_EXHAUSTED, the resizer would not let the claim choose another class.
        client.update_pool("cold", quota=MIB)
        assert "quota" in ask(pool="cold")
        ask(pool="fast")
    node.delete(volume_id)
    assert list(volumes.list()) == []
    client.snapshots().delete("held@read", force=True)


def test_a_class_chooses_the_pool_of_new_claims_and_copies(node, client, tmp_path):
    fast, volumes = {"pool": "fast"}, client.volumes()
    source = create(node, "source", fast, pool="gone")
    assert create(node, "source", fast, pool="gone") == source
    for other in ({}, {"pool": "default"}):
        refusal(Status.ALREADY_EXISTS, create, node, "source", other, pool="gone")
    refusal(Status.INVALID_ARGUMENT, create, node, "lost", {"pool": "gone"})
    with volumes.open("source") as volume:
        volume.write(0, block_of(7))
    client.snapshots().create("source@saved")
    client.transfers().wait(client.backups().create("source@saved", tmp_path.as_uri()).task_id)
    client.snapshots().delete("source@saved")

    copies = {"clone": source, "restore": f"{tmp_path.as_uri()}#source@saved"}
    for name, origin in copies.items():
        copy = create(node, name, fast, origin)
        assert create(node, name, fast, origin) == copy
        assert volumes.get(name).pool == "fast"
        with volumes.open(name) as volume:
            assert volume.read(0, 4096) == block_of(7)
        node.delete(copy)

    node.move(source, pool="default")
    for attributes in (fast, {"pool": "default"}):
        assert create(node, "source", attributes, pool="gone") == source
    assert volumes.get("source").pool == "default"
    node.delete(source)


def test_a_class_must_accept_a_pool_that_protects_less(node, client):
    client.create_pool("kept", copyset_count=1, trash_time="1d")
    volume_id = create(node, "risky", {"pool": "kept"})
    said = refusal(Status.FAILED_PRECONDITION, node.modify, volume_id, pool="fast")
    assert "no trash instead of 1d" in said
    assert 'acceptRisk: "true"' in said
    node.move(volume_id, pool="fast", acceptRisk="true")
    assert client.volumes().get("risky").pool == "fast"
    remove(node, volume_id)
